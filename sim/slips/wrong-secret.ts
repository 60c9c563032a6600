/**
 * Some nodes start with a secret that the others lack, on their own directories or as newcomers on empty ones.
 *
 * Invariant: such a node receives no frame, and so learns nothing and joins nothing.
 */
import { SimulationViolation } from '../checkers/violation.js';
import type { Operator } from './operator.js';
import type { WrittenKey } from './witness.js';

const WATCH_MS = 100;

export async function startWithWrongSecret(operator: Operator): Promise<WrittenKey[]> {
  const { world, witness } = operator;
  const nodes = operator.pickNodes(world.random.pick([1, 2]));
  const strangers = nodes.filter(() => world.random.chance(0.5));
  const started = new Set<string>();
  let isUndone = false;
  const watch = (): void => {
    if (isUndone) return;
    const admitted = nodes.find(
      (node) => started.has(node.id) && (node.server?.status.counters().framesReceived ?? 0) > 0,
    );
    if (admitted !== undefined)
      world.cluster.report(new SimulationViolation('proofs', `${admitted.id} is let in with a wrong secret`));
    world.cluster.later(WATCH_MS, watch);
  };
  watch();
  await operator.slip({
    nodes,
    restartsAll: world.random.chance(0.3),
    make: () => {
      for (const node of strangers) operator.unmount(node);
    },
    start: (node) => {
      const secrets = [`the guess of ${node.id}`];
      started.add(node.id);
      world.start(node, { configure: (meant) => ({ ...meant, cluster: { ...meant.cluster, secrets } }) });
    },
    undo: () => {
      isUndone = true;
    },
  });
  return await witness.finish();
}
