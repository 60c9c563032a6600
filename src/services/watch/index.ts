/**
 * Watches of this node's clients on the changes of linearizable buckets. Groups keep the changes (`store/feed`), any member
 * serves them (`feed-source.ts`), and the client's node merges those of all groups (`feed-follower.ts`).
 */
import { decode, encode } from '../../base/encoding/codec.js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { NodeLevel } from '../../base/node-level.js';
import { keyHashToSlot } from '../../base/slots.js';
import type { KnownMap } from '../../cluster/known-map.js';
import type { Clock } from '../../env/env.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import { createProcessIds, PeerRequests } from '../../peers/peer-requests.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { Driver, IterationParticipant } from '../../replication/driver.js';
import type { ReplicatedLogs } from '../../replication/log/replicated-logs.js';
import type { MessageReceiver } from '../../replication/runtime.js';
import {
  decodeFeedResponse,
  encodeFeedResponse,
  type FeedRequest,
  type FeedResponse,
  feedRequest,
} from './feed-codec.js';
import type { FollowedGroups } from './feed-follower.js';
import { FeedSource, toRejection } from './feed-source.js';
import { PositionCodec } from './position.js';
import type { Watch } from './watch.js';
import { WatchedBucket } from './watched-bucket.js';

/** How often all members of the groups are asked to keep the histories of watched buckets. */
const KEEP_EVERY_MS = 10_000;
/** How long a bucket without watchers is still followed, since clients poll repeatedly. */
const LINGER_MS = 5000;
/** A response that has not arrived by then is no longer expected. One with a large value may take long. */
const RESPONSE_TTL_MS = 60_000;

export interface WatchesHost {
  readonly clock: Clock;
  readonly self: NodeId;
  readonly peers: PeerHub;
  readonly driver: Driver;
  readonly known: KnownMap;
  readonly logs: ReplicatedLogs;
  readonly level: NodeLevel;
}

interface PendingRequest {
  readonly onResponse: (response: FeedResponse) => void;
  readonly send: (number: number) => boolean;
}

/** Throws NOT_SUPPORTED for an eventual bucket. */
export function checkWatchable(bucket: BucketDescription): void {
  if (getReplication(bucket).linearizable) return;
  throw new QuoinError(
    'NOT_SUPPORTED',
    `bucket '${bucket.name}' cannot be watched: it is eventual, so its changes have no order`,
    { remedy: 'Watch a bucket of raft, mencius or primary replication.' },
  );
}

/** The groups of the cluster for the follower of one bucket. */
class BucketGroups implements FollowedGroups {
  readonly #watches: Watches;
  readonly #bucket: BucketDescription;

  constructor(watches: Watches, bucket: BucketDescription) {
    this.#watches = watches;
    this.#bucket = bucket;
  }

  get nowMs(): number {
    return this.#watches.host.clock.monotonicMs();
  }

  groups(): readonly number[] {
    const { groups = [] } = this.#watches.host.known.current ?? {};
    return groups.flatMap(({ id }) => (id === 0 ? [] : [id]));
  }

  get nextGroup(): number | undefined {
    const map = this.#watches.host.known.current;
    // A store that once had more shards reuses their ids for new ones.
    if (map === undefined || map.shardCounts !== undefined) return undefined;
    return Math.max(map.arrangement?.nextGroup ?? 0, ...map.groups.map(({ id }) => id + 1));
  }

  countMembers(group: number): number {
    return this.#watches.host.known.current?.groups.find(({ id }) => id === group)?.members.length ?? 0;
  }

  getOwnerGroup(keyHash: number): number {
    return this.#watches.host.known.current?.slotOwners[keyHashToSlot(keyHash)] ?? 0;
  }

  listMembers(group: number): readonly NodeId[] {
    const { known, logs, peers, self } = this.#watches.host;
    const leader = logs.getLeader(group, this.#bucket);
    const members = known.current?.groups.find(({ id }) => id === group)?.members ?? [];
    const others = members.filter((node) => node !== leader && (node === self || peers.connected(node)));
    return leader === undefined || (leader !== self && !peers.connected(leader))
      ? others
      : [leader, ...others];
  }

  sendRequest(
    node: NodeId,
    group: number,
    request: Omit<FeedRequest, 'bucketId' | 'number'>,
    onResponse: (response: FeedResponse, isMapStale: boolean) => void,
  ): number {
    const { known, peers } = this.#watches.host;
    const pending = { ...request, bucketId: this.#bucket.id };
    return this.#watches.sendRequest(node, this.#getLogNumber(group), pending, (response) =>
      onResponse(response, peers.getEpoch(node) > (known.current?.epoch ?? 0)),
    );
  }

  #getLogNumber(group: number): number {
    return this.#watches.host.logs.getLogNumber(group, this.#bucket.replication);
  }

  /** Tells all members to keep the bucket's history, since any of them may be queried next. */
  keep(): void {
    const request = {
      after: undefined,
      recordsFrom: undefined,
      waitMs: 0,
      wantsSync: false,
      replaces: 0,
      bucketId: this.#bucket.id,
    };
    for (const group of this.groups())
      for (const node of this.listMembers(group))
        this.#watches.sendRequest(node, this.#getLogNumber(group), request);
  }
}

