/** The benchmarks start and load each Redis that they compare Quoin with, and the minimal server. */
import { expect, onTestFinished, test } from 'vitest';
import { parseCompareOptions } from '../../../bench/compare/options.js';
import { measureThroughput } from '../../../bench/compare/throughput.js';
import { startMinimalServers } from '../../../bench/minimal/minimal.js';
import { callOnce } from '../../../bench/support/redis-cli.js';
import { RespClient } from '../../../src/client/transport/resp-client.js';
import { variants } from '../../support/effort.js';
import { requireTools } from '../../support/tools.js';

requireTools('redis-benchmark', 'redis-cli', 'redis-server');

test.each(variants(['redis-replicated', 'redis-cluster'] as const))(
  'a short run measures %s',
  async (system) => {
    const options = parseCompareOptions(['--quick', '--only', 'set', '--systems', system])!;
    const figures = await measureThroughput({ options, say: () => {}, attempt: (_what, work) => work() });
    expect(figures.set?.[system]?.[0]?.ratePerSecond).toBeGreaterThan(0);
  },
);

test('the minimal server applies a write, and replies only when a follower has synced it', async () => {
  const { port, followers, stop } = await startMinimalServers();
  onTestFinished(stop);
  followers[0]!.kill('SIGKILL');
  expect(await callOnce(port, 'SET', 'first', 'value')).toBe('OK');
  followers[1]!.kill('SIGSTOP');
  const client = await RespClient.connect({ host: '127.0.0.1', port, timeoutMs: 30_000 });
  onTestFinished(() => client.close());
  const written = client.command('SET', 'second', 'value');
  // Each request takes the server a loop iteration, in which it could have applied the write.
  for (const _request of [1, 2, 3]) expect(await callOnce(port, 'DBSIZE')).toBe(1);
  followers[1]!.kill('SIGCONT');
  expect(await written).toBe('OK');
  expect(await callOnce(port, 'DBSIZE')).toBe(2);
});
