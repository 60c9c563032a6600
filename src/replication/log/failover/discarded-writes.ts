/**
 * Counts the acknowledged writes that a member gives up, because its new primary lacks them. The count comes from the log, so it
 * includes writes from before a restart. The log does not say which replies were sent. A write that waits for replicas therefore
 * counts only after a forced failover: otherwise its loss proves that it was never acknowledged.
 */
import { DecodeError } from '../../../base/encoding/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import { commandById } from '../../../commands/registry.js';
import type { ShardEpoch } from '../../../peers/hello.js';
import type { LastEntry, LogReader } from '../../../protocol/log-core.js';
import { isLaterAppointment } from '../../../protocol/primary/appointment.js';
import { BatchCursor } from '../../../store/machine/batch.js';

export interface DiscardedWrites {
  readonly writes: number;
  /** Whether some entries were compacted, or too many to read. Each of these counts as one write. */
  readonly isEstimate: boolean;
}

export interface Divergence {
  /** The term of the primary whose state replaces this one. */
  readonly term: number;
  /** The first entry that an append of this primary has contradicted, or infinity. */
  readonly contradictedIndex: number;
  readonly appointment: ShardEpoch | undefined;
  readonly acknowledgesAlone: (bucketId: number) => boolean;
}

/** Returns the first index from which the log certainly differs from one that ended with `base`. */
function findFirstAfter(log: LogReader, base: LastEntry): number {
  let index = Math.min(base.index, log.lastIndex());
  while (log.term(index) > base.term) index--;
  return index + 1;
}

function countWrites(payload: Buffer, isCounted: (bucketId: number) => boolean): number {
  let writes = 0;
  try {
    for (const cursor = new BatchCursor(payload); cursor.next(); )
      if (cursor.hasSession && commandById(cursor.commandId)?.isWrite === true && isCounted(cursor.bucketId))
        writes++;
  } catch (error) {
    // Some entries have no commands.
    if (!(error instanceof DecodeError)) throw error;
  }
  return writes;
}

export function countDiscardedWrites(log: LogReader, divergence: Divergence): DiscardedWrites {
  const { term, contradictedIndex, appointment, acknowledgesAlone } = divergence;
  const end = log.lastIndex() + 1;
  // A primary that has compacted its log sends no append that could contradict this one.
  const isMissed =
    appointment !== undefined &&
    log.term(end - 1) < appointment.epoch &&
    term >= appointment.epoch &&
    !isLaterAppointment(term, appointment.epoch);
  const base = isMissed ? appointment.base : undefined;
  const first = Math.min(contradictedIndex, base === undefined ? end : findFirstAfter(log, base));
  const from = Math.max(first, log.firstIndex());
  const entries = from < end ? log.entries(from, end, LIMITS.maxCountedDiscardBytes) : [];
  const isCounted = isMissed && appointment.isLossy ? () => true : acknowledgesAlone;
  const unread = end - first - entries.length;
  const writes = entries.reduce((sum, { payload }) => sum + countWrites(payload, isCounted), unread);
  return { writes, isEstimate: unread > 0 };
}
