/** BullMQ and Bull with queues whose scripts handle many jobs at once. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startProcess } from '../../bench/support/processes.js';
import { installPackages, PACKAGES_FOLDER } from '../../bench/support/redis-packages.js';
import { QuoinCluster } from '../support/local-cluster.js';

const TIMEOUT_MS = 1_800_000;

test(
  'calls that handle thousands of jobs, or a very large one, in one script succeed',
  async () => {
    await installPackages();
    // How many jobs fit into the default timeout depends on the machine and its load.
    const cluster = await QuoinCluster.start({ args: ['--set', 'limits.scriptTimeout=60s'] });
    onTestFinished(() => cluster.stop());
    const args = [join(PACKAGES_FOLDER, 'run-bullmq-large.mjs'), `redis://${cluster.nodes[0]!.resp}/0`];
    const program = await startProcess(process.execPath, args);
    onTestFinished(() => program.stop());
    expect(await program.exited, program.output()).toBe(0);
  },
  TIMEOUT_MS,
);
