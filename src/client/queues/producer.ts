/** The part of a queue that a transaction has too. */
import type { ChangeOptions } from '../bucket/inputs.js';

export interface AddJobOptions extends ChangeOptions {
  /** Nothing is added while a job with this id is waiting, running or dead, unless `replace` is set. Default: a random id. */
  readonly id?: string;
  /** Deletes the job with this `id`, in any state, in the same commit. The new job has all its attempts. Default: false. */
  readonly replace?: boolean;
  /** The job starts no earlier than this many milliseconds from now. A negative delay counts as 0. Default: 0. */
  readonly delayMs?: number;
}

export interface QueueProducer<Input> {
  /** Returns the id of the new job, or undefined if a job has that id already. Await it inside a transaction too. */
  add(value: Input, options?: AddJobOptions): Promise<string | undefined>;
}

export interface TransactionQueue<Input> extends QueueProducer<Input> {
  /** Removes a job in any state; a running one can no longer complete. Returns whether it existed. Await it. */
  delete(id: string): Promise<boolean>;
}
