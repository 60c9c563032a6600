/**
 * Decides the right content for a member's log that has lost records, from the remaining records and the logs of the other
 * members. Follows "Protocol-Aware Recovery for Consensus-Based Storage" (FAST 2018) in spirit.
 *
 * Invariants:
 * - entries below a common entry are taken from another log only when both have that entry, with the same index and term: up to
 *   there the logs are the same (Raft section 5.3);
 * - no entry that may be committed is given up. When the end is lost, all other members must report their logs: an entry that
 *   this member acknowledged and a majority holds is in one of them, and so in the one that is most up to date (section 5.4.1);
 * - entries between two entries of one term have that term too: a member with such an entry has the right one;
 * - entries are given up only when less than a majority can have had them, or when all other members have whole logs without
 *   them: then they were never committed, and never will be.
 *
 * When most members have lost their ends, and all are reachable, the most up-to-date log counts, as after a common power failure
 * (`power-loss-recovery.ts`). Only entries that were lost everywhere are gone then. Such a plan is marked as weak.
 */

import type { LastEntry } from '../log-core.js';
import {
  addKnown,
  bridged,
  findContiguousStart,
  getLastEntry,
  type RaftLogSummary,
  type TermSpan,
  termAt,
  withGapTo,
} from './log-summary.js';

export interface RepairInput {
  readonly own: RaftLogSummary;
  /** The last entry that the member's state durably reflects, or the base of its log if its state is missing. */
  readonly state: LastEntry;
  /** The logs that other members have reported. */
  readonly others: readonly RaftLogSummary[];
  /** Whether all other members have responded. */
  readonly haveAllResponded: boolean;
  /** No member could send these entries, although some may report them. */
  readonly missing?: readonly LastEntry[];
}

export type RepairPlan =
  /** Other members must respond first. */
  | { readonly kind: 'waits' }
  /** No log has the entries from this one on. */
  | { readonly kind: 'lost'; readonly index: number }
  | {
      readonly kind: 'found';
      /** The right content of the log, without gaps. */
      readonly log: RaftLogSummary;
      readonly isWeak: boolean;
    };

export function planRepair(input: RepairInput): RepairPlan {
  const { haveAllResponded } = input;
  const needed = withoutReflected(input);
  const remaining = haveAllResponded ? withoutUncommitted(needed) : needed;
  const { own, state, others, missing = [] } = remaining;
  if (!own.isEndKnown) {
    if (!haveAllResponded) return { kind: 'waits' };
    if (others.length === 0) return { kind: 'lost', index: getLastEntry(withState(own, state)).index + 1 };
  }
  for (let wanted = chooseLog(remaining); ;) {
    const { log, gapIndex } = fillLogGaps(wanted, remaining);
    if (gapIndex === undefined) return { kind: 'found', log, isWeak: haveMostLostEnds(remaining) };
    if (!haveAllResponded) return { kind: 'waits' };
    const isUsable = (other: RaftLogSummary): boolean =>
      isLogComplete(other) && findUnavailable(other, missing) === 0;
    if (others.length === 0 || !others.every(isUsable)) return { kind: 'lost', index: gapIndex };
    // No other member has the entries after the gap.
    wanted = mostUpToDate([truncateLog(log, gapIndex), ...others]);
  }
}

/** Returns an empty log after the state, if the log ends before that. */
export function withState(log: RaftLogSummary, state: LastEntry): RaftLogSummary {
  return state.index > getLastEntry(log).index ? sliceAfter(log, state.index, state.term) : log;
}

/** Returns the log that the member must restore. After a lost end, that is the most up-to-date one. */
export function chooseLog({ own, state, others }: RepairInput): RaftLogSummary {
  const known = withState(own, state);
  return own.isEndKnown ? known : withDropped(mostUpToDate([known, ...others]), [own, ...others]);
}

export function haveMostLostEnds({ own, others }: RepairInput): boolean {
  if (own.isEndKnown || others.length === 0) return false;
  return 2 * others.filter(({ isEndKnown }) => !isEndKnown).length + 1 > others.length;
}

