/** Slips with data directories. Each resolves to the acknowledged keys that must be in a directory which Quoin has rejected. */
import { SimulationViolation } from '../checkers/violation.js';
import type { Operator } from './operator.js';
import { checkNoneLost, listMissingKeys, Witness, type WrittenKey } from './witness.js';
import { copyDirectory, mountDirectory } from './world.js';

/** Several nodes start without their volumes. One keeps its data, since nodes that are all empty rightly begin a new cluster. */
export async function forgetVolumes(operator: Operator): Promise<WrittenKey[]> {
  const { random, setup } = operator.world;
  const nodes = operator.pickNodes(Math.min(setup.nodes - 1, random.pick([2, 2, 3, 4])));
  await operator.slip({
    nodes,
    restartsAll: random.chance(0.3),
    make: () => {
      for (const node of nodes) operator.unmount(node);
    },
  });
  return await operator.witness.finish();
}

/** Two nodes get each other's volumes or files, at times with an `--accept-copy` that was left in their command. */
export async function swapDirectories(operator: Operator): Promise<WrittenKey[]> {
  const { world, witness } = operator;
  const nodes = operator.pickNodes(2);
  const [copied, acceptsCopy] = [world.random.chance(0.6), world.random.chance(0.6)];
  const swap = (): void => {
    const images = nodes.map(copyDirectory);
    for (const node of nodes) mountDirectory(node, images.pop(), copied);
  };
  await operator.slip({
    nodes,
    restartsAll: world.random.chance(0.3),
    make: swap,
    undo: swap,
    start: (node) => world.start(node, { dependencies: { acceptsCopy } }),
  });
  return await witness.finish();
}

/**
 * A node gets the directory of its namesake in another cluster with the same name and addresses. Its peers keep running, because only
 * they can tell the two apart. Neither cluster may lose a key, or get one of the other's.
 */
export async function mountForeignDirectory(operator: Operator): Promise<WrittenKey[]> {
  const { world, witness } = operator;
  const other = world.fork('another cluster');
  const otherWitness = new Witness(other, other.setup.buckets);
  await other.startAll();
  await otherWitness.fill();
  await other.stop(other.nodes);

  const node = world.random.pick(world.nodes);
  const namesake = other.nodes[node.index]!;
  const swap = (): void => void mountDirectory(namesake, mountDirectory(node, copyDirectory(namesake)));
  await operator.slip({ nodes: [node], restartsAll: false, make: swap, undo: swap });

  const foreignKeys = otherWitness.acknowledged;
  if ((await listMissingKeys(world, foreignKeys)).length < foreignKeys.length)
    throw new SimulationViolation('foreign keys', 'the cluster serves keys of another one');
  await other.startAll();
  checkNoneLost(await otherWitness.finish(), 'the other cluster');
  return await witness.finish();
}
