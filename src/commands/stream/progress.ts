/**
 * How far a group has read in its stream: `entries-read` and `lag` of XINFO. Both follow from counters, as in Redis 8, and are
 * unknown where deleted entries may lie in between. Level 1 counts as Redis 7.0 does, where trimmed entries that a group has not
 * read stay in its lag forever.
 */
import { lagSeesTrims } from '../../base/legacy/entry-rules.js';
import type { Stream } from '../../types/stream/stream.js';
import { type StreamGroup, UNKNOWN } from '../../types/stream/stream-group.js';
import type { StreamId } from '../../types/stream/stream-id.js';

export class GroupProgress {
  readonly #stream: Stream;
  readonly #firstId: StreamId;
  /** Whether XDEL has removed an entry that came after the first one. */
  readonly #hasGaps: boolean;
  readonly #seesTrims: boolean;

  constructor(stream: Stream, level: number) {
    this.#seesTrims = lagSeesTrims(level);
    this.#stream = stream;
    this.#firstId = stream.firstId;
    this.#hasGaps = stream.length > 0 && stream.maxDeletedId >= this.#firstId;
  }

  #hasGapsFrom(id: StreamId): boolean {
    return this.#hasGaps && this.#stream.maxDeletedId >= id;
  }

  /** How many entries were added up to this id, or `UNKNOWN`. */
  addedThrough(id: StreamId): bigint {
    const { entriesAdded, lastId, length } = this.#stream;
    if (entriesAdded === 0n) return 0n;
    if (id > lastId) return UNKNOWN;
    if (id === lastId || length === 0) return entriesAdded;
    if (this.#hasGaps || id > this.#firstId) return UNKNOWN;
    return entriesAdded - BigInt(length) + (id === this.#firstId ? 1n : 0n);
  }

  /** Updates the group's counters after it has delivered its next entry. */
  advance(group: StreamGroup, id: StreamId): void {
    const isNext = this.#seesTrims
      ? group.lastId >= this.#firstId && !this.#hasGapsFrom(group.lastId)
      : !this.#hasGapsFrom(id);
    const isCounted = group.entriesRead !== UNKNOWN && isNext;
    group.entriesRead = isCounted ? group.entriesRead + 1n : this.addedThrough(id);
    group.lastId = id;
  }

  /** Returns the number of entries that the group has not delivered yet, or undefined if it is unknown. */
  computeLag({ entriesRead, lastId }: StreamGroup): bigint | undefined {
    const { entriesAdded, length } = this.#stream;
    if (entriesAdded === 0n) return 0n;
    if (this.#seesTrims && (length === 0 || (lastId < this.#firstId && !this.#hasGaps)))
      return BigInt(length);
    const read =
      entriesRead !== UNKNOWN && !this.#hasGapsFrom(lastId) ? entriesRead : this.addedThrough(lastId);
    return read === UNKNOWN ? undefined : entriesAdded - read;
  }
}
