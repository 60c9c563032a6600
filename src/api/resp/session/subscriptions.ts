/**
 * The channels and patterns to which one client is subscribed. Messages come to the client between its replies.
 */

import { findRight } from '../../../access/commands.js';
import type { Rights } from '../../../access/rights.js';
import { copyUnpooled } from '../../../base/memory/retained-bytes.js';
import { ONE_KEY } from '../../../commands/shapes.js';
import { ErrorReply, PushReply, type Reply } from '../../../keyspace/reply.js';
import type { Channels } from '../../../services/pubsub/channels.js';
import {
  type ChannelMessage,
  type KeyspaceEventKey,
  SUBSCRIPTION_KINDS,
  type Subscriber,
  type SubscriptionKind,
  type Subscriptions,
} from '../../../services/pubsub/subscriptions.js';
import type { AccessControl } from '../../auth/access-control.js';
import { mayReceiveSentinelEvents } from '../sentinel/access.js';
import { isSentinelTopic, SentinelEvent } from '../sentinel/events.js';
import { bulk } from '../wire/args.js';

/** The session and the connection of a client, as far as messages need them. */
interface SubscribedClient {
  readonly account: { readonly rights: Rights };
  readonly isSentinelClient: boolean;
  readonly isOnSentinelPort: boolean;
  readonly link: {
    push(message: PushReply): void;
  };
}

interface SubscriptionServer {
  readonly node: { readonly data: { readonly channels: Channels } };
  readonly sentinel: { readonly subscriptions: Subscriptions };
  readonly access: Pick<AccessControl, 'follow'>;
}

/** The first element of replies and messages, which names their type. */
const MESSAGE_TYPES = {
  channel: { subscribed: bulk('subscribe'), unsubscribed: bulk('unsubscribe'), message: bulk('message') },
  pattern: { subscribed: bulk('psubscribe'), unsubscribed: bulk('punsubscribe'), message: bulk('pmessage') },
  shard: { subscribed: bulk('ssubscribe'), unsubscribed: bulk('sunsubscribe'), message: bulk('smessage') },
} as const;

const RIGHTS = {
  channel: findRight('subscribe')!,
  pattern: findRight('psubscribe')!,
  shard: findRight('ssubscribe')!,
} as const;

const TOO_MANY_SUBSCRIPTIONS = ErrorReply.of(
  'OVERLOADED',
  'the clients of this node have too many subscriptions',
);

export class ClientSubscriptions implements Subscriber {
  readonly #client: SubscribedClient;
  readonly #server: SubscriptionServer;
  readonly #subscriptions: Subscriptions;
  readonly #names: Readonly<Record<SubscriptionKind, Map<string, Buffer>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };
  /** Spares other subscribers the check of each message. */
  #hasSentinelTopics = false;

  constructor(client: SubscribedClient, server: SubscriptionServer) {
    this.#client = client;
    this.#server = server;
    this.#subscriptions = (
      client.isOnSentinelPort ? server.sentinel : server.node.data.channels
    ).subscriptions;
  }

  get isEmpty(): boolean {
    return SUBSCRIPTION_KINDS.every((kind) => this.#names[kind].size === 0);
  }

  get wantsSentinelEvents(): boolean {
    const { isSentinelClient, isOnSentinelPort } = this.#client;
    return !this.isEmpty && (this.#hasSentinelTopics || isSentinelClient || isOnSentinelPort);
  }

  hasOnlyChannel(name: string): boolean {
    return this.#shownCount('channel') === 1 && this.#names.channel.has(name);
  }

  count(kind: SubscriptionKind): number {
    return this.#names[kind].size;
  }

  /** Returns the subscription count shown in a reply. Sharded channels are counted separately. */
  #shownCount(kind: SubscriptionKind): number {
    const { channel, pattern, shard } = this.#names;
    return kind === 'shard' ? shard.size : channel.size + pattern.size;
  }

  /** The reply has a message for each name. */
  subscribe(kind: SubscriptionKind, names: readonly Buffer[]): Reply {
    const subscriptions = this.#subscriptions;
    if (!subscriptions.hasCapacityFor(names)) return TOO_MANY_SUBSCRIPTIONS;
    this.#hasSentinelTopics ||= names.some(isSentinelTopic);
    const messages = names.map((name) => {
      subscriptions.add(kind, name, this);
      // A copy, since the name may be part of a large chunk of the socket.
      this.#names[kind].set(name.toString('latin1'), copyUnpooled(name));
      return [MESSAGE_TYPES[kind].subscribed, name, this.#shownCount(kind)];
    });
    return new PushReply(messages);
  }

  /** Without names it ends all subscriptions of the kind. */
  unsubscribe(kind: SubscriptionKind, names: readonly Buffer[]): Reply {
    const ended = names.length > 0 ? names : [...this.#names[kind].values()];
    const { unsubscribed } = MESSAGE_TYPES[kind];
    if (ended.length === 0) return new PushReply([[unsubscribed, null, this.#shownCount(kind)]]);
    const messages = ended.map((name) => {
      this.#remove(kind, name);
      return [unsubscribed, name, this.#shownCount(kind)];
    });
    return new PushReply(messages);
  }

  #remove(kind: SubscriptionKind, name: Buffer): void {
    this.#subscriptions.remove(kind, name, this);
    this.#names[kind].delete(name.toString('latin1'));
  }

  /** Ends all subscriptions without a reply. */
  end(): void {
    for (const kind of SUBSCRIPTION_KINDS)
      for (const name of [...this.#names[kind].values()]) this.#remove(kind, name);
  }

  receive(message: ChannelMessage, pattern: Buffer | undefined, changed?: KeyspaceEventKey): void {
    const { channel, payload, isSharded } = message;
    const isForSentinel = this.#hasSentinelTopics && !isSharded && isSentinelTopic(pattern ?? channel);
    // An application that subscribes to `*` does not expect the events of a Sentinel.
    const wantsEvents = isForSentinel || this.#client.isSentinelClient || this.#client.isOnSentinelPort;
    if (
      message instanceof SentinelEvent
        ? !wantsEvents || message.recipients?.has(this.#client) === false
        : isForSentinel
    )
      return;
    // A change of the user may end the subscriptions.
    this.#server.access.follow();
    const { link, account } = this.#client;
    if (this.isEmpty || (changed !== undefined && !account.rights.mayRead(changed.bucket, changed.key)))
      return;
    if (pattern !== undefined)
      link.push(new PushReply([[MESSAGE_TYPES.pattern.message, pattern, channel, payload]]));
    else
      link.push(new PushReply([[MESSAGE_TYPES[isSharded ? 'shard' : 'channel'].message, channel, payload]]));
  }

  /** Returns whether the user could still make all these subscriptions. */
  arePermitted(): boolean {
    const { rights } = this.#client.account;
    if (this.#client.isOnSentinelPort && mayReceiveSentinelEvents(rights)) return true;
    return SUBSCRIPTION_KINDS.every((kind) =>
      [...this.#names[kind].values()].every(
        (name) =>
          (kind !== 'shard' && isSentinelTopic(name) && mayReceiveSentinelEvents(rights)) ||
          rights.denial({ right: RIGHTS[kind], shape: ONE_KEY, args: [name] }) === undefined,
      ),
    );
  }
}
