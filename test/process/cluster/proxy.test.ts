/** A proxy in front of coordinators and storage nodes, in real processes that are killed. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { LONG_QUORUM_TIMEOUT, portOf, QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { MemorySystem, type SystemNode } from '../../support/processes/memory-system.js';

interface ProxyView {
  readonly healthy: boolean;
  readonly coordinators: readonly { readonly id: string; readonly state: string }[];
}

const IDS = ['c1', 'c2', 'n1', 'n2', 'n3'];

async function firstLine(process: QuoinProcess): Promise<string> {
  return await waitFor('a ready line', TIMEOUT_MS, () => {
    if (!process.alive) throw new Error(`ended before it was ready: ${process.stderr}`);
    return process.stdout.includes('\n') ? process.stdout.split('\n')[0] : undefined;
  });
}

async function json<T>(url: string): Promise<T> {
  return (await (await fetch(url)).json()) as T;
}

async function idsInRotation(proxy: string): Promise<string[]> {
  const { coordinators } = await json<ProxyView>(`http://${proxy}/v1/proxy`);
  return coordinators.filter(({ state }) => state === 'ready').map(({ id }) => id);
}

async function untilRotation(proxy: string, ids: readonly string[]): Promise<void> {
  await waitFor(`the rotation to be ${ids.join(', ')}`, TIMEOUT_MS, async () =>
    (await idsInRotation(proxy)).join() === ids.join() ? true : undefined,
  );
}

describe('the proxy of quoin up --preset memory', () => {
  let system: MemorySystem;
  let nodes: readonly SystemNode[];
  let proxy: string;

  beforeAll(async () => {
    system = await MemorySystem.start([`quorum.timeout=${LONG_QUORUM_TIMEOUT}`]);
    ({ nodes, proxy } = system);
  });

  afterAll(() => system?.stop());

  test('stands before three nodes that store and two that only coordinate', async () => {
    const basePort = portOf(system.node('n1').resp);
    expect(nodes.map(({ id, roles, http }) => [id, roles.join(), http])).toEqual([
      ['n1', 'storage,coordinator', `127.0.0.1:${basePort + 1000}`],
      ['n2', 'storage,coordinator', `127.0.0.1:${basePort + 1001}`],
      ['n3', 'storage,coordinator', `127.0.0.1:${basePort + 1002}`],
      ['c1', 'coordinator', `127.0.0.1:${basePort + 1003}`],
      ['c2', 'coordinator', `127.0.0.1:${basePort + 1004}`],
    ]);
    expect(proxy).toBe(`127.0.0.1:${basePort + 999}`);
    const { groups, buckets } = await json<{
      groups: { members: string[] }[];
      buckets: { name: string; replication: string; engine: string; n?: number; r?: number; w?: number }[];
    }>(`http://${nodes[3]?.http}/v1/cluster`);
    for (const { members } of groups) expect(members.toSorted()).toEqual(['n1', 'n2', 'n3']);
    expect(buckets[0]).toMatchObject({
      name: 'default',
      replication: 'quorum',
      engine: 'memory',
      n: 3,
      r: 2,
      w: 2,
    });
    expect(buckets.slice(1).map(({ name, replication }) => [name, replication])).toEqual([
      ['raft', 'raft'],
      ['quorum', 'quorum'],
      ['primary', 'primary'],
      ['mencius', 'mencius'],
    ]);

    const fetchRound = async (): Promise<string[]> => {
      const handed: string[] = [];
      for (const _ of IDS) handed.push((await json<{ id: string }>(`http://${proxy}/v1/coordinator`)).id);
      return handed.sort();
    };
    // A node is out of the rotation while it stalls, and while any group changes its leader.
    await expect.poll(fetchRound).toEqual(IDS);
  });

  test('leads every request to a coordinator that answers it, for each kind of bucket', async () => {
    for (const bucket of ['default', 'raft', 'quorum'])
      for (const turn of IDS) {
        const url = `http://${proxy}/v1/kv/${bucket}/key%2F${turn}`;
        const put = await fetch(url, { method: 'PUT', body: `value of ${turn}` });
        expect([put.status, put.redirected]).toEqual([204, true]);
        expect(await (await fetch(url)).text()).toBe(`value of ${turn}`);
        expect((await fetch(url, { method: 'DELETE' })).status).toBe(204);
        expect((await fetch(url)).status).toBe(404);
      }
    expect(await (await fetch(`http://${proxy}/put?key=simple&value=a%20b`)).text()).toBe('OK\n');
    expect(await (await fetch(`http://${proxy}/get?key=simple`)).text()).toBe('a b');
  });

  test('drops a coordinator that is killed, goes on without it, and takes it back', async () => {
    await untilRotation(proxy, IDS);
    await system.kill('c1');
    await untilRotation(proxy, ['c2', 'n1', 'n2', 'n3']);
    // Its return must hurt no request either.
    const returned = system.startAgain('c1');
    for (let turn = 0; turn < 12; turn++) {
      const answer = await fetch(`http://${proxy}/put?key=turn&value=${turn}`);
      expect([answer.status, await answer.text()]).toEqual([200, 'OK\n']);
    }
    await returned;
    await untilRotation(proxy, IDS);
  });

  test('goes on while a storage node is dead', async () => {
    await untilRotation(proxy, IDS);
    const before = await fetch(`http://${proxy}/put?key=kept&value=before`);
    expect(before.status).toBe(200);
    await system.kill('n2');
    await untilRotation(proxy, ['c1', 'c2', 'n1', 'n3']);
    // Others notice the death at their own pace, and a request may fail until then.
    await expect.poll(async () => (await fetch(`http://${proxy}/get?key=kept`)).text()).toBe('before');
    await system.startAgain('n2');
    await untilRotation(proxy, IDS);
    expect(await (await fetch(`http://${proxy}/get?key=kept`)).text()).toBe('before');
  });

  test('can be run by itself, as often as one likes, and stops cleanly', async () => {
    const words = ['proxy', '--json', '--listen', '127.0.0.1:0', '--nodes', `${nodes[0]?.http},127.0.0.1:1`];
    const second = new QuoinProcess(words);
    try {
      const line = JSON.parse(await firstLine(second)) as { ready: boolean; http: string };
      expect(line.ready).toBe(true);
      await untilRotation(line.http, IDS);
      expect((await fetch(`http://${line.http}/put?key=a&value=b`)).status).toBe(200);
      expect((await fetch(`http://${line.http}/healthz`)).status).toBe(200);
      second.signal('SIGTERM');
      expect(await second.end()).toEqual({ code: 0, signal: null });
      expect(second.stderr).toBe('');
    } finally {
      second.signal('SIGKILL');
      await second.exited;
    }
  });
});
