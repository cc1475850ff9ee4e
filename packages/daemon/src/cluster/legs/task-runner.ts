import { errorText } from '@dmlog/base';

/** The interval of ticks while a fault lasts. A failed task is repeated at the next tick. */
const TICK_MS = 1000;

/** `later`: the task does not run again before the next tick. */
export type Task = () => Promise<'later' | undefined> | Promise<void>;

interface TaskRunnerInit {
  /** Called after each task and each tick. */
  readonly wake: () => void;
  /** `isNew`: the last failure had another reason. */
  readonly onError: (error: unknown, isNew: boolean) => void;
}

/** The slow work of a state machine's shell. One task of each name runs at a time. */
export class TaskRunner<Name> {
  readonly #init: TaskRunnerInit;
  readonly #states = new Map<Name, 'running' | 'later'>();
  #timer: NodeJS.Timeout | null = null;
  #lastProblem = '';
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

  /**
   * Runs a task unless one of this name runs or waits for a tick. A task that fails waits for a tick, too.
   */
  run(name: Name, task: Task): void {
    if (this.#states.has(name) || this.#isClosed) return;
    this.#states.set(name, 'running');
    void task()
      .catch((error: unknown) => this.#failed(error))
      .then((outcome) => {
        if (outcome === 'later') this.#states.set(name, outcome);
        else this.#states.delete(name);
        this.#init.wake();
      });
  }

  /** Asks for one tick. */
  tickLater(): void {
    if (this.#timer !== null || this.#isClosed) return;
    this.#timer = setTimeout(() => {
      this.#timer = null;
      for (const [name, state] of this.#states) if (state === 'later') this.#states.delete(name);
      this.#init.wake();
    }, TICK_MS).unref();
  }

  close(): void {
    this.#isClosed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
  }

  #failed(error: unknown): 'later' {
    const problem = errorText(error);
    this.#init.onError(error, !this.#isClosed && problem !== this.#lastProblem);
    this.#lastProblem = problem;
    return 'later';
  }
}
