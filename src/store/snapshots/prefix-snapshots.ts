/**
 * The snapshots that clients are reading on this node. They live in its memory only, so a reader whose requests reach another node
 * gets an error, and never the rows of another moment.
 *
 * Invariant: their number, their idle time and the sum of their saved records are bounded. Writes never wait for a reader.
 */
import { toKeyRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import type { EngineRecord } from '../../engine/record.js';
import type { PrefixPage, PrefixQuery } from '../../keyspace/prefix-reads.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { PrefixSnapshot, type SnapshotKeySpace } from './prefix-snapshot.js';

interface OpenSnapshot {
  readonly snapshot: PrefixSnapshot;
  /** A request must name the same bucket and prefixes, because its rights were checked for those. */
  readonly subject: string;
  /** The first tick after the last request sets this. */
  idleSinceMs: number | undefined;
}

const NO_PAGE: PrefixPage = { records: [], next: undefined, name: '' };
const UNKNOWN = `the bucket has another leader, its node has restarted, or the reader has paused for ${LIMITS.maxSnapshotIdleMs / 60_000} minutes`;

function toSubject({ bucket }: SnapshotKeySpace, { prefixes }: PrefixQuery): string {
  return [bucket.id, ...prefixes.map((prefix) => prefix.toString('latin1'))].join(' ');
}

function toAbortReply(reason: string): ErrorReply {
  return ErrorReply.of('SNAPSHOT_ABORTED', `the snapshot has ended before its last row: ${reason}`);
}

export class PrefixSnapshots {
  readonly #open = new Map<string, OpenSnapshot>();
  readonly #setWatching: (isWatching: boolean) => void;
  #begunCount = 0;

  /** `setWatching` says whether the snapshots need to be told of changes. */
  constructor(setWatching: (isWatching: boolean) => void) {
    this.#setWatching = setWatching;
  }

  read(keyspace: SnapshotKeySpace, query: PrefixQuery): PrefixPage | ErrorReply {
    const { action, name, from } = query;
    if (action === 'latest' || action === 'begin') return this.#begin(keyspace, query);
    const open = this.#open.get(name);
    if (open?.subject !== toSubject(keyspace, query))
      return action === 'end' ? NO_PAGE : toAbortReply(UNKNOWN);
    if (action === 'end') {
      this.#close(name);
      return NO_PAGE;
    }
    const { snapshot } = open;
    if (snapshot.failure !== undefined) return toAbortReply(snapshot.failure);
    if (!snapshot.reaches(from)) return toAbortReply('a later page has been read');
    open.idleSinceMs = undefined;
    snapshot.keyspace = keyspace;
    return { ...snapshot.readPage(from), name };
  }

  #begin(keyspace: SnapshotKeySpace, query: PrefixQuery): PrefixPage | ErrorReply {
    const snapshot = new PrefixSnapshot(keyspace, query.prefixes);
    let page = snapshot.readPage(query.from);
    if (query.action === 'latest' || page.next === undefined) return { ...page, name: '' };
    // A read that is ahead of the log's time runs again as an entry, which would open a snapshot on every replica. So the rows are
    // left to the next request.
    if (keyspace.clockBehind) {
      page = { records: [], next: toKeyRange({ prefix: query.prefixes[0]!, from: query.from }).from };
      keyspace.clockBehind = false;
    }
    if (this.#open.size >= LIMITS.maxOpenSnapshots)
      return ErrorReply.of('OVERLOADED', `this node has ${LIMITS.maxOpenSnapshots} open snapshots of tables`);
    // Another node, or this one after a restart, can give the same name only to the same moment.
    const name = `${keyspace.version}-${keyspace.nowMs}-${++this.#begunCount}`;
    this.#open.set(name, { snapshot, subject: toSubject(keyspace, query), idleSinceMs: undefined });
    this.#setWatching(true);
    return { ...page, name };
  }

  #close(name: string): void {
    this.#open.delete(name);
    this.#setWatching(this.#open.size > 0);
  }

  tick(nowMs: number): void {
    for (const [name, open] of this.#open) {
      open.idleSinceMs ??= nowMs;
      if (nowMs - open.idleSinceMs > LIMITS.maxSnapshotIdleMs) this.#close(name);
    }
  }

  changing(bucketId: number, _keyHash: number, key: Buffer): void {
    for (const { snapshot } of this.#open.values())
      if (snapshot.keyspace.bucket.id === bucketId) snapshot.changing(key);
  }

  written(bucketId: number, _keyHash: number, key: Buffer, record: EngineRecord): void {
    for (const { snapshot } of this.#open.values())
      if (snapshot.keyspace.bucket.id === bucketId) snapshot.written(key, record);
    this.#enforceLimit();
  }

  removed(): void {
    this.#enforceLimit();
  }

  /** The snapshot that holds the most fails first. */
  #enforceLimit(): void {
    for (;;) {
      let totalBytes = 0;
      let largest: PrefixSnapshot | undefined;
      for (const { snapshot } of this.#open.values()) {
        totalBytes += snapshot.savedBytes;
        if (snapshot.savedBytes > (largest?.savedBytes ?? 0)) largest = snapshot;
      }
      if (totalBytes <= LIMITS.maxCopyBacklogBytes) return;
      largest!.fail('rows were changed faster than they were read');
    }
  }

  clearing(bucketId: number, slot: number): void {
    this.#failWhere(
      ({ bucket }) => bucket.id === bucketId && bucket.slot === slot,
      'the bucket was flushed, or has moved to another node',
    );
  }

  dropped(bucketId: number): void {
    this.#failWhere(({ bucket }) => bucket.id === bucketId, 'the bucket was dropped');
  }

  replacing(logNumber: number): void {
    this.#failWhere((keyspace) => keyspace.logNumber === logNumber, 'its replica has replaced its state');
  }

  #failWhere(isAffected: (keyspace: SnapshotKeySpace) => boolean, reason: string): void {
    for (const { snapshot } of this.#open.values()) if (isAffected(snapshot.keyspace)) snapshot.fail(reason);
  }
}
