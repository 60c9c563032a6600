/**
 * Routes reads that may be older than the leader's state, on a node without a replica of their group. They go to the group's
 * members round-robin. A node with a replica answers them itself (`log-route.ts`).
 *
 * Invariants:
 * - a member measures staleness from the moment when it is asked, which is after the client's request, so no reply is older than
 *   allowed;
 * - each read is completed once. A read that a member rejects, or that may be lost with its link, goes to the next member, and
 *   finally to the group's leader. Late replies of earlier members are ignored.
 *
 *   request = maxStalenessMs f64 (infinite: any state will do) | a forwarded request (`forwarding.ts`)
 */

import { ByteReader } from '../../../base/encoding/bytes.js';
import { invariant } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { GroupDescription } from '../../../cluster/map.js';
import { mayUseReserve } from '../../../commands/internal/scripts/implicit-read.js';
import { admitReply } from '../../../keyspace/reply-admission.js';
import { MESSAGE } from '../../../peers/frame.js';
import { countIdsFrom, PeerRequests } from '../../../peers/peer-requests.js';
import type { NodeId } from '../../../protocol/log-core.js';
import { isBounded } from '../../../store/expiry/retention.js';
import { completeRequest, type Request, type Route } from '../../request.js';
import type { LocalGroups } from '../local-groups.js';
import { ForwardGate } from './forward-gate.js';
import {
  decodeForwardedReply,
  encodeForwardedRequest,
  RemoteRequest,
  type RemoteRequestHost,
} from './forwarding.js';
import { PeerRoutes } from './route-session.js';

/** A read goes to the leader if the member has not started to reply within this time: it may hang, or may be waiting for a leader. */
const MEMBER_TIMEOUT_MS = 1000;

/** The parts of the protocol's logs that these reads use. */
export interface ReadGroups extends LocalGroups {
  readonly routes: ReadonlyMap<number, Route>;
  /** Returns the number of this protocol's log for a group. */
  getLogNumber(group: number): number;
}

interface Readers {
  /** Members with data, except this node. */
  readonly members: readonly NodeId[];
  /** Number of reads that were sent to them. */
  count: number;
}

interface RemoteRead {
  readonly group: number;
  readonly request: Request;
  readonly maxStalenessMs: number;
}

interface SentRead extends RemoteRead {
  /** Members that were asked. The last one currently has the read. */
  readonly members: readonly NodeId[];
}

/** Returns undefined when only the leader may answer the read. */
function getMaxStaleness({ consistency, definition, ordered, bucket }: Request): number | undefined {
  // Only the leader sees every use of a bucket with limits. A key that is read elsewhere would seem idle.
  if (definition.isWrite || ordered || isBounded(bucket.retention)) return undefined;
  if (consistency === 'stale') return Number.POSITIVE_INFINITY;
  return typeof consistency === 'object' ? consistency.maxStalenessMs : undefined;
}

export class ReplicaReads {
  readonly #groups: ReadGroups;
  readonly #host: ReadGroups['host'];
  /** The context for serving reads that other nodes send here. */
  readonly #remoteHost: RemoteRequestHost;
  /** Members by group. */
  #readers = new Map<number, Readers>();
  readonly #unreachable = new Set<NodeId>();
  readonly #inFlight: PeerRequests<SentRead>;

