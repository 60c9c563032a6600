/**
 * Collections, scripts and watches as further loops of `SteadyClients` or a drill. Each function starts its loop and returns the check for the
 * time after the loops have ended. Replies depend on all earlier writes, so a write that is lost or happens twice shows at once.
 */
import { createHash } from 'node:crypto';
import type { Redis } from 'ioredis';
import { expect } from 'vitest';
import type { Bucket } from '../../../src/client/index.js';
import type { Loops } from '../drills/loops.js';
import { TIMEOUT_MS } from './fleet.js';

export type FinalCheck = () => Promise<void>;

/** The number of elements after which new collections are begun. Collections of this size are inline at level 2. */
const SMALL_SIZE = 12;
/** Enough to make an inline collection of each type outgrow its record. */
const GROWTH = 150;
const WATCHED_KEYS = ['watched:a', 'watched:b', 'watched:c'];

const SCRIPT = `
local count = redis.call('INCR', KEYS[1])
redis.call('RPUSH', KEYS[2], ARGV[1])
redis.call('HSET', KEYS[3], ARGV[1], cjson.encode({ count }))
return count`;

/** A hash, a list, a set, a sorted set and a stream that get the same elements. */
class Collections {
  readonly #elements: string[] = [];
  readonly #streamIds: string[] = [];
  readonly #hash;
  readonly #list;
  readonly #set;
  readonly #sortedSet;
  readonly #stream;

  constructor(bucket: Bucket, name: string) {
    this.#hash = bucket.hash(`hash:${name}`);
    this.#list = bucket.list(`list:${name}`);
    this.#set = bucket.setOf(`set:${name}`);
    this.#sortedSet = bucket.sortedSet(`sorted-set:${name}`);
    this.#stream = bucket.stream(`stream:${name}`);
  }

  get size(): number {
    return this.#elements.length;
  }

  async add(count: number): Promise<void> {
    const first = this.size;
    const added = Array.from({ length: count }, (_, index) => `element ${first + index}`);
    this.#elements.push(...added);
    this.#streamIds.push(`1-${first}`);
    const replies = await Promise.all([
      this.#hash.setMany(added.map((element) => [element, element] as const)),
      this.#list.pushMany(added),
      this.#set.addMany(added),
      this.#sortedSet.addMany(added.map((element, index) => [element, first + index] as const)),
      this.#stream.add({ first: String(first) }, { id: `1-${first}` }),
    ]);
    expect(replies).toEqual([count, this.size, count, count, `1-${first}`]);
  }

  async check(): Promise<void> {
    const elements = this.#elements;
    expect(await this.#hash.toObject()).toEqual(Object.fromEntries(elements.map((one) => [one, one])));
    expect(await this.#list.slice()).toEqual(elements);
    expect((await this.#set.toArray()).sort()).toEqual([...elements].sort());
    expect(await this.#sortedSet.slice()).toEqual(elements.map((member, score) => ({ member, score })));
    const ids: string[] = [];
    for await (const { id } of this.#stream) ids.push(id);
    expect(ids).toEqual(this.#streamIds);
  }
}

/**
 * Fills one small collection of each type after the other, and moves elements through a list that is never empty. The check first
 * makes the collections of all ages grow.
 */
export function useCollections(loops: Loops, bucket: Bucket, prefix = ''): FinalCheck {
  const all = [new Collections(bucket, `${prefix}0`)];
  const fifo = bucket.list(`${prefix}fifo`);
  loops.repeat(`collections in ${bucket.name}`, async (round) => {
    if (all.at(-1)!.size === SMALL_SIZE) all.push(new Collections(bucket, `${prefix}${all.length}`));
    await all.at(-1)!.add(1);
    await fifo.push(String(round));
    if (round > 1) expect(await fifo.shift()).toBe(String(round - 1));
  });
  return async () => {
    for (const [index, collections] of all.entries()) {
      await collections.add(1);
      await collections.check();
      if (index > 0 && index < all.length - 1) continue;
      await collections.add(GROWTH);
      await collections.check();
    }
  };
}

/** Runs a script that counts its calls. Like most libraries, it sends the source only when the node does not know the digest. */
export function useScript(loops: Loops, redis: Redis): FinalCheck {
  const keys = ['script:count', 'script:list', 'script:hash'] as const;
  const digest = createHash('sha1').update(SCRIPT).digest('hex');
  const calls: string[] = [];
  loops.repeat('script', async (round) => {
    const args = [keys.length, ...keys, `call ${round}`] as const;
    const count = await redis.evalsha(digest, ...args).catch((error: unknown) => {
      if (!String(error).includes('NOSCRIPT')) throw error;
      return redis.eval(SCRIPT, ...args);
    });
    calls.push(`call ${round}`);
    expect(count).toBe(round);
  });
  return async () => {
    const [count, list, hash] = keys;
    expect(await redis.get(count)).toBe(String(calls.length));
    expect(await redis.lrange(list, 0, -1)).toEqual(calls);
    const fields = calls.map((call, index) => [call, `[${index + 1}]`]);
    expect(await redis.hgetall(hash)).toEqual(Object.fromEntries(fields));
  };
}

/** Increments some keys, and watches that each value arrives once and in order. */
export async function useWatch(loops: Loops, bucket: Bucket): Promise<FinalCheck> {
  const written = new Map<string, number>();
  const seen = new Map<string, number>();
  const problems: string[] = [];
  const changes = bucket.watch({ prefix: 'watched:' });
  await changes.ready();
  const follow = async (): Promise<void> => {
    for await (const { type, key, value } of changes) {
      if (type === 'reset') {
        problems.push(`a reset after ${[...seen].join(' ')}`);
        continue;
      }
      const [before, count] = [seen.get(key) ?? 0, Number(value?.toString())];
      if (count !== before + 1) problems.push(`${type} ${key} ${count} after ${before}`);
      seen.set(key, count);
    }
  };
  const following = follow().catch((error: unknown) => problems.push(String(error)));
  loops.repeat(`watch of ${bucket.name}`, async (round) => {
    const key = WATCHED_KEYS[round % WATCHED_KEYS.length]!;
    written.set(key, await bucket.increment(key));
    expect(problems.splice(0)).toEqual([]);
  });
  return async () => {
    await expect.poll(() => seen, { timeout: TIMEOUT_MS }).toEqual(written);
    await changes.return?.();
    await following;
    expect(problems).toEqual([]);
  };
}
