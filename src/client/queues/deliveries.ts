/**
 * Takes a queue's deliveries from its consumer group, and renews their leases. A lease is the idle time of a pending entry, so it
 * runs on the cluster's clock.
 *
 * A job that keeps losing its lease is a *suspect*: it may be what crashes its workers, or only a neighbour of that job.
 *
 * Invariant: a suspect is claimed by itself.
 */

import { type JobRecord, WORKER_CONSUMER, WORKER_GROUP } from '../../base/job-record.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { CollectionKey } from '../collections/collection-key.js';
import { decodeListReply, decodeTextReply } from '../collections/command.js';
import { ATTEMPTS_PER_LEASE } from '../locks/renewals.js';
import { checkStructureBucket } from '../transactions/structures.js';
import type { JobAttempt, JobDelivery, JobStore } from './job-store.js';
import type { JobPolicy } from './options.js';
import { OutdatedDeliveries, toJobDelivery } from './outdated-deliveries.js';
import { TakeJobsCommand } from './take-command.js';

const CLAIMS_PER_LEASE = 2;
/** One lost lease is usual in a deploy, and must not slow the queue. */
const FIRST_SUSPECT_ATTEMPT = 3;
/** With a long lease, a renewal must still reach another node before its call times out. */
const MAX_HEDGE_AFTER_MS = 4000;

export interface FetchOrder {
  /** Looks for ended leases although it is not time for that yet. */
  readonly mustClaim: boolean;
  readonly isNewFirst: boolean;
}

function isSuspect(job: JobRecord | undefined, { ticket }: JobDelivery, { attempts }: JobPolicy): boolean {
  if (job?.state !== 'ready' || job.ticket !== ticket || job.isStarted !== true) return false;
  return job.attempts < attempts && job.attempts + 1 >= Math.min(attempts, FIRST_SUSPECT_ATTEMPT);
}

export class JobDeliveries {
  readonly #jobs: JobStore;
  readonly #closing: AbortSignal | undefined;
  readonly #ready: CollectionKey;
  readonly #command: TakeJobsCommand;
  readonly #outdated: OutdatedDeliveries;
  #hasGroup = false;
  #claimAtMs = 0;
  /** Whether the last claim has left deliveries whose lease has ended. */
  hasExpired = false;

  constructor(jobs: JobStore, closing: AbortSignal | undefined) {
    this.#jobs = jobs;
    this.#closing = closing;
    this.#command = new TakeJobsCommand(jobs, closing);
    this.#outdated = new OutdatedDeliveries(jobs, closing);
    this.#ready = new CollectionKey(jobs.bucket, jobs.toKey('ready'));
  }

