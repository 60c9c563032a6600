/**
 * Follows the changes of one bucket in all groups, from a position or from now on. It queries one member of each group at a time,
 * and does no I/O itself.
 *
 * The order is exact for each slot, even across a migration: the target group's changes of the slot are held back until the
 * source group's have been read (`SlotImportEntry`).
 *
 * The groups report their start positions at different times, and a slot may migrate in between. A member that has restarted does
 * not know earlier migrations. So the follower first aligns the positions: once it has them all, it reads each group up to date, and
 * delivers nothing of that.
 *
 * When a group's history does not reach back to the position, the reader is reset, and gets a snapshot, which is read in key hash
 * order. A change is delivered only once the snapshot has passed its key hash. A response with snapshot records also has all
 * changes before them, so none is missed and none comes twice.
 *
 * A request is usually a long poll, so silence does not show that there is no change this node has not heard of. A reader that
 * needs to be sure starts a sync (`requestSync`).
 */
import { KEY_HASH_END } from '../../base/slots.js';
import type { KeyChangeRecord } from '../../keyspace/change.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { FeedPosition } from '../../store/feed/change-feed.js';
import { keepLastPerKey } from '../../store/feed/change-history.js';
import type { SlotImportEntry } from '../../store/feed/types.js';
import type { FeedRequest, FeedResponse } from './feed-codec.js';
import { getGroupVersion, type WatchPosition } from './position.js';

/** How long a long poll waits for a change. */
const WAIT_MS = 3000;
/** The response timeout. After it, another member is tried first. */
const TIMEOUT_MS = 1500;
/** How many times the timeout doubles when members do not respond in time, as happens with large values. */
const MAX_BACKOFFS = 2;
/** How long to wait for an unreachable member when the others lack the changes. */
const ABSENT_MEMBER_MS = 5000;
/** The position before the first entry of a log. */
const ORIGIN: FeedPosition = { term: 0, version: 0 };
const PAUSE_MS = 30;
/**
 * How long to wait for the changes of a migration's source group, if that group responds without them. After that the reader is
 * reset.
 */
const MAX_HOLD_MS = 10_000;

/** The cluster, as a follower sees it. */
export interface FollowedGroups {
  /** Monotonic time. */
  readonly nowMs: number;
  /** Returns the ids of the groups that hold keys. */
  groups(): readonly number[];
  /** Groups from this id on are newer than this node's map. Undefined if ids may be reused. */
  readonly nextGroup: number | undefined;
  getOwnerGroup(keyHash: number): number;
  countMembers(group: number): number;
  /** Returns the members that can be queried now. The first one is preferred. */
  listMembers(group: number): readonly NodeId[];
  /** Sends a request and returns its number. `onResponse` is called later, or never, and is told if the member has a newer map. */
  sendRequest(
    node: NodeId,
    group: number,
    request: Omit<FeedRequest, 'bucketId' | 'number'>,
    onResponse: (response: FeedResponse, isMapStale?: boolean) => void,
  ): number;
}

export interface FeedReader {
  /** Backpressure: true while the reader accepts nothing. It calls `proceed` when it is ready again. */
  readonly isFull: boolean;
  /** The reader's state depends on nothing after this position, although it has read further. */
  readonly basis?: WatchPosition | undefined;
  /** Returns whether the reader cannot continue without the value of this change. */
  needsValue?(change: KeyChangeRecord): boolean;
  /** Called once the follower knows its position. Changes from now on follow. */
  begun(): void;
  /** The reader must drop its state; a snapshot follows. */
  reset(): void;
  /** Delivers the changes of one transaction, or snapshot records. */
  changed(changes: readonly KeyChangeRecord[], group: number): void;
  /** Called when the position may have changed. */
  moved(): void;
}

interface PendingRequest {
  readonly node: NodeId;
  readonly untilMs: number;
  readonly waits: boolean;
  /** The sync that the response satisfies: it has everything acknowledged before that sync. 0 if it may lack some. */
  readonly sync: number;
  /** Whether the request was sent to align the cursor. */
  readonly aligns: boolean;
  number: number;
}

