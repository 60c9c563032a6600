/**
 * How the replicas of eventual buckets change: joint quorums, as when a Raft group changes its members (Ongaro, 2014, section
 * 4.3), with comparisons of replicas in place of the log.
 *
 * A key's replicas are the first n members of the group that owns its slot. Every change of the map that changes them (members of
 * a group, owners of slots, n of a bucket) begins a change of replicas, or extends the one in progress. While it lasts, the old
 * and the new replicas both hold the key: a write needs its w among the old ones *and* among the new ones, a read its r of both.
 * It ends for some slots when each of their new replicas has reported that it holds everything that was acknowledged before
 * (`protocol/anti-entropy/refill.ts`). So nodes may come and go all the time, and slow slots hold up no others. Only a change of
 * n ends for all slots at once.
 *
 * Why r + w > n still guarantees overlapping quorums. Coordinators may have different maps, and each step of a change is known to
 * some earlier than to others:
 * - before / during: both ask a quorum of the old replicas;
 * - during / after: both ask a quorum of the new replicas. Where the wanted replicas change again meanwhile, the old ones stay
 *   the same;
 * - before / after, or two steps apart: a replica that knows step `since` rejects coordinators that do not. A new replica has
 *   compared with n - min(r, w) + 1 old replicas that know the step, so a coordinator of an earlier step no longer finds a quorum
 *   of old ones; and everything that such a coordinator had acknowledged before came with the comparison.
 *
 * Invariants:
 * - the old replicas of a slot stay in the map, also as nodes, until the change is over;
 * - `since` never goes back, and outlives the change.
 */
import { isOneRun } from '../base/slot-runs.js';
import { SLOT_COUNT } from '../base/slots.js';
import { getReplication } from '../keyspace/replication-kinds/index.js';
import type { BucketDescription } from '../keyspace/types.js';
import type { NodeId } from '../protocol/log-core.js';
import { pruneMap } from './arrangement.js';
import {
  type ChangingSlots,
  type ClusterMap,
  type FormerCounts,
  type GroupDescription,
  getGroupSize,
  getOrdinals,
  type ReplicaChanges,
} from './map.js';
import { type ChangeResult, type FilledReport, refused } from './map-change.js';

export const NO_REPLICA_CHANGES: ReplicaChanges = { since: 0, begun: 0, slots: [], counts: [], filled: [] };

/** A region of changing slots has this number plus its first slot as its id, so the same region has the same id in all maps. */
const FIRST_CHANGING_REGION = 0x10000;

/** Slots with the same replicas, before a change and after it. */
export interface ReplicaRegion {
  /** The group's id, unless the replicas of these slots are changing (see `FIRST_CHANGING_REGION`). */
  readonly id: number;
  readonly group: number;
  readonly ranges: readonly (readonly [first: number, last: number])[];
  readonly members: readonly NodeId[];
  /** The members before the change; the same list as `members` if nothing changes. */
  readonly before: readonly NodeId[];
  /** Epochs at which the change began, and at which its replicas last changed. */
  readonly begun: number;
  readonly since: number;
  /** Nodes that have all records that they must hold in this region, as of `since`. */
  readonly filled: readonly NodeId[];
  /** The map's entry for these slots. Undefined if there is none: then only a bucket's n can be changing. */
  readonly change: ChangingSlots | undefined;
}

/** The replicas of one bucket in a region. */
export interface RegionReplicas {
  readonly now: readonly NodeId[];
  readonly before: readonly NodeId[];
  /** Values of r and w before n changed. */
  readonly former: FormerCounts | undefined;
}

export class ReplicaRegions {
  readonly all: readonly ReplicaRegion[];
  /** For each slot, the index + 1 of its region in `all`, or 0 if it has none. */
  readonly #positions = new Uint32Array(SLOT_COUNT);

  constructor(all: readonly ReplicaRegion[]) {
    this.all = all;
    all.forEach(({ ranges }, position) => {
      for (const [first, last] of ranges) this.#positions.fill(position + 1, first, last + 1);
    });
  }

