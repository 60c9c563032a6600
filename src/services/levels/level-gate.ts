/** Compares the level of this node with those of its peers: the node rises to a higher one, or stops when it cannot. */

import { asError } from '../../base/errors.js';
import { FIRST_LEVEL, supportsLevel, wrongVersionError } from '../../base/levels.js';
import type { NodeLevel } from '../../base/node-level.js';
import type { KnownMap } from '../../cluster/known-map.js';
import type { ClusterMap, NodeDescription } from '../../cluster/map.js';
import { parseClusterId } from '../../cluster/map-codec.js';
import type { Hello } from '../../peers/hello.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { ClusterLevel } from './cluster-level.js';

export interface LevelGateParts {
  readonly level: NodeLevel;
  readonly known: KnownMap;
  readonly clusterLevel: ClusterLevel;
}

/** What the gate needs of the node's lifecycle. */
interface GatedLifecycle {
  /** The map found on disk at startup. */
  readonly storedMap: ClusterMap | undefined;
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
  // A member whose level is below the range that this node's release supports is merely lagging.
  const isRefused = own === undefined ? !supportsLevel(release, level) : level > release.highestLevel;
  if (map !== '' && isRefused) {
    if (
      own === undefined ||
      isParticipating ||
      (isAtItsAddress(own, node) && own.clusterId === parseClusterId(map))
    )
      lifecycle.fail(wrongVersionError(release, { name: CLUSTER, level, version: node.release?.version }));
    return false;
  }
  return own === undefined || map !== '' || node.release === undefined || supportsLevel(node.release, inUse);
}
