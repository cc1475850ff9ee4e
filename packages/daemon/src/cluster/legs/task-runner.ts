import { errorText } from '@dmlog/base';

/** While something is not as it should be, it is looked at this often. A failed task is repeated then. */
const TICK_MS = 1000;

/** `later`: it rests until the next tick. */
export type Task = () => Promise<'later' | undefined> | Promise<void>;

interface TaskRunnerInit {
  /** Called after each task and each tick. */
  readonly wake: () => void;
  /** `isNew`: the last failure had another reason. */
  readonly complain: (error: unknown, isNew: boolean) => void;
}

/** The slow work of a state machine's shell. One task of each name runs at a time. */
export class TaskRunner<Name> {
  readonly #init: TaskRunnerInit;
  readonly #standings = new Map<Name, 'running' | 'later'>();
  #timer: NodeJS.Timeout | null = null;
  #lastProblem = '';
  #isClosed = false;

  constructor(init: TaskRunnerInit) {
    this.#init = init;
  }

  /** No task runs or rests. */
  get isIdle(): boolean {
    return this.#standings.size === 0;
  }

  isRunning(name: Name): boolean {
    return this.#standings.get(name) === 'running';
  }

  /** Runs a task unless one of this name runs or rests. A task that fails rests, too. */
  run(name: Name, task: Task): void {
    if (this.#standings.has(name) || this.#isClosed) return;
    this.#standings.set(name, 'running');
    void task()
      .catch((error: unknown) => this.#failed(error))
      .then((outcome) => {
        if (outcome === 'later') this.#standings.set(name, outcome);
        else this.#standings.delete(name);
        this.#init.wake();
      });
  }

  /** Asks for one tick. */
  tickLater(): void {
    if (this.#timer !== null || this.#isClosed) return;
    this.#timer = setTimeout(() => {
      this.#timer = null;
      for (const [name, standing] of this.#standings) if (standing === 'later') this.#standings.delete(name);
      this.#init.wake();
    }, TICK_MS).unref();
  }

  close(): void {
    this.#isClosed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
  }

  #failed(error: unknown): 'later' {
    const problem = errorText(error);
    this.#init.complain(error, !this.#isClosed && problem !== this.#lastProblem);
    this.#lastProblem = problem;
    return 'later';
  }
}
