import { Connection, type ConnectionFlags } from '@dmlog/control';
import { CommandFailure, ExitCode } from './common/failure.js';
import { askingPermits, daemonRequests } from './environment/daemon-requests.js';
import type { MirrorEnvironment } from './environment/environment.js';
import { adjust } from './operations/adjust.js';
import type { LegChange } from './operations/change-legs.js';
import { REGION_SIZE_DEFAULT } from './operations/create.js';
import { createLabelled, type LabelledFlags } from './operations/create-labelled.js';
import { destroyLabelled } from './operations/destroy.js';
import { type GrowFlags, growLabelled } from './operations/grow-labelled.js';
import { type ImportFlags, importLabelled } from './operations/import.js';
import { recover } from './operations/recover.js';
import { removeMirror } from './operations/remove.js';
import { changeLegsInSteps } from './operations/replace-leg.js';
import { createAndSave } from './operations/save.js';
import { down, up } from './operations/up.js';
import { waitInSync } from './operations/wait.js';
import { SCRUB_RATE_DEFAULT, scrubMirror } from './scrub/scrub-mirror.js';
import { logName, mirrorName, newMirrorName } from './tables/mirror-name.js';
import { thisMachine } from './this-machine.js';

const WAIT_SECONDS = 7 * 86_400;

/** Chooses which daemon `Mirrors` asks, and where its messages go. */
export interface MirrorsOptions extends ConnectionFlags {
  /** Ends every wait. What was begun goes on in the daemon. */
  readonly signal?: AbortSignal;
  /** Gets what `dmlogctl` would print. Default: it is dropped. */
  readonly onMessage?: (text: string) => void;
  /** Parts of the machine to replace, such as `mirrorsDirectory` or `dmsetup`. */
  readonly environment?: Partial<MirrorEnvironment>;
}

/** A mirror whose legs hold the data from their first sector on. Sizes are text: `512K`, `64G`. */
export interface BareMirror {
  /** The first leg has the data. */
  readonly legs: readonly string[];
  /** Absent: the log is in memory. */
  readonly log?: string;
  readonly size?: string;
  readonly regionSize?: string;
  readonly clustered?: boolean;
  readonly directReads?: boolean;
  /** Needs `log`, and turns direct reads on. */
  readonly directWrites?: boolean;
  /** Declare the mirror, so that each boot starts it. */
  readonly save?: boolean;
  /** Overwrite what is on the log device and on further legs. */
  readonly force?: boolean;
}

/**
 * The mirrors of this machine. Each method makes the checks of the `dmlogctl` command of its name. It needs
 * root and a running daemon, and rejects with an error that says what to do.
 */
export class Mirrors {
  readonly #options: MirrorsOptions;
  readonly #machine: MirrorEnvironment;

  constructor(options: MirrorsOptions = {}) {
    const { signal = new AbortController().signal, environment } = options;
    this.#options = options;
    const machine = { ...thisMachine(signal), ...daemonRequests(this.#connect), ...environment };
    this.#machine = { ...machine, dmsetup: askingPermits(machine.dmsetup, this.#connect) };
  }

  /** `dmlogctl create`: labels the disks, declares their mirror, and starts it. */
  create(name: string, disks: readonly string[], options: LabelledFlags = {}): Promise<void> {
    return this.#run(async (machine) =>
      createLabelled(await newMirrorName(name, true, machine), disks, options, this.#connect, machine),
    );
  }

  /** `dmlogctl import`: declares and starts a mirror whose disks were labelled elsewhere. */
  import(nameOrUuid: string, options: ImportFlags = {}): Promise<void> {
    return this.#run((machine) => importLabelled(nameOrUuid, options, this.#connect, machine));
  }

  /** `dmlogctl destroy --yes`: wipes the labels and the declaration. */
  destroy(name: string): Promise<void> {
    return this.#onMirror(name, destroyLabelled);
  }

  /** `dmlogctl grow`: makes a labelled mirror longer. */
  grow(name: string, options: GrowFlags = {}): Promise<void> {
    return this.#onMirror(name, (mirror, machine) => growLabelled(mirror, options, this.#connect, machine));
  }

  /** `dmlogctl mirror create` */
  createBare(name: string, { legs, regionSize = REGION_SIZE_DEFAULT, ...rest }: BareMirror): Promise<void> {
    const flags = { ...rest, leg: legs, regionSize, handleErrors: true };
    return this.#run(async (machine) =>
      createAndSave(await newMirrorName(name, rest.save === true, machine), flags, this.#connect, machine),
    );
  }

  /** `dmlogctl mirror remove`: legs, log and declaration stay. */
  remove(name: string): Promise<void> {
    return this.#onMirror(name, (mirror, machine) => removeMirror(mirror, {}, machine));
  }

  /** Starts a declared mirror. */
  up(name: string): Promise<void> {
    return this.#onMirror(name, (mirror, machine) => up([mirror], {}, this.#connect, machine));
  }

  down(name: string): Promise<void> {
    return this.#onMirror(name, (mirror, machine) => down([mirror], {}, machine));
  }

  /** Makes a mirror match its declaration. */
  adjust(name: string): Promise<void> {
    return this.#onMirror(name, (mirror, machine) => adjust([mirror], {}, this.#connect, machine));
  }

  /** `dmlogctl leg replace`, `add` or `remove`. Resolves when a new leg has all data. */
  changeLegs(name: string, change: LegChange, { force = false } = {}): Promise<void> {
    const flags = { force, wait: true, timeout: WAIT_SECONDS };
    return this.#onMirror(name, (mirror, machine) =>
      changeLegsInSteps(mirror, change, flags, this.#connect, machine),
    );
  }

  /** Resolves when all regions are in sync. Rejects if that cannot happen by itself. */
  wait(name: string, timeout = WAIT_SECONDS): Promise<void> {
    return this.#onLog(name, (log, machine) => waitInSync(this.#connect(), [log], { timeout }, machine));
  }

  /** Reloads a mirror with a failed leg, and waits until it is in sync. */
  recover(name: string, timeout = WAIT_SECONDS): Promise<void> {
    return this.#onLog(name, (log, machine) => recover(this.#connect(), [log], { timeout }, machine));
  }

  /** Compares the legs, and rejects if they differ. `repair`: the leg whose data the others then get. */
  scrub(name: string, options: { readonly rate?: string; readonly repair?: string } = {}): Promise<void> {
    const flags = { rate: SCRUB_RATE_DEFAULT, ...options };
    return this.#onLog(name, (log, machine) => scrubMirror(log, flags, this.#connect(), machine));
  }

  readonly #connect = (): Connection => new Connection(this.#options);

  #onMirror(name: string, operation: NamedOperation): Promise<void> {
    return this.#run(async (machine) => operation(await mirrorName(name, machine), machine));
  }

  #onLog(name: string, operation: NamedOperation): Promise<void> {
    return this.#run(async (machine) => operation(await logName(name, machine), machine));
  }

  /** Some operations print their failure and return an exit code. That becomes a rejection here. */
  async #run(operation: (machine: MirrorEnvironment) => Promise<number>): Promise<void> {
    let printed = '';
    const print = (text: string | Uint8Array): void => {
      printed += String(text);
      this.#options.onMessage?.(String(text));
    };
    const exitCode = await operation({ ...this.#machine, out: print, error: print });
    if (exitCode !== ExitCode.OK)
      throw new CommandFailure(exitCode as ExitCode, printed.replaceAll(/^dmlogctl: /gm, '').trim());
  }
}

type NamedOperation = (name: string, machine: MirrorEnvironment) => Promise<number>;
