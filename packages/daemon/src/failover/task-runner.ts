import { errorText } from '@dmlog/base';

/** The default interval of ticks while a fault lasts. */
const TICK_MS = 1000;

/** `later`: the task does not run again before the next tick. */
export type Task = () => Promise<'later' | undefined> | Promise<void>;

interface TaskRunnerInit {
  /** Called after each task and each tick. */
  readonly wake: (after: 'task' | 'tick') => void;
  /** `isNew`: the last run of that task did not fail for the same reason. */
  readonly onError: (error: unknown, isNew: boolean) => void;
}

/** Runs and repeats the slow work of a failover. One task of each name runs at a time. */
export class TaskRunner<Name> {
  readonly #init: TaskRunnerInit;
  readonly #states = new Map<Name, 'running' | 'later'>();
  readonly #problems = new Map<Name, string>();
  #timer: NodeJS.Timeout | null = null;
  #isClosed = false;

  constructor(init: TaskRunnerInit) {
    this.#init = init;
  }

  /** No task runs or waits for a tick. */
  get isIdle(): boolean {
    return this.#states.size === 0;
  }

  isRunning(name: Name): boolean {
    return this.#states.get(name) === 'running';
  }

  /** Runs a task unless one of this name runs or waits for a tick. A task that fails waits for a tick, too. */
  run(name: Name, task: Task): void {
    if (!this.#states.has(name)) this.runNow(name, task);
  }

  /** Like {@link run}, but waits for no tick. */
  runNow(name: Name, task: Task): void {
    if (this.isRunning(name) || this.#isClosed) return;
    this.#states.set(name, 'running');
    void task()
      .catch((error: unknown) => this.#failed(name, error))
      .then((outcome) => {
        if (outcome === 'later') this.#states.set(name, outcome);
        else {
          this.#states.delete(name);
          this.#problems.delete(name);
        }
        this.#init.wake('task');
      });
  }

  /** Asks for one tick, unless one is due already. */
  tickLater(ms = TICK_MS): void {
    if (this.#timer === null) this.tickAfter(ms);
  }

  /** Asks for one tick, in the place of any that is due. */
  tickAfter(ms: number): void {
    if (this.#isClosed) return;
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      this.#timer = null;
      for (const [name, state] of this.#states) if (state === 'later') this.#states.delete(name);
      this.#init.wake('tick');
    }, ms).unref();
  }

  close(): void {
    this.#isClosed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
  }

  #failed(name: Name, error: unknown): 'later' {
    const problem = errorText(error);
    this.#init.onError(error, !this.#isClosed && problem !== this.#problems.get(name));
    this.#problems.set(name, problem);
    return 'later';
  }
}
