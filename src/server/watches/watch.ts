/**
 * One watcher of a bucket. It gets changes from what its node follows for all watchers (`watched-bucket.ts`). When it begins at an
 * earlier position, or takes its events too slowly, it reads on by itself (`feed-follower.ts`) until it has caught up.
 *
 * Invariant: events follow each other without a gap or a repeat. What others are told while this watcher catches up is kept in `#ahead`,
 * from the position `#joinsAt` on. Once the watcher has read up to there by itself, it goes on with the others, and leaves out what it has
 * read already (`#floor`).
 */
import { LIMITS } from '../../base/limits.js';
import { TOKEN_END } from '../../base/slots.js';
import { type Change, sizeOfChange } from '../../store/feed/change-history.js';
import { FeedFollower, type FeedReader } from './feed-follower.js';
import {
  areInSameTerms,
  furthest,
  hasReached,
  isInDoubt,
  leftOf,
  positionBefore,
  versionIn,
  type WatchPosition,
} from './position.js';
import type { WatchedBucket } from './watched-bucket.js';

/**
 * `begun`: the watcher gets all changes from now on; it is the first event of each watch. `reset`: what it knows does not count any more,
 * and all present keys follow as changes. `changes`: those of one transaction.
 */
export interface WatchEvent {
  readonly kind: 'begun' | 'reset' | 'changes';
  readonly changes: readonly Change[];
  /** A watcher that continues here gets what follows this event. */
  readonly position: WatchPosition;
}

/** An event of a group's log. */
export interface GroupEvent extends WatchEvent {
  readonly group: number;
  readonly version: number;
}

/** Shared, because most watchers have nothing that waits. */
const NONE: never[] = [];
const NO_FLOOR: WatchPosition = { groups: [], readTo: TOKEN_END };

export class Watch implements FeedReader {
  /** As a latin-1 string. */
  readonly prefix: string;
  /** See `FeedReader`. */
  basis: WatchPosition | undefined;
  readonly #bucket: WatchedBucket;
  readonly #onEvents: () => void;
  #waiting: WatchEvent[] = NONE;
  #waitingBytes = 0;
  /** Behind the last event that waits. Undefined: where the bucket is followed, or the watch has not begun. */
  #position: WatchPosition | 'beginning' | undefined;
  #follower: FeedFollower | undefined;
  #isLive = false;
  #joinsAt: WatchPosition | undefined;
  #ahead: GroupEvent[] = NONE;
  #aheadBytes = 0;
  #needsValues = true;
  /** What this watcher had read when it joined the others, as far as they have not reached it yet. */
  #floor: WatchPosition | undefined;
  /** The search for what was acknowledged before `seekPresent`: its follower, and its number there. */
  #search: { readonly follower: FeedFollower; readonly number: number } | undefined;
  #failure: Error | undefined;
  #isClosed = false;
  /** The watch was closed before its search had ended. */
  #isSearchLost = false;

  /** `onEvents` is called when there is something to take. */
  constructor(bucket: WatchedBucket, prefix: string, onEvents: () => void) {
    this.#bucket = bucket;
    this.prefix = prefix;
    this.#onEvents = onEvents;
    this.prepare();
  }

  /** Accepts puts whose values are omitted (`Change.isValueOmitted`). Other watchers are reset when they meet one. */
  ignoreValues(): void {
    this.#needsValues = false;
  }

  needsValue({ key }: Change): boolean {
    return this.#needsValues && key.toString('latin1').startsWith(this.prefix);
  }

