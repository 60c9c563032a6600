/**
 * The connections of all protocols, with the memory that each one holds. The guard decides when memory must be freed, and these
 * accounts decide whose. They cannot decide when, because they count a shared value once for each of its readers.
 *
 * Invariant: a stall is counted in samples and not in time, so a pause of the node itself makes no client look stalled.
 */
import { type Logger, SILENT_LOGGER } from '../logger.js';

const SAMPLE_MS = 250;
const STALLED_SAMPLES = 3;

export interface MemoryHolder {
  readonly server: 'resp' | 'http' | 'grpc';
  readonly heldBytes: number;
  /** The part of `heldBytes` that will be garbage within a few loop iterations. */
  readonly releasingBytes: number;
  /** The part of `heldBytes` that grows without any request that could be rejected: the messages of a subscriber. */
  readonly backlogBytes: number;
  /** The copy that TLS has made of unsent bytes. It is neither in the heap nor in a buffer. */
  readonly encryptedBytes: number;
  /** This number changes while the client reads or sends. It is undefined while the node does not wait for the client. */
  readonly progress: number | undefined;
  /** Returns the fields that identify the client in the log. */
  describe(): Readonly<Record<string, string | number>>;
  /** Gives up the memory. The guard calls this in the middle of other work, so it must not call into the store. */
  evict(): void;
}

interface Sample {
  progress: number | undefined;
  repeats: number;
}

function sumHeldBytes(holders: readonly MemoryHolder[]): number {
  return holders.reduce((sum, { heldBytes }) => sum + heldBytes, 0);
}

export class MemoryHolders {
  logger: Logger = SILENT_LOGGER;
  evictionCount = 0;
  /** The sum over all holders at the last sample. */
  encryptedBytes = 0;
  readonly #samples = new Map<MemoryHolder, Sample>();
  #sampledAtMs = Number.NEGATIVE_INFINITY;

  add(holder: MemoryHolder): void {
    this.#samples.set(holder, { progress: undefined, repeats: 0 });
  }

  delete(holder: MemoryHolder): void {
    this.#samples.delete(holder);
  }

  sum(count: (holder: MemoryHolder) => number): number {
    let sum = 0;
    for (const holder of this.#samples.keys()) sum += count(holder);
    return sum;
  }

  /** Takes a sample if one is due. Returns whether it has found a newly stalled holder. */
  sample(nowMs: number): boolean {
    if (Math.abs(nowMs - this.#sampledAtMs) < SAMPLE_MS) return false;
    this.#sampledAtMs = nowMs;
    this.encryptedBytes = 0;
    let hasFound = false;
    for (const [holder, sample] of this.#samples) {
      const { progress } = holder;
      sample.repeats = progress !== undefined && progress === sample.progress ? sample.repeats + 1 : 0;
      sample.progress = progress;
      if (progress !== undefined) this.encryptedBytes += holder.encryptedBytes;
      hasFound ||= sample.repeats === STALLED_SAMPLES;
    }
    return hasFound;
  }

  /** Evicts stalled holders until their accounts add up to `wantedBytes`, or the rest to `sparedBytes`. Returns whether it did. */
  evictStalled(wantedBytes: number, sparedBytes: number): boolean {
    const stalled = [...this.#samples]
      .filter(([holder, { repeats, progress }]) => repeats >= STALLED_SAMPLES && holder.progress === progress)
      .map(([holder]) => holder);
    return this.#evictLargest(
      stalled,
      Math.min(wantedBytes, sumHeldBytes(stalled) - sparedBytes),
      'memory is short, and the client has stopped reading or sending',
    );
  }

  /** Does the same for holders with a backlog, even if they make progress. */
  evictBacklogged(wantedBytes: number, sparedBytes: number): boolean {
    const backlogged = [...this.#samples.keys()].filter(({ backlogBytes }) => backlogBytes > 0);
    return this.#evictLargest(
      backlogged,
      Math.min(wantedBytes, sumHeldBytes(backlogged) - sparedBytes),
      'memory is short, and the client reads its messages too slowly',
    );
  }

  /** Logs and counts a holder that is about to be disconnected. */
  report(holder: MemoryHolder, reason: string): void {
    const { server, heldBytes } = holder;
    this.evictionCount++;
    this.logger.warn(
      { server, ...holder.describe(), heldBytes, reason },
      'a client is disconnected to free memory: check that client, or raise limits.memory',
    );
  }

  #evictLargest(holders: readonly MemoryHolder[], wantedBytes: number, reason: string): boolean {
    const accounts = holders.map((holder) => ({ holder, heldBytes: holder.heldBytes }));
    let evictedBytes = 0;
    for (const { holder, heldBytes } of accounts.sort((one, other) => other.heldBytes - one.heldBytes)) {
      if (evictedBytes >= wantedBytes) break;
      evictedBytes += heldBytes;
      this.encryptedBytes = Math.max(0, this.encryptedBytes - holder.encryptedBytes);
      this.report(holder, reason);
      this.add(holder);
      holder.evict();
    }
    return evictedBytes > 0;
  }
}
