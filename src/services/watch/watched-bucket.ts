/**
 * A bucket that clients of this node watch. One follower serves all watchers that have caught up: a change is read once, and
 * visits only the watchers whose prefix it matches.
 */

import { LIMITS } from '../../base/limits.js';
import { KEY_HASH_END } from '../../base/slots.js';
import type { Clock } from '../../env/env.js';
import type { KeyChangeRecord } from '../../keyspace/change.js';
import { FeedFollower, type FeedReader, type FollowedGroups } from './feed-follower.js';
import {
  areInSameTerms,
  type GroupPosition,
  getGroupVersion,
  type PositionCodec,
  type WatchPosition,
} from './position.js';
import { PrefixIndex } from './prefix-index.js';
import { type GroupEvent, Watch } from './watch.js';

/** How often `settling` is scanned. There may be a million watchers, so not in every tick. */
const SETTLE_EVERY_MS = 500;
/** How long a watcher waits for the cluster map that its position comes from. After that it starts over with a snapshot. */
const NEWER_MAP_MS = 10_000;

/** Determines the start position of watchers that watch from now on, for all those opened in one loop iteration together. */
class StartPositionReader implements FeedReader {
  readonly isFull = false;
  readonly watches: Watch[] = [];
  readonly follower: FeedFollower;

  constructor(groups: FollowedGroups) {
    this.follower = new FeedFollower(groups, this, undefined);
  }

  begun(): void {
    const position = this.follower.position!;
    this.follower.close();
    for (const watch of this.watches) watch.begin(position);
    this.watches.length = 0;
  }

  reset(): void {}
  changed(): void {}
  moved(): void {}
}

export class WatchedBucket implements FeedReader {
  readonly isFull = false;
  readonly groups: FollowedGroups;
  readonly texts: PositionCodec;
  count = 0;
  /** When the last watcher left. */
  leftAtMs = 0;
  readonly #clock: Clock;
  #follower: FeedFollower;
  /** The follower's last known position, and whether it may have moved since. */
  #position: WatchPosition | undefined;
  #hasMoved = true;
  readonly #watches = new PrefixIndex<Watch>();
  /** For each group, a version after which the follower has read no change. */
  readonly #changedAt = new Map<number, number>();
  /** Watchers that were ahead of the follower when they went live. */
  readonly settling = new Set<Watch>();
  /** Watchers with a sync in progress (`Watch.startSync`). */
  readonly syncing = new Set<Watch>();
  readonly #catchingUp = new Set<Watch>();
  /** Watchers that are queued to catch up. */
  readonly #catchUpQueue = new Set<Watch>();
  readonly #beginnings = new Set<StartPositionReader>();
  /** Watchers whose positions name groups that this node does not know yet. */
  readonly #early = new Map<Watch, { readonly position: WatchPosition; readonly untilMs: number }>();
  #nextSettlingMs = 0;
  /** Collects new watchers until the end of this loop iteration. */
  #next: StartPositionReader | undefined;

  constructor(groups: FollowedGroups, texts: PositionCodec, clock: Clock) {
    this.groups = groups;
    this.texts = texts;
    this.#clock = clock;
    this.#follower = new FeedFollower(groups, this, undefined);
    this.#follower.tick();
  }

  /** Opens a watch. `after` is an encoded position, or undefined to start now. Throws WRONG_ARGUMENTS. */
  open(prefix: string, after: string | undefined, onEvents: () => void): Watch {
    const position = after === undefined ? undefined : (this.texts.read(after) ?? 'beginning');
    const watch = new Watch(this, prefix, onEvents);
    this.count++;
    this.#watches.add(watch);
    if (position === undefined) this.#beginNow(watch);
    else if (position === 'beginning') watch.begin(position);
    else if (this.#knowsGroups(position)) watch.begin(this.#passQuietTime(position));
    else this.#early.set(watch, { position, untilMs: this.groups.nowMs + NEWER_MAP_MS });
    return watch;
  }

  #knowsGroups({ groups }: WatchPosition): boolean {
    const { nextGroup } = this.groups;
    return nextGroup === undefined || groups.every(({ group }) => group < nextGroup);
  }

