/** A run id tells a running node from a copy of its directory, which has the same node id, incarnation and cluster id. */
import { randomUUID } from 'node:crypto';

const RUN_IDS = new WeakMap<object, string>();

/** Returns a random id that lasts until the node stops. */
export function getRunId(node: { readonly id: string }): string {
  const id = RUN_IDS.get(node) ?? randomUUID();
  RUN_IDS.set(node, id);
  return id;
}
