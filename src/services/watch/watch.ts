/**
 * One watcher of a bucket. Normally it is live: it gets changes from the follower that its node shares among all watchers
 * (`watched-bucket.ts`). When it starts at an earlier position, or takes its events too slowly, it reads with a follower of its
 * own (`feed-follower.ts`) until it has caught up.
 *
 * Invariant: events follow each other without gaps or duplicates. While this watcher catches up, the shared follower's events are
 * buffered in `#ahead`, from the position `#joinsAt` on. Once the watcher has read up to there by itself, it goes live, and skips
 * what it has already read (`#floor`).
 */
import { LIMITS } from '../../base/limits.js';
import { MEMORY_GUARD } from '../../base/memory/guard.js';
import { KEY_HASH_END } from '../../base/slots.js';
import type { KeyChangeRecord } from '../../keyspace/change.js';
import { sizeOfChange } from '../../store/feed/change-history.js';
import { FeedFollower, type FeedReader, type FollowedGroups } from './feed-follower.js';
import {
  areInSameTerms,
  findUnreachedGroups,
  furthest,
  getGroupVersion,
  hasReached,
  mayHaveDiverged,
  type PositionCodec,
  positionBefore,
  type WatchPosition,
} from './position.js';

/**
 * Kinds of events:
 * - `begun`: the watcher gets all changes from now on. It is the first event of each watch.
 * - `reset`: the watcher must drop its state; a snapshot of all keys follows as changes.
 * - `changes`: the changes of one transaction.
 */
export interface WatchEvent {
  readonly kind: 'begun' | 'reset' | 'changes';
  readonly changes: readonly KeyChangeRecord[];
  /** A watch that resumes from this position gets the events after this one. */
  readonly position: WatchPosition;
}

/** An event of a group's log. */
export interface GroupEvent extends WatchEvent {
  readonly group: number;
  readonly version: number;
}

/** A shared empty array, because most watchers have no pending events. */
const NONE: never[] = [];
const NO_FLOOR: WatchPosition = { groups: [], readTo: KEY_HASH_END };

/** What a watcher needs of its `WatchedBucket`. */
interface WatchOwner {
  readonly groups: FollowedGroups;
  readonly texts: PositionCodec;
  /** The follower that all live watchers share. */
  readonly follower: FeedFollower;
  /** The position of that follower. */
  readonly position: WatchPosition | undefined;
  readonly settling: Set<Watch>;
  readonly syncing: Set<Watch>;
  catchUp(watch: Watch): void;
  caughtUp(watch: Watch): void;
  remove(watch: Watch): void;
}

export class Watch implements FeedReader {
  /** The key prefix, as a latin-1 string. */
  readonly prefix: string;
  /** See `FeedReader`. */
  basis: WatchPosition | undefined;
  readonly #bucket: WatchOwner;
  readonly #onEvents: () => void;
  #waiting: WatchEvent[] = NONE;
  #waitingBytes = 0;
  /** The position after the last pending event. Undefined while the shared follower's position applies, or the watch has not begun. */
  #position: WatchPosition | 'beginning' | undefined;
  #follower: FeedFollower | undefined;
  #isLive = false;
  #joinsAt: WatchPosition | undefined;
  #ahead: GroupEvent[] = NONE;
  #aheadBytes = 0;
  #needsValues = true;
  /** The position that this watcher had reached when it went live, for the groups in which the shared follower is still behind it. */
  #floor: WatchPosition | undefined;
  /** The sync started by `startSync`: the follower that runs it, and its number there. */
  #sync: { readonly follower: FeedFollower; readonly number: number } | undefined;
  #failure: Error | undefined;
  #isClosed = false;
  /** Whether the watch was closed before its sync had completed. */
  #isSyncLost = false;

  /** `onEvents` is called when there is something to take. */
  constructor(bucket: WatchOwner, prefix: string, onEvents: () => void) {
    this.#bucket = bucket;
    this.prefix = prefix;
    this.#onEvents = onEvents;
    this.prepare();
  }

  /** Accepts puts whose values are omitted (`KeyChangeRecord.isValueOmitted`). Other watchers are reset when they meet one. */
  ignoreValues(): void {
    this.#needsValues = false;
  }

  needsValue({ key }: KeyChangeRecord): boolean {
    return this.#needsValues && key.toString('latin1').startsWith(this.prefix);
  }

