/** The rows of the part `release` in which less is better: the time of a first start, the tail, and memory at rest. */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { findPackageEntry } from '../application/application-process.js';
import { runProcess } from '../support/processes.js';
import { readPrivateBytes } from '../support/single-node.js';
import { StoredNode } from '../support/stored-node.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import { createSteadyWriter } from '../tail/steady-writes.js';
import type { ReleaseRow, RowLoad, RowSample } from './row.js';

const OPENING_PROGRAM = `
  const startedMs = performance.now();
  import(process.argv[1]).then(async ({ open }) => {
    const store = await open(process.argv[2]);
    const { user, system } = process.cpuUsage();
    console.log(JSON.stringify({ amount: performance.now() - startedMs, weight: 1, leaderSeconds: (user + system) / 1e6 }));
    await store.close();
  });`;

const firstOpen: ReleaseRow = {
  name: 'open',
  unit: 'ms',
  maxRounds: 20,
  start({ script }) {
    const entry = findPackageEntry(script);
    const run: RowLoad = async () => {
      const directory = temporaryDirectory('quoin-bench-open-');
      const args = ['--eval', OPENING_PROGRAM, entry, join(directory.path, 'data')];
      return JSON.parse(
        await runProcess(process.execPath, args).finally(() => directory.remove()),
      ) as RowSample;
    };
    return Promise.resolve({ loads: [{ name: 'open', run }], stop: () => Promise.resolve() });
  },
};

const steadyTail: ReleaseRow = {
  name: 'tail',
  unit: 'ms',
  maxRounds: 3,
  // A pause would leave a checkpoint little to write.
  isSequential: true,
  async start(build, { tail: { keys, checkpointSeconds } }) {
    const writer = await createSteadyWriter(build, keys, checkpointSeconds).start();
    const load = writer.loads[0]!;
    const run: RowLoad = async () => {
      const { latencyMs, errors } = await load.run(checkpointSeconds);
      if (errors > 0) throw new Error(`${errors} writes have failed`);
      return { amount: latencyMs.p999, weight: 1 };
    };
    return { ...writer, loads: [{ ...load, name: 'tail', run }] };
  },
};

const memoryAtRest: ReleaseRow = {
  name: 'memory',
  unit: 'MB',
  maxRounds: 2,
  start({ script }, { tail: { restSeconds } }) {
    const run: RowLoad = async () => {
      const node = await StoredNode.create();
      try {
        await node.start({ script });
        await delay(restSeconds * 1000);
        return { amount: readPrivateBytes(node.pid) / 1e6, weight: 1 };
      } finally {
        await node.remove();
      }
    };
    return Promise.resolve({ loads: [{ name: 'memory', run }], stop: () => Promise.resolve() });
  },
};

export const COST_ROWS: readonly ReleaseRow[] = [firstOpen, steadyTail, memoryAtRest];
