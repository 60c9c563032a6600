/**
 * The codec for frames between two nodes. One frame has all messages that one event loop iteration produced for that peer, of
 * all groups (so heartbeats of all groups share a frame). Byte layout in `docs/internals/formats/peer.md`.
 *
 * Every frame names its sender and the sender's map epoch, so that frames need no state of their link and a node that is behind
 * notices at once.
 */

import { ByteReader, type ByteWriter, DecodeError } from '../base/encoding/bytes.js';
import { FIRST_LEVEL, getLevel } from '../base/levels.js';

/** Versions 1 and 2 belong to Quoin 0.1 and 0.2, which know no levels: their nodes must not share a cluster with later ones. */
const FRAME_VERSION = 3;
/**
 * Version 3 with the level appended to the header, used above the first level. Later releases keep both versions, so that any two
 * releases can exchange hellos.
 */
const FRAME_VERSION_WITH_LEVEL = 4;

const FIRST_PRINTABLE = 32;

/** The sender runs another version of Quoin. */
export class OtherFrameVersion extends DecodeError {
  readonly version: number;

  constructor(version: number) {
    super(`frame version ${version} is not ${FRAME_VERSION}`);
    this.version = version;
  }
}

/** Kinds of messages; numbers are append-only. */
export const MESSAGE = {
  hello: 1,
  raft: 2,
  /** Heartbeats and their responses. They have their own lane, so that large appends do not delay them. */
  heartbeat: 3,
  forwardRequests: 4,
  forwardReplies: 5,
  mapRequest: 6,
  mapReply: 7,
  leaders: 8,
  snapshot: 9,
  snapshotAcknowledgement: 10,
  snapshotRequest: 11,
  administration: 12,
  administrationReply: 13,
  /** A chunk of a message that is too large for one frame. */
  chunk: 14,
  /** Reads and writes of eventual buckets, and their responses. */
  quorum: 15,
  /** Comparison of replicas of eventual buckets. */
  antiEntropy: 16,
  /** A multi-key command on an eventual bucket, sent for a node that holds none of the keys, and its response. */
  query: 17,
  queryReply: 18,
  /** Failure detection and load digests. */
  swim: 19,
  /** Messages between replicas of eventual buckets with bounds: removed keys, and keys in use. */
  retention: 20,
  /** The nodes that the sender receives from and can send to. */
  reach: 21,
  /** A frame to be relayed to a node that its sender cannot reach directly. */
  relay: 22,
  /** A group's leader requests slots that are planned to migrate from another group's leader. The response has their content. */
  slotsRequest: 23,
  slotsReply: 24,
  /** A member of a group requests slots from another member. The response comes in chunks. */
  slotRequest: 25,
  slotChunk: 26,
  /** A node that plans slot migrations requests the size and load of a group's slots from its leader, and the response. */
  slotReportRequest: 27,
  slotReport: 28,
  /** The index up to which a data member's state is durable, sent to members that only keep the group's log. */
  stateDurable: 29,
  /** A node that has lost log records requests the entries in another member's log, and the response. */
  logRequest: 30,
  logReply: 31,
  /** A node that makes a backup requests another node's part of it, and the response. */
  backup: 32,
  backupReply: 33,
  /** Digests of a member's slots as of a log entry, sent to all other members. */
  slotDigests: 34,
  /** A member of a group requests records that are damaged on its disk from another member, and the response. */
  recordsRequest: 35,
  recordsReply: 36,
  /** The sender's disk is full, or has free space again. */
  diskSpace: 37,
  /** Names the new primary of a group, with the information that it needs. */
  failover: 38,
  /** Messages by which the members of a masterless ring find their positions on it. */
  chord: 39,
  /** The changes that made the sender's map, for a receiver that has all earlier ones. */
  mapChanges: 40,
  /** Reads that may return slightly stale data, sent to a member of their group, and the responses. */
  replicaReads: 41,
  replicaReplies: 42,
  /** The source group of a slot migration asks the target group's leader which slots it may remove, and the response. */
  keptSlotsRequest: 43,
  keptSlots: 44,
  /** A member that has lost its state requests the membership of its group, and the response. */
  membersRequest: 45,
  membersReply: 46,
  /** Progress of a slot transfer, exchanged between source and target. */
  slotProgress: 47,
  /** A group's leader tells its members which slots to fetch from other groups, and their progress reports. */
  incomingSlots: 48,
  slotsHeld: 49,
  /** A message for the receiver's subscribers, or a query about them, and the response. */
  channelRequest: 50,
  channelReply: 51,
  /** A node with watchers requests a bucket's changes from a member of a group, and the response. */
  changesRequest: 52,
  changesReply: 53,
  /** A request for the receiver's report about itself, and the response. */
  reportRequest: 54,
  reportReply: 55,
  /** A node that may raise the level asks which release the receiver runs, and the response. */
  releaseRequest: 56,
  releaseReply: 57,
  /** A node with a blocked client asks the leader to add it to the wait queue, and the leader's notifications. */
  waitRequest: 58,
  waitNotice: 59,
  /** The sender is about to block its event loop, or has stopped blocking it. Also used for the acknowledgement. */
  busy: 60,
  /** The leaders of all groups, spread from neighbour to neighbour in a large cluster. */
  leaderGossip: 61,
  /** Asks a node that is not a neighbour for a frame, whose header shows the epoch of its map. */
  epochRequest: 62,
  /** The sender's process lives, although its event loop may be blocked. It is alone in its frame, on a link of its own. */
  pulse: 63,
  /** No client waits any more for a request that the sender has forwarded. */
  abandoned: 64,
  /** A member tells its group's leader which imported slots it has on disk. */
  slotsDurable: 65,
  /** A node that has hung asks a log's leader whether that has missed it, and the response. */
  contact: 66,
  // Kind 67 is a step of the proof of `cluster.secret`, which never reaches the hub (`env/proving-link.ts`).
  /** The requests and reports by which a shard with manual failover gets another primary. */
  takeover: 68,
} as const;

