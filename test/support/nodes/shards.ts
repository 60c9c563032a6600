/** Sharded stores on simulated machines: their files, and what tests write. */
import { expect } from 'vitest';
import { addressOfNode } from '../../../sim/env/addresses.js';
import { splitAddress } from '../../../src/base/network/address.js';
import type { BucketSpecification } from '../../../src/cluster/map.js';
import type { Node } from '../../../src/node/node.js';
import type { ShardDescription } from '../../../src/topology/static/shards.js';
import type { NodeWorld } from './nodes.js';

export const BUCKETS: readonly BucketSpecification[] = [
  { name: 'default', replication: 'primary', engine: 'memory', ttlMs: 0, primary: { acks: 0 } },
];

export const httpOf = (number: number): string => `${splitAddress(addressOfNode(number)).host}:8001`;

/** `numbers`: of the machines of each shard, its primary first. */
export function shardsOn(...numbers: readonly (readonly number[])[]): ShardDescription[] {
  return numbers.map(([primary = 0, ...replicas], index) => ({
    name: `shard${index}`,
    address: httpOf(primary),
    replicas: replicas.map(httpOf),
  }));
}

export async function write(world: NodeWorld, node: Node, from: number, end: number): Promise<void> {
  for (let number = from; number < end; number++)
    expect(await world.run(node, ['SET', `k${number}`, `v${number}`])).toBe('+OK');
}

export async function expectAll(world: NodeWorld, node: Node, end: number): Promise<void> {
  for (let number = 0; number < end; number++)
    expect(await world.run(node, ['GET', `k${number}`])).toBe(`v${number}`);
}
