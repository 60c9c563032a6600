/**
 * The cluster map of a ring without a master. Any node may change it. Each change has a time of a logical clock (Lamport, 1978),
 * and the map is the result of applying all known changes to the first map, in the order of their times. So nodes that know the
 * same changes have the same map, in whatever order they learned of them; a late change is inserted at its position in the order.
 *
 * Invariants:
 * - changes are only added. The epoch is their number, so a map with more changes has the greater one;
 * - only changes that the receiver lacks are sent, and if they sort last they are applied without a full replay;
 * - a change means the same at every position in the order (`ring-changes.ts`);
 * - past changes are folded into one map (`through`) once every node knows all of them: then no new change can come before them;
 * - a node's report of its records does not count when earlier changes turn up later: it was about other keys.
 */
import { hash32 } from '../../base/slots.js';
import { digestEntry } from '../../cluster/applied-entries.js';
import { pruneMap } from '../../cluster/arrangement.js';
import { type ClusterMap, type MapHistory, type NodeDescription, plannedOwners } from '../../cluster/map.js';
import { type MapResponse, refused } from '../../cluster/map-change.js';
import { decodeMap, encodeMap } from '../../cluster/map-codec.js';
import { withReplicaChanges } from '../../cluster/replica-changes.js';
import type { NodeId } from '../../protocol/log-core.js';
import { hasNode } from '../managed/departure.js';
import {
  applyRingChange,
  decide,
  decided,
  isUndecided,
  type RequestedChange,
  type RingChange,
} from './ring-changes.js';
import { type MadeVersion, withVersions } from './user-versions.js';

/** Number of changes that are kept before they are folded. */
const FOLDED_FROM = 64;

/** Changes that are never listed as overruled: those that nodes make automatically, and those that were rejected from the start. */
const NEVER_OVERRULED: ReadonlySet<RingChange['change']> = new Set([
  'replicas-filled',
  'renew-node',
  'refused',
]);

interface MadeChange {
  /** Random id: a change that is sent to two nodes still counts once. */
  readonly id: string;
  readonly time: number;
  readonly change: RingChange;
  /** Digest of the preceding changes: this change is valid only after exactly those. If absent, it is valid after any. */
  readonly behind?: number;
}

/** A list of changes, and a summary of the folded changes before it. */
interface Changes {
  readonly through: number;
  /** Digest of the changes that are folded into the base. */
  readonly baseDigest: number;
  /** In the order of their times. */
  readonly changes: readonly MadeChange[];
}

/** A change that became invalid because of earlier ones which its node did not know. */
export interface OverruledChange {
  readonly id: string;
  readonly change: RingChange['change'];
  readonly reason: string;
}

/** The changes that produced a map. */
interface RingHistory extends MapHistory, Changes {
  /** The map after all changes up to `through`, encoded, without a history. */
  readonly base: string;
  /** Absent if there are none. */
  readonly overruled?: readonly OverruledChange[];
}

interface Changed {
  readonly map: ClusterMap;
  readonly response: MapResponse;
}

function getHistory({ history }: ClusterMap): RingHistory {
  return history as RingHistory;
}

/** Bucket numbers for SELECT. Numbers below the first user-created bucket are the same in all topologies. */
const BUILT_IN_BUCKETS: ReadonlyMap<string, number> = new Map([
  ['default', 0],
  ['quorum', 2],
]);
const FIRST_OWN_BUCKET = 3;

/** The first map of a ring. No group decides it, and no group keeps a log. */
export function firstRingMap(formed: ClusterMap): ClusterMap {
  let nextBucketId = FIRST_OWN_BUCKET;
  const buckets = formed.buckets
    .map((bucket) => ({ ...bucket, id: BUILT_IN_BUCKETS.get(bucket.name) ?? nextBucketId++ }))
    .sort((left, right) => left.id - right.id);
  const first = { ...applyMovesAtOnce(formed), buckets, nextBucketId };
  return withHistory(first, { through: 0, baseDigest: 0, changes: [] });
}

function withHistory(map: ClusterMap, rest: Changes): ClusterMap {
  const { history: _, ...base } = map;
  const history: RingHistory = { base: encodeMap(base).toString('utf8'), hasForked: false, ...rest };
  return { ...base, history };
}

