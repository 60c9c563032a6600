/**
 * What users of a store in memory count on: clients, a proxy, coordinators and memory nodes, each a real process, of which any dies.
 */
import { dirname } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { campaignTest } from '../../support/campaign-test.js';
import {
  ELECTION_TIMEOUT_MS,
  fetchMetric,
  portOf,
  QuoinProcess,
  TIMEOUT_MS,
} from '../../support/processes/fleet.js';
import { MemorySystem } from '../../support/processes/memory-system.js';

/** Keys enough that every node is the first replica of some. */
const KEYS = Array.from({ length: 6 }, (_, number) => `client data ${number}`);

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

interface Problem {
  readonly code: string;
  readonly detail: string;
}

/**
 * A node that stalls for a second counts as down, and requests that need it are rejected without effect until it responds again.
 * Only these rejections are waited out: any other response is returned, and a redirect to a dead node rejects.
 */
async function send(url: string, request?: RequestInit): Promise<Response> {
  const deadlineMs = performance.now() + TIMEOUT_MS;
  for (;;) {
    const response = await fetch(url, request);
    const isUnreachable = response.status === 503 && (await response.clone().text()).includes('UNREACHABLE');
    if (!isUnreachable || performance.now() > deadlineMs) return response;
    await delay(100);
  }
}

