/** Uses Upstash's three packages on the server that `KV_REST_API_URL` and `KV_REST_API_TOKEN` name. A failure ends the program. */
import { deepEqual, equal, match, rejects } from 'node:assert/strict';
import { Analytics, IpDenyList, Ratelimit } from '@upstash/ratelimit';
import { Redis } from '@upstash/redis';
import { kv } from '@vercel/kv';

const url = process.env.KV_REST_API_URL;
// The rate limiter can download a list of addresses. No request may leave for another server.
const send = globalThis.fetch;
globalThis.fetch = (target, options) => {
  equal(new URL(target).origin, new URL(url).origin);
  return send(target, options);
};

const connect = (options) =>
  new Redis({ url, token: process.env.KV_REST_API_TOKEN, retry: false, enableTelemetry: false, ...options });
const range = (count) => Array.from({ length: count }, (_, index) => index);

async function useCommands(redis, prefix) {
  const [text, count, hash, list, scores, stream] = range(6).map((index) => `${prefix}:${index}`);
  for (const value of [{ name: 'Zoë', tags: [1] }, 'OK', true, 'a€😀"\n'.repeat(12_000)]) {
    equal(await redis.set(text, value, { ex: 600 }), 'OK');
    deepEqual(await redis.get(text), value);
    deepEqual(await redis.mget(text, count), [value, null]);
  }
  equal(await redis.set(text, 1, { nx: true }), null);
  equal(await redis.type(text), 'string');
  deepEqual(await Promise.all(range(120).map(() => redis.incr(count))), range(121).slice(1));
  await redis.hset(hash, { name: 'Ada', born: 1815 });
  deepEqual(await redis.hgetall(hash), { name: 'Ada', born: 1815 });
  await redis.rpush(list, ...range(500));
  deepEqual(await redis.lrange(list, 0, -1), range(500));
  await redis.zadd(scores, { score: 1.5, member: 'a' }, { score: 2, member: 'b' });
  deepEqual(await redis.zrange(scores, 0, -1, { withScores: true }), ['a', 1.5, 'b', 2]);
  await redis.xadd(stream, '1-1', { item: 'tea' });
  deepEqual(await redis.xrange(stream, '-', '+'), { '1-1': { item: 'tea' } });
  await rejects(redis.incr(hash), /WRONGTYPE/);

  deepEqual(await redis.multi().set(count, 1).incr(count).lrange(list, 0, -1).exec(), ['OK', 2, range(500)]);
  for (const batch of [redis.pipeline(), redis.multi()]) {
    const [failed, read] = await batch.incr(hash).get(count).exec({ keepErrors: true });
    match(failed.error, /^WRONGTYPE/);
    equal(read.result, 2);
  }
  const script = redis.createScript(`return {redis.call('SET', KEYS[1], 1), {ARGV[1], '${prefix}'}}`);
  deepEqual(await script.exec([count], ['x']), ['OK', ['x', prefix]]);
  equal(await redis.del(text, count, hash, list, scores, stream), 6);
}

async function useLimiter(redis, prefix, limiter) {
  await IpDenyList.disableIpDenyList(redis, prefix);
  await redis.sadd(`${prefix}:denyList:all`, prefix);
  const options = { analytics: true, enableProtection: true, ephemeralCache: false, timeout: 0 };
  const limits = new Ratelimit({ redis, prefix, limiter, ...options });
  const outcomes = await Promise.all(range(10).map(() => limits.limit('ada')));
  await Promise.all(outcomes.map(({ pending }) => pending));
  equal(outcomes.filter(({ success }) => success).length, 3);
  equal((await limits.getRemaining('ada')).remaining, 0);
  const usage = await new Analytics({ redis, prefix }).getUsage(Date.now() - 3 * 3_600_000);
  deepEqual(usage, { ada: { success: 3, blocked: 7 } });
  await limits.resetUsedTokens('ada');
  equal((await limits.limit('ada')).remaining, 2);
  equal((await limits.limit(prefix)).reason, 'denyList');
}

await useCommands(connect(), 'plain');
await useCommands(connect({ responseEncoding: 'base64' }), 'base64');
await useCommands(kv, 'kv');

const single = connect({ enableAutoPipelining: false, responseEncoding: 'base64' });
equal(await single.mset(Object.fromEntries(range(30).map((index) => [`scan:${index}`, index]))), 'OK');
await rejects(single.lpop('scan:1'), /WRONGTYPE/);
const found = new Set();
for await (const key of kv.scanIterator({ match: 'scan:*', count: 7 })) found.add(key);
equal(found.size, 30);

// No window ends while the program runs.
const WINDOW = '100000 d';
await useLimiter(single, 'fixed', Ratelimit.fixedWindow(3, WINDOW));
await useLimiter(kv, 'sliding', Ratelimit.slidingWindow(3, WINDOW));
await useLimiter(connect(), 'tokens', Ratelimit.tokenBucket(1, WINDOW, 3));
console.log('done');
