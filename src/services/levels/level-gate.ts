/**
 * Compares the level and the release of this node with those of its peers. The node rises to a higher level, or stops when it
 * cannot. It shares no cluster with a release below 0.9: whichever of the two nodes came later stays out.
 */

import { asError, QuoinError } from '../../base/errors.js';
import { FIRST_LEVEL, wrongVersionError } from '../../base/levels.js';
import type { NodeLevel } from '../../base/node-level.js';
import type { KnownMap } from '../../cluster/known-map.js';
import type { ClusterMap, NodeDescription } from '../../cluster/map.js';
import { parseClusterId } from '../../cluster/map-codec.js';
import type { Hello } from '../../peers/hello.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { Topology } from '../../topology/topology.js';
import type { ClusterLevel } from './cluster-level.js';
import { isEarlierRelease } from './earlier-releases.js';

export interface LevelGateParts {
  readonly level: NodeLevel;
  readonly known: KnownMap;
  readonly clusterLevel: ClusterLevel;
  readonly topology: Pick<Topology, 'contacts'>;
}

/** What the gate needs of the node's lifecycle. */
interface GatedLifecycle {
  /** The map found on disk at startup. */
  readonly storedMap: ClusterMap | undefined;
  readonly notServing: string | undefined;
  fail(error: Error): void;
}

const CLUSTER = 'the cluster';

/**
 * Returns whether the map lists this node at the same address. A copy of this cluster that runs at other addresses may have been
 * upgraded as a trial, which says nothing about this one.
 */
export function isAtItsAddress(
  map: ClusterMap | undefined,
  { id, incarnation, grpc }: NodeDescription,
): boolean {
  return (
    map?.nodes.some((node) => node.id === id && node.incarnation === incarnation && node.grpc === grpc) ===
    true
  );
}

/** Handles a frame of a higher level than this node uses. Returns false if this node has failed as a result. */
export function followFrame(
  parts: LevelGateParts,
  lifecycle: GatedLifecycle,
  from: NodeId,
  level: number,
): boolean {
  try {
    parts.level.reach({ name: CLUSTER, level, version: parts.clusterLevel.getRelease(from)?.version });
    return true;
  } catch (error) {
    lifecycle.fail(asError(error));
    return false;
  }
}

/**
 * Returns whether this node refuses the sender of a hello for its release. A starting node fails if that is a member, because
 * its own level would stop the running cluster, and would lock the earlier release out of its directory.
 */
export function refusesRelease(
  { level, known, topology, clusterLevel }: LevelGateParts,
  lifecycle: GatedLifecycle,
  { id, incarnation, grpc, release }: NodeDescription,
): boolean {
  if (release === undefined || !isEarlierRelease(release)) return false;
  const own = known.current ?? lifecycle.storedMap;
  const listed = own?.nodes.find((node) => node.id === id && node.incarnation === incarnation);
  // A copy of this cluster that runs at other addresses does not count.
  const isMember =
    own === undefined || (listed !== undefined && (listed.grpc === grpc || topology.contacts.includes(grpc)));
  if (isMember && lifecycle.notServing !== undefined) {
    const { version } = level.release;
    lifecycle.fail(
      new QuoinError(
        'WRONG_VERSION',
        `node '${id}' runs Quoin ${release.version}, which cannot share a cluster with Quoin ${version}`,
        {
          remedy: `Stop all nodes of 0.8 or earlier, then start them with ${version}. Or start this node with its previous version again, and upgrade the cluster to 0.9 first.`,
        },
      ),
    );
  } else clusterLevel.earlierReleases.met(grpc, `Quoin ${release.version}`);
  return true;
}

/**
 * Handles the hello of a node with the same cluster name. Returns false if one of the two cannot be in the cluster; nothing else
 * in the hello may be used then. The other node still gets a response, from which it learns the same.
 */
export function agreesWithHello(
  parts: LevelGateParts,
  lifecycle: GatedLifecycle,
  hello: Hello,
  isParticipating: boolean,
): boolean {
  const { release, inUse } = parts.level;
  const { node, map, level = FIRST_LEVEL } = hello;
  const own = parts.known.current ?? lifecycle.storedMap;
  // A member below the lowest level is merely lagging, and so is a starting node, which rises to the lowest level of its release.
  const isTooLow =
    own === undefined && Math.max(level, node.release?.lowestLevel ?? level) < release.lowestLevel;
  const isRefused = isTooLow || level > release.highestLevel;
  if (map !== '' && isRefused) {
    if (
      own === undefined ||
      isParticipating ||
      (isAtItsAddress(own, node) && own.clusterId === parseClusterId(map))
    )
      lifecycle.fail(wrongVersionError(release, { name: CLUSTER, level, version: node.release?.version }));
    return false;
  }
  return own === undefined || map !== '' || node.release === undefined || node.release.highestLevel >= inUse;
}
