/**
 * The subscriptions of one node's clients: to channels, to patterns of channels, and to sharded channels, whose names are apart from the
 * others.
 *
 * Invariant: what the subscriptions take in memory is bounded (`LIMITS.maxSubscriptionBytes`).
 */
import { LIMITS } from '../../base/limits.js';
import { GlobPattern } from '../../store/glob.js';

/** In the order of their numbers between nodes. */
export const SUBSCRIPTION_KINDS = ['channel', 'pattern', 'shard'] as const;
export type SubscriptionKind = (typeof SUBSCRIPTION_KINDS)[number];

export interface ChannelMessage {
  readonly channel: Buffer;
  readonly payload: Buffer;
  /** SPUBLISH sent it: it is for the subscribers of sharded channels alone. */
  readonly isSharded: boolean;
}

/** The key that a keyspace event is about. Only users who may read it get the event. */
export interface ChangedKey {
  /** The name of its bucket. */
  readonly bucket: string;
  readonly key: Buffer;
}

export interface Subscriber {
  /** `pattern`: the one that the subscription is to; undefined: it is to the channel itself. */
  receive(message: ChannelMessage, pattern: Buffer | undefined, changed?: ChangedKey): void;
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

const keyOf = (name: Buffer): string => name.toString('latin1');

export class Subscriptions {
  readonly #topics: Readonly<Record<SubscriptionKind, Map<string, Topic>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };
  #sizeBytes = 0;

  /** Can a client be subscribed to all of these? */
  hasRoomFor(names: readonly Buffer[]): boolean {
    const sizeBytes = names.reduce((sum, name) => sum + name.length + OVERHEAD_BYTES, 0);
    return this.#sizeBytes + sizeBytes <= LIMITS.maxSubscriptionBytes;
  }

  add(kind: SubscriptionKind, name: Buffer, subscriber: Subscriber): void {
    const topics = this.#topics[kind];
    const key = keyOf(name);
    let topic = topics.get(key);
    if (topic === undefined) {
      // A copy, since the name may be part of a large chunk of the socket.
      const own = Buffer.from(name);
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
    const key = keyOf(name);
    const topic = topics.get(key);
    if (topic?.subscribers.delete(subscriber) !== true) return;
    this.#sizeBytes -= name.length + OVERHEAD_BYTES;
    if (topic.subscribers.size === 0) topics.delete(key);
  }

  /** Gives a message to its subscribers. Returns how many times it was given. */
  deliver(message: ChannelMessage, changed?: ChangedKey): number {
    const { channel, isSharded } = message;
    const topic = this.#topics[isSharded ? 'shard' : 'channel'].get(keyOf(channel));
    let receivers = topic === undefined ? 0 : give(topic, message, changed);
    if (isSharded) return receivers;
    for (const pattern of this.#topics.pattern.values())
      if (pattern.glob?.matches(channel) === true) receivers += give(pattern, message, changed);
    return receivers;
  }

  /** The number of subscribers. */
  countOf(kind: SubscriptionKind, name: Buffer): number {
    return this.#topics[kind].get(keyOf(name))?.subscribers.size ?? 0;
  }

  /** The number of channels or patterns that have subscribers. */
  sizeOf(kind: SubscriptionKind): number {
    return this.#topics[kind].size;
  }

  names(kind: SubscriptionKind): Buffer[] {
    return [...this.#topics[kind].values()].map(({ name }) => name);
  }
}

function give({ name, glob, subscribers }: Topic, message: ChannelMessage, changed?: ChangedKey): number {
  const pattern = glob === undefined ? undefined : name;
  for (const subscriber of subscribers) subscriber.receive(message, pattern, changed);
  return subscribers.size;
}
