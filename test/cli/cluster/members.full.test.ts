import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { type HttpServer, startHttpServer } from '../../../src/api/http/index.js';
import { Drain } from '../../../src/api/status/progress.js';
import type { NodeDescription } from '../../../src/cluster/map.js';
import { exampleOverview } from '../../support/fakes/example-overview.js';
import { createFakeCluster, type FakeNode, setAddresses } from '../../support/fakes/fake-node.js';
import { expectFailure, type Outcome, quoin } from '../memory-io.js';

let cluster: FakeNode[];
let servers: HttpServer[];

beforeEach(async () => {
  cluster = createFakeCluster(4);
  servers = await Promise.all(cluster.map((node) => startHttpServer({ node, address: '127.0.0.1:0' })));
  const addresses = servers.map(({ address }) => address);
  setAddresses(cluster, addresses, addresses);
});

afterEach(async () => {
  await Promise.all(servers.map((server) => server.close()));
});

const call = (...words: string[]): Promise<Outcome> =>
  quoin(['cluster', ...words, '--url', `http://${servers[0]!.address}`]);

/** All nodes get a newer map with these nodes. */
function decide(change: (nodes: readonly NodeDescription[]) => readonly NodeDescription[]): void {
  const nodes = change(cluster[0]!.nodes);
  for (const node of cluster) node.nodes = nodes;
  cluster[0]!.store.epoch++;
}

const isLeaving = (id: string): true | undefined =>
  cluster.some(({ nodes }) => nodes.some((node) => node.id === id && node.leaving === true)) || undefined;

describe('removing a node', () => {
  test('ends when the node is out of the map, and says what it holds until then', async () => {
    const removing = call('remove', 'n4');
    await waitFor('the request', 20_000, () => isLeaving('n4'));
    decide((nodes) => nodes.map((node) => (node.id === 'n4' ? { ...node, leaving: true } : node)));
    const looks = vi.spyOn(cluster[1]!.status, 'groupStatus');
    // The second poll begins after the first has been reported.
    await waitFor('two looks', 20_000, () => looks.mock.calls.length >= 3 || undefined);
    decide((nodes) => nodes.filter(({ id }) => id !== 'n4'));
    // The removed node exits by itself.
    await servers.pop()?.close();
    const { code, out } = await removing;
    expect([code, out.trimEnd().split('\n')]).toEqual([
      0,
      [
        'n4 is leaving and still holds 4 groups with 16384 slots',
        'n4 has left the cluster and holds nothing any more',
      ],
    ]);
  });

  test('never counts up, when slots move into its groups or a report is stale', () => {
    const { nodes, groups } = exampleOverview({ nodes: 4 });
    const report = (...held: readonly (readonly [id: number, from: number, to: number])[]) => ({
      nodes,
      groups: held.map(([id, from, to]) => ({ ...groups[3]!, id, slotRanges: [{ from, to }] })),
    });
    const drain = new Drain('n4');
    const seen = [
      report([3, 100, 199], [4, 200, 299]),
      report([3, 50, 219], [4, 200, 299]),
      report([4, 250, 299]),
      report([3, 50, 219], [4, 220, 299]),
    ].map((status) => drain.update(status));
    expect(seen.map(({ groups: count, slots }) => [count, slots])).toEqual([
      [2, 200],
      [2, 200],
      [1, 50],
      [1, 50],
    ]);
  });

  test('does not wait when it is told not to', async () => {
    const { code, out } = await call('remove', 'n4', '--no-wait', '--json');
    expect([code, JSON.parse(out)]).toEqual([0, { removed: 'n4', done: false }]);
    expect(isLeaving('n4')).toBe(true);
  });

  test('is refused for a node that is not there, or is leaving already', async () => {
    const unknown = await call('remove', 'n9');
    expectFailure(unknown, 1, 'NOT_FOUND');
    expect(unknown.err).toContain('there are n1, n2, n3, n4');
    decide((nodes) => nodes.map((node) => (node.id === 'n4' ? { ...node, leaving: true } : node)));
    for (const words of [
      ['remove', 'n4'],
      ['replace', 'n4', 'n3'],
    ]) {
      const again = await call(...words);
      expectFailure(again, 1, 'WRONG_ARGUMENTS');
      expect(again.err).toContain("'n4' is leaving already. `quoin cluster status` shows the progress.");
    }
  });
});

test('a node that is down is given up, also when it has died on its way out', async () => {
  await servers.pop()?.close();
  for (const node of cluster) node.disconnected.add('n4');
  const removals = vi.spyOn(cluster[0]!.admin.nodes, 'remove');
  for (const _ of ['first', 'again'])
    expect((await call('remove', 'n4', '--no-wait', '--json')).code).toBe(0);
  expect(removals.mock.calls).toEqual([
    ['n4', true],
    ['n4', true],
  ]);
});

test('a node that does not answer, but has links to others, is not given up', async () => {
  await servers.pop()?.close();
  const removals = vi.spyOn(cluster[0]!.admin.nodes, 'remove');
  expect((await call('remove', 'n4', '--no-wait', '--json')).code).toBe(0);
  expect(removals.mock.calls).toEqual([['n4', false]]);
});

test('replacing a node names both', async () => {
  const { code, out } = await call('replace', 'n2', 'n4', '--no-wait', '--json');
  expect([code, JSON.parse(out)]).toEqual([0, { replaced: 'n2', by: 'n4', done: false }]);
  expect(isLeaving('n2')).toBe(true);
});

describe('a plan', () => {
  test('says what would move, and changes nothing', async () => {
    expect((await call('plan')).out).toBe('Nothing would move.\n');
    const { code, out } = await call('plan', '--add', 'n5:b:2', '--json');
    const plan = JSON.parse(out) as { readonly movedSlotCount: number; readonly slots: { to: number }[] };
    expect(code).toBe(0);
    // Two of six shares.
    expect(plan.movedSlotCount).toBeGreaterThan(5300);
    expect(plan.movedSlotCount).toBeLessThan(5600);
    expect(new Set(plan.slots.map(({ to }) => to))).toEqual(new Set([5]));
    const removal = (await call('plan', '--remove', 'n4')).out;
    expect(removal).toContain('4096 slots would move (25.0 % of the keys)');
    expect(removal).toMatch(/^4 \(n4\) +1 \(n1\) +136[56]$/m);
    expect(cluster[0]!.nodes).toHaveLength(4);
    expect(isLeaving('n4')).toBeUndefined();
  });

  test('refuses what the cluster would refuse', async () => {
    expectFailure(await call('plan', '--add', 'n1'), 1, 'NODE_EXISTS');
    expectFailure(await call('plan', '--remove', 'n9'), 1, 'NOT_FOUND');
    const all = ['n1', 'n2', 'n3', 'n4'].flatMap((id) => ['--remove', id]);
    expectFailure(await call('plan', ...all), 1, 'LAST_NODE');
    expectFailure(await call('plan', '--add', 'n5:a:heavy'), 2, 'USAGE');
  });
});
