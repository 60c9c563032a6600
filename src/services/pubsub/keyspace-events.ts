/**
 * Keyspace events, as in Redis: changes of keys as messages, in channels such as `__keyevent@0__:expired`.
 *
 * The node of a subscriber reads them from the feed of changes (`../watch`) and gives them to its own clients. So each
 * subscriber gets an event once, at whatever node it is, also when a leader fails. Buckets without such a subscriber here are not
 * followed.
 *
 * `notify-keyspace-events` belongs to the whole cluster: the node where it is set notifies the others, including those that start
 * later (`channels.ts`). The latest choice counts.
 */
import { KEY_HASH_END, keyHashToSlot } from '../../base/slots.js';
import type { KnownMap } from '../../cluster/known-map.js';
import { keepsLogsFor } from '../../cluster/logs.js';
import type { ClusterMap } from '../../cluster/map.js';
import type { Clock, Timer } from '../../env/env.js';
import type { KeyChangeRecord } from '../../keyspace/change.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { Watches } from '../watch/index.js';
import { getGroupVersion, PositionCodec, type WatchPosition } from '../watch/position.js';
import type { Watch, WatchEvent } from '../watch/watch.js';
import { EventFilter, toKeyEvents } from './key-events.js';
import type { MapBarrier } from './map-barrier.js';
import type { SubscriptionKind, Subscriptions } from './subscriptions.js';

/** The longest time that a new subscriber waits for unresponsive groups. */
const START_TIMEOUT_MS = 2000;
/** Buckets whose last subscriber has gone are followed for this long. */
const CLEANUP_INTERVAL_MS = 10_000;
const ANY_KEY = Buffer.alloc(0);
const NO_POSITION: WatchPosition = { groups: [], readTo: 0 };

export interface EventSetting {
  /** As in `notify-keyspace-events`. */
  readonly kinds: string;
  /** Cluster time. */
  readonly chosenAtMs: number;
}

export interface KeyspaceEventsHost {
  readonly clock: Pick<Clock, 'monotonicMs' | 'setTimer' | 'defer'>;
  readonly known: Pick<KnownMap, 'current'>;
  readonly watches: Pick<Watches, 'open'>;
}

function getChannelPrefixes({ id }: BucketDescription): { readonly byKey: string; readonly byEvent: string } {
  return { byKey: `__keyspace@${id}__:`, byEvent: `__keyevent@${id}__:` };
}

