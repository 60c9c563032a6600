/**
 * The codec for frames between two nodes. One frame has all messages that one turn of the event loop produced for that peer, of
 * all groups (so heartbeats of all groups share a frame). Byte layout in `docs/formats/peer.md`.
 *
 * Every frame names its sender and the sender's map epoch, so that frames need no state of their link and a node that is behind
 * notices at once.
 */

import { ByteReader, type ByteWriter, DecodeError } from '../base/bytes.js';
import { FIRST_LEVEL, levelOf } from '../base/levels.js';

/** Versions 1 and 2 belong to Quoin 0.1 and 0.2, which know no levels: their nodes must not share a cluster with later ones. */
const FRAME_VERSION = 3;
/** As version 3, with a level above the first at the end of the header. Later releases keep both, so that any two can say hello. */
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
  /** Heartbeats and their answers: a lane of their own, so that large appends do not delay them. */
  heartbeat: 3,
  forwardRequests: 4,
  forwardReplies: 5,
  mapRequest: 6,
  mapReply: 7,
  leaders: 8,
  snapshot: 9,
  snapshotAcknowledgement: 10,
  snapshotWanted: 11,
  administration: 12,
  administrationReply: 13,
  /** A piece of a message too large for one frame. */
  piece: 14,
  /** Reads and writes of eventual buckets, and their answers. */
  quorum: 15,
  /** Comparison of replicas of eventual buckets. */
  antiEntropy: 16,
  /** A command over many keys of an eventual bucket, for a node that holds none of them; and its answer. */
  query: 17,
  queryReply: 18,
  /** Failure detection and load digests. */
  swim: 19,
  /** Messages between replicas of eventual buckets with bounds: removed keys, and keys in use. */
  retention: 20,
  /** The nodes that the sender hears and reaches. */
  reach: 21,
  /** A frame for a node that its sender cannot reach. */
  relay: 22,
  /** The leader of a group asks another group's leader for slots that are planned to move; and the answer, with their content. */
  slotsWanted: 23,
  slotsGiven: 24,
  /** A member of a group asks another one for slots; and the answer, in chunks. */
  slotQuestion: 25,
  slotChunk: 26,
  /** A node that plans slot movements asks the leader of a group for the size and load of its slots; and the answer. */
  slotReportWanted: 27,
  slotReport: 28,
  /** How far the state of a member with data is durable, for members that only keep the group's log. */
  stateDurable: 29,
  /** Asks a member for the entries in its log, when records of the own log are lost; and the answer. */
  logWanted: 30,
  logGiven: 31,
  /** A node that makes a backup asks another one for its part; and the answer. */
  backup: 32,
  backupReply: 33,
  /** Digests of a member's slots as of an entry of the log, for all others. */
  slotDigests: 34,
  /** A member of a group asks another one for records that are damaged on its disk; and the answer. */
  recordsWanted: 35,
  recordsGiven: 36,
  /** The disk of the sender is full, or has room again. */
  diskRoom: 37,
  /** Names the new primary of a group, with the information that it needs. */
  failover: 38,
  /** Messages by which members of a ring without a master find their places on it. */
  chord: 39,
  /** The changes that made the sender's map, for a receiver that has all earlier ones. */
  mapChanges: 40,
  /** Reads that may return slightly old data, for a member of their group; and its answers. */
  replicaReads: 41,
  replicaAnswers: 42,
  /** A group that gave slots away asks the leader of the receiving group which ones it may remove; and the answer. */
  keptSlotsWanted: 43,
  keptSlots: 44,
  /** A member that has lost its state asks for the members of its group; and the answer. */
  membersWanted: 45,
  membersGiven: 46,
  /** Progress of a transfer of slots, between its two ends. */
  slotProgress: 47,
  /** The leader of a group names the slots of other groups that its members should get; and their reports. */
  slotsComing: 48,
  slotsHeld: 49,
  /** A message for the subscribers of the receiver, or a question about them; and the answer. */
  channelQuestion: 50,
  channelAnswer: 51,
  /** A node with watchers asks a member of a group for changes of a bucket; and the answer. */
  changesWanted: 52,
  changesGiven: 53,
  /** A node asks for what the receiver reports about itself; and the answer. */
  reportWanted: 54,
  reportGiven: 55,
  /** A node that may raise the level asks which release the receiver runs; and the answer. */
  releaseWanted: 56,
  releaseGiven: 57,
  /** A node whose client waits for elements asks the leader for a place in line; and the leader's notices. */
  waitRequest: 58,
  waitNotice: 59,
  /** The sender is about to block its event loop, or has finished; and the acknowledgement. */
  busy: 60,
} as const;

export type MessageKind = (typeof MESSAGE)[keyof typeof MESSAGE];

/** The kinds that came after the first level, with their levels. They are not sent before the cluster has reached these. */
export const MESSAGE_LEVELS: Readonly<Partial<Record<MessageKind, number>>> = { [MESSAGE.busy]: 2 };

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
  /** The level that the sender uses: nothing in the frame is of a higher one. Absent: the first. */
  readonly level?: number;
}

export function encodeFrameHeader(writer: ByteWriter, header: FrameHeader): void {
  const level = levelOf(header);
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
  // Text of any protocol begins with a greater byte.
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
export function headerOf(frame: Buffer): FrameHeader | undefined {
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
