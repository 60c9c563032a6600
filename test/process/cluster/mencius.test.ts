/** A cluster whose buckets, and whose map, Mencius replicates: every node takes writes, and goes on when one is killed. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { ClusterNode } from '../../../bench/support/quoin-cluster.js';
import { QuoinCluster, waitFor } from '../../support/processes/local-cluster.js';

const TIMEOUT_MS = 240_000;

let cluster: QuoinCluster;

beforeAll(async () => {
  cluster = await QuoinCluster.start({ args: ['--preset', 'mencius'] });
});

afterAll(async () => {
  await cluster?.stop();
});

/** Retries, since the node may first have to detect that another one is down. */
async function put(node: ClusterNode, key: string, value: string): Promise<void> {
  await waitFor(`${node.id} takes ${key}`, TIMEOUT_MS, async () => {
    const { status } = await fetch(`http://${node.http}/v1/kv/default/${key}`, {
      method: 'PUT',
      body: value,
    });
    return status === 204 ? true : undefined;
  });
}

async function get(node: ClusterNode, key: string): Promise<string> {
  return await (await fetch(`http://${node.http}/v1/kv/default/${key}`)).text();
}

test('takes writes at all nodes, which each node sees at once, also when one is killed', async () => {
  const { nodes } = cluster;
  for (const writer of nodes) {
    await put(writer, `by-${writer.id}`, writer.id);
    for (const reader of nodes) expect(await get(reader, `by-${writer.id}`)).toBe(writer.id);
  }
  await cluster.kill(nodes[0]!);
  const rest = nodes.slice(1);
  for (let i = 0; i < 10; i++) {
    const [writer, reader] = [rest[i % 2]!, rest[(i + 1) % 2]!];
    await put(writer, 'shared', String(i));
    expect(await get(reader, 'shared')).toBe(String(i));
  }
  const created = await fetch(`http://${rest[0]!.http}/v1/buckets`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ name: 'decided-without-it', replication: 'mencius' }),
  });
  expect(created.ok).toBe(true);
});
