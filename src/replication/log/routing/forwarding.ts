/**
 * Requests between nodes: a node that does not lead a group forwards its requests to the leader.
 *
 *   request = routeSequence | acknowledgedBelow | flags u8 | [session text | sequence | acknowledgedBelow] | [slotsTag u32]
 *             | [clientBehindMs f64] | [predecessor] | [followedTerm] | bucketId | commandId | argc | args
 *   reply   = bootTag u32 | routeSequence | status u8 | [logNumber | term | index | offset] | [reply, or backlogBytes]
 *
 * Integers are varints. Without a session of the client, the request belongs to the session of the sending process and this group
 * (`route-session.ts`), and the route sequence is the sequence number in that session.
 *
 * Invariant: only the process that sent a request accepts its reply. A new process of the same node counts its requests from 1
 * again, and the replying node may not know of it yet. So every reply names the process for which it is intended (`bootTag`).
 */

import { ByteReader, ByteWriter, DecodeError } from '../../../base/encoding/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import type { CommandDefinition } from '../../../commands/definition.js';
import { commandById } from '../../../commands/registry.js';
import type { Reply } from '../../../keyspace/reply.js';
import { encodeInParts, readCompactReply, writeReply } from '../../../keyspace/reply-codec.js';
import { ANSWER_TOO_LARGE, isLongerThan } from '../../../keyspace/reply-parts.js';
import type { RequestId } from '../../../keyspace/types.js';
import type { MessageKind } from '../../../peers/frame.js';
import type { PeerHub } from '../../../peers/peer-hub.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { ReadPosition } from '../../read-position.js';
import type { PendingRequest, Rejection } from '../replica/pending.js';
import type { ForwardGate } from './forward-gate.js';
import type { ExpectedRequests } from './predecessors.js';
import type { PeerRoutes } from './route-session.js';

const FLAG_THROUGH_LOG = 1;
const FLAG_OWN_SESSION = 2;
/** The sender can decode replies that refer back to a previous string. */
const FLAG_KNOWS_REPEATS = 4;
const FLAG_SLOTS_TAG = 8;
const FLAG_OTHER_CLOCK = 16;
/** The read comes with the term in which its sender follows the receiver. @level 3 */
const FLAG_FOLLOWED_TERM = 32;
/** The request must not be taken before another one. @level 3 */
const FLAG_PREDECESSOR = 64;

/** The status code of each rejection. Codes are only ever added; 0 is a normal reply. */
const STATUS_BY_REJECTION: Readonly<Record<Rejection, number>> = {
  'not-leader': 1,
  'leadership-lost': 2,
  behind: 3,
  overloaded: 4,
  moved: 5,
  missing: 6,
  'no-room': 7,
  'no-replicas': 8,
};
/** The status of an interim reply: the final one has to wait until a number of bytes has been written or sent. */
const STATUS_WAITS = 9;
/** The status of a read's reply that begins with its position. @level 4 */
const STATUS_READ = 10;
const REJECTION_BY_STATUS: readonly (Rejection | undefined)[] = [
  undefined,
  'not-leader',
  'leadership-lost',
  'behind',
  'overloaded',
  'moved',
  'missing',
  'no-room',
  'no-replicas',
];

export interface ForwardedRequest {
  readonly sequence: number;
  readonly acknowledgedBelow: number;
  /** See `PendingRequest.clientBehindMs`. */
  readonly clientBehindMs: number;
  readonly throughLog: boolean;
  readonly session: RequestId | undefined;
  readonly slotsTag?: number | undefined;
  /** The sequence number of the predecessor (`predecessors.ts`), or 0. @level 3 */
  readonly predecessor?: number;
  /** See `PendingRequest.followedTerm`. @level 3 */
  readonly followedTerm?: number | undefined;
  readonly bucketId: number;
  readonly definition: CommandDefinition;
  readonly args: readonly Buffer[];
}

export function encodeForwardedRequest(writer: ByteWriter, request: ForwardedRequest): void {
  const { session, slotsTag, clientBehindMs, predecessor = 0, followedTerm, args } = request;
  writer.varint(request.sequence);
  writer.varint(request.acknowledgedBelow);
  writer.u8(
    FLAG_KNOWS_REPEATS |
      (request.throughLog ? FLAG_THROUGH_LOG : 0) |
      (session === undefined ? 0 : FLAG_OWN_SESSION) |
      (slotsTag === undefined ? 0 : FLAG_SLOTS_TAG) |
      (clientBehindMs === 0 ? 0 : FLAG_OTHER_CLOCK) |
      (followedTerm === undefined ? 0 : FLAG_FOLLOWED_TERM) |
      (predecessor === 0 ? 0 : FLAG_PREDECESSOR),
  );
  if (session !== undefined) {
    writer.string(session.session);
    writer.varint(session.sequence);
    writer.varint(session.acknowledgedBelow);
  }
  if (slotsTag !== undefined) writer.u32(slotsTag);
  if (clientBehindMs !== 0) writer.f64(clientBehindMs);
  if (predecessor !== 0) writer.varint(predecessor);
  if (followedTerm !== undefined) writer.varint(followedTerm);
  writer.varint(request.bucketId);
  writer.varint(request.definition.id);
  writer.varint(args.length);
  for (let i = 0; i < args.length; i++) writer.bytes(args[i]!);
}

