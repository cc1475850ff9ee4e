import { currentBoot } from '@dmlog/block-device/internal';
import { type FlapState, legFailed, legSeen, NO_FLAPS } from '@dmlog/legs';
import { legName, missingLegs } from '@dmlog/legs/internal';
import type { RecordedLeg, RecordedLegs } from '@dmlog/log';
import { isComplete, sourceFirst } from '@dmlog/log/internal';
import type { Logger } from '../base/logging.js';
import { type LegSearch, requireSameDisks } from './leg-search.js';
import { ReturnCheck } from './return-check.js';
import type { WatchedMirror } from './watched-mirror.js';

/** Searches for the missing legs of one mirror, and decides which may be taken back. */
export class LegReturns {
  readonly #search: LegSearch;
  readonly #logger: Logger;
  readonly #check: ReturnCheck;
  readonly #flaps = new Map<string, FlapState>();

  constructor(search: LegSearch, logger: Logger, uuid: string) {
    this.#search = search;
    this.#logger = logger;
    this.#check = new ReturnCheck(search, logger, uuid);
  }

  /** The leg was dropped. */
  failed(leg: RecordedLeg): void {
    const key = keyOf(leg);
    this.#flaps.set(key, legFailed(this.#flaps.get(key) ?? NO_FLAPS, performance.now()));
    this.#check.forget(key);
  }

  /** The missing legs that are due to be taken back, with their present device and sequence numbers. */
  async due(mirror: WatchedMirror, recorded: RecordedLegs): Promise<RecordedLeg[]> {
    const back: RecordedLeg[] = [];
    for (const leg of missingLegs(recorded)) {
      const found = await this.#find(mirror, recorded, leg);
      const before = this.#flaps.get(keyOf(leg)) ?? NO_FLAPS;
      const { next, verdict } = legSeen(before, found !== null, performance.now());
      this.#flaps.set(keyOf(leg), next);
      if (verdict === 'take' && found !== null) back.push(found);
      else if (verdict === 'given-up' && before.thereSince === null)
        this.#logger.error(
          { uuid: mirror.uuid, leg: leg.name },
          `leg ${legName(leg)} is there again, and has failed ${next.failedAt.length} times: it is not taken back. Replace it`,
        );
    }
    return back;
  }

  async #find(mirror: WatchedMirror, recorded: RecordedLegs, leg: RecordedLeg): Promise<RecordedLeg | null> {
    const source = recorded.devices.find(isComplete) ?? leg;
    let isPresent = false;
    let { sequence } = leg;
    const found = await this.#search.find(leg, recorded.boot, async (deviceNumber) => {
      isPresent = true;
      // Another disk may have the same identity. Only the disk that is compared now may be taken back.
      if (leg.identity !== null)
        sequence = (await this.#search.look(deviceNumber).catch(() => null))?.sequence ?? null;
      const holdsData = await this.#check.holdsData(keyOf(leg), {
        candidate: { deviceNumber, offsetSectors: leg.offsetSectors },
        source: { deviceNumber: source.deviceNumber ?? '', offsetSectors: source.offsetSectors },
        sectors: mirror.sectors,
        logDevice: mirror.logDevice,
      });
      // The test of a leg claims it, and the next table or start would find it busy.
      return holdsData === true && mirror.isLive;
    });
    if (!isPresent) this.#check.forget(keyOf(leg));
    return found === null ? null : { ...leg, deviceNumber: found, sequence };
  }

  /** Call it once a table holds the legs that were {@link due}. Rejects if one is another disk by now. */
  verify(back: readonly RecordedLeg[]): Promise<void> {
    return requireSameDisks(this.#search.look, back);
  }
}

/** The legs of the table, with a complete one first. An interrupted drop leaves a stale leg first. */
export function stayingLegs({ devices, inTable }: RecordedLegs): RecordedLeg[] {
  const legs = devices.slice(0, inTable);
  return sourceFirst(legs, isComplete) ?? legs;
}

const keyOf = ({ identity, deviceNumber, sequence }: RecordedLeg): string =>
  identity ?? `${deviceNumber} ${sequence} ${currentBoot()}`;