/** Makes planned owners the owners at once: the change of replicas moves their keys. */
function applyMovesAtOnce(map: ClusterMap): ClusterMap {
  const { moves: _, foundingSlots: __, logs: ___, ...rest } = map;
  const groups = map.groups.filter(({ id }) => id !== 0).map(({ id, members }) => ({ id, members }));
  const next = { ...rest, groups, slotOwners: plannedOwners(map) };
  return { ...next, ...pruneMap(next) };
}

function computeDigest(changes: readonly MadeChange[], before: number): number {
  let digest = before;
  for (const { id, time } of changes) digest ^= hash32(Buffer.from(`${time} ${id}`, 'utf8'));
  return digest >>> 0;
}

/** Returns a digest that is equal on nodes that know the same changes. */
export function computeHistoryDigest(map: ClusterMap): number {
  const { changes, baseDigest } = getHistory(map);
  return computeDigest(changes, baseDigest);
}

/** The map after one more change, computed in the same way by all nodes. */
export function applyToMap(map: ClusterMap, change: RingChange): Changed {
  const { answer: response, changed } = applyRingChange(map, change);
  const epoch = map.epoch + 1;
  if (changed === undefined) return { response, map: { ...map, epoch } };
  const next = { ...map, ...changed, epoch };
  const isSameLayout = next.nodes === map.nodes && next.groups === map.groups && next.moves === undefined;
  return { response, map: withReplicaChanges(map, isSameLayout ? next : applyMovesAtOnce(next)) };
}

interface Replay {
  readonly map: ClusterMap;
  readonly response: MapResponse | undefined;
  readonly overruled: readonly OverruledChange[];
}

/** Versions of users in these changes. A change that was sent to two nodes counts once, and so does an entry that two have applied. */
function listUserVersions(changes: readonly MadeChange[]): MadeVersion[] {
  const versions = new Map<string, readonly MadeVersion[]>();
  for (const made of changes) {
    const { id, change } =
      made.change.change === 'entries'
        ? { id: digestEntry(made.change.entries), change: made.change.effect }
        : made;
    if (change?.change === 'user-versions' && !versions.has(id))
      versions.set(
        id,
        change.versions.map((version) => ({ ...version, id })),
      );
  }
  return [...versions.values()].flat();
}

/**
 * Applies all changes in order. `done` is the map after a prefix of them; without it the replay starts from the base. `responseId`
 * is the id of the change whose response is returned.
 */
function replayHistory(
  { base, baseDigest, changes }: Pick<RingHistory, 'base' | 'baseDigest' | 'changes'>,
  done?: ClusterMap,
  responseId?: string,
): Replay {
  let map = done ?? decodeMap(Buffer.from(base, 'utf8'));
  let response: MapResponse | undefined;
  const overruled = [...((done === undefined ? undefined : getHistory(done).overruled) ?? [])];
  const before = done === undefined ? 0 : getHistory(done).changes.length;
  const made = new Set(changes.slice(0, before).map(({ id }) => id));
  let digest = computeDigest(changes.slice(0, before), baseDigest);
  for (const next of changes.slice(before)) {
    const { id, change, behind = digest } = next;
    const changed = made.has(id) ? undefined : applyToMap(map, change);
    if (id === responseId) response ??= changed?.response;
    if (changed?.response.ok === false && !NEVER_OVERRULED.has(change.change))
      overruled.push({ id, change: change.change, reason: changed.response.message });
    const counts = changed !== undefined && behind === digest;
    map = counts ? changed.map : { ...map, epoch: map.epoch + 1 };
    made.add(id);
    digest = computeDigest([next], digest);
  }
  return { map: withVersions(map, listUserVersions(changes)), response, overruled };
}

/** Returns whether there are enough changes to fold. */
export function isLong(map: ClusterMap): boolean {
  return getHistory(map).changes.length >= FOLDED_FROM;
}

