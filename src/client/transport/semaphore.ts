/** A FIFO semaphore: tasks start in arrival order, and at most a fixed number run at the same time. */

interface Waiting {
  readonly admit: () => void;
}

export class Semaphore {
  readonly #maxRunning: number;
  readonly #queue = new Set<Waiting>();
  #running = 0;

  constructor(maxRunning: number) {
    this.#maxRunning = maxRunning;
  }

  get waiting(): number {
    return this.#queue.size;
  }

  /** Runs `work` once a slot is free. Rejects with the signal's reason if it is aborted before that. */
  async run<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    await this.#acquire(signal);
    try {
      return await work();
    } finally {
      this.#release();
    }
  }

  #acquire(signal: AbortSignal): Promise<void> | undefined {
    signal.throwIfAborted();
    if (this.#running < this.#maxRunning) {
      this.#running++;
      return undefined;
    }
    return new Promise((resolve, reject) => {
      const waiting: Waiting = {
        admit: () => {
          signal.removeEventListener('abort', giveUp);
          resolve();
        },
      };
      const giveUp = (): void => {
        this.#queue.delete(waiting);
        reject(signal.reason as Error);
      };
      signal.addEventListener('abort', giveUp, { once: true });
      this.#queue.add(waiting);
    });
  }

  /** Passes the slot to the next waiting task, if there is one. */
  #release(): void {
    for (const next of this.#queue) {
      this.#queue.delete(next);
      next.admit();
      return;
    }
    this.#running--;
  }
}
