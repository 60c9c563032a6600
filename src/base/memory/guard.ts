/**
 * Keeps requests within the memory budget of their node.
 *
 * Requests and replies wait in many places: in sockets, in HTTP/2 streams, in queues to peers. So the guard does not count them.
 * It measures the heap and the buffers of its thread, and collects garbage before it declares memory short.
 * If that frees too little, it evicts the connections that make no progress (`holders.ts`), and only then rejects a request.
 *
 * Memory that is far from being needed is lent to the cache of ranges (`spare-memory.ts`).
 *
 * Invariants:
 * - its verdict differs between replicas, so it may reject a request or drop a reply, and never changes the state;
 * - it takes back what it has lent before it collects garbage, evicts or rejects.
 */
import { QuoinError } from '../errors.js';
import { LIMITS } from '../limits.js';
import { computeMaxSpareBytes } from './budget.js';
import { MemoryHolders } from './holders.js';
import { SpareMemory } from './spare-memory.js';

const MIB = 1024 * 1024;
/** The rest of the budget is for the ledgers, the transactions of the disk store, and fragmentation. */
const MEASURED_SHARE = 0.65;
/** The program, the stacks of its threads, and the memory of V8 itself. */
const RUNTIME_BYTES = 64 * MIB;
/** The reply to a logged command cannot be computed again, so it may exceed the limit by this factor. */
const RESERVE_FACTOR = 1.3;
/** Small requests may use a part of that reserve, so that they are served while it is unknown which clients have stalled. */
const SMALL_REQUEST_FACTOR = 1.2;
/** While clients hold more than this share of the limit, watchers leave as much free for requests. */
const REQUEST_SHARE = 1 / 4;
/** An eviction frees this share of the limit more than it must, because each one costs collections. */
const EVICTION_MARGIN = 0.1;
/** The smallest connections stay while they hold less than this share of the limit together: closing them would not help. */
const SPARED_SHARE = 1 / 64;
/** From this share of the limit on, unread messages count as the cause of a shortage. */
const BACKLOG_SHARE = 1 / 4;
/** The heap and the buffers of an idle node. */
const IDLE_BYTES = 24 * MIB;
/** A collection must get below this share of a limit, so that a node just below it does not collect all the time. */
const SHARE_AFTER_COLLECTION = 0.9;
/** After a collection that has freed too little, the next one waits for this multiple of its duration. */
const PAUSE_FACTOR = 10;
/** glibc maps new pages for a buffer of this size, whatever free memory it has kept from smaller ones. */
const MAPPED_BUFFER_BYTES = 32 * MIB;
/** Such a buffer must leave this much to the process, which still has to replicate and store it. */
const MIN_UNUSED_BYTES = 96 * MIB;
/** Any other large request must leave this much: after many small buffers, glibc keeps free memory that a large one cannot use. */
const MIN_HEADROOM_BYTES = 64 * MIB;
/** What a write holds is copied into the ledger, and from there into a transaction of the disk store. */
const WRITE_SHARE = 1 / 8;
/** Nothing is lent while more than this share of the usable heap is in use, since each cached range has objects there. */
const LENDING_HEAP_SHARE = 3 / 4;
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
  /** The part of `bufferBytes` that other connections have reserved, and that their eviction frees. */
  readonly reservedBytes?: number;
  /** Buffers that become garbage at once. They only have to fit into the container or machine. */
  readonly transientBytes?: number;
  /** What the caller holds, and releases if it is rejected. */
  readonly heldBytes?: number;
  readonly usesReserve?: boolean;
  readonly isSmall?: boolean;
  /** Whether the caller waits, and so leaves memory to requests, which would fail. */
  readonly yields?: boolean;
}

