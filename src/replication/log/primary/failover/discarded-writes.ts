/**
 * Counts the acknowledged writes that a member gives up, because its new primary lacks them. The count comes from the log, so it
 * includes writes from before a restart. The log does not say which replies were sent. A write that waits for replicas therefore
 * counts unless an election or a failover without force has dropped it, which proves that it was never acknowledged.
 */
import { DecodeError } from '../../../../base/encoding/bytes.js';
import { LIMITS } from '../../../../base/limits.js';
import { commandById } from '../../../../commands/registry.js';
import type { ShardEpoch } from '../../../../peers/hello.js';
import type { LastEntry, LogReader } from '../../../../protocol/log-core.js';
import { isLaterAppointment } from '../../../../protocol/primary/appointment.js';
import { BatchCursor } from '../../../../store/machine/batch.js';

/** A replica that keeps up is not further behind, and no failover is quicker. */
const MAX_REPLICATION_LAG_MS = 1000;

export interface DiscardedWrites {
  readonly writes: number;
  /** Whether some entries were compacted, or too many to read. Each of these counts as one write. */
  readonly isEstimate: boolean;
  /** Whether these are only the last writes with `acks: 0` before a failure, which had not reached the successor yet. */
  readonly isReplicationLag: boolean;
}

export interface Divergence {
  /** The term of the primary whose state replaces this one. */
  readonly term: number;
  /** The first entry that an append of this primary has contradicted, or infinity. */
  readonly contradictedIndex: number;
  readonly hasManualFailover: boolean;
  readonly appointment: ShardEpoch | undefined;
  readonly acknowledgesAlone: (bucketId: number) => boolean;
}

type PrimaryStart = Pick<ShardEpoch, 'epoch' | 'base' | 'isLossy'>;

/** Returns the first index from which the log certainly differs from one that ended with `base`. */
function findFirstAfter(log: LogReader, base: LastEntry): number {
  let index = Math.min(base.index, log.lastIndex());
  while (log.term(index) > base.term) index--;
  return index + 1;
}

function countWrites(payload: Buffer, isCounted: (bucketId: number) => boolean): number {
  let writes = 0;
  try {
    for (const cursor = new BatchCursor(payload); cursor.next();)
      if (cursor.hasSession && commandById(cursor.commandId)?.isWrite === true && isCounted(cursor.bucketId))
        writes++;
  } catch (error) {
    // Some entries have no commands.
    if (!(error instanceof DecodeError)) throw error;
  }
  return writes;
}

/** Returns the starts of the current primary that came after the last entry of this log. */
function listMissedStarts(lastTerm: number, { term, appointment }: Divergence): PrimaryStart[] {
  if (appointment === undefined || isLaterAppointment(term, appointment.epoch)) return [];
  const restarts = appointment.restarts.map((restart) => ({ ...restart, isLossy: true }));
  return [appointment, ...restarts].filter(({ epoch }) => lastTerm < epoch && epoch <= term);
}

function mayHaveLostReplicated(lastTerm: number, divergence: Divergence): boolean {
  if (!divergence.hasManualFailover) return false;
  // Only a power failure makes a primary contradict its own entries.
  if (!isLaterAppointment(divergence.term, lastTerm)) return true;
  const [start] = listMissedStarts(lastTerm, divergence);
  // A base of a later term hides an earlier start, which may have been lossy.
  return start !== undefined && (start.isLossy || (start.base?.term ?? 0) > lastTerm);
}

export function countDiscardedWrites(log: LogReader, divergence: Divergence): DiscardedWrites {
  const { contradictedIndex, acknowledgesAlone } = divergence;
  const end = log.lastIndex() + 1;
  const lastTerm = log.term(end - 1);
  // A primary that has compacted its log sends no append that could contradict this one.
  const bases = listMissedStarts(lastTerm, divergence).flatMap(({ base }) => base ?? []);
  const first = Math.min(contradictedIndex, end, ...bases.map((base) => findFirstAfter(log, base)));
  const from = Math.max(first, log.firstIndex());
  const entries = from < end ? log.entries(from, end, LIMITS.maxCountedDiscardBytes) : [];
  const isLossy = mayHaveLostReplicated(lastTerm, divergence);
  const isCounted = isLossy ? () => true : acknowledgesAlone;
  const unread = end - first - entries.length;
  const counts = entries.map(({ payload }) => countWrites(payload, isCounted));
  const times = entries
    .filter((_, at) => counts[at]! > 0)
    .map(({ payload }) => new BatchCursor(payload).timeMs);
  const isBrief = (times.at(-1) ?? 0) - (times[0] ?? 0) < MAX_REPLICATION_LAG_MS;
  // Entries of a later term show that the primary has resumed after a restart, and that its successor never heard of that.
  const hasResumed = bases.some(({ term }) => term < lastTerm);
  return {
    writes: counts.reduce((sum, count) => sum + count, unread),
    isEstimate: unread > 0,
    isReplicationLag: !isLossy && unread === 0 && isBrief && !hasResumed,
  };
}
