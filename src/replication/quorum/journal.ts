/**
 * The journal of a node's eventual buckets, which share one group of the write-ahead log. Most entries are batches of mutations
 * in the form in which they were sent. Other entries start with a byte that no batch starts with. They contain changes of the
 * hints for other nodes, information about records that were removed without a tombstone, or slots for which this node has
 * started as an empty replica.
 *
 * After a restart the entries since the last checkpoint are merged again. Merging is idempotent, so it does no harm if the
 * checkpoint already contains some of them. This makes it possible to take checkpoints during writes.
 *
 * Invariant: an entry is appended after it was merged, so the checkpoint contains every entry that its note counts.
 */
import { DecodeError } from '../../base/encoding/bytes.js';
import { invariant, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { GroupLog, WriteAheadLog } from '../../wal/types.js';
import type { Checkpointed } from '../checkpointer.js';
import { decodeGroupNote, type GroupNote, groupNoteName } from '../group-note.js';

/** The number of the journal's log: the last one that Raft groups could have. No cluster has that many groups. */
export const JOURNAL_LOG = 0xffff;

/** Entries in the log need a term, but the journal has no leaders. */
const TERM = 1;

/** The first byte of a hint change. A batch starts with the header byte of a mutation, which is below 3. */
const HINTS_MARK = Buffer.from([0xff]);
const REMOVALS_MARK = Buffer.from([0xfe]);
const RENEWAL_MARK = Buffer.from([0xfd]);

export interface JournalOptions {
  readonly log: WriteAheadLog;
  /** Returns a note of the last checkpoint by its name. */
  readonly note: (name: string) => Buffer | undefined;
  /** Encodes the state apart from records, for the note of a checkpoint. */
  readonly encodeMetadata: () => Buffer;
  readonly restoreMetadata: (metadata: Buffer) => void;
  /** Size of the data in memory that waits for the records to be written back. */
  readonly waitingBytes: () => number;
  /** Whether other replicas have the records that the checkpoint lacks. Default: false. */
  readonly mayLackRecords?: boolean;
}

export class Journal implements Checkpointed {
  readonly logNumber = JOURNAL_LOG;
  readonly #log: WriteAheadLog;
  readonly #groupLog: GroupLog;
  readonly #encodeMetadata: () => Buffer;
  readonly #waitingBytes: () => number;
  #recoveredIndex = 0;
  #lastIndex: number;
  #grownBytes = 0;
  /** When records were last written back, or else when `isDue` was first called after the start. Undefined before that call. */
  #writtenBackMs: number | undefined;
  #isWantedSoon = false;
  #checkedMs = 0;

  constructor({
    log,
    note,
    encodeMetadata,
    restoreMetadata,
    waitingBytes,
    mayLackRecords = false,
  }: JournalOptions) {
    this.#log = log;
    this.#waitingBytes = waitingBytes;
    this.#encodeMetadata = encodeMetadata;
    this.#groupLog = log.group(JOURNAL_LOG);
    const stored = note(groupNoteName(JOURNAL_LOG));
    if (stored !== undefined) {
      const { appliedIndex, metadata } = decodeGroupNote(JOURNAL_LOG, stored);
      this.#recoveredIndex = appliedIndex;
      restoreMetadata(metadata);
    }
    const { compactedIndex, lastIndex } = this.#groupLog.recovered;
    if (this.#recoveredIndex < compactedIndex) {
      if (mayLackRecords) this.#recoveredIndex = compactedIndex;
      else
        throw new QuoinError(
          'CHECKPOINT_DAMAGED',
          `the records of eventual buckets are as of entry ${this.#recoveredIndex} of their journal, which begins at ${compactedIndex + 1}`,
        );
    }
    this.#lastIndex = lastIndex;
    if (this.#recoveredIndex > lastIndex) {
      // The checkpoint was made durable, but not the last entries that it reflects. The log continues after them.
      log.resetTo(JOURNAL_LOG, this.#recoveredIndex, TERM);
      this.#lastIndex = this.#recoveredIndex;
    }
  }

  /** Visits every entry that the checkpoint may lack, the oldest first. Called once, before anything is appended. */
  replay(visitor: {
    mutations(bytes: Buffer): void;
    hints(bytes: Buffer): void;
    removals(bytes: Buffer): void;
    renewal(bytes: Buffer): void;
  }): void {
    let next = this.#recoveredIndex + 1;
    while (next <= this.#lastIndex) {
      const entries = this.#groupLog.entries(next, this.#lastIndex + 1, LIMITS.maxCommittedBytesPerIteration);
      for (const { payload } of entries) {
        this.#grownBytes += payload.length;
        try {
          if (payload[0] === HINTS_MARK[0]) visitor.hints(payload.subarray(1));
          else if (payload[0] === REMOVALS_MARK[0]) visitor.removals(payload.subarray(1));
          else if (payload[0] === RENEWAL_MARK[0]) visitor.renewal(payload.subarray(1));
          else visitor.mutations(payload);
        } catch (error) {
          if (!(error instanceof DecodeError)) throw error;
          throw new QuoinError('LOG_DAMAGED', `entry ${next} of the journal cannot be read`, {
            cause: error,
          });
        }
        next++;
      }
    }
  }

  /** Index of the last appended entry. */
  get lastIndex(): number {
    return this.#lastIndex;
  }

  appendMutations(batch: Buffer): void {
    invariant((batch[0] ?? 0) < RENEWAL_MARK[0]!, 'a batch of mutations begins with a mutation');
    this.#append(batch);
  }

  appendHints(change: Buffer): void {
    this.#append(Buffer.concat([HINTS_MARK, change]));
  }

  appendRemovals(bounds: Buffer): void {
    this.#append(Buffer.concat([REMOVALS_MARK, bounds]));
  }

  appendRenewal(renewal: Buffer): void {
    this.#append(Buffer.concat([RENEWAL_MARK, renewal]));
  }

  #append(payload: Buffer): void {
    this.#lastIndex++;
    this.#grownBytes += payload.length;
    this.#log.append(JOURNAL_LOG, [{ index: this.#lastIndex, term: TERM, payload }]);
  }

  /** Makes the next checkpoint write back the records and the metadata, without waiting for more changes. */
  writeBackSoon(): void {
    this.#isWantedSoon = true;
  }

  isDue(nowMs: number): boolean {
    this.#checkedMs = nowMs;
    this.#writtenBackMs ??= nowMs;
    return (
      this.#isWantedSoon ||
      nowMs - this.#writtenBackMs >= LIMITS.journalWriteBackMs ||
      this.#grownBytes >= LIMITS.journalWriteBackBytes ||
      this.#waitingBytes() >= LIMITS.maxLedgerBytes / 8
    );
  }

  note(): GroupNote {
    this.#writtenBackMs = this.#checkedMs;
    this.#isWantedSoon = false;
    this.#grownBytes = 0;
    return {
      appliedIndex: this.#lastIndex,
      appliedTerm: TERM,
      stateMissing: false,
      metadata: this.#encodeMetadata(),
    };
  }

  checkpointed(note: GroupNote): number {
    return note.appliedIndex;
  }
}
