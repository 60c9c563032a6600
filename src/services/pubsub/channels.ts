/**
 * Cluster-wide publish/subscribe. A message goes to every reachable node, and each delivers it to its own subscribers. So nodes
 * need not know each other's subscriptions, and a subscription is in effect from its reply on, whichever node the message is
 * published on.
 *
 * The other nodes respond to each message and to each query about subscriptions. So PUBLISH counts the receivers in the whole
 * cluster, and a client that waits for its replies gets backpressure when a node cannot keep up.
 *
 * Invariants:
 * - the messages of one publisher reach each subscriber in order, and at most once;
 * - no response is awaited for longer than `RESPONSE_TIMEOUT_MS`, nor from a node that has timed out and been silent since;
 * - the number of pending requests is bounded, and so are the messages queued for a slow node.
 */

import { decode, encode } from '../../base/encoding/codec.js';
import { invariant, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Clock } from '../../env/env.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { Membership } from '../../peers/membership.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import { createProcessIds, PeerRequests } from '../../peers/peer-requests.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { ClusterTime } from '../../protocol/time/cluster-time.js';
import type { Driver } from '../../replication/driver.js';
import type { MessageReceiver } from '../../replication/runtime.js';
import { KeyspaceEvents, type KeyspaceEventsHost } from './keyspace-events.js';
import { MapBarrier, type MapBarrierHost } from './map-barrier.js';
import { type ChannelRequest, type ChannelResponse, channelResponse, numberedRequest } from './messages.js';
import { type ChannelMessage, type SubscriptionKind, Subscriptions } from './subscriptions.js';

/** A node that is busy for longer still gets the message, but its subscribers are not counted. */
const RESPONSE_TIMEOUT_MS = 2000;
/** Approximate memory of a held message besides its bytes. */
const HELD_MESSAGE_BYTES = 512;
const NOTHING = { counts: [], names: [] };

export interface ChannelsHost extends KeyspaceEventsHost {
  readonly self: NodeId;
  readonly clock: KeyspaceEventsHost['clock'] & Pick<Clock, 'running'>;
  readonly time: Pick<ClusterTime, 'at'>;
  readonly peers: Pick<PeerHub, 'boot' | 'sendMessage' | 'sendLarge' | 'queuedBytes'> &
    MapBarrierHost['peers'];
  readonly membership: Pick<Membership, 'isReachableOrBusy'>;
  readonly driver: Pick<Driver, 'schedule'>;
}

/** A request that still awaits responses from other nodes. */
interface PendingRequest {
  /** The request until it is sent. Its payload is not kept while the responses are awaited. */
  unsent: ChannelRequest | undefined;
  readonly silent: Set<NodeId>;
  readonly responses: ChannelResponse[];
  readonly resolve: (responses: readonly ChannelResponse[]) => void;
}

export class Channels implements MessageReceiver {
  readonly messageKinds: readonly MessageKind[] = [MESSAGE.channelRequest, MESSAGE.channelReply];
  /** The subscriptions of this node's clients. */
  readonly subscriptions = new Subscriptions();
  readonly events: KeyspaceEvents;
  /** Messages must pass this barrier, as must the results of blocked commands and watches. */
  readonly mapBarrier: MapBarrier;
  readonly #host: ChannelsHost;
  readonly #requests: PeerRequests<PendingRequest>;
  /** Bytes of the messages that wait at the barrier. */
  #heldBytes = 0;
  /** Nodes that have missed a response deadline and have sent nothing since. */
  readonly #late = new Set<NodeId>();

