/**
 * The latest changes of one bucket in one group, on disk, for watchers that were disconnected for a long time. It is a
 * write-ahead log of its own (`src/wal`) with one group. Each entry holds the changes of one or more versions, and its term is
 * the version that the history reaches with it. `docs/internals/formats/history.md` describes the bytes.
 *
 * After a restart the group's log is applied again from the last checkpoint on. So each checkpoint writes a mark that identifies
 * the stored state. The history resumes after the mark of the state that the node has restored; without such a mark it starts
 * over.
 *
 * Invariants:
 * - the history has every change whose version is above `since`, once;
 * - all changes of one version are in one entry;
 * - from level 2 on, a large value that would push out most other changes or overrun the disk is left out of its change;
 * - a failure or corruption here loses only history, never data.
 */

import { ByteReader, DecodeError } from '../../base/encoding/bytes.js';
import {
  type Codec,
  encode,
  fromLevel,
  listOf,
  optional,
  record,
  u32,
  varint,
} from '../../base/encoding/codec.js';
import { QuoinError } from '../../base/errors.js';
import { storesOmittedValues } from '../../base/legacy/entry-rules.js';
import { LIMITS } from '../../base/limits.js';
import type { KeyChangeRecord } from '../../keyspace/change.js';
import type { GroupLog, WriteAheadLog } from '../../wal/types.js';
import { change, listOmitted, markOmitted, slotImport } from './change-codec.js';
import { type HistoryPart, hasLargeValue, omitValue, sizeOfChange } from './change-history.js';
import type { SlotImportEntry, Term } from './types.js';

/** The change feed's state, other than the changes themselves, at a checkpoint. */
export interface HistoryMark {
  /** CRC-32 of the snapshot metadata, which identifies the stored state. */
  readonly state: number;
  readonly version: number;
  readonly terms: readonly Term[];
  readonly slotImports: readonly SlotImportEntry[];
  readonly slotImportsSince: number;
}

interface HistoryEntry {
  readonly mark: HistoryMark | undefined;
  readonly changes: readonly KeyChangeRecord[];
  readonly omitted: readonly number[] | undefined;
}

const historyMark = optional(
  record<HistoryMark>({
    state: u32,
    version: varint,
    terms: listOf(record<Term>({ term: varint, from: varint })),
    slotImports: listOf(slotImport),
    slotImportsSince: varint,
  }),
);
const historyEntry = record<HistoryEntry>({
  mark: historyMark,
  changes: listOf(change),
  omitted: fromLevel(2, listOf(varint)),
});

/** The number of the only group in the log. */
const GROUP = 1;
const ENTRY_BYTES = 256 * 1024;
/**
 * How many marks `resume` searches from the end. The mark of the restored state is among the last, because any later one belongs
 * to a checkpoint that was not completed.
 */
const MAX_MARKS = 8;

export class StoredHistory {
  maxBytes: number;
  readonly #log: WriteAheadLog;
  readonly #entries: GroupLog;
  readonly #level: () => number;
  /** Changes for the next entry. */
  #buffered: KeyChangeRecord[] = [];
  #bufferedBytes = 0;
  /** The version at which the history was restarted, until `#resetIfRestarted` has reset the log accordingly. */
  #restartedAt: number | undefined;
  /** Size of the entries that have not been written to disk yet. */
  #unwrittenBytes = 0;
  /** Set when the disk is too slow or full, so that changes are missing. The history restarts at a later mark. */
  #isBehind = false;

  constructor(log: WriteAheadLog, maxBytes: number, level: () => number) {
    this.#log = log;
    this.#level = level;
    this.#entries = log.group(GROUP);
    this.maxBytes = maxBytes;
  }

