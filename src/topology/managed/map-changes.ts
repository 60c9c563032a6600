/**
 * Changes of the cluster map's buckets and users from the caller's point of view: group 0 decides them, and they are done when
 * this node and its reachable peers know the new map, so that the next request on any node sees it.
 */
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { usesOverlay } from '../../cluster/cluster-size.js';
import type { KnownMap } from '../../cluster/known-map.js';
import type { BucketChanges, BucketSpecification } from '../../cluster/map.js';
import type { MapChange } from '../../cluster/map-change.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { MESSAGE } from '../../peers/frame.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { ConditionWaiter } from '../../replication/condition-waiter.js';
import type { Driver } from '../../replication/driver.js';
import type { BucketAdministration } from '../topology.js';
import type { Administration } from './administration.js';

/** How long a change waits until the reachable peers know it. */
const MAP_SPREAD_MS = 1000;

/** What these changes need of the node. */
export interface MapChangesHost {
  readonly conditions: ConditionWaiter;
  readonly known: KnownMap;
  readonly peers: PeerHub;
  readonly driver: Pick<Driver, 'schedule'>;
  /** Returns why the node does not serve, or undefined if it does. */
  notServing(): string | undefined;
}

export class MapChanges implements BucketAdministration {
  readonly #host: MapChangesHost;
  readonly #administration: Administration;

  constructor(host: MapChangesHost, administration: Administration) {
    this.#host = host;
    this.#administration = administration;
  }

  async create(bucket: BucketSpecification, emptiestGroups?: readonly number[]): Promise<BucketDescription> {
    try {
      return await this.#change(
        { change: 'create-bucket', bucket, emptiestGroups },
        ({ id }) => this.#known(id) !== undefined,
      );
    } catch (error) {
      const { conditions, known } = this.#host;
      // Wait until this node knows the bucket: the caller may go on to use it, and another node may have created it a moment ago.
      if (error instanceof QuoinError && error.code === 'BUCKET_EXISTS')
        await conditions.until(() => known.bucketsByName.has(bucket.name), LIMITS.requestTimeoutMs);
      throw error;
    }
  }

  async update(name: string, changes: BucketChanges): Promise<BucketDescription> {
    return this.#change(
      { change: 'update-bucket', name, changes },
      (bucket) => JSON.stringify(this.#known(bucket.id)) === JSON.stringify(bucket),
    );
  }

  async drop(name: string): Promise<void> {
    await this.#change({ change: 'drop-bucket', name }, ({ id }) => this.#known(id) === undefined);
  }

  /** Removes all records of an eventual bucket up to this version. */
  async flush(name: string, version: number): Promise<BucketDescription> {
    return this.#change(
      { change: 'flush-bucket', name, version },
      ({ id }) => (this.#known(id)?.quorum?.flushedThrough ?? version) >= version,
    );
  }

  #known(bucketId: number): BucketDescription | undefined {
    return this.#host.known.bucketsById.get(bucketId);
  }

  async #change(
    change: MapChange,
    visible: (bucket: BucketDescription) => boolean,
  ): Promise<BucketDescription> {
    return this.spread(() => this.#administration.submit(change), visible);
  }

  /** Makes a change, and waits until it is visible here and at the peers. */
  async spread<Result>(submit: () => Promise<Result>, visible: (result: Result) => boolean): Promise<Result> {
    const { conditions, known, peers } = this.#host;
    const reason = this.#host.notServing();
    if (reason !== undefined) throw new QuoinError('STARTING', reason);
    const result = await submit();
    await conditions.until(() => visible(result), LIMITS.requestTimeoutMs);
    const { epoch } = known;
    this.#requestEpochs();
    const reachable = (): NodeId[] => peers.linkedIds().filter((peer) => peers.connected(peer));
    await conditions.until(() => reachable().every((peer) => peers.getEpoch(peer) >= epoch), MAP_SPREAD_MS);
    return result;
  }

  /** Opens links to the reachable nodes that are not neighbours, because the caller's next request may go to any of them. */
  #requestEpochs(): void {
    const { known, peers, driver } = this.#host;
    if (known.current === undefined || !usesOverlay(known.current)) return;
    for (const peer of peers.peerIds())
      if (!peers.keepsLinkTo(peer) && peers.connected(peer))
        peers.sendMessage(peer, MESSAGE.epochRequest, 0, Buffer.alloc(0));
    driver.schedule();
  }
}
