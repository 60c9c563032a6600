/**
 * Decides the right content for a damaged `primary` log. Gaps are filled as in Raft (`raft/log-repair.ts`). But a primary commits
 * alone, so an entry that no other member has may have been acknowledged.
 *
 * Invariants:
 * - a log has no holes: it is cut before the first entry that no member's log or state has, because later entries depend on it;
 * - a cut needs the operator, unless a failover drops those entries anyway: a later primary has led, or one can be elected that
 *   has every write which waited for replicas.
 */
import { invariant } from '../../base/errors.js';
import type { LastEntry } from '../log-core.js';
import {
  chooseLog,
  fillLogGaps,
  haveMostLostEnds,
  mostUpToDate,
  type RepairInput,
  type RepairPlan,
  truncateLog,
  withoutReflected,
  withState,
} from '../raft/log-repair.js';
import { findContiguousStart, getLastEntry, type RaftLogSummary } from '../raft/log-summary.js';
import { isLogAhead } from '../raft/power-loss-recovery.js';
import { countWitnesses } from './state.js';

export interface PrimaryRepairInput extends RepairInput {
  /** Whether the other members can elect a primary. */
  readonly hasElections: boolean;
  /** Whether the lost end of the log may have had writes that this member has committed as the primary. */
  readonly mayLackOwnWrites: boolean;
  /** The last index that the damaged records at the end of the log still name, or 0. */
  readonly lastDamagedIndex: number;
}

export type PrimaryRepairPlan =
  | RepairPlan
  /** The log can only continue without some entries that it had. */
  | { readonly kind: 'cut'; readonly log: RaftLogSummary; readonly needsOperator: boolean };

export function planPrimaryRepair(input: PrimaryRepairInput): PrimaryRepairPlan {
  const needed = { ...input, ...withoutReflected(input) };
  const { own, state, haveAllResponded, hasElections } = needed;
  if (!own.isEndKnown && !haveAllResponded) return { kind: 'waits' };
  const wanted = chooseLog(needed);
  const { log, gapIndex } = fillLogGaps(wanted, needed);
  if (gapIndex !== undefined) return haveAllResponded ? planCut(log, needed) : { kind: 'waits' };
  // The state has diverged from the chosen log. A start would not notice that at the log's base.
  if (log.baseIndex === state.index && log.baseTerm !== state.term)
    return { kind: 'cut', log: { ...log, baseTerm: state.term, spans: [] }, needsOperator: false };
  if (input.mayLackOwnWrites && !hasElections) {
    if (!isEndReplicated(input)) return { kind: 'cut', log, needsOperator: true };
    if (own.spans.length > 0 && !includesEntry(wanted, getLastEntry(withState(own, state))))
      return { kind: 'cut', log, needsOperator: false };
    // The replica may have lagged, and no record is left that could show it.
    return { kind: 'found', log, isWeak: true };
  }
  return { kind: 'found', log, isWeak: haveMostLostEnds(needed) };
}

function planCut(wanted: RaftLogSummary, input: PrimaryRepairInput): PrimaryRepairPlan {
  const { own, state, others, hasElections } = input;
  const prefix = findPrefix(wanted, input);
  if (prefix === undefined) return { kind: 'lost', index: wanted.baseIndex };
  const kept = withState(prefix, state);
  const prefixes = others.map((other) => findPrefix(other, input) ?? kept);
  // A prefix that has diverged stays, so that the running member counts its writes and sets them aside.
  const continuations = prefixes.filter(({ baseIndex, spans }, at) => {
    const other = others[at]!;
    // The reported log may have a gap at that entry, and the base of its prefix may stem from this member's state.
    const isContinuation = [other, { ...other, spans }].some((one) => includesEntry(one, getLastEntry(kept)));
    return isContinuation || (hasElections && baseIndex > state.index);
  });
  const log = mostUpToDate([kept, ...continuations]);
  invariant(findContiguousStart(log) === log.baseIndex + 1, 'a repaired log has no holes');
  if (includesEntry(log, getLastEntry(wanted)))
    return { kind: 'found', log, isWeak: haveMostLostEnds(input) };
  const bestEnd = getLastEntry(mostUpToDate([log, ...prefixes]));
  const holders = [own, ...others].filter((one) => !one.isEndKnown || isLogAhead(getLastEntry(one), bestEnd));
  const isUnreplicated = holders.length <= Math.max(1, countWitnesses(others.length + 1));
  const isSuperseded = bestEnd.term > getLastEntry(wanted).term;
  return { kind: 'cut', log, needsOperator: !isSuperseded && !(hasElections && isUnreplicated) };
}

/** Returns the longest prefix that the members can supply, or undefined if none has the state at which the log begins. */
function findPrefix(wanted: RaftLogSummary, input: RepairInput): RaftLogSummary | undefined {
  for (let prefix = wanted; ;) {
    const { log, gapIndex } = fillLogGaps(prefix, input);
    if (gapIndex === undefined) return log;
    if (gapIndex <= log.baseIndex) return undefined;
    prefix = truncateLog(log, gapIndex);
  }
}

/** Returns whether the log certainly has or had this entry. All entries of a term come from one primary. */
function includesEntry({ baseIndex, baseTerm, spans }: RaftLogSummary, { index, term }: LastEntry): boolean {
  if (index === 0 || (baseTerm === term && baseIndex >= index)) return true;
  return spans.some((span) => span.term === term && span.last >= index);
}

/** Returns whether a member has followed into the lost end, and has all that is known to have been there. */
function isEndReplicated({ own, state, others, lastDamagedIndex }: PrimaryRepairInput): boolean {
  const last = getLastEntry(own);
  const leastIndex = Math.max(last.index + 1, state.index, lastDamagedIndex);
  const term = Math.max(last.term, state.term);
  return others.some((other) => !isLogAhead({ index: leastIndex, term }, getLastEntry(other)));
}