  /** The version above which the history has every change. Infinity if there is currently no usable history. */
  get since(): number {
    if (this.#isBehind || this.#log.failure !== undefined) return Number.POSITIVE_INFINITY;
    return this.#restartedAt ?? Math.max(0, this.#entries.term(this.#entries.firstIndex() - 1));
  }

  add(change: KeyChangeRecord): void {
    if (this.#bufferedBytes >= ENTRY_BYTES && this.#buffered.at(-1)!.version !== change.version)
      this.#write(undefined);
    const kept = this.#mustOmitValue(change) ? omitValue(change) : change;
    this.#buffered.push(kept);
    this.#bufferedBytes += sizeOfChange(kept);
  }

  #mustOmitValue(change: KeyChangeRecord): boolean {
    if (!hasLargeValue(change) || !this.takesOmittedValues) return false;
    const { length } = change.value;
    const waitingBytes = this.#unwrittenBytes + this.#bufferedBytes + length;
    return length > this.maxBytes / 2 || waitingBytes > LIMITS.maxUnwrittenValueBytes;
  }

  /** Whether `add` accepts a change without its value. */
  get takesOmittedValues(): boolean {
    return storesOmittedValues(this.#level());
  }

  /** Forgets all changes up to this version. */
  restart(version: number): void {
    this.#buffered = [];
    this.#bufferedBytes = 0;
    this.#restartedAt = version;
    this.#isBehind = false;
  }

  /** Discards the history and frees its disk space. */
  end(): void {
    this.restart(0);
    this.#resetIfRestarted();
    this.#commit(0);
  }

  /** Writes a mark. Called when the current state is about to be checkpointed. */
  mark(mark: HistoryMark): void {
    if (this.#isBehind) {
      if (this.#unwrittenBytes > 0) return;
      this.restart(mark.version);
    }
    this.#log.demandSync();
    this.#write(mark);
  }

  /** Resumes the history after the mark of this state, and returns the mark, or undefined if there is none. */
  resume(state: number): HistoryMark | undefined {
    let marks = 0;
    for (let index = this.#entries.lastIndex(); index >= this.#entries.firstIndex(); index--) {
      const mark = this.#read(index, historyMark);
      if (mark === undefined) continue;
      if (mark.state === state) {
        this.#restartedAt = undefined;
        // Appending the mark's entry again truncates the entries after it, whose changes will be applied again.
        this.#log.append(GROUP, this.#entries.entries(index, index + 1, ENTRY_BYTES));
        this.#commit(0);
        return mark;
      }
      if (++marks === MAX_MARKS) return undefined;
    }
    return undefined;
  }

  /** See `ChangeHistory.between`. Returns undefined if changes are missing. A damaged entry is dropped with all before it. */
  between(version: number, through: number, maxBytes: number): HistoryPart | undefined {
    this.#resetIfRestarted();
    this.#write(undefined);
    // That write may have pushed the oldest changes out, or failed.
    if (version < this.since) return undefined;
    const changes: KeyChangeRecord[] = [];
    let sizeBytes = 0;
    const last = this.#entries.lastIndex();
    for (let index = this.#firstAbove(version); index <= last; index++) {
      const entry = this.#read(index, historyEntry);
      if (entry === undefined) {
        this.#log.compact(GROUP, index);
        return undefined;
      }
      for (const change of markOmitted(entry.changes, entry.omitted)) {
        if (change.version <= version) continue;
        if (change.version > through) return { changes, isAll: true };
        if (sizeBytes > maxBytes && change.version !== changes.at(-1)!.version)
          return { changes, isAll: false };
        changes.push(change);
        sizeBytes += sizeOfChange(change);
      }
    }
    return { changes, isAll: true };
  }

  /** Returns the index of the first entry that reaches a version above `version`. */
  #firstAbove(version: number): number {
    let from = this.#entries.firstIndex();
    let end = this.#entries.lastIndex() + 1;
    while (from < end) {
      const middle = Math.floor((from + end) / 2);
      if (this.#entries.term(middle) > version) end = middle;
      else from = middle + 1;
    }
    return from;
  }

  /** Decodes the beginning of an entry with `codec`. Returns undefined if the entry is damaged or lacks that value. */
  #read<Value>(index: number, codec: Codec<Value>): Value | undefined {
    try {
      const [entry] = this.#entries.entries(index, index + 1, ENTRY_BYTES);
      return entry && codec.read(new ByteReader(entry.payload));
    } catch (error) {
      if (error instanceof QuoinError || error instanceof DecodeError) return undefined;
      throw error;
    }
  }

  #write(mark: HistoryMark | undefined): void {
    const changes = this.#buffered;
    const version = mark?.version ?? changes.at(-1)?.version;
    if (version === undefined || this.#log.failure !== undefined) return;
    this.#buffered = [];
    this.#bufferedBytes = 0;
    this.#resetIfRestarted();
    const payload = encode(historyEntry, { mark, changes, omitted: listOmitted(changes) }, this.#level());
    const index = this.#entries.lastIndex() + 1;
    this.#log.append(GROUP, [{ index, term: version, payload }]);
    const dropped = this.#log.startOfLast(GROUP, index, Number.POSITIVE_INFINITY, this.maxBytes);
    if (dropped >= this.#entries.firstIndex()) this.#log.compact(GROUP, dropped);
    this.#commit(payload.length);
  }

  /** Resets the log if the history has been restarted. */
  #resetIfRestarted(): void {
    if (this.#restartedAt !== undefined)
      this.#log.resetTo(GROUP, this.#entries.lastIndex(), this.#restartedAt);
    this.#restartedAt = undefined;
  }

  #commit(sizeBytes: number): void {
    this.#unwrittenBytes += sizeBytes;
    if (this.#unwrittenBytes > LIMITS.maxUnwrittenHistoryBytes + LIMITS.maxUnwrittenValueBytes)
      this.#isBehind = true;
    this.#log.commit(() => {
      this.#unwrittenBytes -= sizeBytes;
    });
  }
}
