/**
 * Tracks the entries that this member has accepted while they are written to disk and read back for applying. Gaps are filled
 * with empty entries, which are written again, with all later ones, when an entry arrives for them.
 *
 * Invariants:
 * - entries are handed out for applying when they and all earlier ones are decided and durable: they never change again;
 * - syncs end in the order in which they began.
 */
import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { LogEntry, LogReader } from '../log-core.js';
import { isUnconfirmed, isUnreadable, stripPlaceholder } from '../unconfirmed-entry.js';
import type { DurableState } from './durable-state.js';
import { TERM } from './durable-state.js';
import type { ArchivedValue, Instances } from './instances.js';
import type { InstanceMessage } from './types.js';

const NO_ENTRIES: readonly LogEntry[] = [];

/** The data that one sync makes durable. */
export interface Sync {
  /** Index of the first written entry. */
  readonly first: number;
  /** This member's instances are reserved up to here. */
  readonly reserved: number;
  readonly toSelf: readonly InstanceMessage[];
  readonly startedAtMs: number;
}

export class AcceptedLog {
  readonly #log: LogReader;
  readonly #syncs: Sync[] = [];
  readonly #unconfirmedThrough: number;
  /** The last entry that has been handed out for writing. */
  last: number;
  /** Entries up to here have been handed out for applying. */
  handed: number;
  /** Entries after this index are complete in this log; a snapshot may have replaced earlier ones. */
  wholeFrom: number;
  /** Whether the log must be extended with the decided no-ops at its end. */
  extends = false;
  /** Entries from this index on are not applied until the state that the next sync writes is durable. */
  heldFrom = Number.POSITIVE_INFINITY;

  constructor(
    log: LogReader,
    appliedIndex: number,
    { wholeFrom, unconfirmedThrough = 0 }: Pick<DurableState, 'wholeFrom' | 'unconfirmedThrough'>,
  ) {
    this.#log = log;
    this.last = Math.max(log.lastIndex(), appliedIndex);
    this.handed = appliedIndex;
    this.wholeFrom = wholeFrom;
    this.#unconfirmedThrough = unconfirmedThrough;
  }

  #read(index: number): Buffer {
    const [entry] = this.#log.entries(index, index + 1, Number.MAX_SAFE_INTEGER);
    invariant(entry?.index === index, `entry ${index} stands in the log`);
    return entry.payload;
  }

  readPayload(index: number): Buffer {
    return stripPlaceholder(this.#read(index));
  }

  isCertain(index: number): boolean {
    if (index > this.#unconfirmedThrough) return true;
    const payload = this.#read(index);
    return !isUnconfirmed(payload) && !isUnreadable(payload);
  }

  /** There are no unconfirmed entries after this index; 0: there are none at all. */
  get unconfirmedThrough(): number {
    return this.#unconfirmedThrough < this.#log.firstIndex() ? 0 : this.#unconfirmedThrough;
  }

  /** The decided value. */
  readValue(index: number): ArchivedValue {
    if (index <= this.wholeFrom || index < this.#log.firstIndex()) return 'gone';
    const payload = this.#read(index);
    if (isUnreadable(payload)) return 'unreadable';
    return isUnconfirmed(payload) ? 'lost' : payload;
  }

  get firstIndex(): number {
    return this.#log.firstIndex();
  }

  /** How long the oldest sync has been in progress. */
  waitedMs(nowMs: number): number {
    return nowMs - (this.#syncs[0]?.startedAtMs ?? nowMs);
  }

  /** The last index up to which everything is decided and durable. */
  getDoneIndex(decided: number): number {
    return this.#syncs.reduce((index, { first }) => Math.min(index, first - 1), Math.min(decided, this.last));
  }

  /** The log entries from the first changed instance on. */
  takeEntries(instances: Instances, changed: ReadonlySet<number>, decided: number): readonly LogEntry[] {
    let first = this.extends ? this.last + 1 : Number.POSITIVE_INFINITY;
    let last = this.extends ? Math.max(this.last, decided) : this.last;
    this.extends = false;
    for (const index of changed) {
      const isEmpty = instances.getContent(index).length === 0;
      if (index <= this.handed || (isEmpty && index > this.last)) continue;
      first = Math.min(first, index);
      last = Math.max(last, index);
    }
    if (first > last) return NO_ENTRIES;
    first = Math.min(first, this.last + 1);
    this.last = last;
    const entries: LogEntry[] = [];
    for (let index = first; index <= last; index++)
      entries.push({ index, term: TERM, payload: instances.getContent(index) });
    return entries;
  }

  begin(sync: Sync): void {
    this.#syncs.push({ ...sync, first: Math.min(sync.first, this.heldFrom) });
    this.heldFrom = Number.POSITIVE_INFINITY;
  }

  /** Holds messages to this member back until everything handed out so far is durable. Returns false if it already is. */
  leave(toSelf: readonly InstanceMessage[]): boolean {
    const last = this.#syncs.pop();
    if (last === undefined) return false;
    this.#syncs.push({ ...last, toSelf: [...last.toSelf, ...toSelf] });
    return true;
  }

  /** The oldest sync has ended. */
  end(): Sync {
    const sync = this.#syncs.shift();
    invariant(sync !== undefined, 'a sync ends that was not begun');
    return sync;
  }

  /** Returns the next batch of entries to apply. */
  takeCommitted(decided: number): readonly LogEntry[] {
    const done = this.getDoneIndex(decided);
    if (done <= this.handed) return NO_ENTRIES;
    const committed = this.#log.entries(this.handed + 1, done + 1, LIMITS.maxCommittedBytesPerIteration);
    this.handed += committed.length;
    return committed;
  }

  /** A snapshot has replaced the state, which now reflects everything up to `index`. */
  restore(index: number): void {
    this.handed = Math.max(this.handed, index);
    this.wholeFrom = Math.max(this.wholeFrom, index);
    this.last = Math.max(this.last, index);
  }
}
