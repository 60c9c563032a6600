/**
 * The newest cluster map that this node knows, with tables for frequent look-ups.
 *
 * Two maps are stored as files: the first one that this node had, on which group 0 replays its log, and the newest. Later ones
 * come from the checkpointed state of group 0, from its log, or from peers.
 *
 * Invariants:
 * - the epoch never goes back;
 * - a map is durable before the node acts on it. So after a restart this node knows every bucket that its journal has
 *   records of, even when no other node can be reached.
 */

import { sealJson, unsealJson } from '../base/encoding/sealed-json.js';
import { invariant, QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { Disk } from '../env/env.js';
import type { ReplicationName } from '../keyspace/replication-kinds/index.js';
import type { BucketDescription } from '../keyspace/types.js';
import type { NodeId } from '../protocol/log-core.js';
import { bucketsByNumber, type ClusterMap } from './map.js';
import { decodeMap, encodeMap } from './map-codec.js';

/** This file exists from the moment at which the node belongs to a cluster. */
export const FIRST_MAP_FILE = 'cluster.json';
const NEWEST_MAP_FILE = 'newest-map.json';

const FIRST_MAP_REMEDY =
  'This file never changes: undo the change, or put back cluster.json from any copy of this directory, however old.';
const NEWEST_MAP_REMEDY =
  'Undo the change, or put in its place the newest-map.json of another node of this cluster (its cluster.json, when it has no newest-map.json): all nodes have the same map. Do not remove it: buckets that it alone names would be removed too.';

/** A departure matters only while a request for that node's admission may be in flight. */
const MAX_DEPARTURES = 1000;

const NO_BUCKETS: ReadonlyMap<number, BucketDescription> = new Map();

/** The maps with which a restarted node begins. */
export interface StoredMaps {
  readonly first: ClusterMap;
  readonly newest: ClusterMap;
}

/** Writes the newest map (`node/directory/directory-files.ts`). */
interface MapFiles {
  tryBlocking(write: () => void): boolean;
  replaceInBackground(path: string, bytes: Uint8Array, onStored: () => void): void;
}

function sealMap(map: ClusterMap): Buffer {
  return sealJson(JSON.parse(encodeMap(map).toString('utf8')) as object);
}

/** A size-limited cache of the most recent superseded maps, in encoded form. */
class EarlierMaps {
  /** Encoded maps by epoch, in ascending order. */
  readonly #maps = new Map<number, Buffer>();
  #totalBytes = 0;

  keep(map: ClusterMap): void {
    const encoded = encodeMap(map);
    this.#maps.set(map.epoch, encoded);
    this.#totalBytes += encoded.length;
    for (const [epoch, { length }] of this.#maps) {
      if (this.#totalBytes <= LIMITS.maxEarlierMapBytes) break;
      this.#maps.delete(epoch);
      this.#totalBytes -= length;
    }
  }

  at(epoch: number): ClusterMap | undefined {
    const encoded = this.#maps.get(epoch);
    return encoded === undefined ? undefined : decodeMap(encoded);
  }
}

export class KnownMap {
  readonly #disk: Disk;
  readonly #firstPath: string;
  readonly #newestPath: string;
  #map: ClusterMap | undefined;
  /** Newer maps that are not durable yet, in order. */
  readonly #unstored: ClusterMap[] = [];
  /** The buckets of the last of these maps, by id. */
  #unstoredBuckets = NO_BUCKETS;
  #first: ClusterMap | undefined;
  #incarnations: ReadonlyMap<NodeId, string> = new Map();
  /** For the incarnations that have left most recently, the epoch of the first map without them. */
  readonly #departures = new Map<string, number>();
  readonly #earlier = new EarlierMaps();
  /** Buckets by id, including the ids of buckets that were merged into them. */
  bucketsById: ReadonlyMap<number, BucketDescription> = new Map();
  bucketsByName: ReadonlyMap<string, BucketDescription> = new Map();
  #bucketsByReplication = new Map<ReplicationName, Map<number, BucketDescription>>();
  /** Buckets that newer maps no longer have, and whose engines still exist. */
  readonly droppedBuckets = new Set<number>();
  /** Whether the disk hangs, so that no map will be stored soon (`replication/disk-watch.ts`). */
  isStoringStalled = false;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#firstPath = `${directory}/${FIRST_MAP_FILE}`;
    this.#newestPath = `${directory}/${NEWEST_MAP_FILE}`;
  }

  get current(): ClusterMap | undefined {
    return this.#map;
  }

  /** The newest map, even if it is not stored yet. A change must build on this one, or it would undo an earlier change. */
  get latest(): ClusterMap | undefined {
    return this.#unstored.at(-1) ?? this.#map;
  }

  /** The newest map while a disk that hangs keeps this node from using it. It only tells which requests cannot be routed. */
  get blocked(): ClusterMap | undefined {
    return this.isStoringStalled ? this.#unstored.at(-1) : undefined;
  }

  get latestEpoch(): number {
    return this.latest?.epoch ?? 0;
  }

  /** Returns whether a map that is not stored yet drops this bucket of the current map. */
  hasUnstoredDrop(bucketId: number): boolean {
    if (this.#unstored.length === 0 || this.#unstoredBuckets.has(bucketId)) return false;
    return this.latest?.ambiguous?.includes(bucketId) !== true;
  }

  /** Returns the version up to which a map that is not stored yet flushes this eventual bucket, or 0 if none does. */
  getUnstoredFlush(bucketId: number): number {
    if (this.#unstored.length === 0) return 0;
    const version = this.#unstoredBuckets.get(bucketId)?.quorum?.flushedThrough ?? 0;
    return version > (this.bucketsById.get(bucketId)?.quorum?.flushedThrough ?? 0) ? version : 0;
  }

  /** Buckets of one replication, by id. */
  bucketsByReplication(replication: ReplicationName): ReadonlyMap<number, BucketDescription> {
    return this.#bucketsByReplication.get(replication) ?? NO_BUCKETS;
  }

  /** Lower ids were assigned by this map or an earlier one. A bucket with this id or a higher one is newer than this map. */
  get nextBucketId(): number {
    return this.#map?.nextBucketId ?? 0;
  }

  /** The first map that this node ever had. */
  get first(): ClusterMap {
    invariant(this.#first !== undefined, 'the first map is used before it is stored');
    return this.#first;
  }

  get epoch(): number {
    return this.#map?.epoch ?? 0;
  }

  /** Returns the map of that epoch, or undefined if this node has not seen it since it started or no longer keeps it. */
  at(epoch: number): ClusterMap | undefined {
    return epoch === this.#map?.epoch ? this.#map : this.#earlier.at(epoch);
  }

  /** The maps that this node has stored; undefined before its cluster formed. */
  stored(): StoredMaps | undefined {
    const first = this.#read(this.#firstPath, FIRST_MAP_REMEDY);
    if (first === undefined) return undefined;
    const newest = this.#read(this.#newestPath, NEWEST_MAP_REMEDY);
    return { first, newest: newest !== undefined && newest.epoch > first.epoch ? newest : first };
  }

  #read(path: string, remedy: string): ClusterMap | undefined {
    if (!this.#disk.exists(path)) return undefined;
    const unsealed = unsealJson(path, this.#disk.read(path), remedy);
    if (unsealed === undefined)
      throw new QuoinError('CHECKPOINT_DAMAGED', `${path} is not a valid cluster map`, { remedy });
    const map = decodeMap(Buffer.from(JSON.stringify(unsealed.value), 'utf8'));
    if (!unsealed.isSealed) this.#write(path, map);
    return map;
  }

  #write(path: string, map: ClusterMap): void {
    this.#disk.replace(path, sealMap(map));
  }

  /** Stores the first map, durably, unless one is stored. */
  storeFirst(map: ClusterMap): void {
    this.#first = map;
    if (!this.#disk.exists(this.#firstPath)) this.#write(this.#firstPath, map);
  }

  /** Stores the map with which the node has started, unless a newer one has followed. */
  storeResumed(map: ClusterMap): void {
    if (map === this.latest) this.#write(this.#newestPath, map);
  }

  /** Replaces both stored maps by the first one of a new cluster. */
  replaceStored(map: ClusterMap): void {
    for (const path of [this.#newestPath, this.#firstPath]) this.#write(path, map);
  }

  /** Stores a newer map, and passes it to `use` when it is durable. Maps are passed in order, but some may be skipped. */
  storeNewest(map: ClusterMap, files: MapFiles, use: (map: ClusterMap) => void): void {
    invariant(map.epoch > this.latestEpoch, 'the stored epoch never goes back');
    if (this.#unstored.length === 0 && files.tryBlocking(() => this.#write(this.#newestPath, map))) {
      use(map);
      return;
    }
    if (this.#unstored.push(map) > LIMITS.maxUnstoredMaps) this.#unstored.splice(-2, 1);
    this.#unstoredBuckets = bucketsByNumber(map);
    const { epoch } = map;
    files.replaceInBackground(this.#newestPath, sealMap(map), () => {
      while (this.#unstored[0] !== undefined && this.#unstored[0].epoch <= epoch)
        use(this.#unstored.shift()!);
    });
  }

  /** Returns whether this node has seen that incarnation leave in a map after `epoch`. */
  hasLeftAfter(incarnation: string, epoch: number): boolean {
    return (this.#departures.get(incarnation) ?? 0) > epoch;
  }

  #noteDepartures(formerMembers: ReadonlyMap<NodeId, string>, epoch: number): void {
    for (const [id, incarnation] of formerMembers)
      if (!this.#incarnations.has(id)) this.#departures.set(incarnation, epoch);
    for (const oldest of this.#departures.keys()) {
      if (this.#departures.size <= MAX_DEPARTURES) break;
      this.#departures.delete(oldest);
    }
  }

  /** Makes `map` the current map. Returns false, and changes nothing, if the current map is at least as new. */
  update(map: ClusterMap): boolean {
    if (this.#map !== undefined && map.epoch <= this.#map.epoch) return false;
    const buckets = bucketsByNumber(map);
    const before = this.bucketsById.keys();
    // A group may have opened a bucket, and stored it, before this node had the map with it.
    for (const id of buckets.keys()) this.droppedBuckets.delete(id);
    if (this.#map !== undefined) this.#earlier.keep(this.#map);
    this.#map = map;
    const members = this.#incarnations;
    this.#incarnations = new Map(map.nodes.map(({ id, incarnation }) => [id, incarnation]));
    this.#noteDepartures(members, map.epoch);
    this.bucketsById = buckets;
    this.#noteDropped(before);
    this.bucketsByName = new Map(map.buckets.map((bucket) => [bucket.name, bucket]));
    this.#bucketsByReplication = new Map();
    for (const bucket of map.buckets) {
      const others = this.#bucketsByReplication.get(bucket.replication);
      if (others === undefined)
        this.#bucketsByReplication.set(bucket.replication, new Map([[bucket.id, bucket]]));
      else others.set(bucket.id, bucket);
    }
    return true;
  }

  /**
   * Call this after startup with the buckets found on disk: a bucket may have been dropped without a later checkpoint that
   * removed its data.
   */
  noteStoredBuckets(buckets: readonly number[]): void {
    this.#noteDropped(buckets);
  }

  #noteDropped(ids: Iterable<number>): void {
    const { ambiguous = [] } = this.#map ?? {};
    // Records under an ambiguous number are first moved to another number, and until then the node may be the only one that has them.
    for (const id of ids)
      if (!this.bucketsById.has(id) && !ambiguous.includes(id)) this.droppedBuckets.add(id);
  }

  knows(node: NodeId, incarnation: string): boolean {
    return this.#incarnations.get(node) === incarnation;
  }

  getIncarnation(node: NodeId): string {
    return this.#incarnations.get(node) ?? '';
  }
}
