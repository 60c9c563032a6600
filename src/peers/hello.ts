/**
 * How two nodes introduce themselves when a link opens. JSON: it is rare, and readable in a capture.
 */
import type { Release } from '../base/levels.js';
import type { NodeDescription } from '../cluster/map.js';

/** One start of a node. */
export interface StartId {
  readonly number: number;
  /** Eight random hex digits. */
  readonly id: string;
}

/** A node's present start, and the ids of the latest starts, the newest last. */
export interface StartLine {
  readonly number: number;
  readonly ids: string;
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

/** The sender's knowledge of the receiver's past. */
export interface Testimony {
  /** Incarnation of the receiver's data directory: if it has another one now it has lost its disk, and this does not apply. */
  readonly incarnation: string;
  /** The newest start that the sender has seen. */
  readonly start: StartId | undefined;
  /** The promises that the receiver has given to the sender, by the number of the log. */
  readonly promises: readonly (SeenPromise & { readonly group: number })[];
  /** For a receiver that may have lost acknowledged data: the ends of the sender's logs. */
  readonly logs?: readonly GroupLogEnd[] | undefined;
  /** For such a receiver also the highest version in the sender's eventual buckets, which the receiver may have assigned. */
  readonly highestVersion?: number | undefined;
}

/** Why a node is not admitted to the cluster. */
export interface EntryRefusal {
  /** Incarnation of the refused node: another one may have its id. */
  readonly incarnation: string;
  /** The refused node's address for other nodes. A node that was started with another address is not refused yet. */
  readonly address: string;
  readonly reason: string;
  /** The refused node may ask again. */
  readonly isTemporary?: boolean;
}

/** A first node's vote on the founders of the cluster (`topology/managed/founding-votes.ts`). */
export interface FoundingVote {
  /** The highest ballot that the node has joined. */
  readonly ballot: number;
  readonly accepted?: { readonly ballot: number; readonly founders: readonly NodeDescription[] } | undefined;
  /** Addresses of first nodes that the node had never contacted when it first voted. */
  readonly unmet: readonly string[];
}

export interface Hello {
  readonly clusterName: string;
  /** The sender's map, encoded; '' while its cluster has not formed. */
  readonly map: string;
  /** Replaces a map that the receiver probably has (`hello-map.ts`). */
  readonly mapDigest?: string;
  /** The sender has no map, or one with another digest than it was told. */
  readonly wantsMap?: boolean | undefined;
  readonly node: NodeDescription;
  /** The level that the sender uses. Absent: the first. */
  readonly level?: number | undefined;
  /** Addresses of all the nodes that the sender's cluster is to form from, sorted. */
  readonly join: readonly string[];
  /** The settings behind the first map, in addition to the nodes: first nodes that disagree on them would compute different maps. */
  readonly settings: string;
  /** True in the dialling side's hello: the other side should answer with its own. */
  readonly wantsAnswer: boolean;
  /** Incarnation that the sender's map records for the receiver; '' when it records none. */
  readonly knownIncarnation: string;
  /** The intended node, when the sender knows it: another one may have that address by now. */
  readonly to?: string | undefined;
  /** Why the receiver may not take part: another process has its id and its data. */
  readonly refusal?: string | undefined;
  readonly entryRefusal?: EntryRefusal | undefined;
  /** Absent: the sender has not voted. */
  readonly vote?: FoundingVote | undefined;
  /** Absent: the sender's version keeps no record of its starts. */
  readonly starts?: StartLine | undefined;
  /** Absent: the sender does not know the receiver yet, or its version does not keep this. */
  readonly testimony?: Testimony | undefined;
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

function isStartLine(value: unknown): value is StartLine {
  return isRecord(value) && isCount(value.number) && typeof value.ids === 'string' && HEX.test(value.ids);
}

function isTestimony(value: unknown): value is Testimony {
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

const isEntryRefusal = (value: unknown): value is EntryRefusal =>
  isRecord(value) &&
  typeof value.incarnation === 'string' &&
  typeof value.address === 'string' &&
  typeof value.reason === 'string';

/** Undefined when the bytes are not a hello. */
export function decodeHello(bytes: Buffer): Hello | undefined {
  let parsed: unknown;
  try {
    parsed = JSON.parse(bytes.toString('utf8'));
  } catch {
    return undefined;
  }
  if (!isRecord(parsed)) return undefined;
  const { clusterName, map, node, join, settings, wantsAnswer, knownIncarnation } = parsed;
  const { mapDigest, wantsMap, to, refusal, entryRefusal, vote, starts, testimony, level } = parsed;
  if (typeof clusterName !== 'string' || typeof map !== 'string' || typeof wantsAnswer !== 'boolean')
    return undefined;
  if (typeof settings !== 'string') return undefined;
  if (typeof knownIncarnation !== 'string' || !isTexts(join) || !isNodeDescription(node)) return undefined;
  if (vote !== undefined && !isFoundingVote(vote)) return undefined;
  if (starts !== undefined && !isStartLine(starts)) return undefined;
  if (testimony !== undefined && !isTestimony(testimony)) return undefined;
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
    ...(typeof refusal === 'string' ? { refusal } : {}),
    ...(isEntryRefusal(entryRefusal) ? { entryRefusal } : {}),
    ...(vote === undefined ? {} : { vote }),
    ...(starts === undefined ? {} : { starts }),
    ...(testimony === undefined ? {} : { testimony }),
  };
}
