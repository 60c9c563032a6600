/** `quoin top --keys` and `--big-keys` on one real node. `runbooks.campaign.test.ts` has three. */
import { Redis } from 'ioredis';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { sumHotKeys } from '../../src/api/http/hot-keys.js';
import type { ServedNode } from '../../src/api/serve.js';
import type { BigKeyPage, HotKeys } from '../../src/api/status/top-keys.js';
import { startSingleNode } from '../support/processes/single-node.js';
import { quoin } from './memory-io.js';

const AS_APP = 'app:any@';
let served: ServedNode;
let redis: Redis;

beforeAll(async () => {
  served = await startSingleNode({ buckets: [{ name: 'votes', replication: 'quorum' }] });
  redis = new Redis(`redis://${served.addresses.resp}`);
  await redis.call('ACL', 'SETUSER', ...'app on nopass +@read +info ~app:* bucket:default'.split(' '));
});

afterAll(async () => {
  redis.disconnect();
  await served.stop();
});

async function run(line: string, login = ''): Promise<string> {
  const { out, err } = await quoin(line.split(' '), {
    QUOIN_URL: `redis://${login}${served.addresses.resp}`,
  });
  return out + err;
}

test("--keys counts all protocols, transactions and scripts, within the reader's rights", async () => {
  await run('scan --values');
  const long = 'x'.repeat(2000);
  await redis.multi().get('secret').get('secret').get('app:\u001b').exec();
  await redis.eval("return redis.call('DEL', KEYS[1])", 2, 'secret', long);
  await (await fetch(`http://${served.addresses.http}/v1/kv/votes/app:vote`)).text();
  const [json, shown] = await Promise.all([run('top --keys --json'), run('top --keys', AS_APP)]);
  const { keys } = JSON.parse(json) as HotKeys;
  expect(keys.map(({ key }) => key)).toEqual(['secret', 'app:\u001b', long.slice(0, 1024), 'app:vote']);
  expect(keys[0]!.reads / keys[0]!.writes).toBe(2);
  expect(shown).toMatch(/^reads\/s.*\n.* default +app:\\u001b\n$/);
});

test('--keys names no key to a user that may not list keys', async () => {
  await redis.call('ACL', 'SETUSER', ...'web on nopass +get +info ~*'.split(' '));
  await redis.get('session:token');
  expect(JSON.parse(await run('top --keys --json', 'web:any@'))).toMatchObject({ keys: [] });
});

test("a user's requests share one poll, whose keys are checked against the current rights", async () => {
  await redis.call('ACL', 'SETUSER', ...'ops on nopass +@read +info ~a'.split(' '));
  const hotKeys = ['a', 'b'].map((key) => ({
    bucket: 'default',
    key,
    isTruncated: false,
    reads: 1,
    writes: 0,
  }));
  // The other node has not learned yet that the user has lost the key `b`.
  const poll = vi
    .spyOn(served.node.status.reports, 'queryAll')
    .mockResolvedValue(new Map([['n2', JSON.stringify({ hotKeys })]]));
  const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  onTestFinished(() => {
    poll.mockRestore();
    clock.mockRestore();
  });
  const headers = { authorization: 'Bearer ops.any' };
  for (let round = 0; round < 2; round++) {
    const response = await fetch(`http://${served.addresses.http}/v1/cluster/hot-keys`, { headers });
    expect.soft(await response.json()).toMatchObject({ keys: [{ key: 'a' }] });
  }
  expect(poll).toHaveBeenCalledOnce();
});

test('the reports of nodes are summed by bucket and key', () => {
  const hot = (bucket: string, reads: number) => ({
    bucket,
    key: { base64: '/w==' },
    isTruncated: false,
    reads,
    writes: 0,
  });
  expect(sumHotKeys([hot('a', 3), hot('b', 2), hot('b', 2)])).toEqual([hot('b', 4), hot('a', 3)]);
});

test("--big-keys scans all pages, within the reader's rights", async () => {
  const names = Array.from({ length: 1200 }, (_, index) => `small:${index}`);
  await redis.mset([...names, 'app:text'].flatMap((name) => [name, 'hello']));
  await redis.set('secret', Buffer.alloc(2_000_000));
  await redis.rpush('app:list', ...names);
  const { keys, measuredKeys } = JSON.parse(await run('top --big-keys --json')) as BigKeyPage;
  expect([measuredKeys, keys.length, keys[0]]).toEqual([1203, 20, { key: 'secret', sizeBytes: 2_000_000 }]);
  expect(await run('top --big-keys', AS_APP)).toMatch(/^size +key\n.* app:list\n5 B +app:text\n.*: 2\n$/);
  await run('put ada yes --bucket votes');
  expect(await run('top --big-keys --bucket votes')).toMatch(/^3 B +ada$/m);
  expect(await run('top --big-keys --bucket votes', AS_APP)).toContain('NOT_PERMITTED');
});
