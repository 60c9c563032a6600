/**
 * One cluster of three real nodes with the defaults of `QuoinCluster`, for all files that one worker runs. Each file uses keys or buckets that
 * no other file uses, and restores the settings that it changes. It may kill nodes with `cluster.kill`: they are restarted before
 * the next file.
 */
import { expect, test } from 'vitest';
import { respondsToPing } from '../../../bench/support/redis-cli.js';
import { waitForPreferredLeaders } from './fleet.js';
import { parsePort, QuoinCluster, waitFor } from './local-cluster.js';

const READY_TIMEOUT_MS = 120_000;

const withCluster = test.extend<{ $worker: { cluster: QuoinCluster } }>({
  cluster: [
    // biome-ignore lint/correctness/noEmptyPattern: The test runner reads a fixture's dependencies from this pattern.
    async ({}, use) => {
      const cluster = await QuoinCluster.start();
      await use(cluster);
      await cluster.stop();
    },
    { scope: 'worker' },
  ],
});

/** Registers a `beforeAll` hook that receives the shared cluster once all its nodes serve. */
export function beforeAllWithCluster(setUp: (cluster: QuoinCluster) => Promise<void> | void): void {
  withCluster.beforeAll(async ({ cluster }) => {
    for (const node of cluster.nodes)
      if (!(await respondsToPing(parsePort(node.resp)))) await cluster.revive(node);
    await cluster.waitUntilHealthy(READY_TIMEOUT_MS);
    // Leadership returns to a restarted node, which must not happen in the middle of a test.
    await waitForPreferredLeaders(cluster.nodes);
    await setUp(cluster);
  });
}

/** Creates a bucket with the options of the bucket `default`, and returns its number and slot once every node knows it. */
export async function createBucket(
  { nodes }: QuoinCluster,
  name: string,
): Promise<{ readonly id: number; readonly slot: number }> {
  const response = await fetch(`http://${nodes[0]!.http}/v1/buckets`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ name, replication: 'raft', keys: 'together' }),
  });
  const body = await response.text();
  expect(response.ok, body).toBe(true);
  for (const { id, http } of nodes)
    await waitFor(
      `${id} knows the bucket ${name}`,
      READY_TIMEOUT_MS,
      async () => (await fetch(`http://${http}/v1/buckets/${name}`)).ok || undefined,
    );
  return JSON.parse(body) as { readonly id: number; readonly slot: number };
}
