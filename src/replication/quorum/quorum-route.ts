/**
 * Sends this node's requests to the eventual buckets of one group. Reads and writes of single keys use the quorum core, and reads
 * over many keys ask one replica (Dynamo, 2007, section 4.5: the request coordinator).
 *
 * Invariants:
 * - a request is completed exactly once, and always before the deadline of the core or of the queries;
 * - a request uses the replicas and the policy of the map in use when it starts, whichever map it was submitted under;
 * - a replica that is being filled after the loss of its disk answers no reads over many keys, neither its own nor those of other
 *   nodes;
 * - commands that read before they write are rejected, because concurrent writers would silently lose each other's changes.
 */

import { ERRORS } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { NodeLevel } from '../../base/node-level.js';
import { computeSlot } from '../../base/slots.js';
import type { CommandDefinition } from '../../commands/definition.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import { admitReply } from '../../keyspace/reply-admission.js';
import type { BucketDescription, QuorumPolicy } from '../../keyspace/types.js';
import type { Membership } from '../../peers/membership.js';
import type { NodeId } from '../../protocol/log-core.js';
import type {
  QuorumFailure,
  QuorumRead,
  QuorumRecord,
  QuorumWrite,
  ReplicaSet,
  WriteOutcome,
} from '../../protocol/quorum/types.js';
import { versionMs } from '../../protocol/time/hybrid-clock.js';
import {
  failedRead,
  failedWrite,
  getReadKey,
  type KeyWrite,
  replyToRead,
  replyToWrite,
  toBlindWrite,
  unsupportedCommandError,
} from '../../store/eventual/commands.js';
import { exceedsBound } from '../../store/expiry/retention.js';
import { translateTimes } from '../../store/expiry/times-of-day.js';
import { SLOT_MOVED } from '../../store/machine/roles.js';
import type { SlotLoads } from '../../store/slots/slot-loads.js';
import type { ClientClock } from '../client-clock.js';
import { type DiskSpaceStatus, needsDiskSpace } from '../disk-space-status.js';
import { combineReplies, ReplyCollector } from '../reply-collector.js';
import { type Completion, MAP_NOT_STORED, type QuorumChoice, type Request, type Route } from '../request.js';
import type { FirstContact } from './first-contact.js';
import type { QuorumReplica } from './quorum-replica.js';
import type { RegionRead, RemoteQueries, RemoteQuery } from './remote-queries.js';
import type { ReplicaSets, ServingReplicas } from './replica-sets.js';

const FLUSH_NOT_STORED = ErrorReply.of(
  'STARTING',
  'this node waits for its disk to store a flush of the bucket',
);

/** What a route needs of `EventualBuckets`, which owns it. */
interface RoutedBuckets {
  readonly isFilling: boolean;
  /** The epoch of the map in use. */
  readonly epoch: number;
  /** Whether the other replicas reject this node until its disk works again. */
  readonly missesReplicaChange: boolean;
  /** Cluster time. */
  readonly timeMs: number;
  /** Returns whether this bucket is open here, and not known to be dropped. */
  knows(bucketId: number): boolean;
  /** Returns the bucket as the map in use describes it. */
  getBucket(bucketId: number): BucketDescription | undefined;
  /** Returns the version of a flush that the records here do not reflect until its map is stored, or 0. */
  getUnstoredFlush(bucketId: number): number;
  /** Waits for a newer map. Returns false when none is expected. */
  postpone(retry: () => void, giveUp: () => void, isRejected?: boolean): boolean;
  /** Routes a request again that reached nodes which are no longer replicas of the key. */
  resubmit(request: Request, key: Buffer): void;
  /** Executes a read over many keys on this node's records of one part of a group. */
  serve(region: number, read: RegionRead): Reply;
}

