/** Serves entries from the logs of this node to members that have lost some of theirs. */
import type { LogEntry, LogReader, LogStatus } from '../../protocol/log-core.js';
import type { LogOutline, TermSpan } from '../../protocol/raft/log-outline.js';
import { entriesOf, type LogDonor, outlineOf } from './log-exchange.js';

interface Donor {
  readonly groupLog: LogReader;
  status(): LogStatus;
}

/** The summary for a group that this node is only joining: it has acknowledged nothing. */
const NOTHING: LogOutline = { baseIndex: 0, baseTerm: 0, spans: [], isEndKnown: true, term: 0 };

export class ReplicaDonor implements LogDonor {
  readonly #replicaOf: (group: number) => Donor | undefined;

  constructor(replicaOf: (group: number) => Donor | undefined) {
    this.#replicaOf = replicaOf;
  }

  outline(group: number): LogOutline {
    const replica = this.#replicaOf(group);
    return replica === undefined ? NOTHING : outlineOf(replica.groupLog, replica.status().term);
  }

  entries(group: number, span: TermSpan, maxBytes: number): readonly LogEntry[] {
    const replica = this.#replicaOf(group);
    return replica === undefined ? [] : entriesOf(replica.groupLog, span, maxBytes);
  }
}
