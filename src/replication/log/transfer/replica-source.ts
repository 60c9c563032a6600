/** Serves entries from the logs of this node to members that have lost some of theirs. */
import type { LogEntry, LogReader, LogStatus } from '../../../protocol/log-core.js';
import type { RaftLogSummary, TermSpan } from '../../../protocol/raft/log-summary.js';
import { type LogSource, readEntries, summarizeLog } from './log-exchange.js';

interface Source {
  readonly groupLog: LogReader;
  status(): LogStatus;
}

/** The summary for a group that this node is only joining: it has acknowledged nothing. */
const NOTHING: RaftLogSummary = { baseIndex: 0, baseTerm: 0, spans: [], isEndKnown: true, term: 0 };

export class ReplicaSource implements LogSource {
  readonly #findReplica: (group: number) => Source | undefined;

  constructor(findReplica: (group: number) => Source | undefined) {
    this.#findReplica = findReplica;
  }

  summary(group: number): RaftLogSummary {
    const replica = this.#findReplica(group);
    return replica === undefined ? NOTHING : summarizeLog(replica.groupLog, replica.status().term);
  }

  entries(group: number, span: TermSpan, maxBytes: number): readonly LogEntry[] {
    const replica = this.#findReplica(group);
    return replica === undefined ? [] : readEntries(replica.groupLog, span, maxBytes);
  }
}
