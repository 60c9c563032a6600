/**
 * Summarizes the cluster's status from what its nodes report: the map from one node, and from every node its own part. A node
 * without a report counts as down unless another one has a link to it.
 */

import { asList, asObject, type JsonObject } from '../../base/encoding/json-values.js';
import { toMemberId, toNodeId } from '../../cluster/map.js';
import { findLatestTransfer, type LeaderTransfer } from '../../protocol/leader-transfer.js';
import type { ReadinessReason } from '../../replication/readiness-reason.js';
import { type MigrationStatus, parseMigrationStatus } from './migration.js';
import { parseLeaderTransfer } from './transfers.js';
import {
  computeUpdateStatus,
  findRelease,
  type NodeRelease,
  oldestVersion,
  type UpdateStatus,
} from './update.js';

export interface NodeLoad {
  /** The fraction of the last seconds in which the node was busy, from 0 to 1. */
  readonly busyShare: number;
  /** The slot with the most requests that the node has answered recently, and its share of them. */
  readonly hottestSlot?: { readonly slot: number; readonly share: number };
}

export interface NodeStatus extends Partial<NodeRelease> {
  readonly id: string;
  /** The node answers, or another node has a link to it. */
  readonly up: boolean;
  /** `down`, `silent` (the node is up but does not answer), or the phase that the node reports. */
  readonly phase: string;
  /** What a node that does not serve is waiting for, or why it has failed. */
  readonly reason: string;
  /** Why the others do not let the node in, if it runs with an empty data directory. */
  readonly waitReason?: string;
  readonly ready: boolean;
  /** Why a node that serves is not ready. */
  readonly obstacles: readonly ReadinessReason[];
  /** The node does not answer reads of eventual buckets from its own records yet. */
  readonly filling: boolean;
  readonly epoch: number | null;
  readonly leads: readonly number[];
  readonly roles: readonly string[];
  readonly zone?: string;
  /** The node has come back without its data at some time. */
  readonly forgot: boolean;
  /**
   * Since it came back without its data, not all of its groups have admitted the node again. Until then it serves only eventual
   * buckets.
   */
  readonly returning: boolean;
  readonly leaving: boolean;
  /** Number of slots whose keys in eventual buckets other nodes still have to take over. */
  readonly handsOverSlots?: number;
  readonly spare: boolean;
  readonly resp: string;
  readonly http: string;
  readonly grpc: string;
  /** Free space on the node's disk: `ample`, `low`, or `full`, which means that the node accepts no writes except deletions. */
  readonly disk?: string;
  /** Absent if the node did not respond. */
  readonly load?: NodeLoad;
  /** Number of records, and ranges of records, that are damaged on this node and on every other replica. */
  readonly lostRecords?: number;
  /** Unreachable nodes that may be the only ones with keys that this node has to take over. */
  readonly waitsFor?: readonly string[];
  /** The nodes that this one cannot reach, with the reasons. */
  readonly unreached?: Readonly<Record<string, string>>;
  /** Warnings for the operator about who can reach the node. */
  readonly warnings?: readonly string[];
  /** When clients start to refuse the node's certificate. Absent: the node does not use TLS. */
  readonly certificateExpiresAt?: string;
  /** Whether the node signs certificates. It is absent if the node did not respond, or has no certificate from Quoin. */
  readonly hasAuthority?: boolean;
}

/** One log of a group. */
export interface LogSummary {
  readonly leader: string | null;
  /** Nodes that take part in this log at present: they may vote, are up, and are not behind. */
  readonly working: readonly string[];
  /** Number of members that may vote. */
  readonly voters: number;
}

export interface GroupSummary extends LogSummary {
  readonly id: number;
  /** Name of the group's shard. Undefined in clusters without shards. */
  readonly name?: string;
  /** Whether the members of a shard replace its primary by themselves. Undefined in clusters without shards. */
  readonly elects?: boolean;
  /** Nodes that belong to the group once no change is in progress. */
  readonly members: readonly string[];
  /** Additional nodes that vote and keep the log, but hold no data. */
  readonly loggers?: readonly string[];
  /** Members that the group has not admitted yet. */
  readonly joining: readonly string[];
  /** Nodes that still belong to the group but are about to leave it. */
  readonly departing: readonly string[];
  /** Number of voters that work at present. */
  readonly votersUp: number;
  /** During a change of replicas, the nodes that held the keys of eventual buckets before. Requests still need them too. */
  readonly formerReplicas?: readonly (readonly string[])[];
  readonly slots: number;
  /** The group's slots as inclusive ranges. Absent if the status does not list individual slots. */
  readonly slotRanges?: readonly { readonly from: number; readonly to: number }[];
  /** The group's logs for buckets of other replications. */
  readonly logs?: readonly (LogSummary & { readonly replication: string })[];
  readonly term: number | null;
  readonly commitIndex: number | null;
  /** Number of entries that each follower is behind the leader. Null when the leader did not report it. */
  readonly lag: Readonly<Record<string, number>> | null;
}