/** The parts of a node's eventual buckets that a route uses. */
export interface QuorumRouteParts {
  readonly self: NodeId;
  readonly replica: Pick<QuorumReplica, 'submit' | 'beginSubmitted' | 'takesMutations'>;
  readonly queries: Pick<RemoteQueries, 'send'>;
  readonly loads: SlotLoads;
  readonly level: Pick<NodeLevel, 'inUse'>;
  readonly clientClock: Pick<ClientClock, 'behindClusterMs'>;
  readonly membership: Pick<Membership, 'reachable'>;
  readonly diskSpace: DiskSpaceStatus;
  readonly sets: Pick<ReplicaSets, 'at' | 'listServingReplicas'>;
  readonly buckets: RoutedBuckets;
  readonly firstContact: Pick<FirstContact, 'isOver' | 'hold'>;
}

class RoutedRead implements QuorumRead {
  readonly kind = 'read';
  readonly bucketId: number;
  readonly key: Buffer;
  readonly replicas: ReplicaSet;
  readonly r: number;
  readonly firstFound: boolean;
  readonly repair: boolean;
  readonly #request: Request;
  readonly #parts: QuorumRouteParts;

  constructor(
    request: Request,
    key: Buffer,
    parts: QuorumRouteParts,
    replicas: ReplicaSet,
    r: number,
    policy: QuorumPolicy,
  ) {
    this.bucketId = request.bucket.id;
    this.key = key;
    this.replicas = replicas;
    this.r = r;
    // A client that specifies r expects this number of responses to be compared.
    this.firstFound = policy.firstFound === true && request.quorum?.r === undefined;
    this.repair = policy.readRepair;
    this.#request = request;
    this.#parts = parts;
  }

  found(newest: QuorumRecord | undefined): void {
    // A replica, here or elsewhere, returns flushed records until it has stored the map with the flush.
    const flushedThrough = Math.max(
      this.#request.bucket.quorum?.flushedThrough ?? 0,
      this.#parts.buckets.getUnstoredFlush(this.bucketId),
    );
    const record = newest !== undefined && newest.version > flushedThrough ? newest : undefined;
    const { definition, args, completion } = this.#request;
    const reply = replyToRead(definition, args, record, this.#parts.buckets.timeMs, this.#parts.level.inUse);
    this.#parts.loads.noteRead(computeSlot(this.key), reply);
    completion.complete(admitReply(reply, false));
  }

  failed(reason: QuorumFailure): void {
    if (reason === 'moved') this.#parts.buckets.resubmit(this.#request, this.key);
    else this.#request.completion.complete(failedRead(reason));
  }
}

/**
 * The completion of a write that is retried after its replicas changed. Some former replicas may have accepted it, so it is never
 * reported as definitely failed.
 */
class AfterMove implements Completion {
  readonly #completion: Completion;
  /** Whether an earlier attempt has deleted a live key. */
  #hasDeleted = false;

  private constructor(completion: Completion) {
    this.#completion = completion;
  }

  static of(completion: Completion, hasDeleted: boolean): Completion {
    const afterMove = completion instanceof AfterMove ? completion : new AfterMove(completion);
    afterMove.#hasDeleted ||= hasDeleted;
    return afterMove;
  }

  complete(reply: Reply): void {
    const isUndone = reply instanceof ErrorReply && ERRORS[reply.code].definite;
    if (isUndone) this.#completion.complete(failedWrite('timeout'));
    else this.#completion.complete(this.#hasDeleted && reply === 0 ? 1 : reply);
  }
}

class RoutedWrite implements QuorumWrite {
  readonly kind = 'write';
  readonly bucketId: number;
  readonly key: Buffer;
  readonly value: Buffer;
  readonly expiresAtMs: number;
  readonly replicas: ReplicaSet;
  readonly w: number;
  readonly durable: boolean;
  readonly hinted: boolean;
  readonly version: number | undefined;
  readonly #request: Request;
  readonly #parts: QuorumRouteParts;

