/**
 * The changes that a group's log makes to watched buckets, for readers that continue from a position. The log has commands, and not
 * their effects, so the state machine notes each effect here. A bucket that is not watched has no history and costs nothing.
 *
 * A position is the term of an entry and a version: everything up to this version has been read. Replicas with the same term at a
 * version have the same changes up to it, also where a new primary lacks the end of the previous one's log: there the version lies
 * behind the end of its term, and the reader must begin again. Source: KIP-101 of Apache Kafka (leader epochs).
 *
 * When slots come from another group, their changes continue here (`Adoption`). A reader of both groups first reads the other one up
 * to the named version.
 *
 * Invariants:
 * - a history has all changes above its `since`. A replica that skips a command, because the slot is missing here or already
 *   reflects it, begins its histories again;
 * - all histories in memory together have at most `LIMITS.maxChangeHistoryBytes`.
 */
import { crc32 } from 'node:zlib';
import { LIMITS } from '../../base/limits.js';
import { RecordDamaged } from '../../engine/damage.js';
import type { BucketDescription } from '../types.js';
import { type Change, ChangeHistory } from './change-history.js';
import type { StoredHistories } from './stored-histories.js';
import type { StoredHistory } from './stored-history.js';

export interface LogPosition {
  readonly term: number;
  readonly version: number;
}

/** Slots have come from another group. */
export interface Adoption {
  /** The version of the entry in this group's log. */
  readonly version: number;
  readonly giver: number;
  /** The giver's changes of the slots have versions below this one. */
  readonly givenVersion: number;
}

export interface ChangesRead {
  /** Everything up to here has been read. All changes belong to this term. */
  readonly position: LogPosition;
  readonly adoptions: readonly Adoption[];
  readonly changes: readonly Change[];
}

/** `behind`: this replica has not applied the entry yet. `gone`: it does not have all changes after the position. */
export type Unreadable = 'behind' | 'gone';

export interface Term {
  readonly term: number;
  /** The version that the log had reached before. */
  readonly from: number;
}

/** Where the histories of a log are on this node's disk. */
interface HistoryPlace {
  readonly histories: StoredHistories;
  readonly logNumber: number;
}

/** Is told which keys change, without their values. It needs no history. */
export interface KeyListener {
  keyChanged(token: number): void;
  /** Any key may have changed. */
  allChanged(): void;
}

const MOST_TERMS = 1024;
const MOST_ADOPTIONS = 1024;

export class ChangeFeed {
  /** False: there is no history, so changes need not be noted. */
  isKept = false;
  listener: KeyListener | undefined;
  readonly #reached: () => number;
  /** Of watched buckets, in memory. */
  readonly #histories = new Map<number, ChangeHistory>();
  /** Of buckets that keep one, on disk. */
  readonly #stored = new Map<number, StoredHistory>();
  readonly #disk: HistoryPlace | undefined;
  #term = -1;
  #terms: Term[] = [];
  #adoptions: Adoption[] = [];
  /** Later adoptions are known. */
  #adoptionsSince = 0;

  /** `reached`: the version that the log has reached. All versions in later entries are above it. */
  constructor(reached: () => number, disk?: HistoryPlace) {
    this.#reached = reached;
    this.#disk = disk;
  }