/** A node of a ring without a master. */
export interface RingNodeStatus {
  readonly id: string;
  readonly slot: number;
  /** The predecessor that the node itself reports. Absent if the node did not respond. */
  readonly predecessor?: string;
  readonly successors: readonly string[];
  readonly fingers: readonly string[];
  /** Number of nodes to which it has links. */
  readonly links?: number;
  /** The node's fraction of the slots, and of the requests that reach nodes at present, from 0 to 1. */
  readonly share: number;
  readonly load: number;
}

export interface ClusterStatus {
  readonly name: string;
  readonly epoch: number | null;
  /** The oldest version among the nodes, and the level that the cluster uses. */
  readonly version?: string | null;
  readonly level?: number | null;
  /** The upgrade in progress, or null if no node supports a higher level. */
  readonly update?: UpdateStatus | null;
  readonly nodes: readonly NodeStatus[];
  readonly groups: readonly GroupSummary[];
  /** The latest transfer of leadership that a running node knows of. */
  readonly lastTransfer?: LeaderTransfer | undefined;
  /** The latest election in which a running node has replaced a leader that did not hand over. Nodes of 0.9 report none. */
  readonly lastElection?: LeaderTransfer | undefined;
  /** The nodes in the order of the ring. Absent in clusters whose map is decided by group 0 or a file. */
  readonly ring?: readonly RingNodeStatus[];
  /** Slots that are moving from one group to another, or will be. */
  readonly movingSlots: number;
  readonly moves: MigrationStatus;
  readonly buckets: readonly JsonObject[];
}

const text = (value: unknown): string => (typeof value === 'string' ? value : '');
const numberOrNull = (value: unknown): number | null => (typeof value === 'number' ? value : null);

/** The member id of each node, which the groups use; see `toMemberId`. */
function mapMemberIds(nodes: readonly JsonObject[]): Map<string, string> {
  return new Map(
    nodes.map((node) => {
      const [id, incarnation] = [text(node.id), text(node.incarnation)];
      const [forgot, joined] = [node.forgot === true, node.joined === true];
      return [id, toMemberId({ id, incarnation, forgot, joined })];
    }),
  );
}

/** What the nodes have reported. */
interface NodeReports {
  readonly views: readonly JsonObject[];
  readonly memberIds: ReadonlyMap<string, string>;
  readonly up: ReadonlySet<string>;
}

const getTerm = (log: JsonObject): number => Number(asObject(log.local).term ?? -1);
const isLeading = (log: JsonObject): boolean => asObject(log.local).role === 'leader';

/** Chooses the report that knows the leader of a log best: one with the highest term, preferably from the leader itself. */
function pickBestReport(logs: readonly JsonObject[]): JsonObject {
  const [best = {}] = logs.toSorted(
    (left, right) => getTerm(right) - getTerm(left) || Number(isLeading(right)) - Number(isLeading(left)),
  );
  return best;
}

const readReadinessReasons = (view: JsonObject): ReadinessReason[] =>
  asList(view.obstacles) as ReadinessReason[];

/** `voters` are member ids. `isAbout` says whether a readiness reason of a node concerns this log. */
function logSummary(
  best: JsonObject,
  voters: readonly string[],
  { views, memberIds, up }: NodeReports,
  isAbout: (readinessReason: ReadinessReason) => boolean,
): LogSummary {
  const behind = new Set(
    views
      .filter((view) => readReadinessReasons(view).some((one) => one.isLeaderless !== true && isAbout(one)))
      .map(({ self }) => text(self)),
  );
  const working = voters
    .filter((voter) => memberIds.get(toNodeId(voter)) === voter)
    .map(toNodeId)
    .filter((node) => up.has(node) && !behind.has(node));
  return { leader: typeof best.leader === 'string' ? best.leader : null, working, voters: voters.length };
}

