/** Runs the code of `quoin recover` on a directory, and starts the new cluster as the command advises. */
import { asError } from '../../src/base/errors.js';
import { defaultConfiguration, type NodeConfiguration } from '../../src/config/types.js';
import { ClusterRecovery } from '../../src/node/directory/new-cluster/recovery.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { ClusterNode } from '../cluster-node.js';
import { DATA_DIRECTORY } from '../node.js';
import { type DirectoryImage, isReady, mountDirectory, type SlipWorld } from './world.js';

async function runRecovery({ id, machine, storage }: ClusterNode): Promise<void> {
  const { env, process } = machine.start();
  try {
    const recovery = new ClusterRecovery({
      env,
      directory: DATA_DIRECTORY,
      readNote: (name) => storage.stores[0]?.notes.get(name),
      openDiskStore: () => storage.open(env.clock, process),
    });
    await recovery.run();
  } catch (error) {
    const { message } = asError(error);
    throw new SimulationViolation('named copies', `the directory of ${id} cannot be recovered: ${message}`);
  }
}

function toManaged(configuration: NodeConfiguration): NodeConfiguration {
  const { cluster, buckets } = defaultConfiguration();
  return { ...configuration, cluster, buckets };
}

export async function recoverDirectory(
  world: SlipWorld,
  node: ClusterNode,
  image: DirectoryImage,
): Promise<void> {
  mountDirectory(node, image);
  await world.complete('the recovery', runRecovery(node));
  world.cluster.kill(node, 'keep');
  world.start(node, world.setup.swarm.topology === 'managed' ? {} : { configure: toManaged });
  await world.reach('the recovered node is ready', () => isReady(node));
}
