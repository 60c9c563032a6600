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
 *
 * Where a leader commits alone (`RepairInput.keepsAll`), its log may have the only copy of acknowledged writes. Then no remaining
 * entry is given up: entries that no member has are replaced, unless the state of another member reflects them.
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
  /** No member could send these entries, although some may report them; the latest requested one comes last. */
  readonly missing?: readonly LastEntry[];
  /** Whether an entry that only one member has may be committed. */
  readonly keepsAll?: boolean;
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
      /** Whether some entries of the log exist on no member and must be replaced. */
      readonly hasHoles: boolean;
    };

export function planRepair(input: RepairInput): RepairPlan {
  const { haveAllResponded, keepsAll = false } = input;
  const needed = withoutReflected(input);
  const {
    own,
    state,
    others,
    missing = [],
  } = haveAllResponded && !keepsAll ? withoutUncommitted(needed) : needed;
  const isBehindState = state.index > getLastEntry(own).index;
  let known: RaftLogSummary = isBehindState
    ? { ...own, baseIndex: state.index, baseTerm: state.term, spans: [] }
    : own;
  let isWeak = false;
  if (!own.isEndKnown) {
    if (!haveAllResponded) return { kind: 'waits' };
    if (others.length === 0 && !keepsAll) return { kind: 'lost', index: getLastEntry(known).index + 1 };
    known = withDropped(mostUpToDate([known, ...others]), [own, ...others]);
    const majority = Math.floor((others.length + 1) / 2) + 1;
    isWeak =
      others.length > 0 &&
      others.filter(({ isEndKnown }) => isEndKnown).length + majority <= others.length + 1;
  }
  const unavailable = missing.at(-1);
  const hasUnavailable = (log: RaftLogSummary): boolean =>
    unavailable !== undefined && termAt(log, unavailable.index) === unavailable.term;
  for (;;) {
    known = completed(known, [own, ...others], state);
    const start = Math.max(findContiguousStart(known), hasUnavailable(known) ? unavailable!.index + 1 : 0);
    if (start <= state.index + 1)
      return { kind: 'found', log: trimmed(known, state), isWeak, hasHoles: false };
    const base = baseFrom(known, start, others);
    if (base !== undefined) return { kind: 'found', log: base, isWeak, hasHoles: false };
    if (!haveAllResponded) return { kind: 'waits' };
    if (keepsAll) {
      const log = keepAllRemaining(known, { state, others, missing });
      return log === undefined
        ? { kind: 'lost', index: known.baseIndex }
        : { kind: 'found', log, isWeak, hasHoles: true };
    }
    if (others.length === 0 || !others.every(isLogComplete) || others.some(hasUnavailable))
      return { kind: 'lost', index: start - 1 };
    // No other member has the entries after the gap.
    const below = known.spans.filter(({ last }) => last < start);
    known = mostUpToDate([{ ...known, spans: below }, ...others]);
  }
}

function mostUpToDate(logs: readonly RaftLogSummary[]): RaftLogSummary {
  return logs.reduce((best, log) => (isAhead(getLastEntry(log), getLastEntry(best)) ? log : best));
}

/** Treats unavailable entries that the state already reflects as a gap, since they are not needed. */
function withoutReflected(input: RepairInput): RepairInput {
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
  if (termAt(log, index) !== term || index <= log.baseIndex) return log;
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
  for (let isGrowing = true; isGrowing; ) {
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

/**
 * The known log, with gaps filled by entries of the following term. It begins after this member's state, or after the dropped
 * part of another member whose state reflects some of the missing entries. Undefined: no member has the state that it needs.
 */
function keepAllRemaining(
  known: RaftLogSummary,
  { state, others, missing }: Required<Pick<RepairInput, 'state' | 'others' | 'missing'>>,
): RaftLogSummary | undefined {
  const isBehindState = known.baseIndex <= state.index;
  const holes = [...missing.map(({ index }) => index), ...(isBehindState ? [] : [known.baseIndex])];
  let reached = Math.max(state.index, known.baseIndex);
  for (const { first, last } of known.spans) {
    if (first > reached + 1) holes.push(first - 1);
    reached = Math.max(reached, last);
  }
  for (const hole of holes.sort((a, b) => b - a)) {
    const log = baseFrom(known, hole + 1, others);
    if (log !== undefined) return withoutGaps(log);
  }
  return isBehindState ? withoutGaps(sliceAfter(known, state.index, state.term)) : undefined;
}

function withoutGaps(log: RaftLogSummary): RaftLogSummary {
  let next = log.baseIndex + 1;
  const spans = log.spans.map((span) => {
    const first = next;
    next = span.last + 1;
    return { ...span, first };
  });
  return { ...log, spans };
}

/** The part of a log with gaps that can serve others: the member's state reflects the missing entries below. */
export function summarizeWithState(own: RaftLogSummary, state: LastEntry): RaftLogSummary {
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