/** Handles a request for a change. `isSettled` means that every other node is known to have the same changes. */
export function withChange(map: ClusterMap, requested: RequestedChange, isSettled: boolean): Changed {
  const { id } = requested;
  const history = getHistory(map);
  if (history.changes.some((made) => made.id === id))
    return { map, response: replayHistory(history, undefined, id).response! };
  if (requested.change.change === 'add-node' && hasLeftSinceJoining(map, requested.change.node))
    return {
      map,
      response: refused('NODE_REMOVED', `node '${requested.change.node.id}' has left the cluster`).answer,
    };
  const { answer: response, change } = decide(map, requested, listUserVersions(history.changes));
  if (!response.ok) return { map, response };
  const time = getNextTime(history);
  const made =
    change.change === 'replicas-filled'
      ? { id, time, change, behind: computeHistoryDigest(map) }
      : { id, time, change };
  const isFolded = isSettled && isLong(map);
  const before = isFolded
    ? getHistory(withHistory(map, { through: time - 1, baseDigest: computeHistoryDigest(map), changes: [] }))
    : history;
  const next: RingHistory = { ...before, changes: [...before.changes, made] };
  const changed = withVersions(applyToMap(map, change).map, listUserVersions(next.changes));
  // A change without effect need not be sent to other nodes.
  return isSame(changed, map) ? { map, response } : { response, map: { ...changed, history: next } };
}

/**
 * Each member that hears a newcomer asks for its admission, and such a request may arrive after the node's removal. The node stops
 * when it learns of that, so the ring would wait for a member that never comes.
 */
function hasLeftSinceJoining(map: ClusterMap, { id, incarnation }: NodeDescription): boolean {
  const changes = getHistory(map).changes.map(({ change }) => change);
  const joinedAt = changes.findIndex(
    (change) =>
      change.change === 'add-node' && change.node.id === id && change.node.incarnation === incarnation,
  );
  const removedAt = changes.findLastIndex((change) => change.change === 'remove-node' && change.id === id);
  return joinedAt >= 0 && removedAt > joinedAt && !hasNode(map, { id });
}

/** Compares two maps, ignoring their epochs. Parts that a change does not affect are the same objects in both maps. */
function isSame(changed: ClusterMap, before: ClusterMap): boolean {
  const names = new Set([...Object.keys(changed), ...Object.keys(before)]) as Set<keyof ClusterMap>;
  names.delete('epoch');
  return [...names].every(
    (name) =>
      changed[name] === before[name] || JSON.stringify(changed[name]) === JSON.stringify(before[name]),
  );
}

/** Returns whether two nodes made changes without knowing each other's. The first such changes have the same logical time. */
function hasForked(changes: readonly MadeChange[]): boolean {
  return changes.some(({ time }, index) => time === changes[index - 1]?.time);
}

/** Merges two maps of one ring; returns `mine` itself when the other one has nothing new. */
export function mergeMaps(mine: ClusterMap, theirs: ClusterMap): ClusterMap {
  const [ours, others] = [getHistory(mine), getHistory(theirs)];
  const newer = others.through > ours.through ? others : ours;
  const changes = mergeChanges(newer.through, [...ours.changes, ...others.changes]);
  const digest = computeDigest(changes, newer.baseDigest);
  if (digest === computeHistoryDigest(mine)) return mine;
  if (digest === computeHistoryDigest(theirs)) return theirs;
  return buildFromHistory({ ...newer, changes }, mine);
}

function mergeChanges(through: number, changes: readonly MadeChange[]): MadeChange[] {
  const distinct = new Map<string, MadeChange>();
  for (const made of changes) {
    if (made.time <= through) continue;
    const name = `${made.time} ${made.id}`;
    const known = distinct.get(name);
    // Nodes of a ring from an earlier version may have given one change different identities.
    if (known === undefined || JSON.stringify(known) < JSON.stringify(made)) distinct.set(name, made);
  }
  return [...distinct.values()].sort(
    (left, right) => left.time - right.time || (left.id < right.id ? -1 : 1),
  );
}

/**
 * Builds the map from a history. `known` is a map that already includes some of the changes; if they are a prefix, only the rest
 * is replayed.
 */
function buildFromHistory(made: Omit<RingHistory, 'hasForked' | 'overruled'>, known: ClusterMap): ClusterMap {
  const { base, baseDigest, changes, through } = made;
  const before = getHistory(known);
  const areFirst =
    before.through === through &&
    before.changes.every(({ id, time }, index) => changes[index]?.id === id && changes[index].time === time);
  const { map, overruled } = replayHistory(made, areFirst ? known : undefined);
  const rest: RingHistory = { base, baseDigest, through, changes, hasForked: hasForked(changes) };
  return { ...map, history: overruled.length === 0 ? rest : { ...rest, overruled } };
}

/** Changes that became invalid, as far as the history goes back. */
export function listOverruled(map: ClusterMap): readonly OverruledChange[] {
  return getHistory(map).overruled ?? [];
}

