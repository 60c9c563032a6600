/** Lists the faults that can explain why a leader changes, or why it stays. */
import type { SimulatedCluster } from '../cluster.js';
import { type Fault, type FaultKind, HALTS } from './fault-log.js';

/** Tasks are load, which explains nothing. */
const KINDS: readonly FaultKind[] = ['crash', 'down', ...HALTS, 'disk', 'link', 'damage'];

/** Returns those of all nodes that had not ended before `sinceMs`. A node's first start is no fault. */
export function listDisturbances({ nodes, faults }: SimulatedCluster, sinceMs: number): Fault[] {
  return nodes
    .flatMap(({ id }) => faults.list(id, KINDS, sinceMs))
    .filter(({ kind, node }) => kind !== 'down' || faults.has(node, ['crash'], 0));
}
