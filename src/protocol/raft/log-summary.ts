/**
 * A summary of a member's log that has only the terms of its known entries, and so is small enough for members to compare whole
 * logs.
 *
 * Invariant: spans ascend and do not overlap.
 */
import type { LastEntry } from '../log-core.js';

/** Entries [first, last] of one term. */
export interface TermSpan {
  readonly first: number;
  readonly last: number;
  readonly term: number;
}

export interface RaftLogSummary {
  /** Entries up to here were dropped: they are committed, and in the state of the member that dropped them. */
  readonly baseIndex: number;
  readonly baseTerm: number;
  /** The spans after the base. Entries may be missing between them. */
  readonly spans: readonly TermSpan[];
  /** Whether it is certain that no entry is missing after the last one. */
  readonly isEndKnown: boolean;
  /** The newest term that the member is known to have seen. */
  readonly term: number;
}

/** The term of an entry, or of the base; undefined: unknown. */
export function termAt({ baseIndex, baseTerm, spans }: RaftLogSummary, index: number): number | undefined {
  if (index === baseIndex) return baseTerm;
  return spans.find(({ first, last }) => first <= index && index <= last)?.term;
}

export function getLastEntry({ baseIndex, baseTerm, spans }: RaftLogSummary): LastEntry {
  const last = spans.at(-1);
  return last === undefined ? { index: baseIndex, term: baseTerm } : { index: last.last, term: last.term };
}

/** Treats all entries up to here as missing. */
export function withGapTo(log: RaftLogSummary, index: number): RaftLogSummary {
  const spans = log.spans.flatMap((span) =>
    span.last > index ? [{ ...span, first: Math.max(span.first, index + 1) }] : [],
  );
  return { ...log, spans };
}

/** Returns the index from which the log has no gaps. */
export function findContiguousStart({ baseIndex, spans }: RaftLogSummary): number {
  let start = (spans.at(-1)?.last ?? baseIndex) + 1;
  for (let i = spans.length - 1; i >= 0 && spans[i]!.last === start - 1; i--) start = spans[i]!.first;
  return start;
}

/**
 * Fills gaps between entries of one term: terms never decrease along a log, so all entries between them have that term too.
 * `below` is the entry before the first span.
 */
export function bridged(spans: readonly TermSpan[], below: LastEntry): readonly TermSpan[] {
  const joined: TermSpan[] = [];
  let previous = { last: below.index, term: below.term };
  for (const span of spans) {
    const isGap = span.first > previous.last + 1 && span.term === previous.term && span.term > 0;
    const first = isGap ? previous.last + 1 : span.first;
    joined.push({ ...span, first });
    previous = span;
  }
  return joined;
}

/** Adds spans of `more` up to `last` that are missing. Returns the same array when there were none. */
export function addKnown(
  spans: readonly TermSpan[],
  more: readonly TermSpan[],
  last: number,
): readonly TermSpan[] {
  const added: TermSpan[] = [];
  for (const span of more) {
    let first = span.first;
    const end = Math.min(span.last, last);
    for (const known of spans) {
      if (known.last < first) continue;
      if (known.first > end) break;
      if (known.first > first) added.push({ first, last: known.first - 1, term: span.term });
      first = known.last + 1;
    }
    if (first <= end) added.push({ first, last: end, term: span.term });
  }
  return added.length === 0 ? spans : [...spans, ...added].sort((a, b) => a.first - b.first);
}