/** The follower's state for one group. */
class GroupCursor {
  readonly group: number;
  /** Undefined until the group has reported its log position. */
  position: FeedPosition | undefined;
  pending: PendingRequest | undefined;
  /** The number of a request whose response is no longer awaited. */
  replaced = 0;
  /** The latest completed sync: everything acknowledged before it has been read. */
  completedSync = 0;
  /** The response that is being delivered, until it has been consumed. */
  response: FeedResponse | undefined;
  /** The value that `present` takes once the response has been consumed. */
  responseSync = 0;
  /** Whether the cursor still has to be aligned. That ends with a response that may not have been consumed yet. */
  isUnaligned = false;
  change = 0;
  slotImport = 0;
  record = 0;
  /** The key hash from which the response has snapshot records. */
  recordsFrom: number | undefined;
  /** Whether other groups wait for changes that this group should already have, so that its next request must not long-poll. */
  isHurried = false;
  heldSinceMs: number | undefined;
  notBeforeMs = 0;
  attempts = 0;
  timeouts = 0;
  /** When a member last reported that it has no more changes. */
  completeAtMs = 0;
  /** Members whose histories do not reach back to the position. */
  readonly gone = new Set<NodeId>();
  /** Since when all reachable members have been in `gone`. */
  goneSinceMs: number | undefined;

  constructor(group: number, position: FeedPosition | undefined) {
    this.group = group;
    this.position = position;
  }
}

export class FeedFollower {
  readonly #groups: FollowedGroups;
  readonly #reader: FeedReader;
  readonly #cursors = new Map<number, GroupCursor>();
  /** The versions up to which groups were read that are no longer in the map. */
  readonly #former = new Map<number, number>();
  /** The key hash up to which the snapshot has been read. */
  #readTo: number;
  #isStarted: boolean;
  #isAligning = false;
  /** Whether a reset and a snapshot follow once the follower has begun. */
  #resets = false;
  #isClosed = false;
  #isWorking = false;
  #syncs = 0;

  /** `after` is the position to resume from, undefined to start now, or `beginning` to start with a snapshot. */
  constructor(groups: FollowedGroups, reader: FeedReader, after: WatchPosition | 'beginning' | undefined) {
    this.#groups = groups;
    this.#reader = reader;
    this.#readTo = KEY_HASH_END;
    this.#isStarted = typeof after === 'object';
    this.#resets = after === 'beginning';
    if (typeof after !== 'object') return;
    this.#readTo = after.readTo;
    for (const { group, term, version } of after.groups)
      this.#cursors.set(group, new GroupCursor(group, { term, version }));
  }

