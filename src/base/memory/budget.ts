/**
 * Divides a node's memory budget (`limits.memory`). Caches and queues get fixed shares, and requests in flight use what is free
 * (`guard.ts`). The cache of ranges borrows a part of what they leave.
 * Like the heap, the shares belong to a thread: nodes that run on one thread have the same.
 *
 * Invariant: no share decides the effects of a logged command, a remembered reply, or what a node accepts from its peers. So
 * replicas with different budgets stay equal.
 */
import { LIMITS, type LimitName } from '../limits.js';

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;

/** For each share, the budget from which it has its size in `LIMITS`. Below that it shrinks in proportion. */
const FULL_SIZE_BUDGETS = {
  maxCachedOrderBytes: GIB / 2,
  maxChangeHistoryBytes: GIB,
  maxKeptReplyBytes: GIB,
  readLogCacheBytes: GIB,
  retainedLogEntries: GIB,
  rocksDbWriteBufferBytes: GIB,
  maxLedgerBytes: 2 * GIB,
  maxCachedRangeBytes: 2 * GIB,
  logCacheBytes: 2 * GIB,
  maxCommittedBytesPerIteration: 2 * GIB,
  maxUnsyncedJournalBytes: 2 * GIB,
  maxWaitingCommandBytes: 2 * GIB,
  rocksDbCacheBytes: 4 * GIB,
  neededLogCacheBytes: 4 * GIB,
  maxInflightAppendBytes: 4 * GIB,
  maxSlotWindowBytes: 4 * GIB,
  maxExcessHistoryBytes: 4 * GIB,
  maxRecentReplyBytes: 4 * GIB,
  maxConnectionInputBytes: 4 * GIB,
  maxConnectionOutputBytes: 4 * GIB,
  maxReadAheadBytes: 4 * GIB,
  maxTrackedKeyBytes: 4 * GIB,
  maxSubscriptionBytes: 4 * GIB,
  maxScriptMemoryBytes: 4 * GIB,
  maxLoggedElements: 4 * GIB,
} satisfies Partial<Record<LimitName, number>>;

type ShareName = keyof typeof FULL_SIZE_BUDGETS;

const FULL_SIZES = { ...LIMITS };
/** These consist of objects, so for them a budget counts only up to a multiple of the heap. */
const HEAP_SHARES: readonly ShareName[] = [
  'maxChangeHistoryBytes',
  'maxExcessHistoryBytes',
  'maxWaitingCommandBytes',
  'maxTrackedKeyBytes',
  'maxSubscriptionBytes',
  'maxLoggedElements',
];
const BUDGET_PER_HEAP_BYTE = 2;
/** A small node under load uses this much without any long command, so its limit of elements shrinks faster than its budget. */
const BASE_BYTES = 256 * MIB;
/** ZUNIONSTORE needs about 520 bytes for an element, and the rest is a margin. */
const ELEMENT_BYTES = 768;
const MIN_LOGGED_ELEMENTS = 100_000;

/** Sets the shares of this thread, before its node is created. Without arguments they get their full sizes. */
export function divideMemoryBudget(
  budgetBytes = Number.POSITIVE_INFINITY,
  heapBytes = Number.POSITIVE_INFINITY,
): void {
  const heapBudgetBytes = Math.min(budgetBytes, BUDGET_PER_HEAP_BYTE * heapBytes);
  for (const name of Object.keys(FULL_SIZE_BUDGETS) as ShareName[]) {
    const dividedBytes = HEAP_SHARES.includes(name) ? heapBudgetBytes : budgetBytes;
    const fraction = Math.min(1, dividedBytes / FULL_SIZE_BUDGETS[name]);
    Reflect.set(LIMITS, name, Math.floor(FULL_SIZES[name] * fraction));
  }
  const fittingElements = Math.max(
    MIN_LOGGED_ELEMENTS,
    Math.floor((budgetBytes - BASE_BYTES) / ELEMENT_BYTES),
  );
  Reflect.set(LIMITS, 'maxLoggedElements', Math.min(LIMITS.maxLoggedElements, fittingElements));
}

/** A node needs a budget up to this size for its shares and its requests. */
const SPARELESS_BUDGET_BYTES = GIB / 2;
const SPARE_SHARE = 1 / 6;
const MAX_SPARE_BYTES = GIB;

/**
 * Returns the most that the cache of ranges may borrow besides its share, while nothing else needs it (`spare-memory.ts`).
 * The objects of small ranges take a fifth as much on the heap, so a small heap lowers it too.
 */
export function computeMaxSpareBytes(budgetBytes: number, usableHeapBytes: number): number {
  const shareBytes = SPARE_SHARE * Math.max(0, budgetBytes - SPARELESS_BUDGET_BYTES);
  return Math.min(MAX_SPARE_BYTES, shareBytes, usableHeapBytes);
}

/** From this budget on, the heap is set up for speed rather than for size. */
export const FULL_HEAP_BUDGET_BYTES = 2 * GIB;

export interface HeapSizes {
  readonly oldSpaceMb: number;
  readonly semiSpaceMb: number;
}

/** Returns the limits of the heap for a budget. V8 wants a power of two for a semi-space. */
export function computeHeapSizes(budgetBytes: number): HeapSizes {
  const budgetMb = budgetBytes / MIB;
  return {
    oldSpaceMb: Math.floor(0.75 * budgetMb),
    semiSpaceMb: budgetBytes >= FULL_HEAP_BUDGET_BYTES ? 64 : 2 ** Math.floor(Math.log2(budgetMb / 64)),
  };
}
