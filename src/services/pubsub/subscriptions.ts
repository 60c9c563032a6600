/**
 * The subscriptions of one node's clients: to channels, to patterns of channels, and to sharded channels, which have a separate
 * namespace.
 *
 * Invariant: the memory used by subscriptions is bounded (`LIMITS.maxSubscriptionBytes`).
 */

import { LIMITS } from '../../base/limits.js';
import { copyUnpooled } from '../../base/memory/retained-bytes.js';
import { GlobPattern } from '../../keyspace/glob.js';

/** The index of each kind is its number in messages between nodes. */
export const SUBSCRIPTION_KINDS = ['channel', 'pattern', 'shard'] as const;
export type SubscriptionKind = (typeof SUBSCRIPTION_KINDS)[number];

export interface ChannelMessage {
  readonly channel: Buffer;
  readonly payload: Buffer;
  /** Whether SPUBLISH sent the message. If so, only subscribers of sharded channels receive it. */
  readonly isSharded: boolean;
}

/** The key that a keyspace event is about. Only users who may read it get the event. */
export interface KeyspaceEventKey {
  /** The name of its bucket. */
  readonly bucket: string;
  readonly key: Buffer;
}

export interface Subscriber {
  /** `pattern` is the subscribed pattern that matched, or undefined for a subscription to the channel itself. */
  receive(message: ChannelMessage, pattern: Buffer | undefined, changed?: KeyspaceEventKey): void;
}

/** A channel or a pattern that has subscribers. */
interface Topic {
  readonly name: Buffer;
  /** Set for patterns. */
  readonly glob: GlobPattern | undefined;
  readonly subscribers: Set<Subscriber>;
}

/** Approximate memory of a subscription besides its name. */
const OVERHEAD_BYTES = 256;

const toMapKey = (name: Buffer): string => name.toString('latin1');

export class Subscriptions {
  readonly #topics: Readonly<Record<SubscriptionKind, Map<string, Topic>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };
  #sizeBytes = 0;

  /** Returns whether subscriptions to all of these names fit within the memory limit. */
  hasCapacityFor(names: readonly Buffer[]): boolean {
    const sizeBytes = names.reduce((sum, name) => sum + name.length + OVERHEAD_BYTES, 0);
    return this.#sizeBytes + sizeBytes <= LIMITS.maxSubscriptionBytes;
  }

  add(kind: SubscriptionKind, name: Buffer, subscriber: Subscriber): void {
    const topics = this.#topics[kind];
    const key = toMapKey(name);
    let topic = topics.get(key);
    if (topic === undefined) {
      // Copy the name, since it may be a view into a large socket buffer.
      const own = copyUnpooled(name);
      const glob = kind === 'pattern' ? new GlobPattern(own) : undefined;
      topic = { name: own, glob, subscribers: new Set() };
      topics.set(key, topic);
    }
    if (topic.subscribers.has(subscriber)) return;
    topic.subscribers.add(subscriber);
    this.#sizeBytes += name.length + OVERHEAD_BYTES;
  }

  remove(kind: SubscriptionKind, name: Buffer, subscriber: Subscriber): void {
    const topics = this.#topics[kind];
    const key = toMapKey(name);
    const topic = topics.get(key);
    if (topic?.subscribers.delete(subscriber) !== true) return;
    this.#sizeBytes -= name.length + OVERHEAD_BYTES;
    if (topic.subscribers.size === 0) topics.delete(key);
  }

  /** Delivers a message to its subscribers. Returns the number of deliveries. */
  deliver(message: ChannelMessage, changed?: KeyspaceEventKey): number {
    const { channel, isSharded } = message;
    const topic = this.#topics[isSharded ? 'shard' : 'channel'].get(toMapKey(channel));
    let receivers = topic === undefined ? 0 : deliverToTopic(topic, message, changed);
    if (isSharded) return receivers;
    for (const pattern of this.#topics.pattern.values())
      if (pattern.glob?.matches(channel) === true) receivers += deliverToTopic(pattern, message, changed);
    return receivers;
  }

  /** The number of subscribers. */
  countSubscribers(kind: SubscriptionKind, name: Buffer): number {
    return this.#topics[kind].get(toMapKey(name))?.subscribers.size ?? 0;
  }

  /** The number of channels or patterns that have subscribers. */
  countTopics(kind: SubscriptionKind): number {
    return this.#topics[kind].size;
  }

  names(kind: SubscriptionKind): Buffer[] {
    return [...this.#topics[kind].values()].map(({ name }) => name);
  }
}

function deliverToTopic(
  { name, glob, subscribers }: Topic,
  message: ChannelMessage,
  changed?: KeyspaceEventKey,
): number {
  const pattern = glob === undefined ? undefined : name;
  for (const subscriber of subscribers) subscriber.receive(message, pattern, changed);
  return subscribers.size;
}