/** Returns the unfolded changes that admit a new data directory of this node, including overruled ones. */
export function listRenewals(map: ClusterMap, id: NodeId): Extract<RingChange, { change: 'renew-node' }>[] {
  return getHistory(map).changes.flatMap(({ change }) =>
    change.change === 'renew-node' && change.node.id === id ? [change] : [],
  );
}

/** Adds a change after all known ones. Unlike `withChange`, it also records one that has no effect on this map. */
export function withAppended(map: ClusterMap, id: string, change: RingChange): ClusterMap {
  const history = getHistory(map);
  return buildFromHistory(
    { ...history, changes: [...history.changes, { id, time: getNextTime(history), change }] },
    map,
  );
}

function getNextTime({ changes, through }: Changes): number {
  return (changes.at(-1)?.time ?? through) + 1;
}

/** Versions of users that have not been folded yet. */
export function listUnfoldedUserVersions(map: ClusterMap): readonly MadeVersion[] {
  return listUserVersions(getHistory(map).changes);
}

/**
 * Converts a stored map. Versions up to 0.2.0 kept changes as they were requested: each gets the identity that it had at its
 * position in the order at that time, under which the records are stored.
 */
export function withIdentities(map: ClusterMap): ClusterMap {
  const history = getHistory(map);
  if (!history.changes.some(({ change }) => isUndecided(change))) return map;
  const changes: MadeChange[] = [];
  const none: RingHistory = { ...history, changes: [] };
  let made: ClusterMap = { ...decodeMap(Buffer.from(history.base, 'utf8')), history: none };
  for (const next of history.changes) {
    const { change } = next;
    if (isUndecided(change)) {
      const { response } = applyToMap(made, change);
      changes.push({ ...next, change: decided(made, change, response, listUserVersions(changes)) });
    } else changes.push(next);
    const soFar: RingHistory = { ...history, changes: [...changes] };
    made = { ...replayHistory(soFar, made).map, history: soFar };
  }
  return made;
}

/** Returns whether the node is missing from the map because it was removed. */
export function hasRemoved(map: ClusterMap, node: NodeId): boolean {
  return !hasNode(map, { id: node }) && findRemoval(map, node) !== undefined;
}

function findRemoval(map: ClusterMap, node: NodeId): MadeChange | undefined {
  return getHistory(map).changes.find(({ change }) => change.change === 'remove-node' && change.id === node);
}

/**
 * Handles a node that finds out that it was removed during a split. Other nodes have taken over without the writes that it has
 * accepted since. So it removes itself again, at the time of the original removal: later reports of the others then do not count,
 * and they have to report again, including its records.
 */
export function withObjection(before: ClusterMap, map: ClusterMap, node: NodeId, id: string): ClusterMap {
  const removal = findRemoval(map, node);
  const didNotKnow = before.nodes.some((known) => known.id === node && known.leaving !== true);
  if (removal === undefined || !didNotKnow || hasNode(map, { id: node })) return map;
  const history = getHistory(map);
  const changes = mergeChanges(history.through, [...history.changes, { ...removal, id }]);
  return buildFromHistory({ ...history, changes }, map);
}

/** Describes a node's map, so that others can send what it lacks. */
export interface KnownChanges {
  readonly digest: number;
  readonly through: number;
  readonly baseDigest: number;
}

export function knownChanges(map: ClusterMap): KnownChanges {
  const { through, baseDigest } = getHistory(map);
  return { digest: computeHistoryDigest(map), through, baseDigest };
}

/** Encodes the changes for a node with the same folded base. Returns undefined if its base differs. */
export function encodeChanges(map: ClusterMap, { through, baseDigest }: KnownChanges): Buffer | undefined {
  const history = getHistory(map);
  if (history.through !== through || history.baseDigest !== baseDigest) return undefined;
  const sent: Changes = { through, baseDigest, changes: history.changes };
  return Buffer.from(JSON.stringify(sent), 'utf8');
}

/** Returns the map after merging the changes of another node. They are ignored if the folded base differs here by now. */
export function mergeEncodedChanges(map: ClusterMap, bytes: Buffer): ClusterMap {
  const history = getHistory(map);
  const { through, baseDigest, changes } = JSON.parse(bytes.toString('utf8')) as Changes;
  if (history.through !== through || history.baseDigest !== baseDigest) return map;
  const all = mergeChanges(through, [...history.changes, ...changes]);
  return all.length === history.changes.length ? map : buildFromHistory({ ...history, changes: all }, map);
}
