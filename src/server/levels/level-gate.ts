/** Compares the level of this node with those of its peers: the node rises to a higher one, or stops when it cannot. */

import { asError } from '../../base/errors.js';
import { FIRST_LEVEL, speaksLevel, wrongVersion } from '../../base/levels.js';
import type { NodeLevel } from '../../base/node-level.js';
import type { KnownMap } from '../../cluster/known-map.js';
import type { ClusterMap, NodeDescription } from '../../cluster/map.js';
import { clusterIdIn } from '../../cluster/map-codec.js';
import type { Hello } from '../../peers/hello.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { ClusterLevel } from './cluster-level.js';

export interface LevelGateParts {
  readonly level: NodeLevel;
  readonly known: KnownMap;
  readonly clusterLevel: ClusterLevel;
}

/** What the gate needs of the node's lifecycle. */
interface GatedLife {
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
export function followFrame(parts: LevelGateParts, life: GatedLife, from: NodeId, level: number): boolean {
  try {
    parts.level.reach({ name: CLUSTER, level, version: parts.clusterLevel.releaseOf(from)?.version });
    return true;
  } catch (error) {
    life.fail(asError(error));
    return false;
  }
}

/**
 * Handles the hello of a node with the same cluster name. Returns false if one of the two cannot be in the cluster; nothing else
 * in the hello may be used then. The other node still gets a response, from which it learns the same.
 */
export function agreesWithHello(
  parts: LevelGateParts,
  life: GatedLife,
  hello: Hello,
  speaks: boolean,
): boolean {
  const { release, inUse } = parts.level;
  const { node, map, level = FIRST_LEVEL } = hello;
  const own = parts.known.current ?? life.storedMap;
  // A member whose level is below the range that this node's release supports is merely lagging.
  const isRefused = own === undefined ? !speaksLevel(release, level) : level > release.highestLevel;
  if (map !== '' && isRefused) {
    if (own === undefined || speaks || (isAtItsAddress(own, node) && own.clusterId === clusterIdIn(map)))
      life.fail(wrongVersion(release, { name: CLUSTER, level, version: node.release?.version }));
    return false;
  }
  return own === undefined || map !== '' || node.release === undefined || speaksLevel(node.release, inUse);
}
