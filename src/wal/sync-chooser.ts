/**
 * Chooses between a blocking sync on the event loop and one on another thread, by the cost of both on this machine now.
 *
 * A background sync costs a batch two thread hops of latency but leaves the loop free; a blocking one has no hops but holds
 * everything up while it lasts. Under group commit most of what the loop could do meanwhile waits for the sync anyway, so
 * blocking wins while it is short and clearly faster. Measured on the reference machine with 8 KiB batches: 0.11 ms blocking;
 * 0.14 ms in the background when idle, and two to three times that once the machine is busy.
 *
 * The cost of a kind of sync is the first quartile of its latest times: the disk's time, and the hops. On a machine whose
 * processors are all busy most syncs last longer, because the thread waits for a processor once the disk is done. This wait does
 * not count against blocking: the machine does other work meanwhile. Measured with three nodes under load on two processors:
 * quartile and mean 0.4 and 1.5 ms blocking, 0.8 and 2.6 ms in the background. Blocking gave a tenth more writes then.
 *
 * The rule: the first syncs alternate, then the cheaper kind is used; one sync in PROBE_INTERVAL uses the other kind, so that a
 * changed disk (or another program that has stopped using it) is noticed. Probes are spread out because a disturbance affects
 * several syncs in a row: sixteen consecutive probes kept nodes in the slower kind for thousands of syncs. Where blocking is far
 * too slow each probe causes a latency spike, so the probe interval grows with the cube of the blocking time; it grows no faster
 * because the first measurements of a starting node may be arbitrary. Blocking must be below BLOCKING_LIMIT_MS and below
 * ADVANTAGE of the other's time. Large batches always go to the background and are not measured. After one, and after any sync
 * that took LONG_MS, the disk may be busy for seconds: syncs stay in the background until one was short.
 *
 * All this is for a node that is alone. Any sync may take seconds, and peers take a blocked node for dead, so a node with peers
 * blocks only if its configuration says so.
 */
import { LIMITS } from '../base/limits.js';
import type { SyncStrategy } from './types.js';

/** Number of syncs remembered for each kind: under load single ones differ by a factor of twenty. */
const REMEMBERED = 64;
/** Number of syncs that alternate at first, and after which the choice is checked again. */
const WINDOW = 16;
const PROBE_INTERVAL = 32;
/** An event loop that stops for two milliseconds is not noticeable; a longer stop is not worth the saved hops. */
const BLOCKING_LIMIT_MS = 2;
const ADVANTAGE = 0.8;
const LONG_MS = 10;
/** For the moving average of all syncs: the weight of the newest sample, and the cap on a sample as a multiple of the average. */
const WEIGHT = 1 / 8;
const OUTLIER = 4;

/** The latest syncs of one kind. */
class LatestSyncs {
  readonly #tookMs: number[] = [];
  #next = 0;

  add(tookMs: number): void {
    this.#tookMs[this.#next] = tookMs;
    this.#next = (this.#next + 1) % REMEMBERED;
  }

  firstQuartileMs(): number {
    return new Float64Array(this.#tookMs).sort()[this.#tookMs.length >>> 2] ?? 0;
  }
}

export class SyncChooser {
  hasPeers = false;
  readonly #fixed: SyncStrategy | undefined;
  #preferred: SyncStrategy;
  readonly #blocking = new LatestSyncs();
  readonly #background = new LatestSyncs();
  #averageMs = 0;
  #count = 0;
  #diskIsBusy = false;
  #probeInterval = PROBE_INTERVAL;

  constructor(strategy: 'auto' | SyncStrategy) {
    this.#fixed = strategy === 'auto' ? undefined : strategy;
    this.#preferred = this.#fixed ?? 'background';
  }

  get preferred(): SyncStrategy {
    return this.#fixed ?? (this.hasPeers ? 'background' : this.#preferred);
  }

  /** Moving average of all syncs. */
  get averageMs(): number {
    return this.#averageMs;
  }

  choose(batchBytes: number): SyncStrategy {
    if (batchBytes > LIMITS.logBlockingSyncBytes) return 'background';
    if (this.#fixed !== undefined) return this.#fixed;
    if (this.hasPeers || this.#diskIsBusy) return 'background';
    if (this.#count < WINDOW) return this.#count % 2 === 0 ? 'background' : 'blocking';
    if (this.#count % this.#probeInterval !== 0) return this.#preferred;
    return this.#preferred === 'blocking' ? 'background' : 'blocking';
  }

  /** Records the duration of a sync. */
  record(strategy: SyncStrategy, tookMs: number, batchBytes: number): void {
    const average = this.#averageMs;
    this.#averageMs =
      average === 0 ? tookMs : average + (Math.min(tookMs, OUTLIER * average) - average) * WEIGHT;
    const isLarge = batchBytes > LIMITS.logBlockingSyncBytes;
    this.#diskIsBusy = isLarge || tookMs >= LONG_MS;
    if (this.#fixed !== undefined || this.hasPeers || isLarge) return;
    (strategy === 'blocking' ? this.#blocking : this.#background).add(tookMs);
    this.#count++;
    if (this.#count % WINDOW === 0) this.#decide();
  }

  #decide(): void {
    const blockingMs = this.#blocking.firstQuartileMs();
    const blocks =
      blockingMs <= BLOCKING_LIMIT_MS && blockingMs <= this.#background.firstQuartileMs() * ADVANTAGE;
    this.#preferred = blocks ? 'blocking' : 'background';
    this.#probeInterval = Math.round(PROBE_INTERVAL * Math.max(1, blockingMs / BLOCKING_LIMIT_MS) ** 3);
  }
}
