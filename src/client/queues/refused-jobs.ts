/**
 * The jobs that miss the schema of each worker that has taken them. `queue:NAME:refused` has their ids by the time of the first refusal.
 * Their pause grows with that age, so that they do not fill the workers, and the metrics report the oldest.
 *
 * A worker *reviews* the set: it offers the jobs that its own schema accepts at once, and removes their ids and those of jobs that are
 * gone. If an older worker takes such a job first, the job begins again with the shortest pause.
 *
 * Invariants:
 * - a member proves nothing by itself, because `quoin.take-jobs` and clients before 0.10 end a job without removing it;
 * - a review makes a job ready early only if its record says that it is refused.
 */
import { groupIntoBatches } from '../tables/index-pages.js';
import type { JobAttempt, JobStore } from './job-store.js';

const MIN_PAUSE_MS = 5000;
const MAX_PAUSE_MS = 600_000;
const PAUSE_PER_AGE = 1 / 4;
const REVIEWED_JOBS = 100;

/** Returns a job to the queue without counting the attempt. */
export async function refuseJob(jobs: JobStore, attempt: JobAttempt): Promise<void> {
  const nowMs = jobs.bucket.clock.wallMs();
  // A read in the transaction would conflict with each other refusal.
  const sinceMs = (await jobs.readRefusedSinceMs(attempt.id)) ?? nowMs;
  const pauseMs = Math.min(
    Math.max(Math.ceil((nowMs - sinceMs) * PAUSE_PER_AGE), MIN_PAUSE_MS),
    MAX_PAUSE_MS,
  );
  await jobs.refuse(attempt, pauseMs);
}

export class RefusedJobReviews {
  readonly #jobs: JobStore;
  readonly #decode: (id: string, raw: string) => Promise<unknown>;
  readonly #stopping: AbortSignal;
  readonly #closing: AbortSignal | undefined;
  #first: Promise<void> | undefined;

  /** `decode` rejects for a value that the worker does not accept. */
  constructor(
    jobs: JobStore,
    decode: (id: string, raw: string) => Promise<unknown>,
    stopping: AbortSignal,
    closing: AbortSignal | undefined,
  ) {
    this.#jobs = jobs;
    this.#decode = decode;
    this.#stopping = stopping;
    this.#closing = closing;
  }

  /** Reviews all jobs, unless this worker has done that. */
  reviewOnce(): Promise<void> {
    this.#first ??= this.#review(true).catch((error: unknown) => {
      this.#first = undefined;
      throw error;
    });
    return this.#first;
  }

  /** Reviews the oldest jobs, up to the first page in which all still wait. The metrics then need not skip those that are gone. */
  reviewOldest(): Promise<void> {
    return this.#review(false);
  }

  async #review(isWhole: boolean): Promise<void> {
    const signal = this.#closing;
    const refused = this.#jobs.bucket.sortedSet(this.#jobs.toKey('refused'));
    // The limit ends the walk although other workers keep refusing jobs.
    const limit = await refused.size({ signal });
    if (limit === 0) return;
    const members = refused.entries({ limit, pageSize: REVIEWED_JOBS, signal });
    for await (const page of groupIntoBatches(members, REVIEWED_JOBS)) {
      if (this.#stopping.aborted) return;
      const waits = await Promise.all(page.map(({ member }) => this.#stillWaits(member)));
      const ids = page.filter((_member, at) => !waits[at]).map(({ member }) => member);
      if (ids.length > 0) await this.#jobs.reofferRefused(ids);
      else if (!isWhole) return;
    }
  }

  async #stillWaits(id: string): Promise<boolean> {
    const { job } = await this.#jobs.read(id);
    if (job === undefined || job.state === 'dead') return false;
    return await this.#decode(id, job.raw).then(
      () => false,
      () => true,
    );
  }
}
