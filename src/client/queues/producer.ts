/** The part of a queue that a transaction has too. */
import type { ChangeOptions } from '../bucket/inputs.js';

export interface AddJobOptions extends ChangeOptions {
  /** Nothing is added while a job with this id is waiting, running or dead. Default: a random id. */
  readonly id?: string;
  /** The job starts no earlier than this many milliseconds from now. A negative delay counts as 0. Default: 0. */
  readonly delayMs?: number;
}

export interface QueueProducer<Input> {
  /** Returns the id of the new job, or undefined if a job has that id already. Await it inside a transaction too. */
  add(value: Input, options?: AddJobOptions): Promise<string | undefined>;
}