/** Completes a log from all members. `gapIndex` is its last entry that neither a log nor a state can supply. */
export function fillLogGaps(
  wanted: RaftLogSummary,
  { own, state, others, missing = [] }: RepairInput,
): { readonly log: RaftLogSummary; readonly gapIndex?: number } {
  const known = completed(wanted, [own, ...others], state);
  const start = Math.max(findContiguousStart(known), findUnavailable(known, missing) + 1);
  if (start <= state.index + 1) return { log: trimmed(known, state) };
  const log = baseFrom(known, start, others);
  return log === undefined ? { log: known, gapIndex: start - 1 } : { log };
}

/** Returns the last index of the log whose entry no member could send, or 0. */
function findUnavailable(log: RaftLogSummary, missing: readonly LastEntry[]): number {
  return Math.max(0, ...missing.map(({ index, term }) => (termAt(log, index) === term ? index : 0)));
}

export function mostUpToDate(logs: readonly RaftLogSummary[]): RaftLogSummary {
  return logs.reduce((best, log) => (isAhead(getLastEntry(log), getLastEntry(best)) ? log : best));
}

/** Treats unavailable entries that the state already reflects as a gap, since they are not needed. */
export function withoutReflected(input: RepairInput): RepairInput {
  const { own, others, state, missing = [] } = input;
  const isReflected = ({ index }: LastEntry): boolean => index <= state.index;
  if (!missing.some(isReflected)) return input;
  const last = Math.max(...missing.filter(isReflected).map(({ index }) => index));
  return {
    ...input,
    own: withGapTo(own, last),
    others: others.map((log) => withGapTo(log, last)),
    missing: missing.filter((entry) => !isReflected(entry)),
  };
}

/** Discards unavailable entries that cannot have been committed, together with all later ones. */
function withoutUncommitted(input: RepairInput): RepairInput {
  const logs = [input.own, ...input.others];
  const isGivenUp = (entry: LastEntry): boolean => !mayBeCommitted(entry, logs);
  const { missing = [] } = input;
  const givenUp = missing.filter(isGivenUp);
  const shorten = (log: RaftLogSummary): RaftLogSummary => givenUp.reduce(without, log);
  return {
    ...input,
    own: shorten(input.own),
    others: input.others.map(shorten),
    missing: missing.filter((entry) => !isGivenUp(entry)),
  };
}

/** Returns whether a majority may have had this entry. */
function mayBeCommitted({ index, term }: LastEntry, logs: readonly RaftLogSummary[]): boolean {
  const holders = logs.filter((log) => {
    if (index <= log.baseIndex) return true;
    const found = termAt(log, index);
    if (found !== undefined) return found === term;
    return !log.isEndKnown || index < getLastEntry(log).index;
  });
  return 2 * holders.length > logs.length;
}

/** The log without an entry and all later ones. */
function without(log: RaftLogSummary, { index, term }: LastEntry): RaftLogSummary {
  return termAt(log, index) !== term || index <= log.baseIndex ? log : truncateLog(log, index);
}

/** Removes the entries from this index on. */
export function truncateLog(log: RaftLogSummary, index: number): RaftLogSummary {
  const spans = log.spans.flatMap((span) =>
    span.first < index ? [{ ...span, last: Math.min(span.last, index - 1) }] : [],
  );
  return { ...log, spans };
}

/** Adds entries that the log itself has dropped, from another log that has the last dropped one: up to there the two are the same. */
function withDropped(log: RaftLogSummary, sources: readonly RaftLogSummary[]): RaftLogSummary {
  const { baseIndex, baseTerm, spans } = log;
  const source = sources.find(
    (other) => other.baseIndex < baseIndex && termAt(other, baseIndex) === baseTerm,
  );
  if (source === undefined) return log;
  const dropped = source.spans.flatMap((span) =>
    span.first > baseIndex ? [] : [{ ...span, last: Math.min(span.last, baseIndex) }],
  );
  return { ...log, baseIndex: source.baseIndex, baseTerm: source.baseTerm, spans: [...dropped, ...spans] };
}

function isAhead(one: LastEntry, other: LastEntry): boolean {
  return one.term > other.term || (one.term === other.term && one.index > other.index);
}

/** Returns whether the log has lost no entry. */
export function isLogComplete(log: RaftLogSummary): boolean {
  return log.isEndKnown && findContiguousStart(log) === log.baseIndex + 1;
}

