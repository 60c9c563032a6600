/** A serving node with peers never syncs on its event loop, unless `syncStrategy: blocking` asks for it. */
import type { NodeServer } from '../../src/node/types.js';
import { SimulationViolation } from './violation.js';

/** Returns the violation if this node may not block for a sync of `path` now. */
export function checkBlockingSync(
  server: NodeServer | undefined,
  path: string,
): SimulationViolation | undefined {
  if (server?.status.state().phase !== 'serving' || server.status.map()?.nodes.length === 1) return undefined;
  return new SimulationViolation('blocking syncs', `${server.id} syncs ${path} on its event loop`);
}