export type MessageKind = (typeof MESSAGE)[keyof typeof MESSAGE];

/** The message kinds added above the lowest level, each with its level. A kind is not sent before the cluster has reached that level. */
export const MESSAGE_LEVELS: Readonly<Partial<Record<MessageKind, number>>> = {};

const KNOWN_KINDS: ReadonlySet<number> = new Set(Object.values(MESSAGE));

function isKnownKind(kind: number): kind is MessageKind {
  return KNOWN_KINDS.has(kind);
}

export interface FrameHeader {
  /** Hash of the cluster's id; 0 while the sender does not know it. */
  readonly clusterTag: number;
  readonly from: string;
  /** Random id (16 hex digits) of the sender's process: a new one means that it has restarted. */
  readonly boot: string;
  /** Random id of the sender's data directory. */
  readonly incarnation: string;
  readonly epoch: number;
  /** The level that the sender uses; nothing in the frame needs a higher one. Absent means the first level. */
  readonly level?: number;
}

export function encodeFrameHeader(writer: ByteWriter, header: FrameHeader): void {
  const level = getLevel(header);
  writer.u8(level === FIRST_LEVEL ? FRAME_VERSION : FRAME_VERSION_WITH_LEVEL);
  writer.u32(header.clusterTag);
  writer.string(header.from);
  writer.string(header.boot);
  writer.string(header.incarnation);
  writer.varint(header.epoch);
  if (level !== FIRST_LEVEL) writer.varint(level);
}

export function decodeFrameHeader(reader: ByteReader): FrameHeader {
  const version = reader.u8();
  // Text protocols start with a printable byte, which is greater than any frame version.
  if (version >= FIRST_PRINTABLE) throw new DecodeError('the bytes are not a frame');
  if (version !== FRAME_VERSION && version !== FRAME_VERSION_WITH_LEVEL) throw new OtherFrameVersion(version);
  const clusterTag = reader.u32();
  const from = reader.string();
  const boot = reader.string();
  const incarnation = reader.string();
  const header = { clusterTag, from, boot, incarnation, epoch: reader.varint() };
  return version === FRAME_VERSION ? header : { ...header, level: reader.varint() };
}

/** The header of a frame; undefined when it cannot be read. */
export function tryDecodeHeader(frame: Buffer): FrameHeader | undefined {
  try {
    return decodeFrameHeader(new ByteReader(frame));
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/** Starts a message; returns the position that `endMessage` needs. */
export function beginMessage(writer: ByteWriter, kind: MessageKind, group: number): number {
  writer.u8(kind);
  writer.varint(group);
  const position = writer.lengthBytes;
  writer.u32(0);
  return position;
}

export function endMessage(writer: ByteWriter, position: number): void {
  writer.patchU32(position, writer.lengthBytes - position - 4);
}

/** Calls `handle` for every message of a frame whose header has been read. Kinds of later releases are skipped. */
export function decodeMessages(
  reader: ByteReader,
  handle: (kind: MessageKind, group: number, body: Buffer) => void,
): void {
  while (reader.remainingBytes > 0) {
    const kind = reader.u8();
    if (kind === 0) throw new DecodeError('no message has the kind 0');
    const group = reader.varint();
    const body = reader.raw(reader.u32());
    if (isKnownKind(kind)) handle(kind, group, body);
  }
}