  get position(): WatchPosition | undefined {
    if (!this.#isStarted) return undefined;
    const groups = [...this.#cursors.values()].flatMap(({ group, position }) =>
      position === undefined ? [] : [{ group, ...position }],
    );
    return { groups, readTo: this.#readTo };
  }

  /** Requests a sync, which reads everything acknowledged before now, starting with the next `proceed`. Returns its number. */
  requestSync(): number {
    return ++this.#syncs;
  }

  /** The number of the latest sync that has completed. */
  get completedSync(): number {
    if (!this.#isStarted || this.#readTo < KEY_HASH_END) return 0;
    let lowest = this.#syncs;
    for (const { completedSync } of this.#cursors.values())
      if (completedSync < lowest) lowest = completedSync;
    return lowest;
  }

  /** Whether the cursors have their positions, so that responses are read. */
  get #isReading(): boolean {
    return this.#isStarted || this.#isAligning;
  }

  /** Returns whether every group has a request in flight, so that nothing depends on the next ticks. */
  get isAtRest(): boolean {
    return [...this.#cursors.values()].every(({ pending }) => pending !== undefined);
  }

  close(): void {
    this.#isClosed = true;
  }

  tick(): void {
    this.#followMap();
    for (const cursor of this.#cursors.values()) this.#checkMember(cursor);
    this.proceed();
  }

  #followMap(): void {
    const groups = new Set(this.#groups.groups());
    for (const group of groups)
      if (!this.#cursors.has(group)) this.#cursors.set(group, new GroupCursor(group, undefined));
    for (const [group, { position, response }] of this.#cursors) {
      if (groups.has(group) || (this.#isReading && response !== undefined)) continue;
      this.#cursors.delete(group);
      this.#former.set(group, position?.version ?? 0);
    }
  }

  /** Abandons the request in flight when its member has timed out, is unreachable, or is no longer the preferred one. */
  #checkMember(cursor: GroupCursor): void {
    const { pending } = cursor;
    const { nowMs } = this.#groups;
    if (pending === undefined) return;
    const members = this.#groups.listMembers(cursor.group);
    const isPreferred = members[0] === pending.node || cursor.gone.has(members[0]!);
    if (nowMs < pending.untilMs && members.includes(pending.node) && (isPreferred || !pending.waits)) return;
    cursor.pending = undefined;
    if (nowMs < pending.untilMs) return;
    cursor.attempts++;
    cursor.timeouts++;
  }

  /** Delivers the responses that have arrived, and requests more. */
  proceed(): void {
    // The reader may call back while it gets changes.
    if (this.#isWorking || this.#isClosed) return;
    this.#isWorking = true;
    if (!this.#isReading) this.#align();
    for (let hasMoved = this.#isReading; hasMoved;) {
      hasMoved = false;
      for (const cursor of this.#cursors.values())
        if (cursor.response !== undefined && this.#read(cursor, cursor.response)) hasMoved = true;
    }
    if (this.#isAligning) this.#begin();
    this.#reader.moved();
    this.#isWorking = false;
    if (!this.#isClosed) for (const cursor of this.#cursors.values()) this.#sendRequest(cursor);
  }

  /** Starts to align the positions once all groups have reported them. */
  #align(): void {
    const cursors = [...this.#cursors.values()];
    if (cursors.length === 0 || cursors.some(({ response }) => response === undefined)) return;
    for (const cursor of cursors) {
      cursor.position = cursor.response!.position;
      cursor.isUnaligned = cursors.length > 1;
      this.#finish(cursor);
    }
    this.#readTo = 0;
    this.#isAligning = true;
  }

  /** Begins once all cursors are aligned. */
  #begin(): void {
    for (const { isUnaligned, response } of this.#cursors.values())
      if (isUnaligned || response !== undefined) return;
    this.#isAligning = false;
    this.#isStarted = true;
    if (this.#resets) this.#reader.reset();
    else {
      this.#readTo = KEY_HASH_END;
      this.#reader.begun();
    }
    this.#resets = false;
  }

  /** Starts over, because the position is lost. A reader that has begun gets a snapshot. */
  #restart(): void {
    this.#resets ||= this.#isStarted;
    this.#isStarted = false;
    this.#isAligning = false;
    for (const group of this.#cursors.keys()) this.#cursors.set(group, new GroupCursor(group, undefined));
    this.#former.clear();
  }

  /** Delivers as much of a response as possible. Returns whether it made progress. */
  #read(cursor: GroupCursor, response: FeedResponse): boolean {
    if (cursor.position === undefined) {
      this.#addGroup(cursor, response);
      return true;
    }
    let hasMoved = false;
    for (; !this.#isStopped; hasMoved = true) {
      const slotImport = response.slotImports[cursor.slotImport];
      const change = response.changes[cursor.change];
      if (slotImport !== undefined && slotImport.version < (change?.version ?? Number.POSITIVE_INFINITY)) {
        const { term } = response.position;
        // Advance to just before the import, since other groups may be waiting for exactly this position.
        if (slotImport.version - 1 > cursor.position.version) {
          cursor.position = { term, version: slotImport.version - 1 };
          hasMoved = true;
        }
        if (!this.#mayPass(cursor, slotImport)) return hasMoved;
        cursor.slotImport++;
        cursor.position = { term, version: slotImport.version };
      } else if (change !== undefined) this.#readChanges(cursor, response, change.version);
      else return this.#readRecords(cursor, response) || hasMoved;
    }
    return hasMoved;
  }

  /** Starts to follow a group that is newer than the position. If it has had slots, all of its changes are new to the reader. */
  #addGroup(cursor: GroupCursor, response: FeedResponse): void {
    if (!response.ownsSlots && response.slotImports.length === 0) {
      cursor.position = response.position;
      this.#finish(cursor);
      return;
    }
    cursor.response = undefined;
    if (this.#groups.nextGroup === undefined) this.#restart();
    else cursor.position = ORIGIN;
  }

  get #isStopped(): boolean {
    return this.#isClosed || this.#reader.isFull;
  }

  /** Reads all changes of one version. */
  #readChanges(cursor: GroupCursor, { changes, position }: FeedResponse, version: number): void {
    const first = cursor.change;
    while (changes[cursor.change]?.version === version) cursor.change++;
    cursor.position = { term: position.term, version };
    // Keys that the snapshot has not reached yet are skipped: their records will include this change.
    const read = changes.slice(first, cursor.change).filter(({ keyHash }) => keyHash < this.#readTo);
    if (read.length > 0) this.#reader.changed(keepLastPerKey(read), cursor.group);
  }

  /** Delivers the snapshot records of a response. Returns whether the response has been consumed completely. */
  #readRecords(cursor: GroupCursor, response: FeedResponse): boolean {
    cursor.position = response.position;
    // While a slot migrates, both of its groups may have been asked for the same records.
    const snapshot = cursor.recordsFrom === this.#readTo ? response.snapshot : undefined;
    const records = snapshot?.records ?? [];
    while (cursor.record < records.length) {
      if (this.#isStopped) return false;
      const first = cursor.record;
      const { keyHash } = records[first]!;
      while (records[cursor.record]?.keyHash === keyHash) cursor.record++;
      this.#readTo = keyHash + 1;
      cursor.recordsFrom = this.#readTo;
      this.#reader.changed(records.slice(first, cursor.record), cursor.group);
    }
    if (snapshot !== undefined) this.#readTo = snapshot.nextKeyHash;
    this.#finish(cursor);
    return true;
  }

  /** Marks the response as consumed. */
  #finish(cursor: GroupCursor): void {
    cursor.response = undefined;
    cursor.completedSync = Math.max(cursor.completedSync, cursor.responseSync);
  }

  /** Returns whether the source group's changes from before a slot's migration to this group have been read. */
  #mayPass(cursor: GroupCursor, { source, sourceVersion }: SlotImportEntry): boolean {
    const { nowMs } = this.#groups;
    const from = this.#cursors.get(source);
    if ((from?.position?.version ?? this.#former.get(source) ?? -1) >= sourceVersion) {
      cursor.heldSinceMs = undefined;
      return true;
    }
    cursor.heldSinceMs ??= nowMs;
    if (this.#isHoldHopeless(source, cursor.heldSinceMs)) this.#restart();
    else if (from !== undefined && from.response === undefined) {
      from.isHurried = true;
      if (from.pending?.waits === true) from.pending = undefined;
    }
    return false;
  }

  /**
   * Returns whether to stop waiting for a source group. One that is slow or unreachable is awaited. One that is gone, lacks the
   * changes or is itself held back is not.
   */
  #isHoldHopeless(source: number, heldSinceMs: number): boolean {
    const { nowMs, nextGroup = Number.POSITIVE_INFINITY } = this.#groups;
    const from = this.#cursors.get(source);
    if (from === undefined) return source < nextGroup && !this.#groups.groups().includes(source);
    if (from.completeAtMs - heldSinceMs > MAX_HOLD_MS) return true;
    return nowMs - Math.max(heldSinceMs, from.heldSinceMs ?? nowMs) > MAX_HOLD_MS;
  }

  #ownsSnapshotPosition({ group }: GroupCursor): boolean {
    return this.#readTo < KEY_HASH_END && this.#groups.getOwnerGroup(this.#readTo) === group;
  }

  #sendRequest(cursor: GroupCursor): void {
    const { nowMs } = this.#groups;
    const wantsRecords = this.#isStarted && this.#ownsSnapshotPosition(cursor);
    const aligns = cursor.isUnaligned;
    const wantsSync = aligns || cursor.completedSync < this.#syncs;
    if ((wantsRecords || wantsSync) && cursor.pending?.waits === true) {
      cursor.replaced = cursor.pending.number;
      cursor.pending = undefined;
    }
    if (cursor.pending !== undefined || cursor.response !== undefined || nowMs < cursor.notBeforeMs) return;
    const members = this.#groups.listMembers(cursor.group);
    const left = members.filter((member) => !cursor.gone.has(member));
    if (left.length === 0) {
      if (members.length === 0) return;
      cursor.goneSinceMs ??= nowMs;
      const isAnyAbsent = members.length < this.#groups.countMembers(cursor.group);
      if (!isAnyAbsent || nowMs - cursor.goneSinceMs >= ABSENT_MEMBER_MS) this.#restart();
      return;
    }
    const { position } = cursor;
    const waits = position !== undefined && !wantsRecords && !cursor.isHurried && !wantsSync;
    const waitMs = waits ? WAIT_MS : 0;
    const node = left[cursor.attempts % left.length]!;
    const sync = wantsSync || position === undefined ? this.#syncs : 0;
    const untilMs = nowMs + waitMs + TIMEOUT_MS * 2 ** Math.min(cursor.timeouts, MAX_BACKOFFS);
    const pending: PendingRequest = { node, waits, sync, aligns, untilMs, number: 0 };
    cursor.pending = pending;
    const request = {
      after: position,
      recordsFrom: wantsRecords ? this.#readTo : undefined,
      waitMs,
      wantsSync,
      replaces: cursor.replaced,
    };
    cursor.replaced = 0;
    pending.number = this.#groups.sendRequest(node, cursor.group, request, (response, isMapStale) => {
      if (this.#cursors.get(cursor.group) !== cursor) return;
      if (cursor.pending !== pending && !this.#isStillUseful(cursor, request, response)) return;
      cursor.recordsFrom = request.recordsFrom;
      // In a newer map slots may belong to a group that is not followed yet. That concerns syncs, but not the alignment.
      this.#onResponse(cursor, pending, isMapStale ? { ...response, isComplete: false } : response);
      if (pending.aligns && response.isComplete && cursor.response !== undefined) {
        cursor.isUnaligned = false;
        cursor.notBeforeMs = 0;
      }
      this.proceed();
    });
  }

  /** Returns whether a late response continues from where the cursor still is. A large value may take longer than any timeout. */
  #isStillUseful(
    cursor: GroupCursor,
    { after, recordsFrom }: Pick<FeedRequest, 'after' | 'recordsFrom'>,
    { changes, snapshot }: FeedResponse,
  ): boolean {
    if (after === undefined || cursor.position !== after || cursor.response !== undefined) return false;
    if (snapshot === undefined) return changes.length > 0;
    return recordsFrom === this.#readTo && this.#ownsSnapshotPosition(cursor);
  }

  #lacksValue({ changes }: FeedResponse): boolean {
    return changes.some(
      (change) =>
        change.isValueOmitted === true &&
        change.keyHash < this.#readTo &&
        this.#reader.needsValue?.(change) === true,
    );
  }

  /** Handles a member that cannot continue from the cursor's position. */
  #handleGone(cursor: GroupCursor, node: NodeId, { outcome, position, isComplete }: FeedResponse): void {
    const { basis } = this.#reader;
    const hasDiverged = outcome === 'gone' && position.version > 0;
    if (outcome === 'gone' && isComplete) this.#restart();
    // A new primary lacks the end of the log, but nothing in it concerned this reader.
    else if (hasDiverged && basis !== undefined && getGroupVersion(basis, cursor.group) <= position.version)
      cursor.position = position;
    else cursor.gone.add(node);
  }

  #onResponse(cursor: GroupCursor, { node, waits, sync }: PendingRequest, response: FeedResponse): void {
    cursor.pending = undefined;
    cursor.isHurried = false;
    cursor.timeouts = 0;
    const { outcome, isComplete, changes, snapshot } = response;
    if (outcome === 'gone' || this.#lacksValue(response)) {
      this.#handleGone(cursor, node, response);
      return;
    }
    const isSyncDone = sync > cursor.completedSync && isComplete;
    const hasProgress =
      changes.length > 0 || snapshot !== undefined || cursor.position === undefined || isSyncDone;
    if (outcome === 'refused' || (outcome === 'read' && !waits && !hasProgress))
      cursor.notBeforeMs = this.#groups.nowMs + PAUSE_MS;
    if (outcome === 'refused') cursor.attempts++;
    if (outcome !== 'read') return;
    cursor.gone.clear();
    cursor.goneSinceMs = undefined;
    if (isComplete) cursor.completeAtMs = this.#groups.nowMs;
    cursor.attempts = 0;
    cursor.change = 0;
    cursor.slotImport = 0;
    cursor.record = 0;
    cursor.response = response;
    cursor.responseSync = isComplete ? sync : 0;
  }
}
