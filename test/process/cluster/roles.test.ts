/** A node that only stores and one that only coordinates make a cluster together. */
import { rmSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { RespClient } from '../../../src/client/transport/resp-client.js';
import { Fleet, portOf, TIMEOUT_MS } from '../../support/processes/fleet.js';

describe('node roles', () => {
  let fleet: Fleet;
  beforeAll(async () => {
    fleet = await Fleet.start({ nodes: 2, roles: { n1: ['storage'], n2: ['coordinator'] } });
  });
  afterAll(() => fleet?.stop());

  const http = (index: number): string => fleet.nodes[index]!.http;

  test('a storage-only node rejects clients, and names a coordinator', async () => {
    for (const bucket of ['default', 'quorum']) {
      const put = await fetch(`http://${http(1)}/v1/kv/${bucket}/a`, { method: 'PUT', body: 'b' });
      expect(put.status).toBe(204);
      expect(await (await fetch(`http://${http(1)}/v1/kv/${bucket}/a`)).text()).toBe('b');
      const refused = await fetch(`http://${http(0)}/v1/kv/${bucket}/a`);
      expect([refused.status, await refused.json()]).toMatchObject([
        503,
        { code: 'NOT_COORDINATOR', retriable: true, detail: expect.stringContaining('127.0.0.1:') },
      ]);
    }
    const client = await RespClient.connect({
      host: '127.0.0.1',
      port: portOf(fleet.node('n1').resp),
      timeoutMs: TIMEOUT_MS,
    });
    await expect(client.command('GET', 'a')).rejects.toThrow(fleet.node('n2').resp);
    expect(await client.command('PING')).toBe('PONG');
    client.close();

    // Requests other than data requests work on both nodes.
    for (const path of ['/healthz', '/metrics', '/v1/cluster', '/v1/nodes', '/v1/buckets'])
      expect((await fetch(`http://${http(0)}${path}`)).status, path).toBe(200);
    const created = await fetch(`http://${http(0)}/v1/buckets`, {
      method: 'POST',
      body: JSON.stringify({ name: 'late', engine: 'memory', replication: 'quorum' }),
    });
    expect(await created.json()).toMatchObject({ n: 1, r: 1, w: 1 });
    for (const index of [0, 1])
      await expect
        .poll(async () => (await fetch(`http://${http(index)}/v1/coordinator`)).json())
        .toMatchObject({
          id: 'n2',
        });
  });

  test('a coordinator that has lost its directory rejoins its cluster', async () => {
    await fleet.kill('n2');
    rmSync(fleet.node('n2').dataDirectory, { recursive: true });
    fleet.startNode('n2');
    await fleet.untilReady();
    expect(await (await fetch(`http://${http(1)}/v1/kv/default/a`)).text()).toBe('b');
  });

  test('a cluster without a storage node fails to start', async () => {
    const other = await Fleet.prepare({ nodes: 2, roles: { n1: ['coordinator'], n2: ['coordinator'] } });
    onTestFinished(() => other.stop());
    const fronts = other.nodes.map(({ id }) => other.startNode(id));
    // The first node to contact the other reports the error and exits; the other may still be waiting for it.
    const ended = await waitFor('a node to end', TIMEOUT_MS, () => fronts.find(({ alive }) => !alive));
    expect(ended.exit).toEqual({ code: 1, signal: null });
    expect(ended.stderr).toContain('has the role storage; a cluster needs at least one that has');
  });
});