  /** Starts to buffer the shared follower's events from now on. */
  prepare(): void {
    if (!this.#isLive) this.#joinsAt = this.#bucket.position;
  }

  /** Returns the pending events. Throws the reason when the watch has ended. */
  take(): readonly WatchEvent[] {
    const events = this.#waiting;
    if (events.length === 0 && this.#failure !== undefined) throw this.#failure;
    if (events.length === 0) return events;
    this.#waiting = NONE;
    this.#waitingBytes = 0;
    if (!this.#isLive && this.#follower === undefined) this.#bucket.catchUp(this);
    return events;
  }

  /** The position after all events that were taken. Undefined while events are pending, or before the first one. */
  get position(): WatchPosition | undefined {
    if (this.#waiting.length > 0) return undefined;
    if (this.#isLive) return this.#above(this.#bucket.position);
    return typeof this.#position === 'object' ? this.#position : undefined;
  }

  /** Starts a sync: reads everything that was acknowledged before now, and then calls `onEvents`, even if there is nothing to take. */
  startSync(): void {
    if (this.#isClosed) return;
    this.#sync = undefined;
    this.#bucket.syncing.add(this);
    this.checkSync();
  }

  /** Whether everything that was acknowledged before `startSync` has been taken or is pending. */
  get isSynced(): boolean {
    return !this.#isSyncLost && !this.#bucket.syncing.has(this);
  }

  checkSync(): void {
    const follower = this.#isLive ? this.#bucket.follower : this.#follower;
    if (follower === undefined || this.isSynced) return;
    if (this.#sync?.follower !== follower) {
      this.#sync = { follower, number: follower.requestSync() };
      follower.proceed();
    }
    // `proceed` may have made this watcher go live, which starts its sync again with the shared follower and a number of that one.
    if (this.isSynced || this.#sync.follower.completedSync < this.#sync.number) return;
    this.#bucket.syncing.delete(this);
    this.#onEvents();
  }

  /** Encodes a position as text, from which another watch can resume. */
  formatPosition(position: WatchPosition): string {
    return this.#bucket.texts.write(position);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#isSyncLost = !this.isSynced;
    this.#follower?.close();
    this.#follower = undefined;
    // Forget the position, since it would skip the events that are dropped here.
    if (this.#waiting.length > 0) this.#position = undefined;
    else if (this.#isLive) this.#position = this.position;
    this.#isLive = false;
    this.#waiting = NONE;
    this.#ahead = NONE;
    this.#bucket.remove(this);
  }

  /** Ends the watch with this error. */
  fail(error: Error): void {
    this.close();
    this.#failure = error;
    this.#onEvents();
  }

  /** Starts the watch at this position. */
  begin(position: WatchPosition | 'beginning'): void {
    if (this.#isClosed) return;
    this.#position = position;
    if (position !== 'beginning') this.#add({ kind: 'begun', changes: [], position });
    this.#join();
    if (!this.#isLive) this.#bucket.catchUp(this);
  }

  /** Starts to catch up with a follower of its own. Called when the watcher leaves the catch-up queue. */
  read(): void {
    this.#follower = new FeedFollower(this.#bucket.groups, this, this.#position);
    this.#follower.tick();
  }

  tick(): void {
    this.#follower?.tick();
  }

  // Catching up with its own follower

  get isFull(): boolean {
    // Many slow watchers can fill a small node, although each stays within its own limit.
    const maxBytes = MEMORY_GUARD.isShort ? LIMITS.maxShortResponseBytes : LIMITS.maxWaitingEventBytes;
    return this.#waiting.length >= LIMITS.maxWaitingEvents || this.#waitingBytes >= maxBytes;
  }

  begun(): void {}

  reset(): void {
    this.#add({ kind: 'reset', changes: [], position: this.#follower!.position! });
  }

  changed(changes: readonly KeyChangeRecord[]): void {
    const own = changes.filter(({ key }) => key.toString('latin1').startsWith(this.prefix));
    if (own.length > 0) this.#add({ kind: 'changes', changes: own, position: this.#follower!.position! });
  }

  moved(): void {
    const before = this.#position;
    const position = this.#follower?.position;
    this.#position = position ?? before;
    // The reader of a snapshot also depends on the absence of the keys that it did not find.
    if (position !== undefined && (typeof before !== 'object' || before.readTo < KEY_HASH_END))
      this.basis = position;
    this.checkSync();
    // A full watcher lets others catch up, and resumes when its events have been taken.
    if (!this.#join() && !this.isFull) return;
    this.#rest();
    if (!this.#isLive && this.#waiting.length === 0) this.#bucket.catchUp(this);
  }

  #rest(): void {
    this.#follower?.close();
    this.#follower = undefined;
    this.#bucket.caughtUp(this);
  }

  /**
   * Goes live if this watcher has read up to the buffered events of the shared follower. Returns whether it joined, although it
   * may have fallen behind again at once.
   */
  #join(): boolean {
    const position = this.#position;
    const current = this.#bucket.position;
    if (typeof position !== 'object' || current === undefined || this.isFull) return false;
    if (this.#joinsAt === undefined || this.#ahead.length === 0) this.#joinsAt = current;
    if (!areInSameTerms(position, current) || !hasReached(position, this.#joinsAt)) return false;
    const ahead = this.#ahead;
    this.#isLive = true;
    this.#floor = position;
    this.#joinsAt = undefined;
    this.#ahead = NONE;
    this.#bucket.settling.add(this);
    for (const event of ahead) this.offer(event);
    this.checkSync();
    return true;
  }

  /** Returns whether the shared follower has reached the position that this watcher had when it went live. */
  settle(): boolean {
    const { position } = this.#bucket;
    const floor = this.#floor;
    if (floor === undefined || position === undefined) return floor === undefined;
    if (mayHaveDiverged(floor, position)) this.#leaveAt(furthest(position, floor));
    else this.#floor = findUnreachedGroups(floor, position);
    return this.#floor === undefined;
  }

  // Events from the shared follower

  offer(event: GroupEvent): void {
    if (this.#isLive) this.#take(event);
    else if (this.#joinsAt !== undefined) {
      if (this.#ahead === NONE) {
        this.#ahead = [];
        this.#aheadBytes = 0;
      }
      this.#ahead.push(event);
      for (const change of event.changes) this.#aheadBytes += sizeOfChange(change);
      if (this.#ahead.length < LIMITS.maxWaitingEvents && this.#aheadBytes < LIMITS.maxChangeHistoryBytes)
        return;
      this.#ahead = NONE;
      this.#joinsAt = event.position;
    }
  }

  #take(event: GroupEvent): void {
    const floor = this.#floor;
    if (floor !== undefined && mayHaveDiverged(floor, event.position)) {
      this.#leaveAt(positionBefore(event, floor));
      return;
    }
    if (floor !== undefined) {
      this.#floor = findUnreachedGroups(floor, event.position);
      if (event.version <= getGroupVersion(floor, event.group)) return;
    }
    if (this.#needsValues && event.changes.some(({ isValueOmitted }) => isValueOmitted)) {
      // Another member may still have the value.
      this.#leaveAt(positionBefore(event, this.#floor ?? NO_FLOOR));
      return;
    }
    const position = this.#above(event.position)!;
    this.#add(position === event.position ? event : { ...event, position });
    if (this.isFull) this.leave(event.position);
  }

  /** Returns this watcher's position when the shared follower is at `position`. */
  #above(position: WatchPosition | undefined): WatchPosition | undefined {
    const floor = this.#floor;
    if (floor === undefined || position === undefined) return position;
    const left = mayHaveDiverged(floor, position) ? floor : findUnreachedGroups(floor, position);
    return left === undefined ? position : furthest(position, left);
  }

  /** Detaches from the shared follower at this position, because it has lost its position or is too fast for this watcher. */
  leave(position: WatchPosition): void {
    this.#joinsAt = undefined;
    this.#ahead = NONE;
    if (this.#isLive) this.#leaveAt(this.#above(position)!);
  }

  #leaveAt(position: WatchPosition): void {
    this.#position = position;
    this.#floor = undefined;
    this.#isLive = false;
    if (this.#waiting.length === 0) this.#bucket.catchUp(this);
  }

  #add(event: WatchEvent): void {
    if (this.#waiting === NONE) this.#waiting = [];
    this.#waiting.push(event);
    this.basis = event.position;
    for (const change of event.changes) this.#waitingBytes += sizeOfChange(change);
    if (this.#waiting.length === 1) this.#onEvents();
  }
}