export class Watches implements MessageReceiver, IterationParticipant {
  readonly messageKinds = [MESSAGE.changesRequest, MESSAGE.changesReply];
  readonly host: WatchesHost;
  readonly #source: FeedSource;
  /** By bucket id. */
  readonly #buckets = new Map<number, { readonly bucket: WatchedBucket; readonly groups: BucketGroups }>();
  readonly #requests: PeerRequests<PendingRequest>;
  readonly #nextId: () => number;
  #nextKeepMs = 0;

  constructor(host: WatchesHost) {
    this.host = host;
    this.#nextId = createProcessIds(host.peers.boot);
    // Failures are not reported, because a follower that gets no response asks another member.
    this.#requests = new PeerRequests({
      clock: host.clock,
      nextId: this.#nextId,
      send: (number, { send }) => send(number),
    });
    this.#source = new FeedSource(host.logs, host.clock);
    host.driver.addParticipant(this);
  }

  /** See `DataApi.watch`. */
  open(bucket: BucketDescription, prefix: Buffer, after: string | undefined, onEvents: () => void): Watch {
    checkWatchable(bucket);
    let count = 0;
    for (const watched of this.#buckets.values()) count += watched.bucket.count;
    if (count >= LIMITS.maxWatchers) throw new QuoinError('OVERLOADED', 'the node has too many watchers');
    return this.#watched(bucket).open(prefix.toString('latin1'), after, onEvents);
  }

  #watched(description: BucketDescription): WatchedBucket {
    const { known, clock } = this.host;
    const existing = this.#buckets.get(description.id);
    if (existing !== undefined) return existing.bucket;
    const groups = new BucketGroups(this, description);
    const texts = new PositionCodec(known.current?.clusterId ?? '', description.id);
    groups.keep();
    const bucket = new WatchedBucket(groups, texts, clock);
    this.#buckets.set(description.id, { bucket, groups });
    return bucket;
  }

  /** Sends a request and returns its number. Without `onResponse`, the member only keeps the history. */
  sendRequest(
    node: NodeId,
    logNumber: number,
    request: Omit<FeedRequest, 'number'>,
    onResponse?: (response: FeedResponse) => void,
  ): number {
    const { self, clock, peers, driver } = this.host;
    if (node === self) {
      const number = onResponse === undefined ? 0 : this.#nextId();
      this.#source.handleRequest(self, logNumber, { ...request, number }, clock.monotonicMs(), (response) =>
        clock.defer(() => onResponse?.(response)),
      );
      return number;
    }
    const send = (number: number): boolean =>
      peers.sendMessage(node, MESSAGE.changesRequest, logNumber, encode(feedRequest, { ...request, number }));
    this.#requests.take(request.replaces);
    driver.schedule();
    if (onResponse !== undefined)
      return this.#requests.start({ send, onResponse }, request.waitMs + RESPONSE_TTL_MS, node);
    send(0);
    return 0;
  }

  receive(from: NodeId, kind: MessageKind, logNumber: number, body: Buffer): void {
    const { clock, peers, driver, level } = this.host;
    if (kind === MESSAGE.changesReply) {
      const response = decodeFeedResponse(body);
      this.#requests.take(response.number, from)?.onResponse(response);
      return;
    }
    this.#source.handleRequest(
      from,
      logNumber,
      decode(feedRequest, body),
      clock.monotonicMs(),
      (response) => {
        // Changes must leave space in the send queue for log replication messages.
        const isQueueFull = peers.queuedBytes(from) > LIMITS.maxPeerResponseBytes;
        const bytes = encodeFeedResponse(
          isQueueFull ? toRejection(response.number, 'refused') : response,
          level.inUse,
        );
        if (bytes.length > LIMITS.maxFrameBytes)
          peers.sendLarge(from, MESSAGE.changesReply, logNumber, [bytes]);
        else peers.sendMessage(from, MESSAGE.changesReply, logNumber, bytes);
        driver.schedule();
      },
    );
  }

  beginIteration(): void {
    if (!this.#source.hasNewReplicas) return;
    this.#source.prepareReplicas(
      this.host.known.current?.logs?.some(({ began }) => began !== undefined) === true,
    );
  }

  endIteration(): void {
    this.#source.respondToChanged();
  }

  get isAtRest(): boolean {
    for (const { bucket } of this.#buckets.values()) if (!bucket.isAtRest) return false;
    return true;
  }

  tick(nowMs: number): void {
    this.#source.tick(nowMs);
    this.#requests.tick(nowMs);
    const isKeepDue = nowMs >= this.#nextKeepMs;
    if (isKeepDue) this.#nextKeepMs = nowMs + KEEP_EVERY_MS;
    for (const [id, { bucket, groups }] of this.#buckets) {
      const isDropped = !this.host.known.bucketsById.has(id);
      if (isDropped) bucket.fail(new QuoinError('UNKNOWN_BUCKET', 'the bucket was dropped'));
      if (bucket.count === 0 && (isDropped || nowMs - bucket.leftAtMs >= LINGER_MS)) {
        bucket.close();
        this.#buckets.delete(id);
        continue;
      }
      if (isKeepDue) groups.keep();
      bucket.tick();
    }
  }

  stop(): void {
    for (const { bucket } of this.#buckets.values())
      bucket.fail(new QuoinError('SHUTTING_DOWN', 'the node is stopping'));
    this.#buckets.clear();
  }
}
