/**
 * Fetches the entries after a snapshot's base that its slots already reflect. A `primary` log needs them: a member may lead
 * without a majority's entries there, and would give their indexes to new commands, which these slots would then skip.
 *
 * Invariant: the entries are consecutive and have the term of the base. A primary sends no snapshot from before its own term.
 */
import { decode, encode } from '../../../base/encoding/codec.js';
import type { LogEntry } from '../../../protocol/log-core.js';
import type { TermSpan } from '../../../protocol/raft/log-summary.js';
import { logReply, logRequest } from './log-exchange.js';

/** The timeout doubles, so that repeated responses do not fill a slow link. */
const FIRST_TIMEOUT_MS = 500;
const LONGEST_TIMEOUT_MS = 8000;

export class SnapshotEntries {
  readonly #send: (request: Buffer) => void;
  #wanted: TermSpan;
  #timeoutMs = FIRST_TIMEOUT_MS;
  #nextRequestMs = 0;

  constructor(wanted: TermSpan, send: (request: Buffer) => void) {
    this.#wanted = wanted;
    this.#send = send;
  }

  get areComplete(): boolean {
    return this.#wanted.first > this.#wanted.last;
  }

  /** Requests the next entries, unless a request is in flight. Index and term identify an entry, so no request id is needed. */
  request(nowMs: number): void {
    if (nowMs < this.#nextRequestMs) return;
    this.#nextRequestMs = nowMs + this.#timeoutMs;
    this.#timeoutMs = Math.min(2 * this.#timeoutMs, LONGEST_TIMEOUT_MS);
    this.#send(encode(logRequest, { id: 0, span: this.#wanted }));
  }

  /** Returns the entries of a response if they are the next ones. */
  receive(body: Buffer): readonly LogEntry[] | undefined {
    const reply = decode(logReply, body);
    if (reply.kind !== 'entries' || reply.entries.length === 0) return undefined;
    const { first, last, term } = this.#wanted;
    const isNext = (entry: LogEntry, offset: number): boolean =>
      entry.index === first + offset && entry.index <= last && entry.term === term;
    if (!reply.entries.every(isNext)) return undefined;
    this.#wanted = { first: first + reply.entries.length, last, term };
    this.#timeoutMs = FIRST_TIMEOUT_MS;
    this.#nextRequestMs = 0;
    return reply.entries;
  }
}
