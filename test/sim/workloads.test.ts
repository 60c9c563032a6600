/** Each workload on Redis connections, and that of `maxMemory`, passes on a sound cluster and notices a defect of its subject. */
import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { IDLE } from '../../sim/mutations/focus.js';
import { patchMethod } from '../../sim/patch.js';
import { runSimulation } from '../../sim/run.js';
import type { Focus } from '../../sim/swarm.js';
import { drawLength, listThresholds } from '../../sim/workloads/sized-items.js';
import { RestoreRun } from '../../src/cli/backup/restore-run.js';
import { registeredCommand } from '../../src/commands/registry.js';
import { RetentionEnforcer } from '../../src/store/expiry/retention.js';
import { IS_CAMPAIGN } from '../support/effort.js';

function run(focus: Focus, nodes = 3) {
  return runSimulation({
    seed: '1',
    steps: 4000,
    nodes,
    focus: { ...IDLE, keysTogether: true, thinkMeanMs: 20, ...focus },
  });
}

/** Changes the last argument of a command on all replicas alike, so that only a client can notice. */
function changeLastArgument(name: string, change: (arg: Buffer) => Buffer): () => void {
  return patchMethod(
    registeredCommand(name),
    'execute',
    (original) => (context, args) => original(context, [...args.slice(0, -1), change(args.at(-1)!)]),
  );
}

const addSameMember = () => changeLastArgument('sadd', () => Buffer.from('same'));

describe('the simulator', () => {
  it('checks pipelines, transactions, scripts, sizes and restores', async () => {
    const focus = {
      pipelineClients: 1,
      transactionClients: 1,
      scriptClients: 1,
      sizeClients: 1,
      backupClients: 1,
    };
    const result = await run(focus);
    expect(result.violation).toBeUndefined();
    for (const subject of ['Pipelines', 'Transactions', 'Scripts', 'Sizes', 'Restores'])
      expect(result.faults[`checked${subject}`], subject).toBeGreaterThan(0);
    if (IS_CAMPAIGN) expect(await run(focus)).toEqual(result);
  });

  it('checks pipelines, sizes and restores on a ring', async () => {
    const { violation, faults } = await run({
      topology: 'chord',
      pipelineClients: 1,
      sizeClients: 1,
      backupClients: 1,
    });
    expect(violation).toBeUndefined();
    for (const subject of ['Pipelines', 'Sizes', 'Restores'])
      expect(faults[`checked${subject}`], subject).toBeGreaterThan(0);
  });

  it.each(['lru', 'noeviction'] as const)('overflows a bucket with %s', async (eviction) => {
    const { violation, faults } = await run({ cacheClients: 4, eviction });
    expect(violation).toBeUndefined();
    expect(faults.overflowedKeys).toBeGreaterThan(0);
  });

  it('orders failovers while clients write', async () => {
    const { violation, faults } = await run({
      replication: 'primary',
      failoverEveryMs: 50,
      pipelineClients: 1,
      counterClients: 1,
    });
    expect(violation).toBeUndefined();
    expect(faults.failovers).toBeGreaterThan(0);
  });

  it.each<[string, string, Focus, () => () => void]>([
    [
      'pipelines',
      'a wrong element',
      { pipelineClients: 1 },
      () => changeLastArgument('rpush', (arg) => arg.subarray(1)),
    ],
    ['transactions', 'a missing write', { transactionClients: 1 }, addSameMember],
    ['scripts', 'a missing write', { scriptClients: 1 }, addSameMember],
    [
      'sizes',
      'a truncated value',
      { sizeClients: 1 },
      () => changeLastArgument('hset', (arg) => arg.subarray(0, 512)),
    ],
    [
      'backups',
      'a missing key',
      { backupClients: 1 },
      () => patchMethod(RestoreRun.prototype, 'writeWhole', () => async () => {}),
    ],
    [
      'cache',
      'an ignored bound',
      { cacheClients: 4 },
      () => patchMethod(RetentionEnforcer, 'of', () => () => undefined),
    ],
  ])('notices with %s %s', async (checker, _defect, focus, plant) => {
    const undo = plant();
    const { violation } = await run(focus, 1).finally(undo);
    expect(violation?.checker).toBe(checker);
  });

  it('draws lengths just below, at and just above each threshold', () => {
    const random = new SeededRandom('lengths');
    const lengths = new Set(Array.from({ length: 2000 }, () => drawLength(random, Number.POSITIVE_INFINITY)));
    expect(
      listThresholds()
        .flatMap((size) => [size - 1, size, size + 1])
        .filter((size) => !lengths.has(size)),
    ).toEqual([]);
  });
});