function groupSummary(id: number, reports: NodeReports): GroupSummary {
  const { views, memberIds } = reports;
  const groups = views.flatMap((view) =>
    asList(view.groups)
      .map(asObject)
      .filter((group) => group.id === id),
  );
  const best = pickBestReport(groups);
  const local = asObject(best.local);
  const lag: Record<string, number> = {};
  for (const [node, entries] of Object.entries(asObject(best.lag)))
    if (typeof entries === 'number' && node !== best.leader) lag[node] = entries;
  const members = asList(best.members).map(text);
  const loggers = asList(best.loggers).map(text);
  const all = [...members, ...loggers];
  const wanted = all.map((member) => memberIds.get(member) ?? member);
  // When no member answers, the members in the cluster map are assumed to be the voters.
  const listVoters = (log: JsonObject): string[] => {
    const known = asList(asObject(log.local).voters).map(text);
    return known.length === 0 ? wanted : known;
  };
  const furtherLogs = groups.flatMap((group) => asList(group.logs).map(asObject));
  const replications = [...new Set(furtherLogs.map((log) => text(log.replication)))];
  const logs = replications.map((replication) => {
    const log = pickBestReport(furtherLogs.filter((one) => one.replication === replication));
    const isAbout = (readinessReason: ReadinessReason): boolean =>
      readinessReason.group === id && readinessReason.replication === replication;
    return { replication, ...logSummary(log, listVoters(log), reports, isAbout) };
  });
  const voters = listVoters(best);
  const first = logSummary(
    best,
    voters,
    reports,
    ({ group, replication = '' }) => group === id && !replications.includes(replication),
  );
  const leavers = [...voters.map(toNodeId), ...asList(best.departing).map(text)];
  const former = asList(best.formerReplicas).map((nodes) => asList(nodes).map(text));
  return {
    id,
    ...(typeof best.name === 'string' ? { name: best.name, elects: best.elects === true } : {}),
    joining: all.filter((_, index) => !voters.includes(wanted[index]!)),
    departing: [...new Set(leavers)].filter((node) => !all.includes(node)),
    ...first,
    votersUp: first.working.length,
    members,
    loggers,
    ...(former.length === 0 ? {} : { formerReplicas: former }),
    slots: Number(best.slotCount ?? 0),
    slotRanges: asList(best.slots)
      .map(asObject)
      .map(({ from, to }) => ({ from: Number(from), to: Number(to) })),
    ...(logs.length === 0 ? {} : { logs }),
    term: numberOrNull(local.term),
    commitIndex: numberOrNull(local.commitIndex),
    lag: isLeading(best) ? lag : null,
  };
}

function readPeerProblems(view: JsonObject): Readonly<Record<string, string>> {
  const peers = asList(view.nodes)
    .map(asObject)
    .filter(({ problem }) => problem !== undefined);
  return Object.fromEntries(peers.map(({ id, problem }) => [text(id), text(problem)]));
}

function parseLoad({ busyShare, hottestSlot }: JsonObject): NodeLoad {
  const { slot, share } = asObject(hottestSlot);
  return {
    busyShare: Number(busyShare ?? 0),
    ...(typeof slot === 'number' ? { hottestSlot: { slot, share: Number(share) } } : {}),
  };
}

function ringNode(node: JsonObject, views: readonly JsonObject[]): RingNodeStatus {
  const position = asObject(views.find(({ self }) => self === node.id)?.place);
  return {
    id: text(node.id),
    slot: Number(node.slot),
    ...(typeof position.predecessor === 'string' ? { predecessor: position.predecessor } : {}),
    successors: asList(position.successors).map(text),
    fingers: asList(position.fingers).map(text),
    ...(typeof position.links === 'number' ? { links: position.links } : {}),
    share: Number(node.share),
    load: Number(node.load),
  };
}

/** Returns the nodes to which other nodes have a link. */
function listLinkedNodes(views: readonly JsonObject[]): ReadonlySet<string> {
  const nodes = views.flatMap((view) => asList(view.nodes).map(asObject));
  return new Set(
    nodes.filter((node) => node.self !== true && node.connected === true).map(({ id }) => text(id)),
  );
}

/** The members report why an empty node waits, because that node knows no users, and may answer no request. */
function readWaitReasons(views: readonly JsonObject[]): ReadonlyMap<string, string> {
  const nodes = views.flatMap((view) => asList(view.nodes).map(asObject));
  return new Map(
    nodes.flatMap(({ id, waitReason }) => (typeof waitReason === 'string' ? [[text(id), waitReason]] : [])),
  );
}