  constructor(groups: ReadGroups) {
    const { host } = groups;
    this.#groups = groups;
    this.#host = host;
    this.#inFlight = new PeerRequests({
      clock: host.env.clock,
      // Replies name the process that they are meant for (`forwarding.ts`).
      nextId: countIdsFrom(1),
      send: (number, read) => this.#write(number, read),
      onFailure: (read, failure) => {
        if (failure === 'reset') this.#sendOn(read);
        // The caller of `#send` takes care of a read that was not sent.
        else if (failure !== 'unsent') this.#giveToLeader(read);
      },
    });
    this.#remoteHost = {
      peers: host.peers,
      replyKind: MESSAGE.replicaReplies,
      gate: new ForwardGate(),
      routes: new PeerRoutes(),
    };
  }

  get isIdle(): boolean {
    return this.#inFlight.size === 0;
  }

  /** Sends a read to a member of the group. Returns false when this node's replica or the leader has to answer it. */
  trySend(group: number, request: Request): boolean {
    const maxStalenessMs = getMaxStaleness(request);
    if (maxStalenessMs === undefined || this.#groups.member(group) !== undefined) return false;
    return this.#send({ group, request, maxStalenessMs }, []);
  }

  /** Returns false if no member other than those in `inFlight` can take the read now. */
  #send({ group, request, maxStalenessMs }: RemoteRead, inFlight: readonly NodeId[]): boolean {
    if (this.#inFlight.size >= LIMITS.maxReplicaReads) return false;
    const member = this.#pickNextMember(group, inFlight);
    if (member === undefined) return false;
    const read = { group, request, maxStalenessMs, members: [...inFlight, member] };
    const number = this.#inFlight.start(read, MEMBER_TIMEOUT_MS, member);
    return this.#inFlight.find(number) !== undefined;
  }

  #write(number: number, { group, request, maxStalenessMs, members }: SentRead): boolean {
    invariant(
      !request.definition.isWrite && !request.ordered,
      'only reads without an order bypass the route',
    );
    const host = this.#host;
    const member = members.at(-1)!;
    const writer = host.peers.beginMessage(member, MESSAGE.replicaReads, this.#groups.getLogNumber(group));
    if (writer === undefined) return false;
    writer.f64(maxStalenessMs);
    encodeForwardedRequest(writer, {
      sequence: number,
      // Reads have no order, so none waits for an earlier one.
      acknowledgedBelow: number,
      clientBehindMs: host.clientClock.behindClusterMs(request.definition, request.args),
      throughLog: false,
      session: undefined,
      slotsTag: request.slotsTag,
      bucketId: request.bucket.id,
      definition: request.definition,
      args: request.args,
    });
    if (!host.peers.endMessage(member, false)) return false;
    this.#groups.requestsForwarded++;
    host.driver.schedule();
    return true;
  }

  #pickNextMember(group: number, inFlight: readonly NodeId[]): NodeId | undefined {
    const readers = this.#readers.get(group);
    if (readers === undefined) return undefined;
    const members = readers.members.filter(
      (member) =>
        !inFlight.includes(member) && !this.#unreachable.has(member) && this.#host.peers.connected(member),
    );
    return members[readers.count++ % members.length];
  }

  /** Handles a member's reply to a read, or its rejection. */
  handleReply(body: Buffer): void {
    const response = decodeForwardedReply(body, this.#host.peers.boot);
    if (response === undefined) return;
    if (response.backlogBytes !== undefined) {
      // A large reply is being transferred. If the leader were asked too, it would be sent twice.
      this.#inFlight.extendDeadline(
        response.sequence,
        Math.floor(response.backlogBytes / LIMITS.slowestBytesPerMs),
      );
      return;
    }
    const read = this.#inFlight.take(response.sequence);
    if (read === undefined) return;
    if (response.rejection === undefined)
      completeRequest(
        read.request,
        admitReply(response.reply, false, mayUseReserve(read.request.definition, read.request.args)),
      );
    else this.#sendOn(read);
  }

  /** Sends the read to a member that was not asked yet, or else to the leader. */
  #sendOn(read: SentRead): void {
    if (!this.#send(read, read.members)) this.#giveToLeader(read);
  }

  #giveToLeader({ group, request }: SentRead): void {
    this.#groups.routes.get(group)?.submit({ ...request, consistency: 'linearizable' });
  }

  /** Handles a read request from another node to this node's replica. */
  serve(from: NodeId, group: number, body: Buffer): void {
    const reader = new ByteReader(body);
    const maxStalenessMs = reader.f64();
    const encodedRequest = reader.raw(reader.remainingBytes);
    const request = new RemoteRequest(
      this.#remoteHost,
      from,
      this.#groups.getLogNumber(group),
      encodedRequest,
    );
    const replica = this.#groups.member(group);
    if (replica === undefined || request.throughLog) request.refuse('not-leader');
    else if (maxStalenessMs === Number.POSITIVE_INFINITY) replica.reads.readStale(request);
    else replica.reads.readRecent(request, maxStalenessMs);
    this.#host.driver.schedule();
  }

  tick(nowMs: number): void {
    this.#inFlight.tick(nowMs);
  }

  setReachable(node: NodeId, isReachable: boolean): void {
    if (isReachable) this.#unreachable.delete(node);
    else {
      this.#unreachable.add(node);
      this.lost(node);
    }
  }

  /** Called when messages to this node may be lost. */
  lost(node: NodeId): void {
    this.#inFlight.peerReset(node);
  }

  /** Updates the members, because groups may have changed or disappeared. */
  follow(groups: readonly GroupDescription[]): void {
    const { self } = this.#host;
    const before = this.#readers;
    this.#readers = new Map(
      groups.map(({ id, members }) => [
        id,
        { members: members.filter((node) => node !== self), count: before.get(id)?.count ?? 0 },
      ]),
    );
    const isLeft = ({ group, members }: SentRead): boolean =>
      this.#readers.get(group)?.members.includes(members.at(-1)!) !== true;
    this.#inFlight.fail('reset', isLeft);
  }

  /** Passes all unanswered reads to the leaders. */
  stop(): void {
    this.#inFlight.stop();
  }
}
