/**
 * The identity of a node. Nodes advertise the addresses of their own network, which from behind a tunnel or outside a
 * container may lead to another cluster.
 *
 * Invariant: an address that the user has not typed gets only the login and the request for its identity, until it has shown the
 * id of the cluster.
 */
import { asList, asObject, type JsonObject } from '../../base/encoding/json-values.js';
import { QuoinError } from '../../base/errors.js';

export interface NodeIdentity {
  /** Undefined until the node has a cluster map. */
  readonly clusterId: string | undefined;
  readonly nodeId?: string | undefined;
  /** Changes at each start. */
  readonly runId?: string | undefined;
  /** The HTTP address that the node advertises, or undefined while it starts. */
  readonly http: string | undefined;
}

const asText = (value: unknown): string | undefined => (typeof value === 'string' ? value : undefined);

/** Returns the entry of the responding node in a response to `GET /v1/cluster`. */
export function findResponder(map: JsonObject): JsonObject {
  return asObject(asList(map.nodes).find((node) => asObject(node).self === true));
}

/** `map` is a response to `GET /v1/cluster`. */
export function parseNodeIdentity(map: JsonObject): NodeIdentity {
  return {
    clusterId: asText(map.id),
    nodeId: asText(map.self),
    runId: asText(map.runId),
    http: asText(findResponder(map).http),
  };
}

/** Compares two responses of about the same time. A cluster that runs on copied directories differs only in its run ids. */
export function isSameCluster(known: NodeIdentity, found: NodeIdentity): boolean {
  if (known.nodeId === found.nodeId && (known.runId ?? found.runId) !== undefined)
    return known.runId === found.runId;
  return known.clusterId === found.clusterId;
}

export function createOtherClusterError(address: string): QuoinError {
  return new QuoinError('UNREACHABLE', `${address} belongs to another cluster`);
}