/** Distinguishes the processes of one node by the first four bytes of their random ids. */
function toBootTag(boot: string): number {
  return Number.parseInt(boot.slice(0, 8), 16) || 0;
}

/** The log supports only sessions of this form. */
function readSession(reader: ByteReader): string {
  const session = reader.string();
  if (!/^[0-9a-f]{16}$/.test(session)) throw new DecodeError('a session is 16 lower-case hex digits');
  return session;
}

/** State that all requests from peers share. */
export interface RemoteRequestHost {
  readonly peers: PeerHub;
  /** The message kind for replies. */
  readonly replyKind: MessageKind;
  readonly gate: ForwardGate;
  readonly routes: PeerRoutes;
}

/** A request from a peer, which is held until it is answered or rejected. The reply is sent with the next frame. */
export class RemoteRequest implements PendingRequest {
  readonly definition: CommandDefinition;
  readonly bucketId: number;
  readonly args: readonly Buffer[];
  readonly requestId: RequestId;
  readonly throughLog: boolean;
  readonly slotsTag: number | undefined;
  readonly clientBehindMs: number;
  readonly sender: NodeId;
  readonly followedTerm: number | undefined;
  readonly #peers: PeerHub;
  readonly #replyKind: MessageKind;
  readonly #boot: string;
  readonly #logNumber: number;
  readonly #sequence: number;
  readonly #gate: ForwardGate;
  readonly #expected: ExpectedRequests;
  readonly #predecessor: number;
  /** The route's count of rejections when this request arrived. */
  readonly #rejectionsBefore: number;
  readonly #knowsRepeats: boolean;
  /** False if the request follows one that was rejected, and so must be rejected too. */
  readonly isAdmitted: boolean;
  /** Whether the request would overtake its predecessor. */
  readonly isEarly: boolean;
  /**
   * Whether a read or a large request that is still in progress here has arrived again, because its sender cannot know what was
   * lost. The reply to the first copy is enough. A second copy would need as much memory again, or as much time while writes wait.
   */
  readonly isRepeat: boolean;
  /** This is undefined for a small request that takes the log. */
  readonly #inProgress: Set<number> | undefined;

