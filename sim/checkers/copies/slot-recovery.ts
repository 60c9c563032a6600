/** Decides whether the acknowledged writes of a slot can be rebuilt from a whole copy and the log entries after it. */

/** The acknowledged writes of a slot between two of its migrations. */
export interface WriteSpan {
  readonly logNumber: number;
  /** The migration that has brought the slot to this log, or 0. */
  readonly arrival: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
}

export interface SlotCopy {
  readonly node: string;
  readonly arrival: number;
  /** The last entry that the copy reflects. It is 0 before the import. */
  readonly index: number;
}

export interface StoredLog {
  readonly node: string;
  readonly logNumber: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  getTerm(index: number): number;
}

export interface Disks {
  readonly copies: readonly SlotCopy[];
  /** The logs, in the order of their first indexes. */
  readonly logs: readonly StoredLog[];
}

export function isRecoverable(
  spans: readonly WriteSpan[],
  { copies, logs }: Disks,
  lostNode?: string,
): boolean {
  const reaches = (copy: SlotCopy, span: WriteSpan): boolean => {
    if (copy.arrival > span.arrival) return true;
    let index = Math.max(span.firstIndex - 1, copy.arrival === span.arrival ? copy.index : 0);
    for (const log of logs) {
      if (index >= span.lastIndex) break;
      if (log.node === lostNode || log.logNumber !== span.logNumber || log.firstIndex > index + 1) continue;
      const hasLast = log.lastIndex >= span.lastIndex && log.getTerm(span.lastIndex) === span.lastTerm;
      index = hasLast ? span.lastIndex : Math.max(index, Math.min(log.lastIndex, span.lastIndex - 1));
    }
    return index >= span.lastIndex;
  };
  return copies.some((copy) => copy.node !== lostNode && spans.every((span) => reaches(copy, span)));
}