  at(slot: number): ReplicaRegion | undefined {
    return this.all[this.#positions[slot]! - 1];
  }
}

/** A list of slots that is still being extended. */
type Growing<Slots> = Omit<Slots, 'ranges'> & { readonly ranges: [first: number, last: number][] };

/** Cache for `getRegions`. Maps are immutable, and several components of a node need their regions. */
const knownRegions = new WeakMap<ClusterMap, ReplicaRegions>();

/**
 * Returns the map's regions: one for each group, and one for each part of a group whose replicas are changing. All nodes with the
 * same map compute the same regions.
 */
export function getRegions(map: ClusterMap): ReplicaRegions {
  let regions = knownRegions.get(map);
  if (regions === undefined) {
    regions = new ReplicaRegions(findRegions(map));
    knownRegions.set(map, regions);
  }
  return regions;
}

function findRegions({ groups, slotOwners, replicas = NO_REPLICA_CHANGES }: ClusterMap): ReplicaRegion[] {
  const { begun, since, filled, slots } = replicas;
  const changing = changingBySlot(slots);
  const regions = new Map<number, Growing<ReplicaRegion>>();
  for (const { id, members } of groups) {
    if (id === 0) continue;
    const unchanged = { begun, since, filled, change: undefined };
    regions.set(id, { id, group: id, ranges: [], members, before: members, ...unchanged });
  }
  const isSame = (slot: number, other: number): boolean =>
    slotOwners[slot] === slotOwners[other] && changing[slot] === changing[other];
  const isOneRegion = slots.length === 0 && isOneRun(slotOwners);
  for (let first = 0, end = isOneRegion ? SLOT_COUNT : 0; first < SLOT_COUNT; first = end) {
    while (end < SLOT_COUNT && isSame(first, end)) end++;
    const group = slotOwners[first]!;
    const owner = regions.get(group);
    if (owner === undefined) continue;
    const position = changing[first]!;
    let region = owner;
    if (position > 0) {
      const change = slots[position - 1]!;
      const name = FIRST_CHANGING_REGION + group * slots.length + position - 1;
      const id = FIRST_CHANGING_REGION + first;
      region = regions.get(name) ?? { ...owner, ...change, id, ranges: [], change };
      regions.set(name, region);
    }
    region.ranges.push([first, end - 1]);
  }
  return [...regions.values()];
}

/** Returns for each slot the index + 1 of its entry in `slots`, or 0 if its replicas are not changing. */
function changingBySlot(slots: readonly ChangingSlots[]): Uint16Array {
  const positions = new Uint16Array(SLOT_COUNT);
  slots.forEach(({ ranges }, position) => {
    for (const [first, last] of ranges) positions.fill(position + 1, first, last + 1);
  });
  return positions;
}

export function getRegionReplicas(
  region: Pick<ReplicaRegion, 'members' | 'before'>,
  { id, quorum }: BucketDescription,
  counts: readonly FormerCounts[] = [],
): RegionReplicas {
  const n = quorum?.n ?? 0;
  const former = counts.find(({ bucketId }) => bucketId === id);
  return {
    now: region.members.slice(0, n),
    before: region.before.slice(0, former?.n ?? n),
    former,
  };
}

export function areSameNodeSets(some: readonly NodeId[], others: readonly NodeId[]): boolean {
  return some.length === others.length && some.every((id) => others.includes(id));
}

/**
 * Returns the replicas of a bucket that must have all records before the change can end. If nodes are merely swapped, these are
 * only the new ones, because the remaining ones together hold enough. Otherwise they are all replicas.
 */
export function listNodesToFill({ now, before, former }: RegionReplicas): readonly NodeId[] {
  if (areSameNodeSets(now, before)) return [];
  const isExchange = former === undefined && now.length === before.length;
  return isExchange ? now.filter((id) => !before.includes(id)) : now;
}

function eventualBuckets({ buckets }: Pick<ClusterMap, 'buckets'>): BucketDescription[] {
  return buckets.filter(({ quorum }) => quorum !== undefined);
}

/**
 * The nodes that still have to report, keyed by the slots that wait for them. The key `undefined` stands for slots where only n
 * changes.
 */
type Awaited = ReadonlyMap<ChangingSlots | undefined, ReadonlySet<NodeId>>;

const knownAwaited = new WeakMap<ClusterMap, Awaited>();

function awaitedBySlots(map: ClusterMap): Awaited {
  let awaited = knownAwaited.get(map);
  if (awaited === undefined) {
    awaited = findAwaited(map);
    knownAwaited.set(map, awaited);
  }
  return awaited;
}

function findAwaited(map: ClusterMap): Awaited {
  const awaited = new Map<ChangingSlots | undefined, Set<NodeId>>();
  const { replicas = NO_REPLICA_CHANGES } = map;
  if (replicas.begun === 0) return awaited;
  const buckets = eventualBuckets(map);
  for (const region of getRegions(map).all) {
    if (region.ranges.length === 0) continue;
    for (const bucket of buckets)
      for (const id of listNodesToFill(getRegionReplicas(region, bucket, replicas.counts))) {
        if (region.filled.includes(id)) continue;
        const nodes = awaited.get(region.change);
        if (nodes === undefined) awaited.set(region.change, new Set([id]));
        else nodes.add(id);
      }
  }
  return awaited;
}

/** Nodes that the change in progress waits for. */
export function awaitedNodes(map: ClusterMap): ReadonlySet<NodeId> {
  return new Set([...awaitedBySlots(map).values()].flatMap((nodes) => [...nodes]));
}

/** Number of slots whose keys other nodes take over from this one, which then removes them. */
export function slotsHandedOverBy({ replicas = NO_REPLICA_CHANGES }: ClusterMap, id: NodeId): number {
  const ranges = replicas.slots.flatMap(({ before, ranges }) => (before.includes(id) ? ranges : []));
  return ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0);
}

