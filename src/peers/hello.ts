/**
 * How two nodes introduce themselves when a link opens. JSON: it is rare, and readable in a capture.
 */
import type { Release } from '../base/levels.js';
import type { NodeDescription } from '../cluster/map.js';
import type { LossyRestart } from '../protocol/log-core.js';
import type { CredentialsReport } from './peer-credentials.js';

/** One start of a node. */
export interface StartId {
  readonly number: number;
  /** Eight random hex digits. */
  readonly id: string;
}

/** The number of a node's current start, and the ids of its latest starts, newest last. */
export interface StartHistory {
  readonly number: number;
  readonly ids: string;
}

export const START_ID_DIGITS = 8;

/** Returns whether a node with these starts recognizes the given one as its own. */
export function isKnownStart({ number, id }: StartId, line: StartHistory): boolean {
  if (number > line.number) return false;
  const at = line.ids.length - (line.number - number + 1) * START_ID_DIGITS;
  return at < 0 || line.ids.slice(at, at + START_ID_DIGITS) === id;
}

/** Promises of one group that a node has reported as durable to another one. */
export interface SeenPromise {
  readonly term: number;
  /** Highest entry that was acknowledged in this term; 0: none. */
  readonly index: number;
  /** Highest entry that the node, as leader of this term, has reported as committed. */
  readonly committedIndex: number;
}

/** The end of one of the sender's logs. */
export interface GroupLogEnd {
  /** The number of the log, which for Raft is that of the group. */
  readonly group: number;
  readonly term: number;
  readonly index: number;
  /** The sender may have lost entries itself. */
  readonly isInDoubt: boolean;
}

/** What the sender remembers about the receiver's past. */
export interface PeerHistory {
  /**
   * The incarnation of the receiver's data directory. If the receiver has another one now, it has lost its disk and this record
   * does not apply.
   */
  readonly incarnation: string;
  /** The newest start that the sender has seen. */
  readonly start: StartId | undefined;
  /** The promises that the receiver has made to the sender, by log number. */
  readonly promises: readonly (SeenPromise & { readonly group: number })[];
  /** The ends of the sender's logs. Sent only to a receiver that may have lost acknowledged data. */
  readonly logs?: readonly GroupLogEnd[] | undefined;
  /**
   * The highest version in the sender's eventual buckets, which the receiver may have assigned. Sent only to a receiver that may
   * have lost acknowledged data.
   */
  readonly highestVersion?: number | undefined;
}

/** The latest appointment of a primary that a node has seen in a shard with manual failover. @level 5 */
export interface ShardEpoch {
  readonly group: number;
  /** The number of the resharding that added the shard, since a removed shard's number is used again. */
  readonly addedAt: number;
  readonly epoch: number;
  /** The end of the primary's log when it was appointed, if that is known. */
  readonly base: { readonly term: number; readonly index: number } | undefined;
  /** Whether the appointment was forced, and may have lost writes that had waited for a replica. */
  readonly isLossy: boolean;
  /** The latest restarts of this primary that may have lost such writes, the oldest first. */
  readonly restarts: readonly LossyRestart[];
}

/** Why a node is not admitted to the cluster. */
export interface EntryRejection {
  /** The incarnation of the rejected node, since another node may have the same id. */
  readonly incarnation: string;
  /** The rejected node's peer address. The rejection does not apply to a node that was started with another address. */
  readonly address: string;
  readonly reason: string;
  /** Whether the rejected node may retry. */
  readonly isTemporary?: boolean;
  /** Whether the node has joined, and was removed before it learned of that. A node of 0.9 ignores the field. */
  readonly isRemoved?: boolean;
}

/** An initial node's vote on the founders of the cluster (`topology/managed/founding-votes.ts`). */
export interface FoundingVote {
  /** The highest ballot that the node has joined. */
  readonly ballot: number;
  readonly accepted?: { readonly ballot: number; readonly founders: readonly NodeDescription[] } | undefined;
  /** Addresses of the initial nodes that this node had never contacted when it first voted. */
  readonly unmet: readonly string[];
}

export interface Hello {
  readonly clusterName: string;
  /** The sender's map, encoded; '' while its cluster has not formed. */
  readonly map: string;
  /** Sent instead of a map that the receiver probably has (`hello-map.ts`). */
  readonly mapDigest?: string;
  /** Requests the whole map: the sender has none, or its map does not match the digest that it received. */
  readonly wantsMap?: boolean | undefined;
  readonly node: NodeDescription;
  /** The level that the sender uses. Absent means the first level. */
  readonly level?: number | undefined;
  /** Addresses of all the nodes that the sender's cluster is to form from, sorted. */
  readonly join: readonly string[];
  /**
   * The settings from which, together with the nodes, the first map is computed. Initial nodes that disagree on them would
   * compute different maps.
   */
  readonly settings: string;
  /** True in the dialling side's hello: the other side should answer with its own. */
  readonly wantsAnswer: boolean;
  /** Incarnation that the sender's map records for the receiver; '' when it records none. */
  readonly knownIncarnation: string;
  /** The intended receiver, if the sender knows it. Another node may have taken over the address. */
  readonly to?: string | undefined;
  /** Why the receiver may not take part: another process has its id and its data. */
  readonly refusal?: string | undefined;
  readonly entryRefusal?: EntryRejection | undefined;
  /** Absent if the sender has not voted. */
  readonly vote?: FoundingVote | undefined;
  /** Absent if the sender's release keeps no record of its starts. */
  readonly starts?: StartHistory | undefined;
  /** Absent if the sender does not know the receiver yet, or its release does not record this. */
  readonly testimony?: PeerHistory | undefined;
  /** Absent if the sender has seen no manual failover. @level 5 */
  readonly epochs?: readonly ShardEpoch[] | undefined;
  /** Absent if the sender runs 0.9, which ignores the field. */
  readonly credentials?: CredentialsReport | undefined;
}

