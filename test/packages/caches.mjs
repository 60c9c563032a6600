/** Caches: one key and several, times to live, and the removal of everything. */
import assert from 'node:assert/strict';
import fastifyRedis from '@fastify/redis';
import { Engine } from '@hapi/catbox-redis';
import KeyvRedis from '@keyv/redis';
import { createCache } from 'cache-manager';
import { redisStore as olderStore } from 'cache-manager-redis-store';
import { redisStore } from 'cache-manager-redis-yet';
import Fastify from 'fastify';
import Keyv from 'keyv';
import { createStorage } from 'unstorage';
import redisDriver from 'unstorage/drivers/redis';

const LONG_MS = 600_000;

function openKeyv(place, options) {
  const keyv = new Keyv(new KeyvRedis(place.url), options);
  // It reports refusals in no other way.
  keyv.on('error', (error) => {
    throw error;
  });
  place.atEnd(() => keyv.disconnect());
  return keyv;
}

export default {
  async keyv(place) {
    const keyv = openKeyv(place, { namespace: place.name });
    await keyv.set('ada', { visits: 1 });
    await keyv.set('brief', 1, 50);
    assert.deepEqual(await keyv.get('ada'), { visits: 1 });
    assert.equal(await keyv.has('ada'), true);
    while ((await keyv.get('brief')) !== undefined);
    await keyv.setMany(['a', 'b', 'c'].map((key, index) => ({ key, value: index })));
    assert.deepEqual(await keyv.getMany(['a', 'b', 'c']), [0, 1, 2]);
    assert.deepEqual(await keyv.hasMany(['a', 'b', 'x']), [true, true, false]);
    await keyv.deleteMany(['a', 'b']);
    assert.deepEqual(await keyv.getMany(['a', 'b', 'c']), [undefined, undefined, 2]);
    const found = [];
    for await (const [key] of keyv.iterator(place.name)) found.push(key);
    assert.equal(found.length, 2);
    await keyv.clear();
    assert.equal(await keyv.get('ada'), undefined);
  },

  async 'cache-manager'(place) {
    const cache = createCache({ stores: [openKeyv(place)] });
    let computed = 0;
    const compute = async () => ++computed;
    assert.deepEqual([await cache.wrap('sum', compute), await cache.wrap('sum', compute)], [1, 1]);
    await cache.set('ada', 1, LONG_MS);
    assert.ok((await cache.ttl('ada')) > 0);
    await cache.mset([
      { key: 'a', value: 1 },
      { key: 'b', value: 2 },
    ]);
    assert.deepEqual(await cache.mget(['a', 'b']), [1, 2]);
    await cache.mdel(['a', 'b']);
    assert.deepEqual(await cache.mget(['a', 'b']), [undefined, undefined]);
    await cache.clear();
    assert.equal(await cache.get('ada'), undefined);
  },

  async 'cache-manager-redis-store'(place) {
    const store = await olderStore({ url: place.url });
    place.atEnd(() => store.getClient().disconnect());
    await store.set('ada', { visits: 1 }, { ttl: 600 });
    assert.deepEqual(await store.get('ada'), { visits: 1 });
    await store.mset('a', 1, 'b', 2, { ttl: 600 });
    assert.deepEqual(await store.mget('a', 'b'), [1, 2]);
    const extra = await olderStore({ url: place.withExtraRights().url });
    place.atEnd(() => extra.getClient().disconnect());
    assert.ok((await extra.keys('*')).includes('ada'));
    await extra.reset();
    assert.equal((await store.get('ada')) ?? undefined, undefined);
  },

  async 'cache-manager-redis-yet'(place) {
    const store = await redisStore({ url: place.url });
    place.atEnd(() => store.client.destroy?.() ?? store.client.disconnect());
    await store.set('ada', { visits: 1 }, LONG_MS);
    assert.deepEqual(await store.get('ada'), { visits: 1 });
    await store.mset(
      [
        ['a', 1],
        ['b', 2],
      ],
      LONG_MS,
    );
    assert.deepEqual(await store.mget('a', 'b'), [1, 2]);
    await store.mdel('a', 'b');
    const extra = await redisStore({ url: place.withExtraRights().url });
    place.atEnd(() => extra.client.destroy?.() ?? extra.client.disconnect());
    assert.ok((await extra.keys('*')).includes('ada'));
    await extra.reset();
    assert.equal((await store.get('ada')) ?? undefined, undefined);
  },

  async '@hapi/catbox-redis'(place) {
    const engine = new Engine({ ...place.options, partition: place.name });
    await engine.start();
    place.atEnd(() => engine.stop());
    const key = { segment: 'people', id: 'ada' };
    await engine.set(key, { visits: 1 }, LONG_MS);
    assert.deepEqual((await engine.get(key)).item, { visits: 1 });
    await engine.drop(key);
    assert.equal(await engine.get(key), null);
  },

  async unstorage(place) {
    const storage = createStorage({ driver: redisDriver({ url: place.url, base: place.name, ttl: 600 }) });
    place.atEnd(() => storage.dispose());
    await storage.setItem('people:ada', { visits: 1 });
    await storage.setItems([
      { key: 'people:grace', value: 2 },
      { key: 'other', value: 3 },
    ]);
    await storage.setItemRaw('raw', Buffer.from([1, 2]));
    assert.deepEqual(await storage.getItem('people:ada'), { visits: 1 });
    assert.deepEqual((await storage.getKeys('people')).sort(), ['people:ada', 'people:grace']);
    assert.equal((await storage.getItems(['people:ada', 'other'])).length, 2);
    await storage.removeItem('people:ada');
    assert.equal(await storage.hasItem('people:ada'), false);
    await storage.clear();
    assert.deepEqual(await storage.getKeys(), []);
  },

  async '@fastify/redis'(place) {
    const app = Fastify({ pluginTimeout: 0 });
    place.atEnd(() => app.close());
    await app.register(fastifyRedis, place.options);
    const [one, other] = [`${place.name}:one`, `${place.name}:other`];
    const pipelined = await app.redis.pipeline().set(one, 1).incr(one).get(one).exec();
    assert.deepEqual(
      pipelined.map(([, reply]) => reply),
      ['OK', 2, '2'],
    );
    const together = await app.redis.multi().set(other, 1).mget(one, other).exec();
    assert.deepEqual(together.at(-1)[1], ['2', '1']);
  },
};
