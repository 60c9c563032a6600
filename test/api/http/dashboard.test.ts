/** The HTTP responses that the dashboard and `quoin top` use. */
import { expect, test } from 'vitest';
import type { Overview } from '../../../src/api/status/overview.js';
import type { Rates } from '../../../src/api/status/rate-series.js';
import { CLOSED_DEFAULT } from '../../support/users.js';
import { call, KEY, node, openServerForEachTest } from './http-fixture.js';

openServerForEachTest();

const read = async <Answer>(path: string): Promise<Answer> =>
  (await (await call('GET', path)).json()) as Answer;

test('a node describes the whole cluster, with what is wrong and what to do', async () => {
  const healthy = await read<Overview>('/v1/cluster/status');
  expect([healthy.self, healthy.verdict.text]).toEqual(['n1', 'healthy: the node serves']);
  expect(healthy.buckets.map(({ name }) => name)).toContain('default');
});

test('a group without a leader needs attention', async () => {
  node.leaders.clear();
  const { verdict } = await read<Overview>('/v1/cluster/status');
  expect(verdict.healthy).toBe(false);
  expect(verdict.troubles).toContainEqual({
    text: '1 of 1 groups has no leader',
    advice: expect.stringContaining('most of its nodes'),
  });
});

test('requests are counted while their step lasts', async () => {
  await call('PUT', KEY, { body: 'hello' });
  const { reads, writes, fromMs, toMs, stepMs, nodes } = await read<Rates>('/v1/cluster/rates');
  expect(reads).toHaveLength((toMs - fromMs) / stepMs);
  expect(writes).toHaveLength(reads.length);
  expect(nodes.map(({ id }) => id)).toEqual(['n1']);
  const later = await read<Rates>(`/v1/cluster/rates?after=${toMs}`);
  expect(later.fromMs).toBe(toMs);
});

test("a page's script gets a Bearer challenge, and other clients a Basic one", async () => {
  node.store.users = [CLOSED_DEFAULT];
  const challengeTo = async (headers: Record<string, string>): Promise<string | null> =>
    (await call('GET', '/v1/cluster/status', { headers })).headers.get('www-authenticate');
  expect(await challengeTo({})).toMatch(/^Basic /);
  expect(await challengeTo({ 'sec-fetch-dest': 'empty' })).toMatch(/^Bearer /);
});