  constructor(host: RemoteRequestHost, from: NodeId, logNumber: number, body: Buffer) {
    const { peers, replyKind, gate, routes } = host;
    const reader = new ByteReader(body);
    this.#peers = peers;
    this.#replyKind = replyKind;
    this.#gate = gate;
    this.sender = from;
    this.#boot = peers.getBootId(from);
    this.#logNumber = logNumber;
    this.#sequence = reader.varint();
    const acknowledgedBelow = reader.varint();
    const flags = reader.u8();
    this.#knowsRepeats = (flags & FLAG_KNOWS_REPEATS) !== 0;
    const { session, expected, inProgress } = routes.get(from, this.#boot, logNumber);
    this.#expected = expected;
    this.requestId =
      (flags & FLAG_OWN_SESSION) === 0
        ? { session, sequence: this.#sequence, acknowledgedBelow }
        : { session: readSession(reader), sequence: reader.varint(), acknowledgedBelow: reader.varint() };
    this.slotsTag = (flags & FLAG_SLOTS_TAG) === 0 ? undefined : reader.u32();
    this.clientBehindMs = (flags & FLAG_OTHER_CLOCK) === 0 ? 0 : reader.f64();
    const predecessor = (flags & FLAG_PREDECESSOR) === 0 ? 0 : reader.varint();
    this.followedTerm = (flags & FLAG_FOLLOWED_TERM) === 0 ? undefined : reader.varint();
    this.bucketId = reader.varint();
    const definition = commandById(reader.varint());
    if (definition === undefined) throw new DecodeError('a forwarded command is unknown here');
    this.definition = definition;
    this.throughLog = (flags & FLAG_THROUGH_LOG) !== 0 || definition.isWrite;
    const count = reader.varint();
    if (count > reader.remainingBytes) throw new DecodeError('more arguments than bytes');
    const args: Buffer[] = [];
    for (let i = 0; i < count; i++) args.push(reader.bytes());
    this.args = args;
    this.#inProgress = !this.throughLog || body.length > LIMITS.maxFrameBytes ? inProgress : undefined;
    this.isRepeat = this.#inProgress?.has(this.#sequence) === true;
    this.#inProgress?.add(this.#sequence);
    expected.noteArrived(this.#sequence, acknowledgedBelow);
    this.#predecessor = predecessor;
    this.#rejectionsBefore = expected.rejectionCount;
    this.isEarly = predecessor !== 0 && !this.isRepeat && expected.has(predecessor);
    this.isAdmitted =
      this.isRepeat || gate.admits(from, this.#boot, logNumber, this.#sequence, acknowledgedBelow);
  }

  get isOvertaking(): boolean {
    return this.#expected.wasRejectedSince(this.#predecessor, this.#rejectionsBefore);
  }

  noteNotLogged(): void {
    // If the final rejection or the error is lost, the write comes again.
    if (this.definition.isWrite) this.#expected.noteRejected(this.#sequence);
  }

  respond(reply: Reply, position?: ReadPosition): void {
    this.#inProgress?.delete(this.#sequence);
    // A long reply to a read is not added to a full queue: if the queue dropped it, the read would be retried and the queue would
    // grow further. Short replies are always accepted.
    if (
      !this.definition.isWrite &&
      this.#peers.queuedBytes(this.sender) > LIMITS.maxPeerResponseBytes &&
      isLongerThan(reply, LIMITS.maxShortResponseBytes)
    ) {
      this.refuse('overloaded');
      return;
    }
    if (isLongerThan(reply, LIMITS.maxFrameBytes)) {
      this.#respondInParts(reply, position);
      return;
    }
    const writer = this.#begin(0, position);
    if (writer === undefined) return;
    writeReply(writer, reply);
    // Each reply identifies its request, so small ones need not wait for large ones.
    this.#peers.endMessage(this.sender, false);
  }

  #respondInParts(reply: Reply, position?: ReadPosition): void {
    if (!this.#isAwaited) return;
    const header = new ByteWriter(64);
    this.#writeHeader(header, 0, position);
    const parts = encodeInParts(header, reply, LIMITS.maxForwardedResponseBytes, this.#knowsRepeats);
    if (parts === undefined) {
      this.respond(ANSWER_TOO_LARGE);
      return;
    }
    // Without this message the sender would retry while the reply is in transit, and the same bytes would be queued twice.
    let replyBytes = 0;
    for (const part of parts) replyBytes += part.length;
    this.reportBacklog(this.#peers.queuedBytes(this.sender) + replyBytes);
    this.#peers.sendLarge(this.sender, this.#replyKind, this.#logNumber, parts, false);
  }

  /** Tells the sender that the request was accepted, but its reply waits for this number of bytes to be written or sent. */
  reportBacklog(backlogBytes: number): void {
    const writer = this.#begin(STATUS_WAITS);
    if (writer === undefined) return;
    writer.varint(backlogBytes);
    this.#peers.endMessage(this.sender, false);
  }

  refuse(rejection: Rejection): void {
    this.#inProgress?.delete(this.#sequence);
    if (rejection === 'moved') this.#expected.noteRejected(this.#sequence);
    else this.noteNotLogged();
    // Requests for other slots need not wait for a request whose slot has moved.
    if (!['overloaded', 'moved', 'missing', 'no-room', 'no-replicas'].includes(rejection))
      this.#gate.noteRejected(this.sender, this.#boot, this.#logNumber, this.#sequence);
    if (this.#begin(STATUS_BY_REJECTION[rejection]) !== undefined) this.#peers.endMessage(this.sender, false);
  }

  #begin(status: number, position?: ReadPosition): ByteWriter | undefined {
    if (!this.#isAwaited) return undefined;
    const writer = this.#peers.beginMessage(this.sender, this.#replyKind, this.#logNumber);
    if (writer !== undefined) this.#writeHeader(writer, status, position);
    return writer;
  }

  /** Whether the peer still waits for the reply, which it does not after a restart. */
  get #isAwaited(): boolean {
    return this.#peers.getBootId(this.sender) === this.#boot;
  }

  #writeHeader(writer: ByteWriter, status: number, position?: ReadPosition): void {
    writer.u32(toBootTag(this.#boot));
    writer.varint(this.#sequence);
    if (position === undefined) {
      writer.u8(status);
      return;
    }
    writer.u8(STATUS_READ);
    writer.varint(position.logNumber);
    writer.varint(position.term);
    writer.varint(position.index);
    writer.varint(position.offset);
  }
}

export interface ForwardedReply {
  readonly sequence: number;
  readonly rejection: Rejection | undefined;
  /** Null if the request was rejected. */
  readonly reply: Reply;
  /** @level 4 */
  readonly position?: ReadPosition;
  /** Set in an interim reply: the number of bytes that have to be written or sent before the final one. */
  readonly backlogBytes?: number;
}

/** Returns undefined for a reply to a request of an earlier process of this node. `boot` is the id of the current process. */
export function decodeForwardedReply(body: Buffer, boot: string): ForwardedReply | undefined {
  const reader = new ByteReader(body);
  if (reader.u32() !== toBootTag(boot)) return undefined;
  const sequence = reader.varint();
  const status = reader.u8();
  if (status === 0) return { sequence, rejection: undefined, reply: readCompactReply(reader) };
  if (status === STATUS_READ) {
    const position = {
      logNumber: reader.varint(),
      term: reader.varint(),
      index: reader.varint(),
      offset: reader.varint(),
    };
    return { sequence, rejection: undefined, position, reply: readCompactReply(reader) };
  }
  if (status === STATUS_WAITS)
    return { sequence, rejection: undefined, reply: null, backlogBytes: reader.varint() };
  const rejection = REJECTION_BY_STATUS[status];
  if (rejection === undefined) throw new DecodeError(`reply status ${status} is unknown`);
  return { sequence, rejection, reply: null };
}