  /** Called before each entry. */
  noteTerm(term: number): void {
    if (term === this.#term) return;
    this.#term = term;
    this.#terms.push({ term, from: this.#reached() });
    if (this.#terms.length > MOST_TERMS) this.#terms.shift();
  }

  get knowsTerm(): boolean {
    return this.#term >= 0;
  }

  /** Returns whether the changes of this bucket are noted. */
  keeps(bucketId: number): boolean {
    return this.#histories.has(bucketId) || this.#stored.has(bucketId);
  }

  /** Takes ownership of a change. `readValue` returns the value of a put as watchers see it. */
  note(bucketId: number, change: Change, readValue = () => change.value): void {
    const history = this.#histories.get(bucketId);
    const stored = this.#stored.get(bucketId);
    // Commands of earlier entries may be carried out late, in slots that were missing.
    const isWatched = history !== undefined && change.version > history.since;
    const isStored = stored !== undefined && change.version > stored.since;
    if (!isWatched && !isStored) return;
    let shown = change;
    try {
      if (change.type === 'put') shown = { ...change, value: readValue() };
    } catch (error) {
      if (!(error instanceof RecordDamaged)) throw error;
      // The outcome of a command must not depend on watchers, so only the history pays for a damaged chunk.
      this.cleared(bucketId);
      return;
    }
    if (isWatched) history.add(shown, this.#shareBytes);
    if (isStored) stored.add(shown);
  }

  get #shareBytes(): number {
    return LIMITS.maxChangeHistoryBytes / this.#histories.size;
  }

  /** Many keys were removed at once: readers begin again. */
  cleared(bucketId: number): void {
    this.listener?.allChanged();
    this.#histories.get(bucketId)?.restart(this.#reached());
    this.#stored.get(bucketId)?.restart(this.#reached());
  }

  /** This replica has skipped a command or a part of it. */
  missed(): void {
    if (!this.isKept) return;
    for (const history of this.#histories.values()) history.restart(this.#reached());
    for (const history of this.#stored.values()) history.restart(this.#reached());
  }

  /** Called before an entry that brings slots raises the version. `giver` is undefined in logs of earlier versions of Quoin. */
  adopted(giver: number | undefined, givenVersion: number): void {
    const version = this.#reached();
    this.listener?.allChanged();
    if (giver === undefined) this.missed();
    else this.#adoptions.push({ version, giver, givenVersion });
    if (this.#adoptions.length > MOST_ADOPTIONS) this.#adoptionsSince = this.#adoptions.shift()!.version;
  }

  /** The state of another moment has replaced the present one. */
  restart(): void {
    this.#term = -1;
    this.#terms = [];
    this.#adoptions = [];
    this.#adoptionsSince = this.#reached();
    this.listener?.allChanged();
    this.missed();
  }

  /** Keeps the history of a bucket, and begins it if there is none. */
  keep(bucketId: number, nowMs: number): void {
    let history = this.#histories.get(bucketId);
    if (history === undefined) {
      history = new ChangeHistory(this.#reached());
      this.#histories.set(bucketId, history);
      this.isKept = true;
      for (const other of this.#histories.values()) other.trim(this.#shareBytes);
    }
    history.usedAtMs = nowMs;
  }

  /** Ends histories that were not asked for since then. */
  endUnused(sinceMs: number): void {
    for (const [bucketId, { usedAtMs }] of this.#histories)
      if (usedAtMs < sinceMs) this.#histories.delete(bucketId);
    this.#noteKept();
  }

  #noteKept(): void {
    this.isKept = this.#histories.size + this.#stored.size > 0;
  }

  /** Keeps the history of a bucket on disk if its description says so. */
  store(bucket: BucketDescription): void {
    if (bucket.historyBytes === undefined) {
      this.unstore(bucket.id);
      return;
    }
    const isNew = !this.#stored.has(bucket.id);
    const history = this.#disk?.histories.open(this.#disk.logNumber, bucket);
    if (history === undefined || !isNew) return;
    history.restart(this.#reached());
    this.#stored.set(bucket.id, history);
    this.#noteKept();
  }

  unstore(bucketId: number): void {
    this.#stored.get(bucketId)?.end();
    this.#stored.delete(bucketId);
    this.#noteKept();
  }

  /** The group has left this node. */
  release(): void {
    for (const bucketId of [...this.#stored.keys()]) this.unstore(bucketId);
  }

  /** Called when the present state is about to be stored, with its head. */
  mark(head: Buffer): void {
    if (this.#stored.size === 0) return;
    const mark = {
      state: crc32(head),
      version: this.#reached(),
      terms: this.#terms,
      adoptions: this.#adoptions,
      adoptionsSince: this.#adoptionsSince,
    };
    for (const history of this.#stored.values()) history.mark(mark);
  }

  /** The node has started, and has restored the state with this head. */
  resume(buckets: Iterable<BucketDescription>, head: Buffer): void {
    for (const bucket of buckets) {
      this.store(bucket);
      const mark = this.#stored.get(bucket.id)?.resume(crc32(head));
      if (mark === undefined) continue;
      this.#terms = [...mark.terms];
      this.#term = this.#terms.at(-1)?.term ?? -1;
      this.#adoptions = [...mark.adoptions];
      this.#adoptionsSince = mark.adoptionsSince;
    }
  }

  /** The present end of the log, with the latest adoption from each group. */
  end(): ChangesRead {
    const latest = new Map(this.#adoptions.map((adoption) => [adoption.giver, adoption]));
    return {
      position: { term: this.#term, version: this.#reached() },
      adoptions: [...latest.values()],
      changes: [],
    };
  }

  /** Returns whether `read` would return more than the position. */
  hasAfter(bucketId: number, { version }: LogPosition): boolean {
    const history = this.#histories.get(bucketId);
    return (
      history === undefined ||
      version < history.since ||
      history.hasAfter(version) ||
      (this.#adoptions.at(-1)?.version ?? 0) > version
    );
  }

  read(bucketId: number, { term, version }: LogPosition, maxBytes: number): ChangesRead | Unreadable {
    const reached = this.#reached();
    let at = this.#terms.findIndex((known) => known.term === term);
    if (at < 0) return term > this.#term ? 'behind' : 'gone';
    const endOf = (index: number): number => this.#terms[index + 1]?.from ?? reached;
    if (version > endOf(at)) return at === this.#terms.length - 1 ? 'behind' : 'gone';
    const since = Math.max(this.#adoptionsSince, this.#terms[at]!.from);
    const history = [this.#histories.get(bucketId), this.#stored.get(bucketId)].find(
      (each) => each !== undefined && version >= each.since,
    );
    if (history === undefined || version < since) return 'gone';
    while (version === endOf(at) && at < this.#terms.length - 1) at++;
    const part = history.between(version, endOf(at), maxBytes);
    if (part === undefined) return 'gone';
    const { changes, isAll } = part;
    const through = isAll ? endOf(at) : changes.at(-1)!.version;
    return {
      position: { term: this.#terms[at]!.term, version: through },
      adoptions: this.#adoptions.filter(
        (adoption) => adoption.version > version && adoption.version <= through,
      ),
      changes,
    };
  }
}