  constructor(
    request: Request,
    write: KeyWrite,
    parts: QuorumRouteParts,
    replicas: ReplicaSet,
    w: number,
    policy: QuorumPolicy,
  ) {
    this.bucketId = request.bucket.id;
    this.key = write.key;
    this.value = write.value;
    this.expiresAtMs = write.expiresAtMs;
    this.replicas = replicas;
    this.w = w;
    // The acknowledgement of a single replica may rest on its memory alone. With more replicas, the promise is that a crash loses nothing.
    this.durable = w > 1 || replicas.members.length === 1 || policy.durable === true;
    this.hinted = policy.hintedHandoff;
    this.version = request.session?.version;
    this.#request = request;
    this.#parts = parts;
  }

  written(outcome: WriteOutcome): void {
    const { definition, bucket, args, completion } = this.#request;
    if (outcome.ok) this.#parts.loads.noteWrite(computeSlot(this.key), args);
    if (!outcome.ok && outcome.reason === 'moved') {
      const afterMove = AfterMove.of(
        completion,
        definition.countsRemovals === true && outcome.existed === true,
      );
      this.#parts.buckets.resubmit({ ...this.#request, completion: afterMove }, this.key);
    } else if (outcome.ok || outcome.reason !== 'refused')
      completion.complete(replyToWrite(definition, outcome));
    // No replica has accepted the write. Replicas reject writes for which they lack memory, and writes to unknown buckets.
    else if (!this.#parts.buckets.knows(bucket.id)) completion.complete(dropped(this.#request));
    else if (bucket.retention === undefined) completion.complete(failedWrite('unreachable'));
    else completion.complete(replyToWrite(definition, outcome));
  }
}

/** A read over many keys, which asks one replica after the other until one answers. */
class RoutedQuery implements RemoteQuery {
  readonly bucketId: number;
  readonly definition: CommandDefinition;
  readonly args: readonly Buffer[];
  readonly slotsDigest: number;
  readonly #request: Request;
  readonly #parts: QuorumRouteParts;
  readonly #region: number;
  readonly #epoch: number;
  readonly #candidates: NodeId[];
  readonly #again: () => void;
  #isRejected = false;

  constructor(
    request: Request,
    parts: QuorumRouteParts,
    { region, slotsDigest, members }: ServingReplicas,
    again: () => void,
  ) {
    this.bucketId = request.bucket.id;
    this.definition = request.definition;
    this.args = request.args;
    this.#request = request;
    this.#parts = parts;
    this.#region = region;
    this.#epoch = parts.buckets.epoch;
    this.slotsDigest = slotsDigest;
    this.#candidates = members.filter(
      (member) => member !== parts.self && parts.membership.reachable(member),
    );
    this.#again = again;
  }

  readonly #giveUp = (): void => {
    this.#request.completion.complete(failedRead('unreachable'));
  };

