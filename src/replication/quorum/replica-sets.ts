/**
 * The replicas of the keys of eventual buckets in the newest map: for requests, for comparisons of replicas, and for the keys
 * that this node holds itself.
 *
 * During a change of replicas (`cluster/replica-changes.ts`) the slots of a group form several regions. Otherwise each group is
 * one region. A request may have been given to its group under an earlier map, so only its slot decides on its replicas.
 */
import { computeSlot, hash32, keyHashToSlot, SLOT_COUNT } from '../../base/slots.js';
import { bucketsByNumber, type ClusterMap, type FormerCounts } from '../../cluster/map.js';
import {
  areSameNodeSets,
  getRegionReplicas,
  getRegions,
  listNodesToFill,
  type ReplicaRegion,
  ReplicaRegions,
} from '../../cluster/replica-changes.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { RepairGroup, ReplicasOfBucket } from '../../protocol/anti-entropy/repair-groups.js';
import type { NodeId } from '../../protocol/log-core.js';
import { jointSet } from '../../protocol/quorum/replica-parts.js';
import type { ReplicaSet } from '../../protocol/quorum/types.js';
import { SlotSet } from '../../store/slots/slot-ranges.js';

/** Sets of former maps are kept, because requests and batches in flight refer to them. */
const MAX_KEPT_SETS = 4096;

/** A part of a group, with the replicas that can answer for all keys in it. */
export interface ServingReplicas {
  readonly region: number;
  /** Two maps of a ring can have the same epoch, and different slots in a region. */
  readonly slotsDigest: number;
  readonly members: readonly NodeId[];
}

export type RoleTest = (slot: number, bucketId: number) => number | undefined;

const EMPTY_REPLICA_SET: ReplicaSet = { members: [], includesSelf: false, others: [] };

/** A region with the sets that this node has derived from it. */
interface Region {
  readonly region: ReplicaRegion;
  /** Created on first use. */
  slots: SlotSet | undefined;
  readonly slotsDigest: number;
  /** Replica sets by bucket. */
  readonly sets: Map<number, ReplicaSet>;
}

export class ReplicaSets {
  readonly #self: NodeId;
  #regions = new ReplicaRegions([]);
  /** The regions that were already looked up, with their derived sets. */
  #used = new Map<ReplicaRegion, Region>();
  #byGroup = new Map<number, readonly Region[]>();
  #buckets = new Map<number, BucketDescription>();
  #counts: readonly FormerCounts[] = [];
  #leaving: readonly NodeId[] = [];
  #givenUp: readonly NodeId[] = [];
  /** The repair groups that were last given to anti-entropy, by region. */
  #compared = new Map<number, { readonly region: ReplicaRegion; readonly group: RepairGroup }>();
  /** One object for each distinct set, by the ids of its members. */
  readonly #known = new Map<string, ReplicaSet>();
  /** For each bucket, a flag for each slot whose records this node has dropped, until it is filled with them again. */
  readonly #dropped = new Map<number, Uint8Array>();

  constructor(self: NodeId) {
    this.#self = self;
  }

  take(map: ClusterMap): void {
    this.#regions = getRegions(map);
    this.#used = new Map();
    this.#byGroup = new Map();
    this.#buckets = bucketsByNumber(map);
    this.#counts = map.replicas?.counts ?? [];
    this.#leaving = map.nodes.filter(({ leaving }) => leaving === true).map(({ id }) => id);
    this.#givenUp = map.nodes.filter(({ givenUp }) => givenUp === true).map(({ id }) => id);
    this.#forgetDropped();
    if (this.#known.size > MAX_KEPT_SETS) this.#known.clear();
  }

  at(slot: number, bucketId: number): ReplicaSet {
    const region = this.#regionAt(slot);
    return region === undefined
      ? EMPTY_REPLICA_SET
      : (region.sets.get(bucketId) ?? this.#make(region, bucketId));
  }

  findGroup(key: Buffer): number | undefined {
    return this.#regions.at(computeSlot(key))?.group;
  }

  #listRegions(group: number): readonly Region[] {
    let regions = this.#byGroup.get(group);
    if (regions === undefined) {
      regions = this.#regions.all
        .filter((region) => region.group === group)
        .map((region) => this.#use(region));
      this.#byGroup.set(group, regions);
    }
    return regions;
  }

  #regionAt(slot: number): Region | undefined {
    const region = this.#regions.at(slot);
    return region === undefined ? undefined : this.#use(region);
  }

  #use(region: ReplicaRegion): Region {
    let used = this.#used.get(region);
    if (used === undefined) {
      used = {
        region,
        slots: undefined,
        slotsDigest: hash32(Buffer.from(region.ranges.join())),
        sets: new Map(),
      };
      this.#used.set(region, used);
    }
    return used;
  }