  constructor(host: ChannelsHost) {
    this.#host = host;
    this.#requests = new PeerRequests({
      clock: host.clock.running,
      timers: host.clock,
      nextId: createProcessIds(host.peers.boot),
      send: (id, pending) => this.#sendToAll(id, pending),
      onFailure: ({ silent, responses, resolve }, failure) => {
        if (failure === 'timeout') for (const node of silent) this.#late.add(node);
        resolve(responses);
      },
    });
    this.mapBarrier = new MapBarrier(host);
    this.events = new KeyspaceEvents(host, this.subscriptions, this.mapBarrier);
  }

  /** Sends a message at once. Resolves to the number of subscribers that get it. Rejects with OVERLOADED. */
  async publish(channel: Buffer, payload: Buffer, isSharded = false): Promise<number> {
    const message: ChannelMessage = { channel, payload, isSharded };
    const responses = this.#broadcast({ ask: 'deliver', ...message });
    const delivered = this.#deliver(message);
    let receivers = typeof delivered === 'number' ? delivered : await delivered;
    for (const { counts } of await responses) receivers += counts[0] ?? 0;
    return receivers;
  }

  /** Delivers a message to this node's subscribers, and returns their number. */
  #deliver(message: ChannelMessage): number | Promise<number> {
    const held = this.mapBarrier.wait();
    if (held === undefined) return this.subscriptions.deliver(message);
    const sizeBytes = message.channel.length + message.payload.length + HELD_MESSAGE_BYTES;
    // The message is dropped, as it would be on its way to a slow node.
    if (this.#heldBytes + sizeBytes > LIMITS.maxPeerChannelBytes) return 0;
    this.#heldBytes += sizeBytes;
    return held.then(() => {
      this.#heldBytes -= sizeBytes;
      return this.subscriptions.deliver(message);
    });
  }

  /** The number of subscribers that each of these channels has in the cluster. */
  async countSubscribers(kind: SubscriptionKind, names: readonly Buffer[]): Promise<readonly number[]> {
    const responses = await this.#broadcast({ ask: 'counts', of: kind, names });
    return names.map((name, index) =>
      responses.reduce(
        (sum, { counts }) => sum + (counts[index] ?? 0),
        this.subscriptions.countSubscribers(kind, name),
      ),
    );
  }

  /** The channels or patterns that have subscribers in the cluster, each once. */
  async names(kind: SubscriptionKind): Promise<readonly Buffer[]> {
    const responses = await this.#broadcast({ ask: 'names', of: kind });
    const all = [...this.subscriptions.names(kind), ...responses.flatMap(({ names }) => names)];
    return [...new Map(all.map((name) => [name.toString('latin1'), name])).values()];
  }

  /** Chooses which keyspace events all nodes publish. Resolves when their subscribers get them. Rejects with a `QuoinError`. */
  async configureEvents(kinds: string): Promise<void> {
    const { clock, time, known } = this.#host;
    if (
      kinds !== '' &&
      known.current?.buckets.every((bucket) => !getReplication(bucket).linearizable) === true
    )
      throw new QuoinError(
        'NOT_SUPPORTED',
        'this cluster has no keyspace events: all its buckets are eventual, so their changes have no order',
      );
    const chosenAtMs = Math.max(time.at(clock.monotonicMs()), this.events.setting.chosenAtMs + 1);
    const setting = { kinds, chosenAtMs };
    await Promise.all([this.events.applySetting(setting), this.#broadcast({ ask: 'events', ...setting })]);
  }

  receive(from: NodeId, messageKind: MessageKind, _group: number, body: Buffer): void {
    this.#late.delete(from);
    if (messageKind === MESSAGE.channelReply) {
      this.#take(from, decode(channelResponse, body));
      return;
    }
    const { id, request } = decode(numberedRequest, body);
    if (request.ask === 'events')
      void this.events.applySetting(request).finally(() => this.#respond(from, id, NOTHING));
    else if (request.ask === 'deliver') {
      const respond = (count: number): void => this.#respond(from, id, { counts: [count], names: [] });
      const delivered = this.#deliver(request);
      if (typeof delivered === 'number') respond(delivered);
      else void delivered.then(respond);
    } else this.#respond(from, id, this.#buildResponse(request));
  }

  #respond(to: NodeId, id: number, response: Omit<ChannelResponse, 'id'>): void {
    this.#send(to, MESSAGE.channelReply, encode(channelResponse, { id, ...response }));
    this.#host.driver.schedule();
  }

  /** Sends the keyspace event setting to a node that may have restarted. */
  peerUp(node: NodeId): void {
    const { setting } = this.events;
    if (setting.chosenAtMs === 0) return;
    this.#send(
      node,
      MESSAGE.channelRequest,
      encode(numberedRequest, { id: 0, request: { ask: 'events', ...setting } }),
    );
  }

  /** Called when the map changes, since its buckets and users may differ. */
  follow(): void {
    this.mapBarrier.follow();
    void this.events.followAll();
  }

  /** Stops waiting for responses from a node whose link has closed. */
  peerDown(node: NodeId): void {
    this.#requests.fail('reset', ({ silent }) => silent.delete(node) && silent.size === 0);
  }

  /** Completes all pending requests with the responses received so far. */
  stop(): void {
    this.events.stop();
    this.mapBarrier.abandon();
    this.#requests.stop();
  }

  #buildResponse(
    request: Exclude<ChannelRequest, { ask: 'events' | 'deliver' }>,
  ): Omit<ChannelResponse, 'id'> {
    const { subscriptions } = this;
    switch (request.ask) {
      case 'counts':
        return {
          counts: request.names.map((name) => subscriptions.countSubscribers(request.of, name)),
          names: [],
        };
      case 'names':
        return { counts: [], names: subscriptions.names(request.of) };
    }
  }

  /** Sends the request to all other nodes before it returns. Resolves to the responses that arrive in time. Throws OVERLOADED. */
  #broadcast(request: ChannelRequest): Promise<readonly ChannelResponse[]> {
    const { self, known, membership } = this.#host;
    const others = (known.current?.nodes ?? []).filter(
      ({ id }) => id !== self && membership.isReachableOrBusy(id),
    );
    if (others.length === 0) return Promise.resolve([]);
    if (this.#requests.size >= LIMITS.maxChannelRequests)
      throw new QuoinError(
        'OVERLOADED',
        'too many channel messages are waiting for responses from other nodes',
      );
    const silent = new Set(others.map(({ id }) => id));
    return new Promise((resolve) => {
      this.#requests.start({ unsent: request, silent, responses: [], resolve }, RESPONSE_TIMEOUT_MS);
    });
  }

  /** Returns whether any response is awaited. */
  #sendToAll(id: number, pending: PendingRequest): boolean {
    const { unsent: request, silent } = pending;
    invariant(request !== undefined, 'a channel message is sent at most once');
    pending.unsent = undefined;
    const body = encode(numberedRequest, { id, request });
    for (const node of silent)
      if (!this.#send(node, MESSAGE.channelRequest, body) || this.#late.has(node)) silent.delete(node);
    this.#host.driver.schedule();
    return silent.size > 0;
  }

  /** Returns false if the message cannot be sent, or too much is already queued for the node. */
  #send(to: NodeId, kind: MessageKind, body: Buffer): boolean {
    const { peers } = this.#host;
    if (peers.queuedBytes(to) > LIMITS.maxPeerChannelBytes) return false;
    if (body.length > LIMITS.maxFrameBytes) return peers.sendLarge(to, kind, 0, [body]);
    return peers.sendMessage(to, kind, 0, body);
  }

  #take(from: NodeId, response: ChannelResponse): void {
    const request = this.#requests.find(response.id);
    if (request?.silent.delete(from) !== true) return;
    request.responses.push(response);
    if (request.silent.size === 0) this.#requests.take(response.id)?.resolve(request.responses);
  }
}
