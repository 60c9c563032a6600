/**
 * Frees old segments: finds the oldest one that the groups still need, and copies small groups forward, so that a quiet group
 * does not pin the segments of a busy one.
 *
 * Invariant: the copies go into the batch that is about to be written, so once that batch is durable, everything that the groups
 * need is in the segments from the returned number on.
 *
 * A group's log is copied as a whole, by appending it again from its first retained entry: the replay cuts off the old copy and
 * yields the same log, so no record kind of its own is needed.
 */
import type { BatchWriter } from './batch-writer.js';
import type { EntryTable } from './entry-table.js';
import type { GroupState } from './group-state.js';

/** A group's entries are copied only when they are at least this many segments behind, because copying is costly. */
const RELOCATION_AGE_SEGMENTS = 2;

/** The copies in one batch total at most this many times `relocationBytes`. */
const GROUPS_PER_BATCH = 4;

export interface RetirementPlan {
  /** The batch that is about to be written, which receives the copies. */
  readonly writer: BatchWriter;
  /** The position of that batch: its segment, and its offset in it. */
  readonly batchSegment: number;
  readonly batchStart: number;
  /** The oldest existing segment. */
  readonly oldest: number;
  readonly relocationBytes: number;
  /** Whether disk space is short, so that small groups are copied however recent their segments are. */
  readonly isUrgent: boolean;
}

/** An entry that has been copied into the batch. */
interface Copied {
  readonly table: EntryTable;
  readonly index: number;
  readonly term: number;
  /** The segment that held the entry before. */
  readonly from: number;
  /** Position of the copy in the batch's segment. */
  readonly offset: number;
}

export interface Retirement {
  /** The first segment that must stay once the batch is durable. */
  readonly keepFrom: number;
  /** The new positions of the copied entries. They are valid only once the batch is written, since the write may fail. */
  readonly copied: readonly Copied[];
}

/** Copies small groups forward. */
export function retire(groups: Iterable<GroupState>, plan: RetirementPlan): Retirement {
  const { writer, batchSegment, oldest } = plan;
  const all = [...groups];
  let keepFrom = batchSegment;
  const small: GroupState[] = [];
  const copied: Copied[] = [];
  for (const state of all) {
    const { table } = state;
    if (table.isEmpty) continue;
    const first = table.segment(table.base + 1);
    const isMovable =
      table.retainedBytes <= plan.relocationBytes &&
      batchSegment - first >= (plan.isUrgent ? 1 : RELOCATION_AGE_SEGMENTS);
    if (isMovable) small.push(state);
    else keepFrom = Math.min(keepFrom, first);
  }
  // Only groups that pin old segments are copied, oldest first, until the batch's budget is used up.
  small.sort((a, b) => a.table.segment(a.table.base + 1) - b.table.segment(b.table.base + 1));
  let budgetBytes = GROUPS_PER_BATCH * plan.relocationBytes;
  for (const state of small) {
    const { table } = state;
    const first = table.segment(table.base + 1);
    if (first >= keepFrom) break;
    budgetBytes -= table.retainedBytes;
    if (budgetBytes < 0) keepFrom = Math.min(keepFrom, first);
    else copy(state, plan, copied);
  }
  if (keepFrom <= oldest) return { keepFrom: oldest, copied };
  for (const state of all) {
    const { table, hardState } = state;
    if (state.hardStateSegment !== 0 && state.hardStateSegment < keepFrom) {
      writer.hardState(state.number, hardState.term, hardState.votedFor);
      state.hardStateSegment = batchSegment;
    }
    if (state.markSegment !== 0 && state.markSegment < keepFrom) {
      writer.compaction(state.number, table.base, table.baseTerm);
      state.markSegment = batchSegment;
    }
  }
  return { keepFrom, copied };
}

/** Called when the batch has been written to `segment`. By then the entry may have been dropped or replaced. */
export function relocate({ table, index, term, from, offset }: Copied, segment: number): void {
  if (
    index > table.base &&
    index <= table.last &&
    table.term(index) === term &&
    table.segment(index) === from
  )
    table.relocate(index, segment, offset);
}

function copy(state: GroupState, plan: RetirementPlan, copied: Copied[]): void {
  const { table } = state;
  const entries = state.entries(table.base + 1, table.last + 1, Number.POSITIVE_INFINITY);
  for (const entry of entries)
    copied.push({
      table,
      index: entry.index,
      term: entry.term,
      from: table.segment(entry.index),
      offset: plan.batchStart + plan.writer.entry(state.number, entry),
    });
}