/**
 * Returns the nodes that held this group's slots before the change in progress, in replica order, as one list for each changing
 * region. Requests need a quorum of these nodes as well.
 */
export function listFormerReplicas(map: ClusterMap, group: number): (readonly NodeId[])[] {
  return getRegions(map).all.flatMap(({ group: owner, ranges, change }) =>
    owner === group && ranges.length > 0 && change !== undefined ? [change.before] : [],
  );
}

/** Completes a changed map by starting, extending or ending the replica change of eventual buckets that it implies. */
export function withReplicaChanges(former: ClusterMap, changed: ClusterMap): ClusterMap {
  const next = withFollowingCounts(former, changed);
  const { replicas = NO_REPLICA_CHANGES } = next;
  const isSameLayout = next.groups === former.groups && next.slotOwners === former.slotOwners;
  if (isSameLayout && next.buckets === former.buckets) return withoutRenewed(former, next);
  const counts = changedCounts(former, next, replicas.counts);
  const slots = changedSlots(former, next, replicas, counts);
  if (slots.length === 0 && counts.length === 0)
    return replicas.begun === 0 ? next : withChanging(next, slots);
  const isSameStep =
    replicas.begun !== 0 &&
    serializeReplicaCounts(former) === serializeReplicaCounts(next) &&
    JSON.stringify([replicas.slots, replicas.counts]) === JSON.stringify([slots, counts]);
  if (isSameStep) return withoutFilled(withoutRenewed(former, next));
  const begun = replicas.begun === 0 ? next.epoch : replicas.begun;
  const nodes = withHolders(former, next, slots);
  const stepped = { ...next, nodes, replicas: { since: next.epoch, begun, slots, counts, filled: [] } };
  return withoutFilled(withoutRenewed(former, stepped));
}

/** Ends the change for slots that no longer wait for any node. If n is changing, slots also wait for all other slots. */
function withoutFilled(map: ClusterMap): ClusterMap {
  const { slots, counts } = map.replicas ?? NO_REPLICA_CHANGES;
  const awaited = awaitedBySlots(map);
  if (awaited.size === 0) return withChanging(map, []);
  const waiting = counts.length > 0 ? slots : slots.filter((some) => awaited.has(some));
  return waiting.length === slots.length ? map : withChanging(map, waiting);
}