/** Adds entries of other logs below a common entry, until there are no more. */
function completed(
  known: RaftLogSummary,
  sources: readonly RaftLogSummary[],
  state: LastEntry,
): RaftLogSummary {
  const { baseIndex: index, baseTerm: term } = known;
  const below = index >= state.index ? { index, term } : state;
  const withBridges = (spans: readonly TermSpan[]): readonly TermSpan[] => [
    ...spans.filter(({ last }) => last <= below.index),
    ...bridged(
      spans.filter(({ last }) => last > below.index),
      below,
    ),
  ];
  let now: RaftLogSummary = { ...known, spans: withBridges(known.spans) };
  for (let isGrowing = true; isGrowing;) {
    isGrowing = false;
    for (const source of sources) {
      const common = lastCommon(now, source);
      if (common === undefined) continue;
      const spans = addKnown(now.spans, source.spans, common);
      if (spans === now.spans) continue;
      now = { ...now, spans: withBridges(spans) };
      isGrowing = true;
    }
  }
  return now;
}

/**
 * The last entry that both logs have or had: all entries of one term come from one leader, so a member with a later entry of a
 * term has had the earlier ones.
 */
function lastCommon(one: RaftLogSummary, other: RaftLogSummary): number | undefined {
  for (const a of [...one.spans].reverse()) {
    const b = other.spans.findLast(({ term }) => term === a.term);
    if (b !== undefined) return Math.min(a.last, b.last);
  }
  return undefined;
}

/**
 * Where others have dropped the missing entries, the log begins after their dropped part, and the state comes from them. Their
 * logs must lead up to the entries that are known here.
 */
function baseFrom(
  known: RaftLogSummary,
  start: number,
  others: readonly RaftLogSummary[],
): RaftLogSummary | undefined {
  const { baseIndex, baseTerm } = known;
  const candidates = others.filter(
    (other) =>
      other.baseIndex >= start - 1 &&
      (termAt(known, other.baseIndex) === other.baseTerm ||
        lastCommon(known, other) !== undefined ||
        (other.baseIndex === start - 1 && termAt(known, start) === other.baseTerm)),
  );
  if (baseIndex === start - 1 && others.length > 0) candidates.push({ ...known, baseIndex, baseTerm });
  if (candidates.length === 0) return undefined;
  const lowest = candidates.reduce((best, log) => (log.baseIndex < best.baseIndex ? log : best));
  return sliceAfter(known, lowest.baseIndex, lowest.baseTerm);
}

function sliceAfter(known: RaftLogSummary, baseIndex: number, baseTerm: number): RaftLogSummary {
  const spans = known.spans.flatMap((span) =>
    span.last <= baseIndex ? [] : [{ ...span, first: Math.max(span.first, baseIndex + 1) }],
  );
  return { ...known, baseIndex, baseTerm, spans };
}

/** The part of a log with gaps that can serve others: the member's state reflects the missing entries below. */
export function summarizeWithState(own: RaftLogSummary, state: LastEntry): RaftLogSummary {
  if (state.index > getLastEntry(own).index) return withState(own, state);
  if (isLogComplete(own) || state.index <= own.baseIndex) return own;
  return findContiguousStart(own) <= state.index + 1
    ? trimmed(own, state)
    : sliceAfter(own, state.index, state.term);
}

/** Removes entries below a gap that the state covers. */
function trimmed(known: RaftLogSummary, state: LastEntry): RaftLogSummary {
  const start = findContiguousStart(known);
  if (start === known.baseIndex + 1) return sliceAfter(known, known.baseIndex, known.baseTerm);
  if (state.index === start - 1) return sliceAfter(known, state.index, state.term);
  if (start === 1) return sliceAfter(known, 0, 0);
  const term = termAt(known, start) ?? 0;
  const earlier = known.spans.findLast(({ last }) => last < start)?.term ?? Math.max(known.baseTerm, 1);
  // The base is the entry before the first known one, if its neighbours have the same term. Otherwise its term is unknown, and
  // the first known entry becomes the base instead.
  return sliceAfter(known, earlier === term ? start - 1 : start, term);
}
