/**
 * The shards of a local store (`quoin up --preset simple`). Nodes form pairs of a primary and its replica, on consecutive ports.
 * `DIR/shards.yaml` has the same shards in the form that `quoin start --config shards.yaml --shard shard0` accepts.
 */
import { formatShardFile } from '../../config/index.js';
import type { ShardDescription } from '../../topology/static/shards.js';

const NODES_PER_SHARD = 2;

/** `addressAt` returns the HTTP address of the node with a number, which starts at 0. */
export function pairedShards(
  nodes: number,
  addressAt: (index: number) => string,
): readonly ShardDescription[] {
  return Array.from({ length: Math.ceil(nodes / NODES_PER_SHARD) }, (_, shard) => {
    const first = shard * NODES_PER_SHARD;
    const replicas = first + 1 < nodes ? [addressAt(first + 1)] : [];
    return { name: `shard${shard}`, address: addressAt(first), replicas };
  });
}

/**
 * Doubles the number of shards. A new shard has as many replicas as the one whose keys it receives. `taken` is the number of
 * ports that current and former nodes use.
 */
export function doubledShards(
  shards: readonly ShardDescription[],
  taken: number,
  addressAt: (index: number) => string,
): readonly ShardDescription[] {
  let next = taken;
  const added = shards.map(({ replicas }, index) => ({
    name: `shard${shards.length + index}`,
    address: addressAt(next++),
    replicas: replicas.map(() => addressAt(next++)),
  }));
  return [...shards, ...added];
}

/** Name of the file in the cluster's directory. */
export const SHARD_FILE = 'shards.yaml';

export function formatLocalShardFile(shards: readonly ShardDescription[]): string {
  return `# Written by quoin up at each start: change the shards with quoin cluster reshard.\n${formatShardFile(shards)}`;
}