/** Returns the map with the change ended for all slots except `slots`. Nodes that were kept only for the ended part are removed. */
function withChanging(map: ClusterMap, slots: readonly ChangingSlots[]): ClusterMap {
  const before = slots.length === 0 ? NO_REPLICA_CHANGES : (map.replicas ?? NO_REPLICA_CHANGES);
  return { ...map, ...pruneMap({ ...map, replicas: { ...before, since: map.epoch, slots } }) };
}

function serializeReplicaCounts(map: ClusterMap): string {
  return JSON.stringify(eventualBuckets(map).map(({ id, quorum }) => [id, quorum?.n]));
}

/** Keeps nodes that the same step would have removed from the map while others lack their data. */
function withHolders(
  former: ClusterMap,
  { nodes }: ClusterMap,
  slots: readonly ChangingSlots[],
): ClusterMap['nodes'] {
  const holders = new Set(slots.flatMap(({ before }) => before));
  const known = new Set(nodes.map(({ id }) => id));
  const missing = former.nodes.filter(({ id }) => holders.has(id) && !known.has(id));
  const ordinals = getOrdinals(former);
  return missing.length === 0
    ? nodes
    : [...nodes, ...missing.map((node) => ({ ...node, leaving: true, ordinal: ordinals.get(node.id)! }))];
}

/** Removes nodes that have lost their disk from the `filled` lists, because they no longer hold anything. */
function withoutRenewed(former: ClusterMap, next: ClusterMap): ClusterMap {
  const { replicas = NO_REPLICA_CHANGES } = next;
  if (replicas.begun === 0 || next.nodes === former.nodes) return next;
  const incarnations = new Map(former.nodes.map(({ id, incarnation }) => [id, incarnation]));
  const renewed = next.nodes.filter(({ id, incarnation }) => incarnations.get(id) !== incarnation);
  if (renewed.length === 0) return next;
  const isThere = (id: NodeId): boolean => renewed.every((node) => node.id !== id);
  const slots = replicas.slots.map((some) =>
    some.filled === undefined ? some : { ...some, filled: some.filled.filter(isThere) },
  );
  return { ...next, replicas: { ...replicas, slots, filled: replicas.filled.filter(isThere) } };
}

/** Buckets without a configured n follow the size of the groups. */
function withFollowingCounts(former: ClusterMap, next: ClusterMap): ClusterMap {
  const before = getGroupSize(former.groups);
  const size = getGroupSize(next.groups);
  if (size === before) return next;
  const buckets = next.buckets.map((bucket) => {
    const part = getReplication(bucket).policy?.resize?.(bucket, before, size);
    return part === undefined ? bucket : { ...bucket, ...part };
  });
  return { ...next, buckets };
}

function changedCounts(
  former: ClusterMap,
  next: ClusterMap,
  inProgress: readonly FormerCounts[],
): FormerCounts[] {
  const counts: FormerCounts[] = [];
  const formerBuckets = new Map(former.buckets.map((bucket) => [bucket.id, bucket]));
  for (const { id, quorum } of next.buckets) {
    const had = formerBuckets.get(id)?.quorum;
    if (quorum === undefined || had === undefined) continue;
    const before = inProgress.find(({ bucketId }) => bucketId === id) ?? {
      bucketId: id,
      n: had.n,
      r: had.r,
      w: had.w,
    };
    if (before.n !== quorum.n) counts.push(before);
  }
  return counts;
}