  #make(region: Region, bucketId: number): ReplicaSet {
    const bucket = this.#buckets.get(bucketId);
    if (bucket === undefined) return EMPTY_REPLICA_SET;
    const { now, before, former } = getRegionReplicas(region.region, bucket, this.#counts);
    const isChanging = !areSameNodeSets(now, before);
    // Sets with the same nodes in another order are equal, because the fastest replica is found by measurement.
    const names = isChanging ? [now, before, [former?.r, former?.w]] : [now];
    const name = names.map((part) => [...part].sort().join(',')).join('|');
    let set = this.#known.get(name);
    if (set === undefined) {
      set = isChanging
        ? jointSet(this.#self, { members: now }, { members: before, r: former?.r, w: former?.w })
        : {
            members: now,
            includesSelf: now.includes(this.#self),
            others: now.filter((member) => member !== this.#self),
          };
      this.#known.set(name, set);
    }
    region.sets.set(bucketId, set);
    return set;
  }

  /**
   * Returns the replicas that can answer for all keys of a group, or for the part that contains this key hash. New
   * replicas can do so once they have everything.
   */
  listServingReplicas(group: number, bucketId: number, keyHash: number | undefined): ServingReplicas[] {
    // The slot of a repeated request may have moved to another group. The group of a newcomer has no slots at first.
    const at =
      keyHash === undefined ? undefined : this.#regionAt(Math.min(SLOT_COUNT - 1, keyHashToSlot(keyHash)));
    const selected =
      at === undefined ? this.#listRegions(group).filter(({ region }) => region.ranges.length > 0) : [at];
    return selected.map(({ region, slotsDigest }) => ({
      region: region.id,
      slotsDigest,
      members: this.#membersBefore(region, bucketId),
    }));
  }

  #membersBefore(region: ReplicaRegion, bucketId: number): readonly NodeId[] {
    const bucket = this.#buckets.get(bucketId);
    return bucket === undefined ? [] : getRegionReplicas(region, bucket, this.#counts).before;
  }

  noteDropped(bucketId: number, slot: number): void {
    const flags = this.#dropped.get(bucketId) ?? new Uint8Array(SLOT_COUNT);
    this.#dropped.set(bucketId, flags);
    flags[slot] = 1;
  }

  #forgetDropped(): void {
    for (const [id, flags] of this.#dropped) {
      const bucket = this.#buckets.get(id);
      if (bucket === undefined) this.#dropped.delete(id);
      else
        for (const region of this.#regions.all) {
          const { now, before } = getRegionReplicas(region, bucket, this.#counts);
          // A change that begins again takes this node for a former replica, also where it is to stay one.
          if (!now.includes(this.#self) || (region.change !== undefined && before.includes(this.#self)))
            continue;
          for (const [first, last] of region.ranges) flags.fill(0, first, last + 1);
        }
    }
  }

  /** A change that has ended begins again when a ring learns of an earlier one. Its former replicas may then lack their records. */
  #hasDropped({ change, ranges }: ReplicaRegion, bucketId: number): boolean {
    const flags = this.#dropped.get(bucketId);
    if (change === undefined || flags === undefined) return false;
    return ranges.some(([first, last]) => flags.subarray(first, last + 1).includes(1));
  }

  /** Returns the slots of the region if this node can answer for them alone, and they are the ones that the caller means. */
  getServedSlots(region: number, bucketId: number, slotsDigest: number | undefined): SlotSet | undefined {
    const found = this.#regions.all.find(({ id }) => id === region);
    if (found === undefined) return undefined;
    const known = this.#use(found);
    if (!this.#membersBefore(known.region, bucketId).includes(this.#self)) return undefined;
    if ((slotsDigest ?? known.slotsDigest) !== known.slotsDigest || this.#hasDropped(found, bucketId))
      return undefined;
    known.slots ??= new SlotSet(known.region.ranges.map(([first, last]) => ({ first, last })));
    return known.slots;
  }

  /** Returns the regions of which this node becomes a replica in a change that is in progress. */
  newRegions(bucketId: number): readonly ReplicaRegion[] {
    const bucket = this.#buckets.get(bucketId);
    if (bucket === undefined) return [];
    return this.#regions.all.filter((region) => {
      if (region.ranges.length === 0 || !region.members.includes(this.#self)) return false;
      const { now, before } = getRegionReplicas(region, bucket, this.#counts);
      return now.includes(this.#self) && !before.includes(this.#self);
    });
  }

  /**
   * Returns a function that gives this node's role for a slot in the current map: 0 if it is a replica, the epoch at which the
   * change began if it is becoming one, and undefined otherwise.
   */
  roleTest(): RoleTest {
    const [regions, buckets, counts] = [this.#regions, this.#buckets, this.#counts];
    return (slot, bucketId) => {
      const region = regions.at(slot);
      const bucket = buckets.get(bucketId);
      if (region === undefined || bucket === undefined) return undefined;
      const { now, before } = getRegionReplicas(region, bucket, counts);
      if (before.includes(this.#self)) return 0;
      return now.includes(this.#self) ? region.begun : undefined;
    };
  }

  /** Returns the regions for comparisons of replicas. Unchanged regions are the same objects as before. */
  repairGroups(): RepairGroup[] {
    const compared = this.#regions.all.map((region) => ({ region, group: this.#repairGroup(region) }));
    this.#compared = new Map(compared.map((known) => [known.region.id, known]));
    return compared.map(({ group }) => group);
  }

  #repairGroup(region: ReplicaRegion): RepairGroup {
    const { id, members, before, since, begun } = region;
    const former = this.#compared.get(id);
    const sameSlots = former !== undefined && haveSameSlots(former.region, region) ? former.group : undefined;
    const buckets = new Map<number, ReplicasOfBucket>();
    let isChanging = false;
    for (const bucket of this.#buckets.values()) {
      if (bucket.quorum === undefined) continue;
      const replicas = getRegionReplicas(region, bucket, this.#counts);
      const all = [...new Set([...replicas.now, ...replicas.before])];
      isChanging ||= !areSameNodeSets(replicas.now, replicas.before);
      const { r, w } = replicas.former ?? bucket.quorum;
      const { eviction = 'noeviction', maxIdleMs = 0 } = bucket.retention ?? {};
      const evicts = eviction !== 'noeviction' || maxIdleMs > 0;
      buckets.set(bucket.id, {
        all,
        before: replicas.before,
        r,
        w,
        evicts,
        fills: listNodesToFill(replicas),
      });
    }
    if (!isChanging && sameSlots?.changing === undefined && sameSlots?.members.join() === members.join())
      return sameSlots;
    const group = { group: id, members, slots: sameSlots?.slots ?? listSlots(region) };
    if (!isChanging) return group;
    return {
      ...group,
      members: [...new Set([...members, ...before])],
      changing: { since, begun, before, leaving: this.#leaving, givenUp: this.#givenUp, buckets },
    };
  }
}

function haveSameSlots({ ranges }: ReplicaRegion, { ranges: others }: ReplicaRegion): boolean {
  return (
    ranges.length === others.length &&
    ranges.every(([first, last], position) => {
      const other = others[position]!;
      return first === other[0] && last === other[1];
    })
  );
}

function listSlots({ ranges }: ReplicaRegion): number[] {
  const slots: number[] = [];
  for (const [first, last] of ranges) for (let slot = first; slot <= last; slot++) slots.push(slot);
  return slots;
}