export class MemoryGuard {
  /** Whether the last measurement was over the limit. */
  isShort = false;
  rejectionCount = 0;
  readonly holders = new MemoryHolders();
  readonly spare = new SpareMemory();
  #probe: MemoryProbe | undefined;
  #unmeasuredBytes = 0;
  #unmeasuredBacklogBytes = 0;
  /** What evicted connections had not released yet at the last collection. It counts as free until the next one is due. */
  #credit: { readonly sizeBytes: number; readonly untilMs: number } | undefined;
  /** The result of the last collection, if it has freed too little. */
  #shortage: { readonly use: MemoryUse; readonly untilMs: number } | undefined;

  /** Starts to measure, until the returned function is called. Without a probe, as in the simulator, memory is never short. */
  attach(probe: MemoryProbe): () => void {
    this.#probe = probe;
    return () => {
      if (this.#probe !== probe) return;
      this.#probe = undefined;
      this.#shortage = undefined;
      this.#credit = undefined;
      this.isShort = false;
      this.spare.setLimit(0, Number.NEGATIVE_INFINITY);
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

  /** Returns whether even an idle node would reject buffers of this size. */
  neverFits(sizeBytes: number, usesReserve = false): boolean {
    return sizeBytes + IDLE_BYTES > SHARE_AFTER_COLLECTION * this.#getLimitBytes({ usesReserve });
  }

  /** Returns whether the caller may keep what it has just allocated. Most calls only add to a counter. */
  mayKeep(addedBytes: number, heldBytes = addedBytes, usesReserve = false): boolean {
    this.#unmeasuredBytes += addedBytes;
    if (this.#unmeasuredBytes < MEASURING_STEP_BYTES && !this.isShort) return true;
    const isSmall = Math.max(addedBytes, heldBytes) <= LIMITS.maxSmallRequestBytes;
    return this.admits({ heldBytes, usesReserve, isSmall });
  }

  /** Reports memory that a connection has queued and that cannot be rejected. The guard may evict connections, also that one. */
  noteBacklog(addedBytes: number): void {
    this.#unmeasuredBacklogBytes += addedBytes;
    if (this.#unmeasuredBacklogBytes < MEASURING_STEP_BYTES) return;
    this.#unmeasuredBacklogBytes = 0;
    if (this.isShort && this.#hasLargeBacklog) this.#shortage = undefined;
    this.#hasCapacity({ transientBytes: MEASURING_STEP_BYTES });
  }

  get #hasLargeBacklog(): boolean {
    const limitBytes = Math.min(this.#limitBytes, this.#probe?.usableHeapBytes ?? 0);
    return this.holders.sum(({ backlogBytes }) => backlogBytes) > BACKLOG_SHARE * limitBytes;
  }

  admits(demand: MemoryDemand): boolean {
    if (this.#hasCapacity(demand)) return true;
    this.rejectionCount++;
    return false;
  }

  /** Like `admits`, for a watcher. Watchers try again and again, and would take all that an eviction has freed. */
  admitsWatcher(demand: MemoryDemand): boolean {
    const probe = this.#probe;
    const yielding = { ...demand, yields: true };
    if (probe === undefined || this.#fits(probe, probe.measure(), yielding, 1)) return true;
    // Clients either read or are evicted, whereas a wait for other memory might never end.
    const clientBytes = this.holders.sum(({ progress, heldBytes, releasingBytes }) =>
      progress === undefined ? releasingBytes : heldBytes,
    );
    return this.admits(clientBytes > REQUEST_SHARE * this.#limitBytes ? yielding : demand);
  }

  /** Call this regularly: V8 knows no budget for buffers, and lets dead ones pile up. */
  refresh(): void {
    if (this.#probe !== undefined && this.holders.sample(this.#probe.monotonicMs()))
      this.#shortage = undefined;
    this.#hasCapacity({});
  }

  #hasCapacity(demand: MemoryDemand): boolean {
    this.#unmeasuredBytes = 0;
    const probe = this.#probe;
    if (probe === undefined) return true;
    const measured = probe.measure();
    const spareBytes = this.spare.isWanted ? this.#countSpareBytes(probe, measured, demand) : 0;
    this.spare.setLimit(spareBytes, probe.monotonicMs());
    const isAmple = this.#fits(probe, measured, { ...demand, usesReserve: false, isSmall: false }, 1);
    const use = isAmple ? measured : withoutEngines(probe, measured);
    this.isShort = !this.#fits(probe, use, {}, 1);
    return (
      this.#fits(probe, use, demand, 1) ||
      this.#fitsOnCredit(probe, use, demand) ||
      this.#fitsAfterCollection(probe, demand)
    );
  }

  /**
   * Returns how much may be lent once the demand is met. The engines count here, so the cache yields to buckets in memory.
   * The machine counts too, so it yields to an application or to other nodes in this process. Both leave space for a large write,
   * which comes without a demand.
   */
  #countSpareBytes(probe: MemoryProbe, use: MemoryUse, demand: MemoryDemand): number {
    const { bufferBytes = 0, heapBytes = 0, transientBytes = 0 } = demand;
    if (use.heapBytes + heapBytes > LENDING_HEAP_SHARE * probe.usableHeapBytes) return 0;
    const demandBytes = bufferBytes + heapBytes + transientBytes;
    const usedBytes = use.totalBytes + this.holders.encryptedBytes + demandBytes;
    const freeBytes = this.#getLimitBytes({ yields: true }) - usedBytes;
    const maxBytes = Math.min(computeMaxSpareBytes(probe.budgetBytes, probe.usableHeapBytes), freeBytes);
    if (maxBytes <= 0) return 0;
    const headroomBytes = demandBytes + MIN_UNUSED_BYTES + this.maxWriteBytes;
    return Math.min(maxBytes, this.spare.lentBytes + probe.measureUnusedBytes() - headroomBytes);
  }

  /** Accounts can overstate what an eviction frees, so the credit never reaches beyond the reserve. */
  #fitsOnCredit(probe: MemoryProbe, use: MemoryUse, demand: MemoryDemand): boolean {
    const credit = this.#credit;
    return (
      credit !== undefined &&
      probe.monotonicMs() <= credit.untilMs &&
      this.#countExcessBytes(probe, use, demand, 1) <= credit.sizeBytes &&
      this.#fits(probe, use, { ...demand, usesReserve: true }, 1)
    );
  }

  #fitsAfterCollection(probe: MemoryProbe, demand: MemoryDemand): boolean {
    const startedAtMs = probe.monotonicMs();
    const known = this.#shortage;
    const isRecent = known !== undefined && startedAtMs < known.untilMs;
    if (isRecent && demand.yields === true) return false;
    if (isRecent && !this.#fits(probe, known.use, demand, SHARE_AFTER_COLLECTION)) return false;
    let use = collect(probe);
    const pauseMs = PAUSE_FACTOR * (probe.monotonicMs() - startedAtMs);
    // A shared value is freed only with its last reader, so each round evicts more than the one before.
    for (let factor = 1; this.#evict(probe, use, demand, factor); factor *= 2) use = collect(probe);
    const untilMs = probe.monotonicMs() + pauseMs;
    const sizeBytes = this.#releasingBytes;
    this.#credit = sizeBytes > 0 ? { sizeBytes, untilMs } : undefined;
    const fits =
      this.#fits(probe, use, demand, SHARE_AFTER_COLLECTION) || this.#fitsOnCredit(probe, use, demand);
    this.isShort = !this.#fits(probe, use, {}, 1);
    const { heldBytes = 0 } = demand;
    const left = { heapBytes: use.heapBytes - heldBytes, totalBytes: use.totalBytes - heldBytes - sizeBytes };
    this.#shortage = fits ? undefined : { use: left, untilMs };
    return fits;
  }

  get #releasingBytes(): number {
    return this.holders.sum(({ releasingBytes }) => releasingBytes);
  }

  /** Evicts connections if the demand needs their memory. Returns whether it has evicted any. */
  #evict(probe: MemoryProbe, use: MemoryUse, demand: MemoryDemand, factor: number): boolean {
    const { bufferBytes = 0, heapBytes = 0, heldBytes = 0, reservedBytes = 0 } = demand;
    if (this.neverFits(bufferBytes - reservedBytes + heapBytes, demand.usesReserve)) return false;
    const excessBytes =
      this.#countExcessBytes(probe, use, demand, SHARE_AFTER_COLLECTION) - this.#releasingBytes;
    if (excessBytes <= 0) return false;
    const wantedBytes = factor * (excessBytes + EVICTION_MARGIN * this.#limitBytes);
    const sparedBytes = SPARED_SHARE * this.#limitBytes;
    if (this.holders.evictStalled(wantedBytes, sparedBytes)) return true;
    // A subscriber that still reads does not have to give way to a large request.
    const isShortAnyway = demand.yields !== true && excessBytes > bufferBytes + heapBytes + heldBytes;
    return isShortAnyway && this.#hasLargeBacklog && this.holders.evictBacklogged(wantedBytes, sparedBytes);
  }

  #fits(probe: MemoryProbe, use: MemoryUse, demand: MemoryDemand, share: number): boolean {
    return this.#countExcessBytes(probe, use, demand, share) <= 0;
  }

  #countExcessBytes(probe: MemoryProbe, use: MemoryUse, demand: MemoryDemand, share: number): number {
    const { bufferBytes = 0, heapBytes = 0 } = demand;
    const totalBytes = use.totalBytes + this.holders.encryptedBytes + heapBytes + bufferBytes;
    return Math.max(
      countProcessExcess(probe, demand),
      use.heapBytes + heapBytes - share * probe.usableHeapBytes,
      totalBytes - share * this.#getLimitBytes(demand),
    );
  }

  #getLimitBytes({ usesReserve = false, isSmall = false, yields = false }: MemoryDemand): number {
    if (yields) return (1 - REQUEST_SHARE) * this.#limitBytes;
    if (usesReserve) return RESERVE_FACTOR * this.#limitBytes;
    return (isSmall ? SMALL_REQUEST_FACTOR : 1) * this.#limitBytes;
  }
}

/** Returns what the container or machine lacks for a large demand, whatever the budget allows. */
function countProcessExcess(probe: MemoryProbe, demand: MemoryDemand): number {
  const { bufferBytes = 0, transientBytes = 0, heldBytes = 0, usesReserve = false } = demand;
  const peakBytes = bufferBytes + transientBytes;
  if (peakBytes + (usesReserve ? 0 : heldBytes) <= LIMITS.maxSmallRequestBytes) return 0;
  const headroomBytes = peakBytes >= MAPPED_BUFFER_BYTES ? MIN_UNUSED_BYTES : MIN_HEADROOM_BYTES;
  return peakBytes + headroomBytes - probe.measureUnusedBytes();
}

function collect(probe: MemoryProbe): MemoryUse {
  probe.collectGarbage();
  return withoutEngines(probe, probe.measure());
}

function withoutEngines(probe: MemoryProbe, { heapBytes, totalBytes }: MemoryUse): MemoryUse {
  return { heapBytes, totalBytes: totalBytes - probe.countEngineBytes() };
}

/** The guard of this thread. */
export const MEMORY_GUARD = new MemoryGuard();

export const MEMORY_SHORT_MESSAGE = 'the node has too little free memory for this request (limits.memory)';

/** Returns the error for an arriving request of this size that the guard has not admitted. */
export function rejectInput(sizeBytes: number): QuoinError {
  return MEMORY_GUARD.neverFits(sizeBytes)
    ? new QuoinError('REQUEST_TOO_LARGE', 'the request needs more memory than the node has (limits.memory)')
    : new QuoinError('OVERLOADED', MEMORY_SHORT_MESSAGE);
}
