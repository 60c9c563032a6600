/**
 * The latest changes of one bucket in one group, on disk, for watchers that were away for long. It is a write-ahead log of its own
 * (`src/log`) with one group. Each entry has the changes of some moments, and as its term the version that the history reaches with it.
 * `docs/formats/history.md` describes the bytes.
 *
 * After a restart the group's log is applied again from the last checkpoint on. So each checkpoint leaves a mark, which names the stored
 * state. The history continues behind the mark of the state that the node has restored; without one it begins again.
 *
 * Invariants:
 * - the history has every change whose version is above `since`, once;
 * - all changes of one version are in one entry;
 * - from level 2 on, a large value that would push out most other changes or overrun the disk is left out of its change;
 * - whatever fails or is damaged here costs history, and never data.
 */
import { ByteReader, DecodeError } from '../../base/bytes.js';
import { type Codec, encode, fromLevel, listOf, optional, record, u32, varint } from '../../base/codec.js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { GroupLog, WriteAheadLog } from '../../log/types.js';
import { adoption, change, listOmitted, markOmitted, OMITTED_VALUES_LEVEL } from './change-codec.js';
import type { Adoption, Term } from './change-feed.js';
import { type Change, type HistoryPart, hasLargeValue, omitValue, sizeOfChange } from './change-history.js';

/** What a feed knows besides the changes, when a state is stored. */
export interface HistoryMark {
  /** CRC-32 of the state's head. */
  readonly state: number;
  readonly version: number;
  readonly terms: readonly Term[];
  readonly adoptions: readonly Adoption[];
  readonly adoptionsSince: number;
}

interface HistoryEntry {
  readonly mark: HistoryMark | undefined;
  readonly changes: readonly Change[];
  readonly omitted: readonly number[] | undefined;
}

const historyMark = optional(
  record<HistoryMark>({
    state: u32,
    version: varint,
    terms: listOf(record<Term>({ term: varint, from: varint })),
    adoptions: listOf(adoption),
    adoptionsSince: varint,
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
/** The mark of the restored state is one of the last: a later one belongs to a checkpoint that was not completed. */
const MOST_MARKS = 8;

export class StoredHistory {
  maxBytes: number;
  readonly #log: WriteAheadLog;
  readonly #entries: GroupLog;
  readonly #level: () => number;
  /** Changes for the next entry. */
  #gathered: Change[] = [];
  #gatheredBytes = 0;
  /** The history began again at this version, and the log does not know it yet. */
  #restartedAt: number | undefined;
  /** Entries that the disk has not taken yet. */
  #unwrittenBytes = 0;
  /** The disk is too slow or full, so changes are missing. The history begins again with a mark. */
  #isBehind = false;

  constructor(log: WriteAheadLog, maxBytes: number, level: () => number) {
    this.#log = log;
    this.#level = level;
    this.#entries = log.group(GROUP);
    this.maxBytes = maxBytes;
  }

  /** Infinite: there is no history at present. */
  get since(): number {
    if (this.#isBehind || this.#log.failure !== undefined) return Number.POSITIVE_INFINITY;
    return this.#restartedAt ?? Math.max(0, this.#entries.term(this.#entries.firstIndex() - 1));
  }

  add(change: Change): void {
    if (this.#gatheredBytes >= ENTRY_BYTES && this.#gathered.at(-1)!.version !== change.version)
      this.#write(undefined);
    const kept = this.#mustOmitValue(change) ? omitValue(change) : change;
    this.#gathered.push(kept);
    this.#gatheredBytes += sizeOfChange(kept);
  }

  #mustOmitValue(change: Change): boolean {
    if (!hasLargeValue(change) || !this.takesOmittedValues) return false;
    const { length } = change.value;
    const waitingBytes = this.#unwrittenBytes + this.#gatheredBytes + length;
    return length > this.maxBytes / 2 || waitingBytes > LIMITS.maxUnwrittenValueBytes;
  }

  /** Returns whether `add` takes a change without its value. */
  get takesOmittedValues(): boolean {
    return this.#level() >= OMITTED_VALUES_LEVEL;
  }

  /** Forgets all changes up to this version. */
  restart(version: number): void {
    this.#gathered = [];
    this.#gatheredBytes = 0;
    this.#restartedAt = version;
    this.#isBehind = false;
  }

  /** Gives the room on the disk back. */
  end(): void {
    this.restart(0);
    this.#beginAgain();
    this.#commit(0);
  }

  /** Called when the present state is about to be stored. */
  mark(mark: HistoryMark): void {
    if (this.#isBehind) {
      if (this.#unwrittenBytes > 0) return;
      this.restart(mark.version);
    }
    this.#log.demandSync();
    this.#write(mark);
  }

  /** Continues behind the mark of this state. Undefined: there is none. */
  resume(state: number): HistoryMark | undefined {
    let marks = 0;
    for (let index = this.#entries.lastIndex(); index >= this.#entries.firstIndex(); index--) {
      const mark = this.#read(index, historyMark);
      if (mark === undefined) continue;
      if (mark.state === state) {
        this.#restartedAt = undefined;
        // What follows is applied again.
        this.#log.append(GROUP, this.#entries.entries(index, index + 1, ENTRY_BYTES));
        this.#commit(0);
        return mark;
      }
      if (++marks === MOST_MARKS) return undefined;
    }
    return undefined;
  }

  /** See `ChangeHistory.between`. Undefined: what was read is damaged, and is not part of the history any more. */
  between(version: number, through: number, maxBytes: number): HistoryPart | undefined {
    this.#beginAgain();
    this.#write(undefined);
    const changes: Change[] = [];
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

  /** The first entry that reaches a higher version. */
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

  /** Reads the beginning of an entry. Undefined: it is damaged, or what is read is not there. */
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
    const changes = this.#gathered;
    const version = mark?.version ?? changes.at(-1)?.version;
    if (version === undefined || this.#log.failure !== undefined) return;
    this.#gathered = [];
    this.#gatheredBytes = 0;
    this.#beginAgain();
    const payload = encode(historyEntry, { mark, changes, omitted: listOmitted(changes) }, this.#level());
    const index = this.#entries.lastIndex() + 1;
    this.#log.append(GROUP, [{ index, term: version, payload }]);
    const dropped = this.#log.startOfLast(GROUP, index, Number.POSITIVE_INFINITY, this.maxBytes);
    if (dropped >= this.#entries.firstIndex()) this.#log.compact(GROUP, dropped);
    this.#commit(payload.length);
  }

  /** Tells the log that the history has begun again. */
  #beginAgain(): void {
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
