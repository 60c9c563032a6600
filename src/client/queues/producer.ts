/** The part of a queue that a transaction has too. */
import type { ChangeOptions } from '../bucket/inputs.js';

export interface AddJobOptions extends ChangeOptions {
  /** The id is taken while a job with it is waiting, running or dead. Default: a random id. */
  readonly id?: string;
  /**
   * What happens if `id` is taken. `true` deletes the earlier job, in any state, in the same commit, and the new one has all its
   * attempts. `false` keeps the earlier job, and adds nothing. Default: `add` rejects, unless an equal job has not started.
   */
  readonly replace?: boolean;
  /** The job starts no earlier than this many milliseconds from now. A negative delay counts as 0. A queue with `orderedBy` rejects a delay. Default: 0. */
  readonly delayMs?: number;
}

export interface QueueProducer<Input> {
  /**
   * Returns the id of the new job, or undefined if an earlier job stands for it. Rejects with CONDITION_FAILED and `duplicate` if the id
   * is taken by a job that differs or has started, and `replace` is not given. Await it inside a transaction too.
   */
  add(value: Input, options?: AddJobOptions): Promise<string | undefined>;
}

export interface TransactionQueue<Input> extends QueueProducer<Input> {
  /** Removes a job in any state; a running one can no longer complete. Returns whether it existed. Await it. */
  delete(id: string): Promise<boolean>;
}