describe('clients of coordinators and memory nodes', () => {
  let system: MemorySystem;
  /** The proxy's URL, which is the only address that clients know. */
  let proxy: string;

  beforeAll(async () => {
    // A read repairs what it finds and asks no further replicas, so that the cause of a repair is clear.
    system = await MemorySystem.start([
      'quorum.readRepairChance=0',
      'quorum.timeout=10s',
      `cluster.electionTimeout=${ELECTION_TIMEOUT_MS}ms`,
    ]);
    proxy = `http://${system.proxy}`;
  });
  afterAll(() => system?.stop());

  const urlOf = (base: string, key: string, query = ''): string =>
    `${base}/v1/kv/default/${encodeURIComponent(key)}${query}`;
  const put = (key: string, value: string, query = ''): Promise<Response> =>
    send(urlOf(proxy, key, query), { method: 'PUT', body: value });
  const get = (key: string, query = ''): Promise<Response> => send(urlOf(proxy, key, query));

  async function putAll(value: string): Promise<void> {
    for (const key of KEYS) expect((await put(key, `${value} of ${key}`)).status).toBe(204);
  }

  async function expectAll(value: string): Promise<void> {
    for (const key of KEYS) {
      const answer = await get(key);
      expect([answer.status, await answer.text()]).toEqual([200, `${value} of ${key}`]);
    }
  }

  /** Returns a node's local value. It stores all keys, so it serves a one-replica read that it coordinates itself. */
  async function heldBy(id: string, key: string): Promise<string> {
    const answer = await fetch(urlOf(`http://${system.node(id).http}`, key, '?r=1'));
    const text = await answer.text();
    return answer.status === 404 ? 'nothing' : text;
  }

  const metric = (id: string, name: string): Promise<number> => fetchMetric(system.node(id).http, name);

  test('the proxy balances over three storage nodes and two coordinator-only nodes', async () => {
    const basePort = portOf(system.node('n1').resp);
    expect(system.nodes.map(({ id, roles, http }) => [id, roles.join(), http])).toEqual([
      ['n1', 'storage,coordinator', `127.0.0.1:${basePort + 1000}`],
      ['n2', 'storage,coordinator', `127.0.0.1:${basePort + 1001}`],
      ['n3', 'storage,coordinator', `127.0.0.1:${basePort + 1002}`],
      ['c1', 'coordinator', `127.0.0.1:${basePort + 1003}`],
      ['c2', 'coordinator', `127.0.0.1:${basePort + 1004}`],
    ]);
    expect(system.proxy).toBe(`127.0.0.1:${basePort + 999}`);
    const { groups, buckets } = await json<{
      groups: { members: string[] }[];
      buckets: { name: string; replication: string; engine: string; n?: number; r?: number; w?: number }[];
    }>(`http://${system.nodes[3]?.http}/v1/cluster`);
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
      for (const _ of IDS) handed.push((await json<{ id: string }>(`${proxy}/v1/coordinator`)).id);
      return handed.sort();
    };
    // A node is out of the rotation while it stalls, and while any group changes its leader.
    await expect.poll(fetchRound).toEqual(IDS);
  });

  test('the proxy redirects every request to a working coordinator, for each kind of bucket', async () => {
    for (const bucket of ['default', 'raft', 'quorum'])
      for (const turn of IDS) {
        const url = `${proxy}/v1/kv/${bucket}/key%2F${turn}`;
        const put = await send(url, { method: 'PUT', body: `value of ${turn}` });
        expect([put.status, put.redirected]).toEqual([204, true]);
        expect(await (await send(url)).text()).toBe(`value of ${turn}`);
        expect((await send(url, { method: 'DELETE' })).status).toBe(204);
        expect((await send(url)).status).toBe(404);
      }
    expect(await (await send(`${proxy}/put?key=simple&value=a%20b`)).text()).toBe('OK\n');
    expect(await (await send(`${proxy}/get?key=simple`)).text()).toBe('a b');
  });

  test('a second proxy runs standalone, and stops cleanly', async () => {
    const words = [
      'proxy',
      '--json',
      '--listen',
      '127.0.0.1:0',
      '--nodes',
      `${system.nodes[0]?.http},127.0.0.1:1`,
    ];
    const second = new QuoinProcess(words);
    try {
      const line = JSON.parse(await firstLine(second)) as { ready: boolean; http: string };
      expect(line.ready).toBe(true);
      await system.untilRotation(IDS, line.http);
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

  test('client sends a first time put request', async () => {
    const answer = await put('first', 'time');
    expect([answer.status, answer.redirected]).toEqual([204, true]);
    // "with client data getting stored in the memory nodes": in all three, though two are waited for.
    for (const id of ['n1', 'n2', 'n3'])
      await waitFor(`${id} to hold it`, TIMEOUT_MS, async () =>
        (await heldBy(id, 'first')) === 'time' ? true : undefined,
      );
    // And as the papers' clients do it.
    const simple = await send(`${proxy}/put?key=simple&value=put`);
    expect([simple.status, await simple.text()]).toEqual([200, 'OK\n']);
  });

  test('client sends a get request for data present', async () => {
    const value = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
    // A blob can be sent once more where the proxy points to.
    const written = await send(urlOf(proxy, 'present'), { method: 'PUT', body: new Blob([value]) });
    expect(written.status).toBe(204);
    for (let turn = 0; turn < system.nodes.length; turn++) {
      const answer = await get('present');
      expect([answer.status, answer.headers.get('etag')]).toEqual([200, written.headers.get('etag')]);
      expect(Buffer.from(await answer.arrayBuffer())).toEqual(value);
    }
    await send(`${proxy}/put?key=simple&value=get`);
    expect(await (await send(`${proxy}/get?key=simple`)).text()).toBe('get');
  });

  test('client sends a get request for data not present', async () => {
    const answer = await get('not present');
    expect([answer.status, (await answer.json()) as Problem]).toMatchObject([
      404,
      { code: 'NOT_FOUND', detail: "no such key in bucket 'default'" },
    ]);
    const simple = await send(`${proxy}/get?key=absent`);
    expect([simple.status, await simple.text()]).toEqual([200, '']);
  });

  // The drill of the designs loses a storage node of this preset too.
  campaignTest('one of the memory nodes fails which contains the client data', async () => {
    await putAll('before');
    await system.kill('n2');
    // A node that has just lost a peer may answer that it cannot tell; nothing is lost, and no answer is wrong.
    await system.untilRotation(['c1', 'c2', 'n1', 'n3']);
    await waitFor('all data to be served', TIMEOUT_MS, async () => {
      await expectAll('before');
      return true;
    });
    await waitFor('writes to be served', TIMEOUT_MS, async () => {
      await putAll('during');
      return true;
    });
    await expectAll('during');
    await system.startAgain('n2');
    await system.untilRotation(['c1', 'c2', 'n1', 'n2', 'n3']);
    for (const key of KEYS)
      await waitFor(`n2 to have been told of ${key}`, TIMEOUT_MS, async () =>
        (await heldBy('n2', key)) === `during of ${key}` ? true : undefined,
      );
  });

  test('one of the request coordinators fails', async () => {
    await putAll('coordinated');
    await system.kill('c1');
    // "Proxy which receives back the heart beat result will successfully remove this from its list."
    await system.untilRotation(['c2', 'n1', 'n2', 'n3']);
    const handed = new Set<string>();
    // A live node leaves the rotation for a moment when it is slow or lacks a leader.
    await waitFor('four nodes to be handed out', TIMEOUT_MS, async () => {
      for (let turn = 0; turn < 2 * system.nodes.length; turn++) {
        const answer = await send(`${proxy}/v1/coordinator`);
        handed.add(((await answer.json()) as { readonly id: string }).id);
      }
      return handed.size >= 4 || undefined;
    });
    expect([...handed].sort()).toEqual(['c2', 'n1', 'n2', 'n3']);
    await expectAll('coordinated');
    // Its return must hurt no request either.
    await Promise.all([system.startAgain('c1'), putAll('without it')]);
    await system.untilRotation(['c1', 'c2', 'n1', 'n2', 'n3']);
    await expectAll('without it');
  });

  test('data becomes inconsistent because an update failed', async () => {
    // Repairs that the earlier failures have left must not count below.
    for (const key of KEYS) expect((await put(key, 'everywhere', '?w=3')).status).toBe(204);
    for (const { id } of system.nodes) await expect.poll(() => metric(id, 'quoin_hint_bytes')).toBe(0);
    // Only the reads of a coordinator may repair it.
    const changed = await fetch(`http://${system.node('n1').http}/v1/buckets/default`, {
      method: 'PATCH',
      body: JSON.stringify({ hintedHandoff: false, antiEntropy: false }),
    });
    expect(await changed.json()).toMatchObject({
      hintedHandoff: false,
      antiEntropy: false,
      readRepair: true,
    });
    await waitFor('all nodes to know', TIMEOUT_MS, async () => {
      for (const { http } of system.nodes) {
        const bucket = await (await fetch(`http://${http}/v1/buckets/default`)).json();
        if ((bucket as { readonly antiEntropy: boolean }).antiEntropy) return undefined;
      }
      return true;
    });
    expect((await put('updated', 'old', '?w=3')).status).toBe(204);
    const otherMeans = (): Promise<number[]> =>
      Promise.all(
        ['n1', 'n2', 'c1', 'c2'].flatMap((id) => [
          metric(id, 'quoin_hints_kept_total'),
          metric(id, 'quoin_hints_replayed_total'),
          metric(id, 'quoin_repair_keys_total'),
        ]),
      );
    const otherMeansBefore = await otherMeans();

    await system.kill('n3');
    await system.untilRotation(['c1', 'c2', 'n1', 'n2']);
    for (const [key, w] of [
      ['updated', 2],
      ['created', 1],
    ] as const)
      await waitFor(`${key} to be written`, TIMEOUT_MS, async () =>
        (await put(key, 'new', `?w=${w}`)).status === 204 ? true : undefined,
      );
    await system.startAgain('n3');
    await system.untilRotation(['c1', 'c2', 'n1', 'n2', 'n3']);

    // The update has failed on n3: a read of that replica alone returns the old value.
    expect(await heldBy('n3', 'updated')).toBe('old');
    expect(await heldBy('n3', 'created')).toBe('nothing');

    // A request coordinator detects the stale copy and repairs it on the memory node.
    const coordinator = `http://${system.node('c1').http}`;
    const repairsBefore = await metric('c1', 'quoin_read_repairs_total');
    for (const key of ['updated', 'created']) {
      await waitFor(`n3 to be told of ${key}`, TIMEOUT_MS, async () => {
        expect(await (await fetch(urlOf(coordinator, key))).text()).toBe('new');
        return (await heldBy('n3', key)) === 'new' ? true : undefined;
      });
    }
    // Each read that a slow n3 answers before the first repair arrives sends a repair of its own.
    expect(await metric('c1', 'quoin_read_repairs_total')).toBeGreaterThanOrEqual(repairsBefore + 2);
    expect(await metric('n3', 'quoin_read_repairs_total')).toBe(0);
    expect(await otherMeans()).toEqual(otherMeansBefore);
  });

  // `test/node/membership/growing.test.ts` replaces a node by a spare in virtual time.
  campaignTest('an added spare replaces a dead memory node', async () => {
    await putAll('kept');
    await system.quoin('cluster', 'add', '--spare', '--dir', dirname(system.node('n1').dir));
    await system.untilRotation(['c1', 'c2', 'n1', 'n2', 'n3', 'n4']);
    await system.kill('n1');
    const url = ['--url', `redis://${system.node('c2').resp}`];
    await system.quoin('cluster', 'replace', 'n1', 'n4', ...url);
    const listMembers = async (): Promise<string[]> => {
      const { nodes } = (await (await fetch(`http://${system.node('c1').http}/v1/cluster`)).json()) as {
        readonly nodes: readonly { readonly id: string }[];
      };
      return nodes.map(({ id }) => id).sort();
    };
    await expect.poll(listMembers).toEqual(['c1', 'c2', 'n2', 'n3', 'n4']);
    // Two replicas of three are left, and both are needed.
    await system.kill('n2');
    await system.untilRotation(['c1', 'c2', 'n3', 'n4']);
    await waitFor('all data to be served', TIMEOUT_MS, async () => {
      await expectAll('kept');
      return true;
    });
    await putAll('written');
    await expectAll('written');
  });
});
