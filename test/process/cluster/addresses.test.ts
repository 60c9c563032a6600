/** Nodes that move to other addresses, and copies of a cluster that are started beside it. */
import { setTimeout as delay } from 'node:timers/promises';
import { Cluster } from 'ioredis';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { splitAddress } from '../../../src/base/network/address.js';
import { Fleet, SLOW_ELECTIONS, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('ipv6');

async function json(id: string, path: string): Promise<Record<string, unknown>> {
  const answer = await fetch(`http://${fleet.node(id).http}${path}`);
  return (await answer.json()) as Record<string, unknown>;
}

/** Writes and reads a key through the HTTP server of a node, until it succeeds. */
async function serves(id: string, key: string): Promise<void> {
  const url = `http://${fleet.node(id).http}/v1/kv/default/${key}`;
  await waitFor(`${id} to serve ${key}`, TIMEOUT_MS, async () => {
    const request = { method: 'PUT', body: id };
    return (await fetch(url, request)).ok ? true : undefined;
  });
  expect(await (await fetch(url)).text()).toBe(id);
}

let fleet: Fleet;
beforeAll(async () => {
  fleet = await Fleet.start({ cluster: SLOW_ELECTIONS, keys: 'spread', host: '::1' });
});
afterAll(() => fleet?.stop());

test('clones of all nodes exit with an error, and do not disturb the running cluster', async () => {
  const ids = fleet.nodes.map(({ id }) => id);
  await serves('n1', 'a');
  // Pausing all nodes gives a snapshot of all disks at one moment.
  await Promise.all(ids.map((id) => fleet.process(id).pause()));
  const copy = await fleet.elsewhere().finally(() => {
    for (const id of ids) fleet.process(id).signal('SIGCONT');
  });
  const state = async (): Promise<unknown[]> =>
    await Promise.all(
      ids.map(async (id) => {
        const { epoch } = await json(id, '/v1/cluster');
        const { counters } = await json(id, '/v1/nodes');
        return [epoch, (counters as { elections: number }).elections];
      }),
    );
  await fleet.untilPreferredLeaders();
  await fleet.untilReady();
  const before = await state();
  let isOver = false;
  let writes = 0;
  const failures: string[] = [];
  const load = ids.map(async (id) => {
    while (!isOver) {
      for (const bucket of ['default', 'quorum']) {
        const url = `http://${fleet.node(id).http}/v1/kv/${bucket}/${id}-${writes++}`;
        const answer = await fetch(url, { method: 'PUT', body: 'x' });
        if (!answer.ok) failures.push(`${bucket} at ${id}: ${answer.status} ${await answer.text()}`);
      }
      await delay(300);
    }
  });
  try {
    for (const id of ids) copy.startNode(id);
    for (const id of ids) {
      expect(await copy.process(id).end()).toEqual({ code: 1, signal: null });
      expect(copy.process(id).stderr).toContain(
        `WRONG_CLUSTER: node '${id}' runs already, at ${fleet.node(id).grpc}`,
      );
    }
    const written = writes;
    await waitFor('more writes', TIMEOUT_MS, () => (writes > written + 6 ? true : undefined));
  } finally {
    isOver = true;
    await Promise.all(load);
    await copy.stop();
  }
  expect(failures).toEqual([]);
  expect(await state()).toEqual(before);
  // The original nodes report it too.
  await expect.poll(() => fleet.output()).toContain('a second process has the id and the data of this node');
});

test('a node that restarts on other ports is found by peers and clients, also over IPv6', async () => {
  const client = new Cluster([splitAddress(fleet.node('n3').resp)], { slotsRefreshTimeout: 10_000 });
  client.on('error', () => {});
  try {
    for (let number = 0; number < 20; number++) await client.set(`key:${number}`, String(number));
    await fleet.kill('n2');
    await fleet.move('n2');
    fleet.startNode('n2');
    const { resp, http, grpc } = fleet.node('n2');
    await waitFor('the map to have the new addresses', TIMEOUT_MS, async () => {
      const nodes = (await json('n3', '/v1/cluster')).nodes as Record<string, unknown>[];
      return (
        nodes.some((node) => node.resp === resp && node.http === http && node.grpc === grpc) || undefined
      );
    });
    await fleet.untilReady();
    // From now on every majority includes the node that moved.
    await fleet.kill('n1');
    for (const id of ['n2', 'n3']) for (const key of ['a', 'b', 'c']) await serves(id, key);
    for (let number = 0; number < 20; number++)
      expect(await client.get(`key:${number}`)).toBe(String(number));
    const { host, port } = splitAddress(resp);
    await expect
      .poll(async () => JSON.stringify(await client.cluster('SLOTS')))
      .toContain(`["${host}",${port},`);
  } finally {
    client.disconnect();
  }
});