  /**
   * Takes deliveries whose lease has ended, or else new ones; with `isNewFirst` the other way round. A worker's `stop` does not abort these calls, because an entry whose
   * reply is dropped would wait for its lease to end.
   */
  async fetch(limit: number, { mustClaim, isNewFirst }: FetchOrder): Promise<JobDelivery[]> {
    const { bucket, policy } = this.#jobs;
    const signal = this.#closing;
    const openGroup = () => bucket.stream(this.#ready.bytes).group(WORKER_GROUP);
    const takeNew = async (): Promise<JobDelivery[]> =>
      (await this.#command.take(limit)) ??
      (await openGroup().read(WORKER_CONSUMER, { limit, signal })).map(toJobDelivery);
    try {
      if (!this.#hasGroup) {
        await checkStructureBucket(bucket, 'queue', signal);
        await openGroup().create({ signal });
        await this.#recordLease();
        this.#hasGroup = true;
      }
      const early = isNewFirst ? await takeNew() : undefined;
      if (early !== undefined && early.length > 0) return early;
      const nowMs = bucket.clock.monotonicMs();
      if (mustClaim || nowMs >= this.#claimAtMs) {
        const expired = await this.#listExpired(limit + 1);
        this.#claimAtMs = expired.length > 0 ? nowMs : nowMs + policy.leaseMs / CLAIMS_PER_LEASE;
        const claimed = await this.#claim(expired.slice(0, limit));
        this.hasExpired = expired.length > claimed.length;
        if (claimed.length > 0) return claimed;
      }
      return early ?? (await takeNew());
    } catch (error) {
      // The bucket may have been emptied.
      this.#hasGroup = false;
      throw error;
    }
  }

  /** Returns undefined if the delivery leads to no attempt. */
  start(delivery: JobDelivery): Promise<JobAttempt | undefined> {
    return this.#jobs.start(delivery, () => this.#outdated.remove(delivery));
  }

  /** Completes a job without further writes, together with the next take if there is one. An ordered job must also deliver its successor. */
  async complete(attempt: JobAttempt): Promise<void> {
    const isComplete = this.#jobs.lane === 'plain' && (await this.#command.complete(attempt));
    if (!isComplete) await this.#jobs.complete(attempt, () => undefined);
  }

  /** Waits for a new delivery, or until it is time to claim. */
  async wait(signal: AbortSignal): Promise<void> {
    const group = ['GROUP', WORKER_GROUP, WORKER_CONSUMER];
    const args = [...group, 'COUNT', '1', 'BLOCK', '0', 'STREAMS', this.#ready.bytes, '>'];
    await this.#ready.waitUntilReady({ name: 'XREADGROUP', args }, this.#claimAtMs, signal);
  }

  async renew(entryIds: readonly string[], signal: AbortSignal): Promise<void> {
    if (entryIds.length === 0) return;
    const hedgeAfterMs = Math.min(this.#jobs.policy.leaseMs / ATTEMPTS_PER_LEASE, MAX_HEDGE_AFTER_MS);
    const args = [this.#ready.bytes, WORKER_GROUP, WORKER_CONSUMER, '0', ...entryIds, 'JUSTID'];
    await this.#ready.run({ name: 'XCLAIM', isWrite: true, hedgeAfterMs }, args, { signal });
  }

  async #recordLease(): Promise<void> {
    const { bucket, policy } = this.#jobs;
    const [key, lease, signal] = [this.#jobs.toKey('lease'), String(policy.leaseMs), this.#closing];
    try {
      if ((await this.#jobs.readLease())?.toString() !== lease)
        await bucket.set(key, lease, { signal, ttlMs: Number.POSITIVE_INFINITY });
    } catch (error) {
      // Only metrics and tools read the key, so jobs run without it.
      if (!hasErrorCode(error, 'NOT_PERMITTED', 'WRONG_TYPE')) throw error;
    }
  }

  async #listExpired(limit: number): Promise<string[]> {
    const args = [WORKER_GROUP, 'IDLE', String(this.#jobs.policy.leaseMs), '-', '+', String(limit)];
    const rows = decodeListReply(await this.#ready.read('XPENDING', args, { signal: this.#closing }));
    return rows.map((row) => decodeTextReply(decodeListReply(row)[0]));
  }

  /** Reads the jobs first, so that a successful claim proves that the lease of the attempt with that version has ended. */
  async #claim([firstId, ...otherIds]: readonly string[]): Promise<JobDelivery[]> {
    if (firstId === undefined) return [];
    const first = await this.#read(firstId);
    const others = first.isSuspect === true ? [] : await Promise.all(otherIds.map((id) => this.#read(id)));
    const deliveries = [first, ...others.filter((delivery) => delivery.isSuspect !== true)];
    const entryIds = deliveries.map(({ entryId }) => entryId);
    const args = [WORKER_GROUP, WORKER_CONSUMER, String(this.#jobs.policy.leaseMs), ...entryIds, 'JUSTID'];
    const reply = await this.#ready.write('XCLAIM', args, { signal: this.#closing });
    const claimed = new Set(decodeListReply(reply).map(decodeTextReply));
    return deliveries.filter(({ entryId }) => claimed.has(entryId));
  }

  async #read(entryId: string): Promise<JobDelivery> {
    const { bucket, policy } = this.#jobs;
    const fields = await bucket.stream(this.#ready.bytes).get(entryId, { signal: this.#closing });
    const delivery = toJobDelivery({ id: entryId, fields: fields ?? {} });
    const { job, version } = await this.#jobs.read(delivery.id);
    return { ...delivery, claimedVersion: version, isSuspect: isSuspect(job, delivery, policy) };
  }
}
