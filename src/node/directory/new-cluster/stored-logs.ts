/** Reads the checkpoint notes and logs of a stopped node, without changing them. A damaged log is read up to its first gap. */
import { decode } from '../../../base/encoding/codec.js';
import { getLogFounders } from '../../../cluster/logs.js';
import {
  type ClusterMap,
  type GroupDescription,
  type NodeDescription,
  toMemberId,
} from '../../../cluster/map.js';
import { LOST_NOTES_NOTE } from '../../../engine/repair/note-loss.js';
import { isConfigurationPayload } from '../../../protocol/configuration-codec.js';
import type { LastEntry, LogEntry } from '../../../protocol/log-core.js';
import { termAt } from '../../../protocol/raft/log-summary.js';
import { stripPlaceholder } from '../../../protocol/unconfirmed-entry.js';
import { decodeGroupNote, type GroupNote, groupNoteName } from '../../../replication/group-note.js';
import { type LogProtocol, toLogNumber, toProtocolNumber } from '../../../replication/log/log-protocol.js';
import { LOG_PROTOCOLS } from '../../../replication/log/protocols.js';
import { LOG_ENTRIES } from '../../../replication/log/transfer/snapshot-records.js';
import { Spool, type SpoolOptions } from '../../../replication/log/transfer/spool.js';
import { JOURNAL_LOG } from '../../../replication/quorum/journal.js';
import type { RebuiltGroup } from '../../../wal/rebuild.js';
import type { Salvage } from '../../../wal/salvage.js';

const NO_DATA = Buffer.alloc(0);

export type ReadNote = (name: string) => Buffer | undefined;

export class StoredLogs {
  /** Whether a log was read only up to an entry that a start has emptied, for the other members to repair. */
  hasUnrepairedEntry = false;
  readonly #salvage: Salvage;
  readonly #readNote: ReadNote;
  readonly #spools: Pick<SpoolOptions, 'disk' | 'directory'>;

  constructor(salvage: Salvage, readNote: ReadNote, spools: Pick<SpoolOptions, 'disk' | 'directory'>) {
    this.#spools = spools;
    this.#salvage = salvage;
    this.#readNote = readNote;
  }

  readNote(logNumber: number): GroupNote | undefined {
    const stored = this.#readNote(groupNoteName(logNumber));
    return stored && decodeGroupNote(logNumber, stored);
  }

  /**
   * Returns the state from which a log continues, or undefined if the node has none. A founder without a checkpoint continues
   * from the empty state, which has no metadata.
   */
  findStart(
    map: ClusterMap,
    self: NodeDescription,
    protocol: LogProtocol,
    group: GroupDescription,
  ): GroupNote | undefined {
    const logNumber = toLogNumber(protocol, group.id);
    const note = this.readNote(logNumber);
    if (note !== undefined) return note;
    const canReplay =
      getLogFounders(map, protocol.replication, group).includes(toMemberId(self)) &&
      (this.#salvage.groups.get(logNumber)?.markIndex ?? 0) === 0 &&
      this.#readNote(LOST_NOTES_NOTE) === undefined;
    return canReplay
      ? { appliedIndex: 0, appliedTerm: 0, stateMissing: false, metadata: NO_DATA }
      : undefined;
  }

  /** Yields the records of a spool between two positions. Returns false if it is damaged. */
  *readSpool(name: string, from: number, to: number): Generator<Buffer, boolean> {
    for (let position = from; position < to;) {
      const spool = new Spool({
        ...this.#spools,
        name,
        isNew: false,
        onFailure: () => {},
        onClose: () => {},
      });
      const records: Buffer[] = [];
      position = spool.readStep(position, to, (payload) => records.push(payload));
      spool.close();
      yield* records;
      if (spool.failure !== undefined) return false;
    }
    return true;
  }

  /** Yields the entries that follow a note's state, whether they were committed or not. Its spool may have the first ones. */
  *readEntries(
    logNumber: number,
    { appliedIndex, appliedTerm, spool }: Pick<GroupNote, 'appliedIndex' | 'appliedTerm' | 'spool'>,
  ): Generator<LogEntry, void> {
    let last: LastEntry = { index: appliedIndex, term: appliedTerm };
    for (const payload of spool ? this.readSpool(spool.name, spool.entriesPosition, spool.sizeBytes) : [])
      for (const entry of decode(LOG_ENTRIES, payload)) {
        if (entry.index <= last.index) continue;
        last = entry;
        yield entry;
      }
    yield* this.#readLog(logNumber, last);
  }

  *#readLog(logNumber: number, base: LastEntry): Generator<LogEntry, void> {
    const group = this.#salvage.groups.get(logNumber);
    if (group === undefined) return;
    const summary = group.summarize(base.index);
    // The state came with a snapshot, and the node stopped before it reset its log.
    if ((termAt(summary, base.index) ?? base.term) !== base.term) return;
    const held = group.heldAfter(base.index);
    const protocol = LOG_PROTOCOLS.find(({ number }) => number === toProtocolNumber(logNumber));
    const isEmptied = protocol?.ownedIndexes?.findEmptiedEntries(group.hardState);
    let next = base.index + 1;
    for (const { first, last, term } of summary.spans)
      for (; first <= next && next <= last; next++) {
        const found = held[next - base.index - 1];
        if (found?.index !== next || found.term !== term || !found.isReadable) return;
        const entries = this.#salvage.read(logNumber, [found]);
        if (entries[0]?.payload.length === 0 && isEmptied?.(next) === true) {
          this.hasUnrepairedEntry = true;
          return;
        }
        yield* entries;
      }
  }

  /** Whether the journal has dropped records of eventual buckets that the store lacks. */
  get lacksRecords(): boolean {
    return this.#journalIndex < (this.#salvage.groups.get(JOURNAL_LOG)?.markIndex ?? 0);
  }

  get #journalIndex(): number {
    return this.readNote(JOURNAL_LOG)?.appliedIndex ?? 0;
  }

  /** Returns the journal since the last checkpoint. Its records merge by version, so those after a gap are kept too. */
  readJournal(): RebuiltGroup {
    const index = this.#journalIndex;
    const held = this.#salvage.groups.get(JOURNAL_LOG)?.heldAfter(index) ?? [];
    const entries = this.#salvage.read(
      JOURNAL_LOG,
      held.filter(({ isReadable }) => isReadable),
    );
    return {
      number: JOURNAL_LOG,
      base: { index, term: Math.sign(index) },
      hardState: { term: 0, votedFor: '' },
      entries: entries.map((entry, position) => ({ ...entry, index: index + 1 + position })),
    };
  }
}

/** Returns what a state machine applies of an entry. That is nothing for a change of members. */
export function extractStatePayload(entry: LogEntry): Buffer {
  const payload = stripPlaceholder(entry.payload);
  return isConfigurationPayload(payload) ? NO_DATA : payload;
}