/**
 * Returns whether a node in this phase takes part in requests. A silent node is assumed to do so, because it is busy or cannot be
 * reached from this machine.
 */
export function isActive(phase: string): boolean {
  return phase === 'serving' || phase === 'silent';
}

/**
 * Builds the cluster status. `first` is the response of one node to `GET /v1/cluster`. `views` has the same from each node of its
 * map, in the order of the map; an empty object stands for a node that has not responded.
 */
export function buildClusterStatus(first: JsonObject, views: readonly JsonObject[]): ClusterStatus {
  const nodes = asList(first.nodes).map(asObject);
  const ids = new Set<number>();
  for (const view of views)
    for (const group of asList(view.groups)) {
      const id = asObject(group).id;
      if (typeof id === 'number') ids.add(id);
    }
  const moves = parseMigrationStatus(asObject(first.moveProgress));
  const memberIds = mapMemberIds(nodes);
  const linked = listLinkedNodes(views);
  const waitReasons = readWaitReasons(views);
  const phases = new Map(
    nodes.map(({ id }, index) => {
      const view = views[index] ?? {};
      if (view.self === undefined && waitReasons.has(text(id))) return [text(id), 'starting'];
      const silence = linked.has(text(id)) ? 'silent' : 'down';
      return [text(id), view.self === undefined ? silence : text(view.phase)];
    }),
  );
  const up = new Set([...phases.keys()].filter((id) => isActive(phases.get(id)!)));
  const groups = [...ids]
    .sort((left, right) => left - right)
    .map((id) => groupSummary(id, { views, memberIds, up }));
  const releases = nodes.map(({ id }) => findRelease(text(id), [first, ...views]));
  const levels = views.flatMap((view) => numberOrNull(view.level) ?? []);
  const level = levels.length === 0 ? null : Math.max(...levels);
  const reporting = nodes.map(({ id }, index) => ({
    id: text(id),
    view: views[index] ?? {},
    ...releases[index]!,
  }));
  return {
    name: text(first.name),
    epoch: numberOrNull(first.epoch),
    version: oldestVersion(releases),
    level,
    update: computeUpdateStatus(level, reporting),
    nodes: nodes.map((node, index) => {
      const view = views[index] ?? {};
      const phase = phases.get(text(node.id))!;
      const waitReason = phase === 'starting' ? waitReasons.get(text(node.id)) : undefined;
      return {
        id: text(node.id),
        up: phase !== 'down',
        phase,
        reason: phase === 'serving' ? '' : (waitReason ?? text(view.reason)),
        ...(waitReason === undefined ? {} : { waitReason }),
        ready: view.ready === true,
        obstacles: phase === 'serving' ? readReadinessReasons(view) : [],
        filling: view.filling === true,
        epoch: numberOrNull(view.epoch),
        ...releases[index],
        leads: groups.filter((group) => group.leader === node.id).map((group) => group.id),
        roles: asList(node.roles).map(text),
        zone: text(node.zone),
        forgot: node.forgot === true,
        returning: node.forgot === true && groups.some(({ joining }) => joining.includes(text(node.id))),
        leaving: node.leaving === true,
        ...(node.leaving === true ? { handsOverSlots: Number(node.handsOverSlots ?? 0) } : {}),
        spare: node.spare === true,
        resp: text(node.resp),
        http: text(node.http),
        grpc: text(node.grpc),
        disk: text(asObject(view.disk).state),
        ...(view.load === undefined ? {} : { load: parseLoad(asObject(view.load)) }),
        lostRecords: Number(view.lostRecords ?? 0),
        waitsFor: asList(view.waitsFor).map(text),
        unreached: readPeerProblems(view),
        warnings: asList(view.warnings).map(text),
        ...(typeof view.hasAuthority === 'boolean' ? { hasAuthority: view.hasAuthority } : {}),
        ...(typeof view.certificateExpiresAt === 'string'
          ? { certificateExpiresAt: view.certificateExpiresAt }
          : {}),
      };
    }),
    groups,
    lastTransfer: findLatestTransfer(views.flatMap((view) => parseLeaderTransfer(view.lastTransfer) ?? [])),
    lastElection: findLatestTransfer(views.flatMap((view) => parseLeaderTransfer(view.lastElection) ?? [])),
    ...(first.ring === undefined
      ? {}
      : { ring: asList(first.ring).map((node) => ringNode(asObject(node), views)) }),
    movingSlots: moves.movingSlots,
    moves,
    buckets: asList(first.buckets).map(asObject),
  };
}
