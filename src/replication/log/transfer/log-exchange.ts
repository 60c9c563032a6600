/** Messages between members when one of them has lost records of its log: summaries of logs (`RaftLogSummary`), and entries. */
import {
  buffer,
  type Codec,
  checked,
  decode,
  encode,
  flag,
  listOf,
  optional,
  record,
  variants,
  varint,
} from '../../../base/encoding/codec.js';
import { QuoinError } from '../../../base/errors.js';
import type { LogEntry, LogReader } from '../../../protocol/log-core.js';
import type { RaftLogSummary, TermSpan } from '../../../protocol/raft/log-summary.js';

/** Size limit of the entries in one response. */
const MAX_REPLY_BYTES = 4 * 1024 * 1024;

/** A request for the entries in `span`, which share one term, or for the log's summary if `span` is undefined. */
export interface LogRequest {
  readonly id: number;
  readonly span: TermSpan | undefined;
}

/** The source from which a member serves parts of a group's log to others. */
export interface LogSource {
  summary(group: number): RaftLogSummary;
  /** Returns as many entries as fit, but at least one, starting with the first of the span. Returns none if they do not exist here. */
  entries(group: number, span: TermSpan, maxBytes: number): readonly LogEntry[];
}

export type LogReply =
  | { readonly id: number; readonly kind: 'outline'; readonly summary: RaftLogSummary }
  | { readonly id: number; readonly kind: 'entries'; readonly entries: readonly LogEntry[] };

const termSpan: Codec<TermSpan> = checked(
  record({ first: varint, last: varint, term: varint }),
  ({ first, last }) => first <= last,
  'a span of entries ends before it begins',
);

export const logRequest: Codec<LogRequest> = record({ id: varint, span: optional(termSpan) });

export const logReply: Codec<LogReply> = variants('kind', {
  outline: [
    1,
    {
      id: varint,
      summary: record({
        baseIndex: varint,
        baseTerm: varint,
        term: varint,
        isEndKnown: flag,
        spans: listOf(termSpan),
      }),
    },
  ],
  entries: [2, { id: varint, entries: listOf(record({ index: varint, term: varint, payload: buffer })) }],
});

/** Answers a member's request from `source`. */
export function respondToLogRequest(source: LogSource, group: number, body: Buffer): Buffer {
  const { id, span } = decode(logRequest, body);
  return encode(
    logReply,
    span === undefined
      ? { id, kind: 'outline', summary: source.summary(group) }
      : { id, kind: 'entries', entries: source.entries(group, span, MAX_REPLY_BYTES) },
  );
}

/** Returns the summary of an undamaged log. */
export function summarizeLog(log: LogReader, term: number): RaftLogSummary {
  const baseIndex = log.firstIndex() - 1;
  const spans: { first: number; last: number; term: number }[] = [];
  for (let index = baseIndex + 1; index <= log.lastIndex(); index++) {
    const span = spans.at(-1);
    const entryTerm = log.term(index);
    if (span?.term === entryTerm) span.last = index;
    else spans.push({ first: index, last: index, term: entryTerm });
  }
  return { baseIndex, baseTerm: Math.max(0, log.term(baseIndex)), spans, isEndKnown: true, term };
}

/** Returns entries of a running member's log. */
export function readEntries(
  log: LogReader,
  { first, last, term }: TermSpan,
  maxBytes: number,
): readonly LogEntry[] {
  if (first < log.firstIndex() || log.term(first) !== term) return [];
  return readableEntries(log, first, Math.min(last, log.lastIndex()) + 1, maxBytes).filter(
    (entry) => entry.term === term,
  );
}

/**
 * Returns readable entries, starting with the first. If this member's own disk has damaged some in the meantime, another member
 * may have them.
 */
function readableEntries(log: LogReader, from: number, to: number, maxBytes: number): readonly LogEntry[] {
  try {
    return log.entries(from, to, maxBytes);
  } catch (error) {
    if (!(error instanceof QuoinError) || error.code !== 'LOG_DAMAGED') throw error;
    return to - from === 1 ? [] : readableEntries(log, from, from + ((to - from) >>> 1), maxBytes);
  }
}