/** Returns whether the subscription could match a channel with this prefix. */
function mayMatch(kind: SubscriptionKind, name: Buffer, beginning: string): boolean {
  const text = name.toString('latin1');
  if (kind === 'channel') return text.startsWith(beginning);
  const literal = text.slice(0, text.search(/[*?[\\]|$/));
  return kind === 'pattern' && (literal.startsWith(beginning) || beginning.startsWith(literal));
}

/** Returns the text of the position before the first entry of each log. */
function formatOrigin({ clusterId, groups }: ClusterMap, bucket: BucketDescription): string {
  const origins = groups.flatMap(({ id }) => (id === 0 ? [] : [{ group: id, term: 0, version: 0 }]));
  return new PositionCodec(clusterId, bucket.id).write({ groups: origins, readTo: KEY_HASH_END });
}

/** Reads the changes of one bucket. */
class FollowedBucket {
  readonly description: BucketDescription;
  /** Resolves when all further changes will be read. */
  readonly started: Promise<void>;
  isStarted = false;
  isClosed = false;
  readonly #events: KeyspaceEvents;
  readonly #watch: Watch;
  #begin: () => void = () => {};
  #position = NO_POSITION;
  /** The position up to which changes had been read before the feed was reset. */
  #missedSince = NO_POSITION;

  /** `after` is the text of a position. Without it, changes from now on are read. */
  constructor(events: KeyspaceEvents, description: BucketDescription, after: string | undefined) {
    this.#events = events;
    this.description = description;
    this.started = new Promise((resolve) => {
      this.#begin = resolve;
    });
    const { clock, watches } = events.host;
    this.#watch = watches.open(description, ANY_KEY, after, () => clock.defer(() => this.#read()));
    this.#watch.ignoreValues();
  }

  close(): void {
    this.isClosed = true;
    this.#watch.close();
    this.#begin();
  }

  #read(): void {
    if (this.isClosed) return;
    const held = this.#events.mapBarrier.wait();
    if (held !== undefined) {
      void held.then(() => this.#read());
      return;
    }
    let events: readonly WatchEvent[];
    try {
      events = this.#watch.take();
    } catch {
      // The bucket was dropped, or the node stops.
      this.close();
      return;
    }
    for (const { kind, changes, position } of events) {
      if (kind === 'reset' && this.#position.readTo === KEY_HASH_END) this.#missedSince = this.#position;
      for (const change of changes)
        if (this.#isNewChange(change)) this.#events.publishChange(this.description, change);
      this.#position = position;
    }
    if (events.length === 0) return;
    this.isStarted = true;
    this.#begin();
  }

  /** Returns whether this is a new change, rather than a snapshot record that existed before the reset. */
  #isNewChange({ commandId, keyHash, version }: KeyChangeRecord): boolean {
    if (commandId !== 0) return true;
    const group = this.#events.host.known.current?.slotOwners[keyHashToSlot(keyHash)] ?? 0;
    return version > getGroupVersion(this.#missedSince, group);
  }
}

export class KeyspaceEvents {
  readonly host: KeyspaceEventsHost;
  readonly mapBarrier: MapBarrier;
  readonly #subscriptions: Subscriptions;
  readonly #buckets = new Map<number, FollowedBucket>();
  /** Built-in buckets that have subscribers, but no logs yet because they were never used (`cluster/logs.ts`). */
  readonly #unused = new Set<number>();
  #choice = EventFilter.parse('')!;
  #chosenAtMs = 0;
  #cleanupTimer: Timer | undefined;

  constructor(host: KeyspaceEventsHost, subscriptions: Subscriptions, mapBarrier: MapBarrier) {
    this.host = host;
    this.mapBarrier = mapBarrier;
    this.#subscriptions = subscriptions;
  }

  /** `chosenAtMs` is 0 when nothing was ever chosen. */
  get setting(): EventSetting {
    return { kinds: this.#choice.text, chosenAtMs: this.#chosenAtMs };
  }

  /** Applies a setting, and resolves when subscribers receive the chosen events. A setting older than the current one is ignored. */
  async applySetting({ kinds, chosenAtMs }: EventSetting): Promise<void> {
    const choice = EventFilter.parse(kinds);
    const isLater =
      chosenAtMs > this.#chosenAtMs || (chosenAtMs === this.#chosenAtMs && kinds > this.#choice.text);
    if (choice === undefined || !isLater) return;
    this.#choice = choice;
    this.#chosenAtMs = chosenAtMs;
    await this.followAll();
  }

  /** Follows the buckets of all subscribers. */
  async followAll(): Promise<void> {
    const started = (['channel', 'pattern'] as const).flatMap(
      (kind) => this.follow(kind, this.#subscriptions.names(kind)) ?? [],
    );
    // Once a bucket has logs, a later subscriber must not receive its past events.
    const map = this.host.known.current;
    for (const { id, replication } of map?.buckets ?? [])
      if (keepsLogsFor(map!, replication)) this.#unused.delete(id);
    await Promise.all(started);
  }

  /** Resolves once these subscriptions receive all further events. Returns undefined if they already do. Throws OVERLOADED. */
  follow(kind: SubscriptionKind, names: readonly Buffer[]): Promise<void> | undefined {
    const map = this.host.known.current;
    if (this.#choice.isNone || map === undefined) return undefined;
    const beginning: Promise<void>[] = [];
    for (const bucket of map.buckets) {
      if (!getReplication(bucket).linearizable || !this.#matchesBucket(bucket, kind, names)) continue;
      if (!keepsLogsFor(map, bucket.replication)) {
        this.#unused.add(bucket.id);
        continue;
      }
      const followed = this.#followed(bucket, map);
      if (!followed.isStarted) beginning.push(followed.started);
    }
    return beginning.length === 0 ? undefined : this.#awaitWithTimeout(beginning);
  }

  #matchesBucket(bucket: BucketDescription, kind: SubscriptionKind, names: readonly Buffer[]): boolean {
    const { byKey, byEvent } = getChannelPrefixes(bucket);
    return names.some((name) => mayMatch(kind, name, byKey) || mayMatch(kind, name, byEvent));
  }

  #followed(bucket: BucketDescription, map: ClusterMap): FollowedBucket {
    const existing = this.#buckets.get(bucket.id);
    if (existing?.isClosed === false) return existing;
    const followed = new FollowedBucket(
      this,
      bucket,
      this.#unused.has(bucket.id) ? formatOrigin(map, bucket) : undefined,
    );
    this.#unused.delete(bucket.id);
    this.#buckets.set(bucket.id, followed);
    this.#cleanupTimer ??= this.host.clock.setTimer(CLEANUP_INTERVAL_MS, () => this.#cleanUp());
    return followed;
  }

  #awaitWithTimeout(beginning: readonly Promise<void>[]): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.host.clock.setTimer(START_TIMEOUT_MS, resolve);
      void Promise.all(beginning).then(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  /** Stops following buckets that no longer have subscribers. */
  #cleanUp(): void {
    this.#cleanupTimer = undefined;
    const channels = this.#subscriptions.names('channel');
    const patterns = this.#subscriptions.names('pattern');
    for (const [id, followed] of this.#buckets) {
      const { description, isClosed } = followed;
      const isWanted =
        !this.#choice.isNone &&
        (this.#matchesBucket(description, 'channel', channels) ||
          this.#matchesBucket(description, 'pattern', patterns));
      if (isWanted && !isClosed) continue;
      followed.close();
      this.#buckets.delete(id);
    }
    if (this.#buckets.size > 0)
      this.#cleanupTimer = this.host.clock.setTimer(CLEANUP_INTERVAL_MS, () => this.#cleanUp());
  }

  /** Delivers the events of a change to subscribers. */
  publishChange(bucket: BucketDescription, change: KeyChangeRecord): void {
    const choice = this.#choice;
    const channels = getChannelPrefixes(bucket);
    const changed = { bucket: bucket.name, key: change.key };
    const deliver = (channel: Buffer, payload: Buffer): void => {
      this.#subscriptions.deliver({ channel, payload, isSharded: false }, changed);
    };
    for (const event of toKeyEvents(change)) {
      if (!choice.has(event)) continue;
      const name = Buffer.from(event.name);
      if (choice.byKey) deliver(Buffer.concat([Buffer.from(channels.byKey), change.key]), name);
      if (choice.byEvent) deliver(Buffer.concat([Buffer.from(channels.byEvent), name]), change.key);
    }
  }

  stop(): void {
    this.#cleanupTimer?.cancel();
    for (const followed of this.#buckets.values()) followed.close();
    this.#buckets.clear();
  }
}
