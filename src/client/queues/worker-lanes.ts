/**
 * The lanes (`job-store.ts`) from which a worker takes jobs. A worker without `orderedBy` opens the ordered lane only once that exists,
 * so a queue that never has an ordered job pays nothing for it.
 *
 * Invariants:
 * - lanes with jobs alternate, so neither starves;
 * - a lane that was found empty is not asked again until its wait has ended, unless the caller must know.
 */
import { hasErrorCode } from '../bucket/key-errors.js';
import { type FetchOrder, JobDeliveries } from './deliveries.js';
import type { JobHandling } from './execution.js';
import type { JobDelivery, JobStore } from './job-store.js';
import { RefusedJobReviews } from './refused-jobs.js';

export interface WorkerLane<Value> {
  readonly handling: JobHandling<Value>;
  readonly deliveries: JobDeliveries;
  readonly reviews: RefusedJobReviews;
  isWaiting: boolean;
}

interface FetchedJobs<Value> {
  readonly lane: WorkerLane<Value>;
  readonly deliveries: readonly JobDelivery[];
}

export class WorkerLanes<Value> {
  readonly #handling: JobHandling<Value>;
  readonly #stopping: AbortSignal;
  readonly #closing: AbortSignal | undefined;
  /** The lane that is asked next comes first. The list is replaced and never changed, since loops await within it. */
  open: readonly WorkerLane<Value>[] = [];
  #isOrderedDenied = false;
  #failedWait: { readonly error: unknown } | undefined;
  #onWake: (() => void) | undefined;

  constructor(handling: JobHandling<Value>, stopping: AbortSignal, closing: AbortSignal | undefined) {
    this.#handling = handling;
    this.#stopping = stopping;
    this.#closing = closing;
    this.#add(handling.jobs);
    if (handling.jobs.lane === 'ordered') this.#add(handling.jobs.otherLane);
  }

  /** Whether the last claims have left deliveries whose lease has ended. */
  get hasExpired(): boolean {
    return this.open.some(({ deliveries }) => deliveries.hasExpired);
  }

  /** The ordered lane, as long as the worker has not opened it, and may do so. */
  get unopened(): JobStore | undefined {
    return this.open.length === 1 && !this.#isOrderedDenied ? this.#handling.jobs.otherLane : undefined;
  }

  /** Opens the ordered lane if it has ever had a job. */
  async discover(): Promise<void> {
    const { unopened } = this;
    try {
      if ((await unopened?.exists()) === true && this.open.length === 1) this.#add(unopened!);
    } catch (error) {
      if (!hasErrorCode(error, 'NOT_PERMITTED')) throw error;
      // The user's patterns may cover only the keys in use. Each further try would be logged as a denial.
      this.#isOrderedDenied = true;
    }
  }

  /** Returns undefined if no lane has a delivery. */
  async fetch(limit: number, order: FetchOrder): Promise<FetchedJobs<Value> | undefined> {
    for (const lane of this.open) {
      if (lane.isWaiting && !order.mustClaim) continue;
      // The lane goes last even if it fails, so that its errors do not keep the worker from the other one.
      if (this.open.length > 1) this.open = [...this.open.filter((other) => other !== lane), lane];
      const deliveries = await lane.deliveries.fetch(limit, order);
      if (deliveries.length > 0) return { lane, deliveries };
      if (!lane.isWaiting) void this.#waitFor(lane);
    }
    return undefined;
  }

  /** Waits until a lane may have a delivery, or the worker stops. */
  async wait(): Promise<void> {
    if (this.open.every(({ isWaiting }) => isWaiting))
      await new Promise<void>((resolve) => {
        this.#onWake = resolve;
      });
    const failed = this.#failedWait;
    this.#failedWait = undefined;
    if (failed !== undefined) throw failed.error;
  }

  async #waitFor(lane: WorkerLane<Value>): Promise<void> {
    lane.isWaiting = true;
    try {
      await lane.deliveries.wait(this.#stopping);
    } catch (error) {
      this.#failedWait = { error };
    }
    lane.isWaiting = false;
    this.#onWake?.();
  }

  #add(jobs: JobStore): void {
    const lane = {
      handling: { ...this.#handling, jobs },
      deliveries: new JobDeliveries(jobs, this.#closing),
      reviews: new RefusedJobReviews(jobs, this.#handling.decode, this.#stopping, this.#closing),
      isWaiting: false,
    };
    this.open = [...this.open, lane];
    this.#onWake?.();
  }
}
