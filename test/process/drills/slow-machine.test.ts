/** Nodes have slow syncs and a quarter of a core each, while all workloads run, and Redis clients wait at every node. */
import { rmSync, writeFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { test } from 'vitest';
import { CpuQuota } from '../../../bench/support/cpu-quota.js';
import { campaignTest } from '../../support/campaign-test.js';
import { Drill } from '../../support/drills/drill.js';
import { effort, variants } from '../../support/effort.js';
import type { FleetNode } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux');

const CORES = 0.25;
/** After a stall of this length, a node must assume that clients have left it. */
const STALL_MS = 2000;
const NODE_OPTIONS = ['slow-syncs', 'hold-syncs']
  .map(
    (name) => `--require "${fileURLToPath(new URL(`../../support/processes/${name}.cjs`, import.meta.url))}"`,
  )
  .join(' ');

const toHoldPath = ({ dataDirectory }: FleetNode): string => `${dataDirectory}.hold`;

const drill = new Drill({
  buckets: variants(['default', 'raft']),
  wrapper: (node) => ['env', `NODE_OPTIONS=${NODE_OPTIONS}`, `HOLD_SYNCS=${toHoldPath(node)}`],
});

async function runWithQuota(fault: (quota: CpuQuota) => Promise<void>): Promise<void> {
  await drill.run({ nodes: 'all', isAwaited: true }, async () => {
    const quota = new CpuQuota(drill.fleet, CORES);
    await fault(quota).finally(() => quota.lift());
  });
}

async function holdSyncs(id: string): Promise<void> {
  const path = toHoldPath(drill.fleet.node(id));
  writeFileSync(path, '');
  await delay(STALL_MS);
  rmSync(path);
}

test('commands of waiting clients run exactly once through pauses, fsync stalls and new buckets', () =>
  runWithQuota(async (quota) => {
    const group = await drill.fleet.findGroup('key');
    let buckets = 0;
    const stalls: ((leader: string) => Promise<unknown>)[] = [
      (leader) => quota.pause([leader], STALL_MS),
      (leader) => quota.pause([drill.ids.find((id) => id !== leader)!], STALL_MS),
      () => quota.pause(drill.ids, STALL_MS),
      (leader) => Promise.all([holdSyncs(leader), drill.createBucket(`new${++buckets}`, '--keys', 'spread')]),
      () => drill.createBucket(`new${++buckets}`, '--keys', 'together'),
    ];
    for (let round = 0; round < effort(2, 1); round++)
      for (const stall of stalls) {
        const leader = await drill.fleet.leaderOf(group, 'n1');
        await drill.hurry();
        await stall(leader);
        await drill.bystanders.untilAllWork(1);
      }
  }));

// `handovers.heavy.test.ts` restarts a leader with slow syncs under waiting clients too.
campaignTest('commands of waiting clients run exactly once through a rolling restart', () =>
  runWithQuota(async () => {
    const leader = await drill.fleet.leaderOf(await drill.fleet.findGroup('key'), 'n1');
    for (const id of [leader, ...drill.ids.filter((other) => other !== leader)]) {
      await drill.terminate(id);
      await drill.start(id);
      await drill.bystanders.untilAllWork(1);
    }
  }),
);
