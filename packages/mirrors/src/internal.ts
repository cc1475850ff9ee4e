/** For the other packages of dmlog, which have the same version. Any of this may change in any release. */

export { bareLegsOf, chooseLegAdvice } from './checks/bare-legs.js';
export { requireFit, requireWritable } from './checks/device-fit.js';
export { requireEmpty } from './checks/mirror-checks.js';
export { liveSectorBytes } from './checks/new-legs.js';
export { exitCodeFor } from './common/failure.js';
export { RUNS_SHOWN, runsOf, runsText } from './common/runs.js';
export { shellQuote } from './common/shell-line.js';
export { parseBytes } from './common/sizes.js';
export { DeclaredMirrors } from './declarations/declared-mirrors.js';
export {
  type DeclaredMirror,
  declaredMirrors,
  declaredNames,
  fileOf,
  MIRRORS_DIRECTORY,
  readDeclaration,
  startsAtBoot,
} from './declarations/files.js';
export { numberOf, numberOrNull, probeDevice, probeLeg } from './devices/block-device.js';
export { type ImageSource, openSource, readSkippingBadBlocks } from './devices/image-source.js';
export { readFindings } from './devices/log-findings.js';
export {
  type BootHost,
  enabledDaemon,
  hasProgram,
  installedPath,
  runsSystemd,
  runsUdev,
  THIS_HOST,
  UDEV_RULES,
} from './environment/boot-host.js';
export { askingPermits, daemonRequests } from './environment/daemon-requests.js';
export {
  NO_TABLE_LOCK,
  openTableLock,
  TABLE_LOCK_PATH,
  type TableLock,
  withTableLock,
} from './environment/table-lock.js';
export { copiesAccess, labelOfOpenDisk, newId, newTag, witnessFileOf } from './labels/disks.js';
export { firstLog, labelOpenDisk, newMirrorLabel } from './labels/format.js';
export { LegFinder } from './labels/leg-finder.js';
export type { TableOf } from './labels/scan.js';
export {
  type CopyDevice,
  copyFinder,
  logDevicesAccess,
  readCopies,
  withCopyDisk,
} from './log-copies/copy-devices.js';
export { adjust } from './operations/adjust.js';
export { attachMirror, detachMirror } from './operations/attach.js';
export { finishInterrupted } from './operations/bring-up.js';
export type { LegChange } from './operations/change-legs.js';
export { changeLog } from './operations/change-logs.js';
export { convertMirror } from './operations/convert.js';
export { REGION_SIZE_DEFAULT } from './operations/create.js';
export { createLabelled, type LabelledFlags, labelNewDisks } from './operations/create-labelled.js';
export { destroyLabelled, requireLabelled } from './operations/destroy.js';
export { examineDisk } from './operations/examine.js';
export { growLabelled } from './operations/grow-labelled.js';
export { type ImportFlags, importLabelled, listImports } from './operations/import.js';
export { changeLabelledLegs } from './operations/labelled-legs.js';
export { monitor } from './operations/monitor.js';
export { mirrorArgument, missingTroubles, recover, replaceAdvice } from './operations/recover.js';
export { refresh } from './operations/refresh.js';
export { removeMirror, takeDown } from './operations/remove.js';
export { changeLegsInSteps } from './operations/replace-leg.js';
export { createAndSave, type SaveFlags } from './operations/save.js';
export { startLabelled } from './operations/start-labelled.js';
export { down, up } from './operations/up.js';
export { waitInSync } from './operations/wait.js';
export { SCRUB_RATE_DEFAULT, scrubMirror } from './scrub/scrub-mirror.js';
export { SLOW_READS } from './tables/direct-reads.js';
export { anchoredAs } from './tables/labelled-tables.js';
export {
  failedLegs,
  legTrouble,
  type MirrorView,
  mirrorsToShow,
  nodeOfNumber,
  readDeclaredMirrors,
  readMirrorViews,
  withKernelTimeout,
} from './tables/live-mirrors.js';
export { hasMapperDevices, mapperUuidsIn, readMirror } from './tables/live-table.js';
export { groupNameOf } from './tables/log-group.js';
export { belongsToLvm } from './tables/lvm-mirrors.js';
export { logName, logNames, mirrorName, mirrorNames, newMirrorName } from './tables/mirror-name.js';
export { withPluggedLegs } from './tables/replugged-legs.js';
export { thisMachine } from './this-machine.js';
export {
  type BlockDevice,
  contentOf,
  devicesInUse,
  isHidden,
  mirrorDevice,
  partitionsOf,
} from './udev/block-devices.js';
export { formatDeviceList } from './udev/device-list.js';
export { type Hiding, hideDevices, inspectHiding, SAVED_LIST } from './udev/hide.js';
export { devicesToHide } from './udev/hiding-plan.js';
export { unitSettings } from './udev/units.js';
