/** The command line where the nodes' Redis ports can be reached and their HTTP ports cannot. */
import { expect, test } from 'vitest';
import { quoin as runCommand } from '../../cli/memory-io.js';
import { ELECTION_TIMEOUT_MS, type Fleet, withFleet } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux');

async function quoin(urls: readonly string[], ...words: readonly string[]): Promise<string> {
  const { code, out, err } = await runCommand([...words, '--url', urls.join(',')]);
  expect([code, err]).toEqual([0, '']);
  return out;
}

async function rejection(url: string, ...words: readonly string[]): Promise<string> {
  const { code, out, err } = await runCommand([...words, '--url', url]);
  expect([code, out]).toEqual([1, '']);
  return err;
}

const urlsOf = (fleet: Fleet): string[] => fleet.nodes.map(({ resp }) => `redis://${resp}`);

test('CLI commands need only the Redis port, and survive a dead node', async () => {
  const cluster = { electionTimeout: `${ELECTION_TIMEOUT_MS}ms` };
  await withFleet({ cluster, keys: 'spread', httpHost: '127.0.0.2' }, async (fleet) => {
    const urls = urlsOf(fleet);
    // One key from each node's slots.
    const keys = ['a', 'b', 'c'];
    expect(await quoin(urls, 'put', 'a', 'before', '--ttl', '1h')).toBe('OK\n');
    expect(await quoin(urls.slice(0, 1), 'bucket', 'list')).toContain('default');
    expect(await quoin(urls.slice(0, 1), 'cluster', 'status')).toContain('n3');
    await fleet.kill('n1');
    for (const key of keys) expect(await quoin(urls, 'put', key, 'after')).toBe('OK\n');
    expect(await quoin(urls.slice(2), 'get', 'a')).toBe('after\n');
    expect((await quoin(urls, 'scan')).trimEnd().split('\n').sort()).toEqual(keys);
    expect(await quoin(urls, 'del', ...keys, 'absent')).toBe('3\n');
    expect(await rejection(urls[1]!, 'put', 'a', 'b', '--if-present')).toMatch(/^quoin: CONDITION_FAILED: /);
    expect(await rejection(urls[0]!, 'get', 'a')).toMatch(/^quoin: UNREACHABLE: .*\n$/);
  });
});
