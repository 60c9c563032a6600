/**
 * Keeps requests within the memory budget of their node.
 *
 * Requests and replies wait in many places: in sockets, in HTTP/2 streams, in queues to peers. So the guard does not count them.
 * It measures the heap and the buffers of its thread, and collects garbage before it declares memory short.
 *
 * Invariant: its verdict differs between replicas, so it may reject a request or drop a reply, and never changes the state.
 */

const MIB = 1024 * 1024;
/** The rest of the budget is for the ledgers, the transactions of the disk store, and fragmentation. */
const MEASURED_SHARE = 0.65;
/** The program, the stacks of its threads, and the memory of V8 itself. */
const RUNTIME_BYTES = 64 * MIB;
/** The reply to a logged command cannot be computed again, so it may exceed the limit by this factor. */
const RESERVE_FACTOR = 1.3;
/** A collection must get below this share of a limit, so that a node just below it does not collect all the time. */
const SHARE_AFTER_COLLECTION = 0.9;
/** After a collection that has freed too little, the next one waits for this multiple of its duration. */
const PAUSE_FACTOR = 10;
/** glibc maps new pages for a buffer of this size, whatever free memory it has kept from smaller ones. */
const MAPPED_BUFFER_BYTES = 32 * MIB;
/** Such a buffer must leave this much to the process, which still has to replicate and store it. */
const MIN_UNUSED_BYTES = 96 * MIB;
/** What a write holds is copied into the ledger, and from there into a transaction of the disk store. */
const WRITE_SHARE = 1 / 8;
/** Memory is measured whenever this much has been reported. */
export const MEASURING_STEP_BYTES = MIB;

export interface MemoryUse {
  readonly heapBytes: number;
  /** The heap and all buffers. */
  readonly totalBytes: number;
}

export interface MemoryProbe {
  readonly budgetBytes: number;
  readonly usableHeapBytes: number;
  measure(): MemoryUse;
  /** The buffers of the engines, which have their own bounds. Counting them walks all buckets. */
  countEngineBytes(): number;
  /** What the process can still take from its container or machine. */
  measureUnusedBytes(): number;
  collectGarbage(): void;
  monotonicMs(): number;
}

interface MemoryDemand {
  /** What the caller is about to allocate as buffers, and as objects. */
  readonly bufferBytes?: number;
  readonly heapBytes?: number;
  /** Buffers that become garbage at once. They only have to fit into the container or machine. */
  readonly transientBytes?: number;
  /** What the caller holds, and releases if it is rejected. */
  readonly heldBytes?: number;
  readonly usesReserve?: boolean;
}

export class MemoryGuard {
  /** Whether the last measurement was over the limit. */
  isShort = false;
  rejectionCount = 0;
  #probe: MemoryProbe | undefined;
  #unmeasuredBytes = 0;
  /** The result of the last collection, if it has freed too little. */
  #shortage: { readonly use: MemoryUse; readonly untilMs: number } | undefined;

  /** Starts to measure, until the returned function is called. Without a probe, as in the simulator, memory is never short. */
  attach(probe: MemoryProbe): () => void {
    this.#probe = probe;
    return () => {
      if (this.#probe !== probe) return;
      this.#probe = undefined;
      this.#shortage = undefined;
      this.isShort = false;
    };
  }

  /** The budget, or 0 if none is enforced. */
  get budgetBytes(): number {
    return this.#probe?.budgetBytes ?? 0;
  }

  /** The stored data that one logged write may hold, or 0 without a budget. Once it is logged, no replica can stop it. */
  get maxWriteBytes(): number {
    return WRITE_SHARE * this.budgetBytes;
  }

  get #limitBytes(): number {
    return MEASURED_SHARE * this.budgetBytes - RUNTIME_BYTES;
  }

  /** Returns whether a rejected request of this size is itself the cause, so that a retry would not help. */
  isTooLarge(sizeBytes: number): boolean {
    return sizeBytes > Math.min(this.#limitBytes, this.#probe?.usableHeapBytes ?? 0) / 2;
  }

  /** Returns whether the caller may keep what it has just allocated. Most calls only add to a counter. */
  mayKeep(addedBytes: number, heldBytes = addedBytes, usesReserve = false): boolean {
    this.#unmeasuredBytes += addedBytes;
    if (this.#unmeasuredBytes < MEASURING_STEP_BYTES && !this.isShort) return true;
    return this.admits({ heldBytes, usesReserve });
  }

  admits(demand: MemoryDemand): boolean {
    if (this.#hasCapacity(demand)) return true;
    this.rejectionCount++;
    return false;
  }

  /** Call this regularly: V8 knows no budget for buffers, and lets dead ones pile up. */
  refresh(): void {
    this.#hasCapacity({});
  }

  #hasCapacity(demand: MemoryDemand): boolean {
    this.#unmeasuredBytes = 0;
    const probe = this.#probe;
    if (probe === undefined) return true;
    const measured = probe.measure();
    const isAmple = this.#fits(probe, measured, { ...demand, usesReserve: false }, 1);
    const use = isAmple ? measured : withoutEngines(probe, measured);
    this.isShort = !this.#fits(probe, use, {}, 1);
    return this.#fits(probe, use, demand, 1) || this.#fitsAfterCollection(probe, demand);
  }

  #fitsAfterCollection(probe: MemoryProbe, demand: MemoryDemand): boolean {
    const startedAtMs = probe.monotonicMs();
    const known = this.#shortage;
    const isRecent = known !== undefined && startedAtMs < known.untilMs;
    if (isRecent && !this.#fits(probe, known.use, demand, SHARE_AFTER_COLLECTION)) return false;
    probe.collectGarbage();
    const use = withoutEngines(probe, probe.measure());
    const fits = this.#fits(probe, use, demand, SHARE_AFTER_COLLECTION);
    this.isShort = !this.#fits(probe, use, {}, 1);
    const nowMs = probe.monotonicMs();
    const { heldBytes = 0 } = demand;
    const left = { heapBytes: use.heapBytes - heldBytes, totalBytes: use.totalBytes - heldBytes };
    this.#shortage = fits ? undefined : { use: left, untilMs: nowMs + PAUSE_FACTOR * (nowMs - startedAtMs) };
    return fits;
  }

  #fits(probe: MemoryProbe, use: MemoryUse, demand: MemoryDemand, share: number): boolean {
    const { bufferBytes = 0, heapBytes = 0, transientBytes = 0, usesReserve = false } = demand;
    const peakBytes = bufferBytes + transientBytes;
    if (peakBytes >= MAPPED_BUFFER_BYTES && peakBytes + MIN_UNUSED_BYTES > probe.measureUnusedBytes())
      return false;
    const limitBytes = this.#limitBytes * (usesReserve ? RESERVE_FACTOR : 1);
    return (
      use.heapBytes + heapBytes <= share * probe.usableHeapBytes &&
      use.totalBytes + heapBytes + bufferBytes <= share * limitBytes
    );
  }
}

function withoutEngines(probe: MemoryProbe, { heapBytes, totalBytes }: MemoryUse): MemoryUse {
  return { heapBytes, totalBytes: totalBytes - probe.countEngineBytes() };
}

/** The guard of this thread. */
export const MEMORY_GUARD = new MemoryGuard();

export const MEMORY_SHORT_MESSAGE = 'the node has too little free memory for this request (limits.memory)';
