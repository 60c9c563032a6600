/** Compares the level of this node with those of its peers: the node rises to a higher one, or stops when it cannot. */

import { asError } from '../../base/errors.js';
import { FIRST_LEVEL, speaksLevel, wrongVersion } from '../../base/levels.js';
import type { ClusterMap, NodeDescription } from '../../cluster/map.js';
import { clusterIdIn } from '../../cluster/map-codec.js';
import type { Hello } from '../../peers/hello.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { NodeLife } from '../life.js';
import type { NodeParts } from '../parts.js';

const CLUSTER = 'the cluster';

/** A copy of this cluster that runs at other addresses may have been updated for a trial, which says nothing about this one. */
export function isAtItsAddress(
  map: ClusterMap | undefined,
  { id, incarnation, grpc }: NodeDescription,
): boolean {
  return (
    map?.nodes.some((node) => node.id === id && node.incarnation === incarnation && node.grpc === grpc) ===
    true
  );
}

/** Handles a frame of a higher level than this node uses. False: the node has failed. */
export function followFrame(parts: NodeParts, life: NodeLife, from: NodeId, level: number): boolean {
  try {
    parts.level.reach({ name: CLUSTER, level, version: parts.clusterLevel.releaseOf(from)?.version });
    return true;
  } catch (error) {
    life.fail(asError(error));
    return false;
  }
}

/**
 * Handles the hello of a node that has this one's cluster name. False: one of the two cannot be in the cluster, and nothing else of
 * the hello may be used. The other node still gets its answer, from which it learns that.
 */
export function agreesWithHello(parts: NodeParts, life: NodeLife, hello: Hello, speaks: boolean): boolean {
  const { release, inUse } = parts.level;
  const { node, map, level = FIRST_LEVEL } = hello;
  const own = parts.known.current ?? life.storedMap;
  // A member at a lower level than this node's release speaks is only behind.
  const isRefused = own === undefined ? !speaksLevel(release, level) : level > release.highestLevel;
  if (map !== '' && isRefused) {
    if (own === undefined || speaks || (isAtItsAddress(own, node) && own.clusterId === clusterIdIn(map)))
      life.fail(wrongVersion(release, { name: CLUSTER, level, version: node.release?.version }));
    return false;
  }
  return own === undefined || map !== '' || node.release === undefined || speaksLevel(node.release, inUse);
}
