/**
 * Removes the deliveries of deleted and replaced jobs. They stay in the stream, because a job does not know the id of its entry. A
 * worker that meets one also looks at the entries after it, and removes all that are outdated in one commit. It looks further each
 * time while that pays.
 *
 * Invariant: each step reads a bounded number of entries, so a producer that keeps replacing a job cannot hold a worker here.
 */
import type { StreamEntry } from '../collections/stream-types.js';
import { isCurrentDelivery, type JobDelivery, type JobStore } from './job-store.js';

const MIN_LOOKED_AHEAD = 16;
const MAX_LOOKED_AHEAD = 1024;
const GROWTH = 4;
/** The worker looks further if at least this share of the entries was outdated. */
const MIN_OUTDATED_SHARE = 1 / 8;
/** The commit reads the jobs that have replaced others, so it takes no more of them once their values have this length. */
const MAX_REPLACING_LENGTH = 16 * 1024 * 1024;

export function toJobDelivery({ id: entryId, fields: { id = '', ticket = '' } }: StreamEntry): JobDelivery {
  return { entryId, id, ticket };
}

export class OutdatedDeliveries {
  readonly #jobs: JobStore;
  readonly #closing: AbortSignal | undefined;
  #lookedAhead = MIN_LOOKED_AHEAD;
  /** The step that has not begun yet, which further deliveries join. */
  #next: { readonly deliveries: JobDelivery[]; readonly ended: Promise<void> } | undefined;
  #last: Promise<unknown> = Promise.resolve();

  constructor(jobs: JobStore, closing: AbortSignal | undefined) {
    this.#jobs = jobs;
    this.#closing = closing;
  }

  remove(delivery: JobDelivery): Promise<void> {
    if (this.#next === undefined) {
      const deliveries: JobDelivery[] = [];
      const ended = this.#last.then(async () => {
        this.#next = undefined;
        const later = await this.#findLater(deliveries.at(-1)!);
        await this.#jobs.discard([...deliveries, ...later]);
      });
      this.#next = { deliveries, ended };
      this.#last = ended.catch(() => undefined);
    }
    this.#next.deliveries.push(delivery);
    return this.#next.ended;
  }

  async #findLater({ entryId }: JobDelivery): Promise<JobDelivery[]> {
    const limit = this.#lookedAhead;
    const stream = this.#jobs.bucket.stream(this.#jobs.toKey('ready'));
    const later: JobDelivery[] = [];
    const range = { from: entryId, limit: limit + 1, signal: this.#closing };
    for await (const entry of stream.entries(range))
      if (entry.id !== entryId) later.push(toJobDelivery(entry));
    const byId = Map.groupBy(later, ({ id }) => id);
    const outdated: JobDelivery[] = [];
    let replacingLength = 0;
    const check = async ([id, deliveries]: [string, JobDelivery[]]): Promise<void> => {
      const { job } = await this.#jobs.read(id);
      const found = deliveries.filter((delivery) => !isCurrentDelivery(delivery, job));
      if (found.length === 0 || replacingLength >= MAX_REPLACING_LENGTH) return;
      replacingLength += job?.raw.length ?? 0;
      outdated.push(...found);
    };
    // A job that cannot be read keeps its delivery, and the worker that takes that one reports the error.
    await Promise.allSettled([...byId].map(check));
    const pays = outdated.length >= limit * MIN_OUTDATED_SHARE;
    this.#lookedAhead = pays ? Math.min(limit * GROWTH, MAX_LOOKED_AHEAD) : MIN_LOOKED_AHEAD;
    return outdated;
  }
}