  /** Keeps what others are told from now on. */
  prepare(): void {
    if (!this.#isLive) this.#joinsAt = this.#bucket.position;
  }

  /** Returns the events that wait. Throws the reason when the watch has ended. */
  take(): readonly WatchEvent[] {
    const events = this.#waiting;
    if (events.length === 0 && this.#failure !== undefined) throw this.#failure;
    if (events.length === 0) return events;
    this.#waiting = NONE;
    this.#waitingBytes = 0;
    if (!this.#isLive && this.#follower === undefined) this.#bucket.catchUp(this);
    return events;
  }

  /** The position behind everything that was taken; undefined while events wait, or before the first one. */
  get position(): WatchPosition | undefined {
    if (this.#waiting.length > 0) return undefined;
    if (this.#isLive) return this.#above(this.#bucket.position);
    return typeof this.#position === 'object' ? this.#position : undefined;
  }

  /** Gets everything that was acknowledged before now, and then calls `onEvents`, also when there is nothing to take. */
  seekPresent(): void {
    if (this.#isClosed) return;
    this.#search = undefined;
    this.#bucket.seeking.add(this);
    this.lookForPresent();
  }

  /** Everything that was acknowledged before `seekPresent` has been taken or waits. */
  get isPresent(): boolean {
    return !this.#isSearchLost && !this.#bucket.seeking.has(this);
  }

  lookForPresent(): void {
    const follower = this.#isLive ? this.#bucket.follower : this.#follower;
    if (follower === undefined || this.isPresent) return;
    if (this.#search?.follower !== follower) {
      this.#search = { follower, number: follower.seek() };
      follower.goOn();
    }
    if (this.isPresent || follower.found < this.#search.number) return;
    this.#bucket.seeking.delete(this);
    this.#onEvents();
  }

  /** Returns the text from which another watch can continue. */
  textOf(position: WatchPosition): string {
    return this.#bucket.texts.write(position);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#isSearchLost = !this.isPresent;
    this.#follower?.close();
    this.#follower = undefined;
    // The position would skip the events that are dropped here.
    if (this.#waiting.length > 0) this.#position = undefined;
    else if (this.#isLive) this.#position = this.position;
    this.#isLive = false;
    this.#waiting = NONE;
    this.#ahead = NONE;
    this.#bucket.remove(this);
  }

  /** The watch has ended, because of this. */
  fail(error: Error): void {
    this.close();
    this.#failure = error;
    this.#onEvents();
  }

  /** Continues here. */
  begin(position: WatchPosition | 'beginning'): void {
    if (this.#isClosed) return;
    this.#position = position;
    if (position !== 'beginning') this.#add({ kind: 'begun', changes: [], position });
    this.#join();
    if (!this.#isLive) this.#bucket.catchUp(this);
  }

  /** It is this watcher's turn to read by itself. */
  read(): void {
    this.#follower = new FeedFollower(this.#bucket.groups, this, this.#position);
    this.#follower.tick();
  }

  tick(): void {
    this.#follower?.tick();
  }

  // While it reads by itself

  get isFull(): boolean {
    return (
      this.#waiting.length >= LIMITS.maxWaitingEvents || this.#waitingBytes >= LIMITS.maxWaitingEventBytes
    );
  }

  begun(): void {}

  reset(): void {
    this.#add({ kind: 'reset', changes: [], position: this.#follower!.position! });
  }

  changed(changes: readonly Change[]): void {
    const own = changes.filter(({ key }) => key.toString('latin1').startsWith(this.prefix));
    if (own.length > 0) this.#add({ kind: 'changes', changes: own, position: this.#follower!.position! });
  }

  moved(): void {
    const before = this.#position;
    const position = this.#follower?.position;
    this.#position = position ?? before;
    // A reader of the present state also depends on the keys that it did not find.
    if (position !== undefined && (typeof before !== 'object' || before.readTo < TOKEN_END))
      this.basis = position;
    this.lookForPresent();
    // It goes on when the events have been taken, and lets others read meanwhile.
    if (!this.#join() && !this.isFull) return;
    this.#rest();
    if (!this.#isLive && this.#waiting.length === 0) this.#bucket.catchUp(this);
  }

  #rest(): void {
    this.#follower?.close();
    this.#follower = undefined;
    this.#bucket.caughtUp(this);
  }

  /** Gets its events with the others from now on, if it has read as much as they had. True: it has joined, but may have left again. */
  #join(): boolean {
    const position = this.#position;
    const present = this.#bucket.position;
    if (typeof position !== 'object' || present === undefined || this.isFull) return false;
    if (this.#joinsAt === undefined || this.#ahead.length === 0) this.#joinsAt = present;
    if (!areInSameTerms(position, present) || !hasReached(position, this.#joinsAt)) return false;
    const ahead = this.#ahead;
    this.#isLive = true;
    this.#floor = position;
    this.#joinsAt = undefined;
    this.#ahead = NONE;
    this.#bucket.settling.add(this);
    for (const event of ahead) this.offer(event);
    this.lookForPresent();
    return true;
  }

  /** Returns whether the others have reached what this watcher had read when it joined them. */
  settle(): boolean {
    const { position } = this.#bucket;
    const floor = this.#floor;
    if (floor === undefined || position === undefined) return floor === undefined;
    if (isInDoubt(floor, position)) this.#leaveAt(furthest(position, floor));
    else this.#floor = leftOf(floor, position);
    return this.#floor === undefined;
  }

  // What the node follows for all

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
    if (floor !== undefined && isInDoubt(floor, event.position)) {
      this.#leaveAt(positionBefore(event, floor));
      return;
    }
    if (floor !== undefined) {
      this.#floor = leftOf(floor, event.position);
      if (event.version <= versionIn(floor, event.group)) return;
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

  /** Returns what this watcher has read when the others are at this position. */
  #above(position: WatchPosition | undefined): WatchPosition | undefined {
    const floor = this.#floor;
    if (floor === undefined || position === undefined) return position;
    const left = isInDoubt(floor, position) ? floor : leftOf(floor, position);
    return left === undefined ? position : furthest(position, left);
  }

  /** The others cannot be followed any more from this position on, or are too fast. */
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
