/** Runs calls one at a time. A call that rejects does not stop the next. */
export class CallQueue {
  #last: Promise<void> = Promise.resolve();
  #length = 0;

  /** @param isUrgent an idle queue begins the call before it returns. That call must not queue another at once. */
  run<Result>(call: () => Promise<Result>, isUrgent = false): Promise<Result> {
    const result = this.#length++ === 0 && isUrgent ? call() : this.#last.then(call);
    this.#last = result.then(this.#ended, this.#ended);
    return result;
  }

  readonly #ended = (): void => {
    this.#length--;
  };
}
