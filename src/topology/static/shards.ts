/**
 * The shards of a static store, as a file describes them: each has a primary and replicas, known by their HTTP addresses.
 * Everything else follows from these, so that every node computes the same: ids, the other ports, and (in `shard-map.ts`) the
 * cluster map.
 */

import { LIMITS } from '../../base/limits.js';
import { formatAddress, isWildcardHost, parseAddress } from '../../base/network/address.js';
import type { NodeId } from '../../protocol/log-core.js';

/** The index of a shard is its position in the list. */
export interface ShardDescription {
  readonly name: string;
  /** HTTP address of the primary. */
  readonly address: string;
  /** HTTP addresses of the other replicas. */
  readonly replicas: readonly string[];
}

/** A node of the store, with all its addresses. */
export interface ShardNode {
  readonly id: NodeId;
  /** Index of its shard. */
  readonly shard: number;
  readonly resp: string;
  readonly http: string;
  readonly grpc: string;
}

/** An error in a list of shards, at the field `key` of the shard at `index`. */
export interface ShardFault {
  readonly index: number;
  readonly key: keyof ShardDescription;
  readonly message: string;
}

/** Offsets from the HTTP port: to the port for Redis clients, and to the port for gRPC clients and other nodes. */
const RESP_OFFSET = -1000;
const GRPC_OFFSET = 1000;

const HTTP_PORTS = { min: 1 - RESP_OFFSET, max: 65_535 - GRPC_OFFSET } as const;

/** Node ids have at most 64 characters, and ids of replicas are longer than the shard's name. */
const MAX_NAME_LENGTH = 48;
const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]*$/;

/** Group 0 is reserved: it decides the cluster map in topologies where a log does that. */
export function groupOfShard(index: number): number {
  return index + 1;
}

function toReplicaId(shard: string, number: number): NodeId {
  return `${shard}-replica${number}`;
}

function nodeAt(id: NodeId, shard: number, address: string): ShardNode {
  const { host, port } = parseAddress(address) ?? { host: address, port: 0 };
  return {
    id,
    shard,
    resp: formatAddress(host, port + RESP_OFFSET),
    http: formatAddress(host, port),
    grpc: formatAddress(host, port + GRPC_OFFSET),
  };
}

/** All nodes, shard by shard, with the primary first. */
export function listShardNodes(shards: readonly ShardDescription[]): ShardNode[] {
  return shards.flatMap(({ name, address, replicas }, shard) => [
    nodeAt(name, shard, address),
    ...replicas.map((replica, position) => nodeAt(toReplicaId(name, position + 1), shard, replica)),
  ]);
}

function validateAddress(address: string): string | undefined {
  const parsed = parseAddress(address);
  if (parsed === undefined) return `'${address}' must be an address host:port`;
  if (isWildcardHost(parsed.host))
    return `'${address}' is where a node listens; other nodes need a host that they can reach`;
  if (parsed.port < HTTP_PORTS.min || parsed.port > HTTP_PORTS.max)
    return `port ${parsed.port} must lie between ${HTTP_PORTS.min} and ${HTTP_PORTS.max}: Redis clients get the port 1000 below, gRPC the one 1000 above`;
  return undefined;
}

/** Errors in single names and addresses. */
function validateEachShard(shards: readonly ShardDescription[]): ShardFault[] {
  return shards.flatMap(({ name, address, replicas }, index) => {
    const faults: ShardFault[] = [];
    if (!NAME.test(name) || name.length > MAX_NAME_LENGTH)
      faults.push({
        index,
        key: 'name',
        message: `must be letters, digits, '.', '_' and '-', at most ${MAX_NAME_LENGTH} of them, starting with a letter or digit`,
      });
    const wrong = validateAddress(address);
    if (wrong !== undefined) faults.push({ index, key: 'address', message: wrong });
    for (const replica of replicas) {
      const wrongReplica = validateAddress(replica);
      if (wrongReplica !== undefined) faults.push({ index, key: 'replicas', message: wrongReplica });
    }
    if (replicas.length >= LIMITS.maxReplicas)
      faults.push({ index, key: 'replicas', message: `must be at most ${LIMITS.maxReplicas - 1} addresses` });
    return faults;
  });
}

/** Returns all errors in a list of shards. */
export function validateShards(shards: readonly ShardDescription[]): ShardFault[] {
  const faults = validateEachShard(shards);
  if (faults.length > 0) return faults;
  const ids = new Set<NodeId>();
  const takenBy = new Map<string, string>();
  for (const { id, shard, resp, http, grpc } of listShardNodes(shards)) {
    const key = id === shards[shard]!.name ? 'address' : 'replicas';
    if (ids.has(id)) faults.push({ index: shard, key: 'name', message: `two nodes would be called ${id}` });
    ids.add(id);
    for (const [address, use] of [
      [http, 'HTTP'],
      [resp, 'Redis'],
      [grpc, 'gRPC'],
    ] as const) {
      const other = takenBy.get(address);
      if (other !== undefined) {
        const what = use === 'HTTP' ? address : `${address}, for ${use} clients of ${http},`;
        faults.push({ index: shard, key, message: `${what} is ${other}; give each node its own` });
        break;
      }
      takenBy.set(address, use === 'HTTP' ? `the address of ${id} too` : `the ${use} port of ${id} too`);
    }
  }
  return faults;
}

function valueText(value: string | readonly string[]): string {
  if (typeof value === 'string') return value;
  return value.length === 0 ? 'none' : value.join(', ');
}

/**
 * Describes the first difference between two lists of shards for the same store, or returns undefined if they agree. `here` is
 * this node's list. One list may be from before the store was resharded, and then has the first half of the other's shards.
 */
export function differenceBetween(
  here: readonly ShardDescription[],
  there: readonly ShardDescription[],
): string | undefined {
  for (const [index, shard] of here.slice(0, there.length).entries())
    for (const key of ['name', 'address', 'replicas'] as const) {
      const [own, other] = [valueText(shard[key]), valueText(there[index]![key])];
      if (own !== other) return `${key} of shard ${index} (${shard.name}) is ${own} here and ${other} there`;
    }
  if (isDoubled(here.length, there.length) || isDoubled(there.length, here.length)) return undefined;
  return `there are ${here.length} shards here and ${there.length} there`;
}

/** Returns whether a store with `before` shards can reach `after` by doubling. */
export function isDoubled(before: number, after: number): boolean {
  let count = before;
  while (count > 0 && count < after) count *= 2;
  return count === after;
}
