/** A store that has begun as one node loses the disk of that node, whose configuration still has no `cluster.join`. */
import { QuoinError } from '../../src/base/errors.js';
import { SimulationViolation } from '../checkers/violation.js';
import { expectText } from '../client.js';
import type { ClusterNode } from '../cluster-node.js';
import { forgetVolumes } from './directories.js';
import type { Operator } from './operator.js';
import { recoverDirectory } from './recovery.js';
import type { WrittenKey } from './witness.js';
import { copyDirectory, isReady, mountDirectory, type SlipWorld } from './world.js';

/** Members call a missing peer at least once a second. */
const CALLED_WITHIN_MS = 3000;
/** Light nodes get few slots, whose migration would otherwise take most of the run. */
const LIGHT_WEIGHT = 0.05;
const STRAY_KEY = 'stray';

function startWithJoin(world: SlipWorld, node: ClusterNode, contacts: readonly ClusterNode[]): void {
  const join = contacts.map(({ machine }) => machine.address);
  world.start(node, { configure: (meant) => ({ ...meant, cluster: { ...meant.cluster, join } }) });
}

/** Starts the first node alone, and lets the others join it one by one or at once. */
export async function growFromOneNode(world: SlipWorld, fill: () => Promise<void>): Promise<void> {
  const { nodes, random, cluster } = world;
  const first = nodes[0]!;
  startWithJoin(world, first, []);
  await world.reach('the first node is ready', () => isReady(first));
  await fill();
  for (const node of nodes.slice(1)) {
    node.weight = LIGHT_WEIGHT;
    startWithJoin(world, node, [first]);
    await world.pass(random.pick([0, 1500]));
  }
  await world.reach('all nodes are ready', () => nodes.every(isReady));
  cluster.rememberLayout();
}

async function checkStops(world: SlipWorld, node: ClusterNode): Promise<void> {
  await world.pass(CALLED_WITHIN_MS);
  if (node.state === 'down' && node.failure instanceof QuoinError && node.failure.code === 'WRONG_CLUSTER')
    return;
  throw new SimulationViolation(
    'second cluster',
    `${node.id} still runs beside the cluster that it belongs to`,
  );
}

/** Afterwards every node lists all nodes in `cluster.join`, and several lose their volumes. */
export async function loseFirstDisk(operator: Operator): Promise<WrittenKey[]> {
  const { world, witness } = operator;
  if (!world.setup.grows) return await forgetVolumes(operator);
  const first = world.nodes[0]!;
  const others = world.nodes.slice(1);
  // A single node must start at once, so it serves until the first call. The clients stay away, and one write tries that time.
  witness.nodes = others;
  await world.stop([first]);
  const own = mountDirectory(first, undefined);
  const areOthersDown = world.random.chance(0.5);
  if (areOthersDown) await world.stop(others);
  startWithJoin(world, first, []);
  if (areOthersDown) {
    await world.reach('the empty node is ready', () => isReady(first));
    await world.complete(
      'a write',
      world.request({ bucket: 'default', words: ['set', STRAY_KEY, STRAY_KEY] }),
    );
    for (const node of others) world.start(node);
  }
  await checkStops(world, first);
  startWithJoin(world, first, []);
  await checkStops(world, first);
  world.count('secondClusters');

  if (areOthersDown) {
    const copy = world.fork('second cluster');
    await recoverDirectory(copy, copy.nodes[0]!, copyDirectory(first));
    const read = copy.request({ bucket: 'default', words: ['get', STRAY_KEY] });
    if (expectText(await copy.complete('a read', read)) !== STRAY_KEY)
      throw new SimulationViolation(
        'acknowledged writes',
        `${first.id} has not kept the write to its second cluster`,
      );
  }

  mountDirectory(first, own);
  world.start(first);
  await world.reach('all nodes are ready again', () => world.nodes.every(isReady));
  witness.nodes = world.nodes;
  return await forgetVolumes(operator);
}