  sendNext(): void {
    const next = this.#candidates.shift();
    // A frame has the sender's current epoch, so a replica could not tell that the region is one of an earlier map.
    if (this.#parts.buckets.epoch !== this.#epoch) this.#again();
    else if (next !== undefined) this.#parts.queries.send(next, this.#region, this);
    // Replicas with a newer map reject nodes that do not know it, so the read waits for that map.
    else if (!this.#parts.buckets.postpone(this.#again, this.#giveUp, this.#isRejected)) this.#giveUp();
  }

  onReply(reply: Reply | undefined): void {
    this.#isRejected ||= reply !== undefined;
    if (reply === undefined || isElsewhere(reply)) this.sendNext();
    else this.#request.completion.complete(reply);
  }
}

export class QuorumRoute implements Route {
  readonly #group: number;
  readonly #parts: QuorumRouteParts;

  constructor(group: number, parts: QuorumRouteParts) {
    this.#group = group;
    this.#parts = parts;
  }

  submit(request: Request): void {
    if (!this.#parts.firstContact.isOver && this.#holdForFirstContact(request)) return;
    const { definition, args } = request;
    const behindMs = this.#parts.clientClock.behindClusterMs(definition, args);
    this.submitTranslated(behindMs === 0 ? request : onClusterTime(request, behindMs));
  }

  #holdForFirstContact(request: Request): boolean {
    const { firstContact, buckets } = this.#parts;
    const { epoch } = buckets;
    return firstContact.hold(() => {
      // A newer map may have further groups, which only the router can ask.
      if (request.definition.scope === 'all-groups' && buckets.epoch !== epoch)
        request.completion.complete(SLOT_MOVED);
      else this.submit(request);
    });
  }

  /** Like `submit`, for a request whose absolute times are already in cluster time. */
  submitTranslated(submitted: Request): void {
    // The bucket's quorums or its TTL may have changed while the request waited.
    const bucket = this.#parts.buckets.getBucket(submitted.bucket.id) ?? submitted.bucket;
    const request = bucket === submitted.bucket ? submitted : withBucket(submitted, bucket);
    const { definition } = request;
    const policy = bucket.quorum;
    if (policy === undefined) {
      request.completion.complete(
        ErrorReply.of('INTERNAL', `bucket '${bucket.name}' is not one of quorum replication`),
      );
      return;
    }
    if (!this.#parts.buckets.knows(bucket.id)) {
      request.completion.complete(dropped(request));
      return;
    }
    switch (definition.inEventualBuckets) {
      case 'read':
        this.#read(request, policy);
        return;
      case 'write':
        this.#write(request, policy);
        return;
      case 'scan':
        this.#scan(request);
        return;
      default:
        request.completion.complete(unsupportedCommandError(definition, bucket));
    }
  }

  #read(request: Request, policy: QuorumPolicy): void {
    const { definition, args, completion } = request;
    const key = getReadKey(definition, args);
    if (key === undefined) {
      completion.complete(
        replyToRead(definition, args, undefined, this.#parts.buckets.timeMs, this.#parts.level.inUse),
      );
      return;
    }
    const replicas = this.#parts.sets.at(computeSlot(key), request.bucket.id);
    const r = chosen(request.quorum, 'r', policy.r, replicas);
    if (r > countReplicas(replicas)) refuseCount(request, 'r', replicas);
    else if (this.#parts.buckets.missesReplicaChange && (r > 1 || !replicas.includesSelf))
      completion.complete(MAP_NOT_STORED);
    else this.#parts.replica.submit(new RoutedRead(request, key, this.#parts, replicas, r, policy));
  }

  #write(request: Request, policy: QuorumPolicy): void {
    const { bucket, definition, args, completion } = request;
    const version = request.session?.version;
    // A repeated write must produce the same record, so it must also expire at the same time.
    const writtenAtMs = version === undefined ? this.#parts.buckets.timeMs : versionMs(version);
    const write = toBlindWrite(definition, args, bucket, writtenAtMs, this.#parts.level.inUse);
    if (write instanceof ErrorReply) {
      completion.complete(write);
      return;
    }
    if (exceedsBound(bucket.retention, write.key.length + write.value.length)) {
      completion.complete(failedWrite('refused'));
      return;
    }
    if (!this.#parts.replica.takesMutations) {
      completion.complete(ErrorReply.of('OVERLOADED', 'too much data is waiting to be written to disk'));
      return;
    }
    const replicas = this.#parts.sets.at(computeSlot(write.key), bucket.id);
    const w = chosen(request.quorum, 'w', policy.w, replicas);
    if (w > countReplicas(replicas)) refuseCount(request, 'w', replicas);
    else if (this.#parts.buckets.missesReplicaChange) completion.complete(MAP_NOT_STORED);
    else if (!this.#hasFreeSpace(definition, replicas, w))
      completion.complete(
        ErrorReply.of('NO_DISK_SPACE', "the disks of too many of the key's replicas are full"),
      );
    else this.#parts.replica.submit(new RoutedWrite(request, write, this.#parts, replicas, w, policy));
  }

  /**
   * Returns whether enough replicas have disk space. If this node is a replica it must have space itself, because it writes to
   * its own disk first.
   */
  #hasFreeSpace(definition: CommandDefinition, { members, includesSelf }: ReplicaSet, w: number): boolean {
    const { diskSpace, self } = this.#parts;
    if (!diskSpace.isLowAnywhere || !needsDiskSpace(definition)) return true;
    if (includesSelf && !diskSpace.hasFreeSpace(self)) return false;
    return members.filter((member) => diskSpace.hasFreeSpace(member)).length >= w;
  }

  #scan(request: Request): void {
    const { bucket, definition, args, completion } = request;
    const keyHash = definition.scope === 'cursor' ? (definition.cursorKeyHash?.(args) ?? 0) : undefined;
    const parts = this.#parts.sets.listServingReplicas(this.#group, bucket.id, keyHash);
    if (parts.length === 1) {
      this.#queryRegion(request, parts[0]!);
      return;
    }
    // A merged reply may be null, for example that of RANDOMKEY when there are no keys.
    const merge = (all: readonly Reply[]): Reply =>
      definition.merge === undefined ? all : definition.merge(all, args);
    if (parts.length === 0) {
      completion.complete(merge([]));
      return;
    }
    const collector = new ReplyCollector(parts.length, (replies) =>
      completion.complete(combineReplies(definition, replies, merge)),
    );
    for (const [position, part] of parts.entries())
      this.#queryRegion({ ...request, completion: collector.part(position) }, part);
  }

  #queryRegion(request: Request, serving: ServingReplicas): void {
    const { bucket, definition, completion } = request;
    const { self, buckets } = this.#parts;
    // All groups must be asked with the same map. Otherwise keys that move between groups are counted twice, or not at all.
    const again =
      definition.scope === 'cursor'
        ? () => this.submitTranslated(request)
        : () => completion.complete(SLOT_MOVED);
    if (buckets.getUnstoredFlush(bucket.id) > 0) {
      const giveUp = (): void => completion.complete(FLUSH_NOT_STORED);
      if (!buckets.postpone(again, giveUp)) giveUp();
      return;
    }
    const query = new RoutedQuery(request, this.#parts, serving, again);
    if (serving.members.includes(self) && !buckets.isFilling) {
      // The read must see earlier writes of the same client.
      this.#parts.replica.beginSubmitted();
      query.onReply(buckets.serve(serving.region, query));
    } else query.sendNext();
  }
}

function withBucket(request: Request, bucket: BucketDescription): Request {
  // Replicas may have the first attempt, and would reject another expiry under the same version.
  const keepsTtl = request.completion instanceof AfterMove && request.session?.version !== undefined;
  return { ...request, bucket: keepsTtl ? { ...bucket, ttlMs: request.bucket.ttlMs } : bucket };
}

function onClusterTime(request: Request, behindMs: number): Request {
  const translated = translateTimes(request.definition, request.args, behindMs);
  if (translated === undefined) return request;
  const { definition, args, restore } = translated;
  const { completion } = request;
  return {
    ...request,
    definition,
    args,
    completion:
      restore === undefined ? completion : { complete: (reply) => completion.complete(restore(reply)) },
  };
}

/** Returns whether the replica could not answer, while another one may. */
function isElsewhere(reply: Reply): boolean {
  return reply instanceof ErrorReply && reply.code === 'STARTING';
}

function dropped({ bucket }: Request): ErrorReply {
  return ErrorReply.of('UNKNOWN_BUCKET', `bucket '${bucket.name}' was dropped`);
}

/** Returns the number of replicas that a key has once any change in progress has ended. */
function countReplicas({ parts, members }: ReplicaSet): number {
  return parts?.[0]?.size ?? members.length;
}

/** Returns the quorum that the request chose, or else the bucket's, capped at the number of replicas. */
function chosen(
  choice: QuorumChoice | undefined,
  name: 'r' | 'w',
  ofBucket: number,
  replicas: ReplicaSet,
): number {
  return choice?.[name] ?? Math.min(ofBucket, countReplicas(replicas));
}

function refuseCount(request: Request, name: 'r' | 'w', replicas: ReplicaSet): void {
  const { name: bucket } = request.bucket;
  request.completion.complete(
    ErrorReply.of(
      'WRONG_ARGUMENTS',
      `${name} must be at most ${Math.min(countReplicas(replicas), LIMITS.maxReplicas)}, the number of replicas of bucket '${bucket}'`,
    ),
  );
}
