/** `createTestCluster`, from the build. */
import { Redis } from 'ioredis';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { TestCluster } from '../../../src/testing/index.js';
import { createTestCluster } from '../../support/processes/built-testing.js';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await createTestCluster();
});
beforeEach(() => cluster.reset());
afterAll(() => cluster.close());

const through = (id: string) => cluster.nodes.find((node) => node.id === id)!.bucket();

describe('a test cluster', () => {
  it('fails over from a killed leader, which catches up after its restart', async () => {
    const bucket = cluster.bucket();
    await bucket.set('key', 'before');
    const changes = bucket.watch();
    await changes.ready();
    const leader = await cluster.leader();
    await cluster.kill(leader);
    await expect(through(leader).get('key')).rejects.toMatchObject({ code: 'CLOSED' });
    expect(await cluster.leader()).not.toBe(leader);
    await bucket.set('key', 'after');
    expect(String((await changes.next()).value?.value)).toBe('after');
    await cluster.restart(leader);
    expect(await through(leader).getText('key')).toBe('after');
  });

  it('keeps a waiter in the queue of a lock when its node is killed', async () => {
    const held = await through('n2').lock('door', { ttlMs: HOUR_MS });
    const waiting = cluster
      .bucket()
      .lock('door', () => 'ran', { ttlMs: HOUR_MS })
      .catch((error: unknown) => error);
    await cluster.clock.advance(0);
    await cluster.kill('n1');
    await cluster.leader();
    await held.release();
    expect(await waiting).toBe('ran');
  });

  it('does not block clock.advance on a lock waiter that has lost its majority', async () => {
    const leader = await cluster.leader();
    await through(leader).lock('door', { ttlMs: HOUR_MS });
    through(leader)
      .lock('door', { ttlMs: HOUR_MS })
      .catch(() => undefined);
    await cluster.clock.advance(0);
    for (const { id } of cluster.nodes) if (id !== leader) await cluster.kill(id);
    const timedOut = through(leader)
      .set('key', 'a')
      .catch(() => 'timed out');
    expect(await Promise.race([timedOut, cluster.clock.advance(0)])).toBeUndefined();
  });

  it('keeps its data and clock when all nodes are killed, also after a checkpoint', async () => {
    const bucket = cluster.bucket();
    await bucket.set('old', 'a');
    await bucket.set('expiring', 'b', { ttlMs: 2 * DAY_MS });
    await cluster.clock.advance(DAY_MS);
    await bucket.set('new', 'c');
    for (const { id } of cluster.nodes) await cluster.kill(id);
    await expect(bucket.get('old')).rejects.toMatchObject({ code: 'CLOSED' });
    await expect(cluster.leader()).rejects.toMatchObject({ code: 'NO_LEADER' });
    for (const { id } of cluster.nodes) await cluster.restart(id);
    expect((await bucket.getMany(['old', 'expiring', 'new'])).map(String)).toEqual(['a', 'b', 'c']);
    await cluster.clock.advance(DAY_MS);
    expect(await bucket.has('expiring')).toBe(false);
  });

  it('serves its url from the majority while a node is isolated, and that node answers no read', async () => {
    const redis = new Redis(cluster.url, { maxRetriesPerRequest: null });
    redis.on('error', () => undefined);
    await redis.set('key', 'before');
    await cluster.isolate('n1');
    await cluster.leader();
    await redis.set('key', 'after');
    let outcome: unknown;
    const note = (settled: unknown): void => {
      outcome = settled;
    };
    through('n1').getText('key').then(note, note);
    for (let step = 0; step < 20 && outcome === undefined; step++) await cluster.clock.advance(60_000);
    expect(outcome).toMatchObject({ definite: true });
    await cluster.heal();
    expect(await through('n1').getText('key')).toBe('after');
    redis.disconnect();
  });

  it('keeps the Redis connections that write while the clock advances', async () => {
    const clients = cluster.nodes.map(({ url }) => new Redis(url, { retryStrategy: () => null }));
    for (let count = 1; count <= 10; count++) {
      for (const [index, redis] of clients.entries()) expect(await redis.incr(`count${index}`)).toBe(count);
      await cluster.clock.advance(count * 600);
    }
    for (const redis of clients) redis.disconnect();
  });

  it('restores killed and isolated nodes on reset', async () => {
    await cluster.bucket().set('key', 'a');
    await cluster.kill('n1');
    await cluster.isolate('n2');
    await cluster.reset();
    for (const node of cluster.nodes) expect(await node.bucket().has('key')).toBe(false);
  });

  it('rejects an unknown node, and an impossible number of nodes', async () => {
    await expect(cluster.kill('n4')).rejects.toThrow('the test cluster has n1, n2, n3');
    await expect(createTestCluster({ nodes: 0 })).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
  });
});
