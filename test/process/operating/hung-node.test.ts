/** Every `quoin cluster` command beside one node that hangs: its ports accept connections, and nothing answers. */

import { dirname } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { ClusterStatus } from '../../../src/api/status/summary.js';
import { quoin } from '../../cli/memory-io.js';
import { campaignTest } from '../../support/campaign-test.js';
import { TIMEOUT_MS } from '../../support/processes/fleet.js';
import { QuoinCluster, waitFor } from '../../support/processes/local-cluster.js';

/** Pauses a node, and returns a function that runs a command with the addresses of that node and of a healthy one. */
async function pauseNode(cluster: QuoinCluster, hung: string, healthy: string) {
  onTestFinished(async () => {
    await cluster.kill(cluster.node(hung));
    await cluster.stop();
  });
  cluster.signal(hung, 'SIGSTOP');
  const QUOIN_URL = [hung, healthy].map((id) => `redis://${cluster.node(id).resp}`).join();
  const run = async (...words: string[]) => {
    const { code, out, err } = await quoin(['cluster', ...words, '--json'], { QUOIN_URL });
    return JSON.parse(code === 0 ? out : err);
  };
  await waitFor(`${hung} to count as down`, TIMEOUT_MS, async () => {
    const { nodes }: ClusterStatus = await run('status');
    return nodes.every(({ id, up }) => up === (id !== hung)) || undefined;
  });
  return run;
}

// This varies the next test.
campaignTest('a sharded store replaces its hung primary', async () => {
  const cluster = await QuoinCluster.start({ args: ['--preset', 'simple'] });
  const run = await pauseNode(cluster, 'shard0', 'shard0-replica1');
  expect(await run('failover', 'shard0')).toMatchObject({ primary: 'shard0-replica1' });
  expect(await run('reshard', '--shards', '1', '--no-wait')).toMatchObject({ done: false });
});

test('a managed cluster is inspected and changed, and replaces the hung node', async () => {
  const cluster = await QuoinCluster.start();
  const run = await pauseNode(cluster, 'n1', 'n2');
  const dir = dirname(cluster.node('n2').dir);
  expect(await run('status', '--without', 'n3')).toMatchObject({ without: { isSafe: false } });
  expect(await run('plan', '--add', 'n4')).not.toHaveProperty('error');
  expect(await run('raise-level')).not.toHaveProperty('error');
  expect(await run('rebalance', '--pause')).toEqual({ paused: true });
  expect(await run('rebalance', '--resume')).toEqual({ paused: false });
  expect(await run('rebalance', '--by', 'bytes', '--dry-run')).toHaveProperty('movedSlots');
  expect(await run('slots', '7', '--to', '2', '--no-wait')).toMatchObject({ group: 2 });
  expect(await run('slots')).toHaveProperty('moves');
  expect(await run('add', '--spare', '--dir', dir)).toMatchObject({ added: [{ id: 'n4' }] });
  expect(await run('replace', 'n1', 'n4', '--no-wait')).toMatchObject({ replaced: 'n1' });
  // The replacement may be complete already.
  const { done, error } = await run('remove', 'n1');
  expect(done ?? error).toBeOneOf([true, 'NOT_FOUND']);
});