export function encodeHello(hello: Hello): Buffer {
  return Buffer.from(JSON.stringify(hello), 'utf8');
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null;
}

const isTexts = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every((item) => typeof item === 'string');

function isNodeDescription(value: unknown): value is NodeDescription {
  return (
    isRecord(value) &&
    ['id', 'resp', 'http', 'grpc', 'zone', 'incarnation'].every(
      (field) => typeof value[field] === 'string',
    ) &&
    typeof value.weight === 'number' &&
    isTexts(value.roles) &&
    (value.release === undefined || isRelease(value.release))
  );
}

function isRelease(value: unknown): value is Release {
  return (
    isRecord(value) &&
    typeof value.version === 'string' &&
    isCount(value.lowestLevel) &&
    isCount(value.highestLevel)
  );
}

const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && Number(value) >= 0;

const HEX = /^(?:[0-9a-f]{8})+$/;

function isStartHistory(value: unknown): value is StartHistory {
  return isRecord(value) && isCount(value.number) && typeof value.ids === 'string' && HEX.test(value.ids);
}

function isPeerHistory(value: unknown): value is PeerHistory {
  if (!isRecord(value) || typeof value.incarnation !== 'string' || !Array.isArray(value.promises))
    return false;
  const { start, promises, logs = [], highestVersion = 0 } = value;
  if (start !== undefined && !(isRecord(start) && isCount(start.number) && typeof start.id === 'string'))
    return false;
  if (!Array.isArray(logs) || !isCount(highestVersion)) return false;
  const haveCounts = (items: readonly unknown[], fields: readonly string[]): boolean =>
    items.every((item) => isRecord(item) && fields.every((field) => isCount(item[field])));
  return (
    haveCounts(promises, ['group', 'term', 'index', 'committedIndex']) &&
    haveCounts(logs, ['group', 'term', 'index'])
  );
}

export function isShardEpochList(value: unknown): value is readonly ShardEpoch[] {
  const isLogEnd = (end: unknown): boolean => isRecord(end) && isCount(end.term) && isCount(end.index);
  const isRestart = (item: unknown): boolean => isRecord(item) && isCount(item.epoch) && isLogEnd(item.base);
  const isShardEpoch = (item: unknown): boolean =>
    isRecord(item) &&
    [item.group, item.addedAt, item.epoch].every(isCount) &&
    typeof item.isLossy === 'boolean' &&
    (item.base === undefined || isLogEnd(item.base)) &&
    Array.isArray(item.restarts) &&
    item.restarts.every(isRestart);
  return Array.isArray(value) && value.every(isShardEpoch);
}

export function isFoundingVote(value: unknown): value is FoundingVote {
  if (!isRecord(value) || !isCount(value.ballot) || !isTexts(value.unmet)) return false;
  const { accepted } = value;
  if (accepted === undefined) return true;
  return (
    isRecord(accepted) &&
    isCount(accepted.ballot) &&
    Array.isArray(accepted.founders) &&
    accepted.founders.every(isNodeDescription)
  );
}

const isEntryRejection = (value: unknown): value is EntryRejection =>
  isRecord(value) &&
  typeof value.incarnation === 'string' &&
  typeof value.address === 'string' &&
  typeof value.reason === 'string';

const isCredentialsReport = (value: unknown): value is CredentialsReport =>
  isRecord(value) &&
  [value.isTrusted, value.isExposed, value.hasCertificate].every((field) => typeof field === 'boolean') &&
  isTexts(value.fingerprints);

/** Returns undefined if the bytes are not a hello. */
export function decodeHello(bytes: Buffer): Hello | undefined {
  let parsed: unknown;
  try {
    parsed = JSON.parse(bytes.toString('utf8'));
  } catch {
    return undefined;
  }
  if (!isRecord(parsed)) return undefined;
  const { clusterName, map, node, join, settings, wantsAnswer, knownIncarnation } = parsed;
  const {
    mapDigest,
    wantsMap,
    to,
    refusal: rejection,
    entryRefusal: entryRejection,
    vote,
    starts,
    testimony: peerHistory,
    level,
  } = parsed;
  if (typeof clusterName !== 'string' || typeof map !== 'string' || typeof wantsAnswer !== 'boolean')
    return undefined;
  if (typeof settings !== 'string') return undefined;
  if (typeof knownIncarnation !== 'string' || !isTexts(join) || !isNodeDescription(node)) return undefined;
  if (vote !== undefined && !isFoundingVote(vote)) return undefined;
  if (starts !== undefined && !isStartHistory(starts)) return undefined;
  if (peerHistory !== undefined && !isPeerHistory(peerHistory)) return undefined;
  return {
    clusterName,
    map,
    node,
    join,
    settings,
    wantsAnswer,
    knownIncarnation,
    ...(isCount(level) ? { level } : {}),
    ...(typeof mapDigest === 'string' ? { mapDigest } : {}),
    ...(wantsMap === true ? { wantsMap } : {}),
    ...(typeof to === 'string' ? { to } : {}),
    ...(typeof rejection === 'string' ? { refusal: rejection } : {}),
    ...(isEntryRejection(entryRejection) ? { entryRefusal: entryRejection } : {}),
    ...(vote === undefined ? {} : { vote }),
    ...(isShardEpochList(parsed.epochs) ? { epochs: parsed.epochs } : {}),
    ...(isCredentialsReport(parsed.credentials) ? { credentials: parsed.credentials } : {}),
    ...(starts === undefined ? {} : { starts }),
    ...(peerHistory === undefined ? {} : { testimony: peerHistory }),
  };
}