  #beginEarlyWatches(): void {
    for (const [watch, { position, untilMs }] of this.#early) {
      const isKnown = this.#knowsGroups(position);
      if (!isKnown && this.groups.nowMs < untilMs) continue;
      this.#early.delete(watch);
      watch.begin(isKnown ? position : 'beginning');
    }
  }

  /**
   * Advances a watcher's position to the follower's if there was no change in between. So clients that poll repeatedly go live at
   * once.
   */
  #passQuietTime(position: WatchPosition): WatchPosition {
    const current = this.position;
    if (current === undefined || position.readTo < KEY_HASH_END || !areInSameTerms(position, current))
      return position;
    // The follower cannot tell what has happened in a group that it no longer reads, or not yet.
    if (position.groups.some(({ group }) => getGroupVersion(current, group) < 0)) return position;
    const groups = current.groups.map((known) => {
      const version = getGroupVersion(position, known.group);
      return version > known.version ? { ...known, version } : known;
    });
    const isQuiet = current.groups.every((known) => this.#isQuietSince(position, known));
    return isQuiet ? { groups, readTo: KEY_HASH_END } : position;
  }

  #isQuietSince(position: WatchPosition, { group, version }: GroupPosition): boolean {
    const changedAt = this.#changedAt.get(group);
    if (changedAt === undefined) this.#changedAt.set(group, version);
    return changedAt !== undefined && getGroupVersion(position, group) >= changedAt;
  }

  #beginNow(watch: Watch): void {
    if (this.#next === undefined) {
      const beginning = new StartPositionReader(this.groups);
      this.#next = beginning;
      this.#beginnings.add(beginning);
      this.#clock.defer(() => {
        this.#next = undefined;
        this.#tick(beginning);
      });
    }
    this.#next.watches.push(watch);
  }

  #tick(beginning: StartPositionReader): void {
    if (beginning === this.#next) return;
    if (beginning.watches.length === 0) this.#beginnings.delete(beginning);
    // Wait until the shared follower has a position, so that the watchers can go live at once.
    else if (this.position !== undefined) beginning.follower.tick();
  }

  remove(watch: Watch): void {
    this.#watches.delete(watch);
    this.#catchUpQueue.delete(watch);
    this.#early.delete(watch);
    this.settling.delete(watch);
    this.syncing.delete(watch);
    this.caughtUp(watch);
    this.count--;
    this.leftAtMs = this.groups.nowMs;
  }

  close(): void {
    this.#follower.close();
  }

  /** Ends all watches. */
  fail(error: Error): void {
    this.close();
    for (const watch of [...this.#watches.all()]) watch.fail(error);
  }

  get position(): WatchPosition | undefined {
    this.#notePosition();
    return this.#position;
  }

  #notePosition(): void {
    const position = this.#hasMoved ? this.#follower.position : undefined;
    if (position !== undefined) {
      this.#position = position;
      this.#hasMoved = false;
    }
  }

  /** The shared follower, which reads for all watchers that have caught up. */
  get follower(): FeedFollower {
    return this.#follower;
  }

  get isAtRest(): boolean {
    const waits =
      this.#catchingUp.size > 0 || this.#beginnings.size > 0 || this.syncing.size + this.#early.size > 0;
    return this.#follower.isAtRest && !waits;
  }

  tick(): void {
    // If the follower loses its position, the watchers continue from here.
    this.#notePosition();
    this.#follower.tick();
    this.#beginEarlyWatches();
    for (const beginning of this.#beginnings) this.#tick(beginning);
    for (const watch of this.#catchingUp) watch.tick();
    for (const watch of this.syncing) watch.checkSync();
    const { nowMs } = this.groups;
    if (nowMs < this.#nextSettlingMs) return;
    this.#nextSettlingMs = nowMs + SETTLE_EVERY_MS;
    for (const watch of this.settling) if (watch.settle()) this.settling.delete(watch);
  }

  // Watchers that are catching up

  catchUp(watch: Watch): void {
    if (!this.#catchingUp.has(watch)) this.#catchUpQueue.add(watch);
    this.#startQueuedCatchUps();
  }

  caughtUp(watch: Watch): void {
    if (this.#catchingUp.delete(watch)) this.#startQueuedCatchUps();
  }

  #startQueuedCatchUps(): void {
    for (const watch of this.#catchUpQueue) {
      if (this.#catchingUp.size >= LIMITS.maxCatchingUpWatchers) return;
      this.#catchUpQueue.delete(watch);
      this.#catchingUp.add(watch);
      watch.read();
    }
  }

  // Callbacks of the shared follower

  begun(): void {
    for (const { watches } of this.#beginnings) for (const watch of watches) watch.prepare();
    for (const beginning of this.#beginnings) this.#tick(beginning);
  }

  /**
   * Called when the histories do not reach back to the follower's position. Each watcher tries to continue by itself, and is
   * reset if it cannot.
   */
  reset(): void {
    const position = this.#position;
    this.#follower.close();
    this.#follower = new FeedFollower(this.groups, this, undefined);
    this.#follower.tick();
    this.#position = undefined;
    this.#hasMoved = true;
    this.#changedAt.clear();
    if (position !== undefined) for (const watch of [...this.#watches.all()]) watch.leave(position);
  }

  moved(): void {
    this.#hasMoved = true;
    for (const watch of this.syncing) watch.checkSync();
  }

  changed(changes: readonly KeyChangeRecord[], group: number): void {
    this.#changedAt.set(group, changes[0]!.version);
    const byWatch = new Map<Watch, KeyChangeRecord[]>();
    for (const change of changes)
      for (const watch of this.#watches.of(change.key.toString('latin1'))) {
        const own = byWatch.get(watch);
        if (own === undefined) byWatch.set(watch, [change]);
        else own.push(change);
      }
    if (byWatch.size === 0) return;
    this.#hasMoved = true;
    const { version } = changes[0]!;
    const event: GroupEvent = { kind: 'changes', changes, position: this.position!, group, version };
    for (const [watch, own] of byWatch)
      watch.offer(own.length === changes.length ? event : { ...event, changes: own });
  }
}