function changedSlots(
  former: ClusterMap,
  next: ClusterMap,
  inProgress: ReplicaChanges,
  counts: readonly FormerCounts[],
): ChangingSlots[] {
  const buckets = eventualBuckets(next);
  if (buckets.length === 0) return [];
  const { epoch } = next;
  const areSameBuckets = serializeReplicaCounts(former) === serializeReplicaCounts(next);
  const changing = changingBySlot(inProgress.slots);
  const membersBefore = membersByGroup(former.groups);
  const members = membersByGroup(next.groups);
  const changes = (before: readonly NodeId[], now: readonly NodeId[]): boolean =>
    buckets.some((bucket) => {
      const replicas = getRegionReplicas({ members: now, before }, bucket, counts);
      return !areSameNodeSets(replicas.now, replicas.before);
    });
  const found = new Map<string, Growing<ChangingSlots>>();
  const add = (first: number, last: number): void => {
    const held = membersBefore.get(former.slotOwners[first]!) ?? [];
    const now = members.get(next.slotOwners[first]!) ?? [];
    const areSameNodes = held === now || held.join() === now.join();
    const known = inProgress.slots[changing[first]! - 1];
    const { before, begun, since, filled } =
      known === undefined ? { ...inProgress, before: held, begun: epoch } : { ...inProgress, ...known };
    if ((known === undefined && areSameNodes) || !changes(before, now)) return;
    const isSameStep = areSameNodes && areSameBuckets;
    const progress = isSameStep ? { begun, since, filled } : { begun, since: epoch, filled: [] };
    const name = JSON.stringify([before, progress]);
    const slots = found.get(name) ?? { ranges: [], before, ...progress };
    found.set(name, slots);
    const previous = slots.ranges.at(-1);
    if (previous !== undefined && previous[1] === first - 1) previous[1] = last;
    else slots.ranges.push([first, last]);
  };
  let first = 0;
  // Groups consecutive slots with the same replicas into runs.
  for (let slot = 1; slot <= SLOT_COUNT; slot++) {
    const isSame =
      slot < SLOT_COUNT &&
      changing[slot] === changing[first] &&
      former.slotOwners[slot] === former.slotOwners[first] &&
      next.slotOwners[slot] === next.slotOwners[first];
    if (isSame) continue;
    add(first, slot - 1);
    first = slot;
  }
  return [...found.values()];
}

function membersByGroup(groups: readonly GroupDescription[]): Map<number, readonly NodeId[]> {
  return new Map(groups.map(({ id, members }) => [id, members]));
}

/** Returns the slots that wait for this node and that its report covers completely. */
function filledSlots(
  map: ClusterMap,
  id: NodeId,
  { since, lacking = [] }: FilledReport,
): ReadonlySet<ChangingSlots | undefined> {
  const { replicas = NO_REPLICA_CHANGES } = map;
  const isLacking = ({ before }: ChangingSlots): boolean =>
    lacking.some((others) => others.join() === before.join());
  const isFilled = (some: ChangingSlots | undefined): boolean =>
    some === undefined
      ? replicas.since === since && lacking.length === 0
      : (some.since ?? replicas.since) <= since && !isLacking(some);
  const filled = new Set<ChangingSlots | undefined>();
  for (const [some, nodes] of awaitedBySlots(map)) if (nodes.has(id) && isFilled(some)) filled.add(some);
  return filled;
}

/** Returns whether the replica change in progress is waiting for this report from the node. */
export function isAwaited(map: ClusterMap, id: NodeId, report: FilledReport): boolean {
  return filledSlots(map, id, report).size > 0;
}

/** Applies a node's report of the records that it has. */
export function replicasFilled(map: ClusterMap, id: NodeId, report: FilledReport): ChangeResult {
  const { replicas = NO_REPLICA_CHANGES } = map;
  const node = map.nodes.find((candidate) => candidate.id === id);
  if (node === undefined) return refused('NOT_FOUND', `there is no node '${id}'`);
  const response = { ok: true, node } as const;
  const reported = filledSlots(map, id, report);
  // The change has moved on since the report, or this is a delayed retry.
  if (reported.size === 0) return { answer: response };
  const slots = replicas.slots.map((some) =>
    reported.has(some) ? { ...some, filled: [...(some.filled ?? replicas.filled), id] } : some,
  );
  const filled = reported.has(undefined) ? [...replicas.filled, id] : replicas.filled;
  const epoch = map.epoch + 1;
  return {
    answer: response,
    changed: withoutFilled({ ...map, epoch, replicas: { ...replicas, slots, filled } }),
  };
}
