/** Rate limits: of five requests three pass. */
import assert from 'node:assert/strict';
import fastifyLimit from '@fastify/rate-limit';
import { ThrottlerStorageRedisService } from '@nest-lab/throttler-storage-redis';
import Bottleneck from 'bottleneck';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import Fastify from 'fastify';
import { RedisStore } from 'rate-limit-redis';
import { RateLimiterRedis } from 'rate-limiter-flexible';

/** Longer than any program takes. */
const WINDOW_SECONDS = 600;
const WINDOW_MS = WINDOW_SECONDS * 1000;
const STATUSES = [200, 200, 200, 429, 429];

async function fiveTimes(request) {
  const outcomes = [];
  for (let i = 0; i < 5; i++) outcomes.push(await request());
  return outcomes;
}

async function consume(limiter) {
  try {
    await limiter.consume('ada');
    return 200;
  } catch (refusal) {
    // A limit rejects with its state, a failure with an error.
    if (refusal instanceof Error) throw refusal;
    return 429;
  }
}

export default {
  async bottleneck(place) {
    const options = {
      id: place.name,
      datastore: 'ioredis',
      clientOptions: place.options,
      reservoir: 3,
      // A limiter that is silent for this long is dropped, and cannot register again with Redis 7 or Quoin.
      clientTimeout: WINDOW_MS,
    };
    const limiters = [new Bottleneck(options), new Bottleneck(options)];
    for (const limiter of limiters) {
      place.atEnd(() => limiter.disconnect());
      await limiter.ready();
    }
    let number = 0;
    const request = async () => {
      const limiter = limiters[number++ % 2];
      return (await limiter.check()) ? limiter.schedule(async () => 200) : 429;
    };
    assert.deepEqual(await fiveTimes(request), STATUSES);
  },

  async 'rate-limiter-flexible'(place) {
    const clients = {
      ioredis: { storeClient: place.ioredis({ enableOfflineQueue: false, lazyConnect: true }) },
      'node-redis': { storeClient: await place.nodeRedis(), useRedisPackage: true },
    };
    await clients.ioredis.storeClient.connect();
    for (const [name, client] of Object.entries(clients)) {
      const keyPrefix = `${place.name}:${name}`;
      const limiter = new RateLimiterRedis({ ...client, keyPrefix, points: 3, duration: WINDOW_SECONDS });
      assert.deepEqual(await fiveTimes(() => consume(limiter)), STATUSES);
      await limiter.reward('ada', 4);
      await limiter.penalty('ada', 1);
      assert.equal((await limiter.get('ada')).consumedPoints, 2);
      await limiter.delete('ada');
      assert.equal(await limiter.get('ada'), null);
    }
  },

  async '@fastify/rate-limit'(place) {
    const redis = place.ioredis();
    for (const skipOnError of [false, true]) {
      const app = Fastify({ pluginTimeout: 0 });
      place.atEnd(() => app.close());
      const nameSpace = `${place.name}:${skipOnError}:`;
      await app.register(fastifyLimit, { redis, nameSpace, skipOnError, max: 3, timeWindow: WINDOW_MS });
      app.get('/', async () => 'passed');
      assert.deepEqual(await fiveTimes(async () => (await app.inject('/')).statusCode), STATUSES);
    }
  },

  async 'rate-limit-redis'(place) {
    const client = await place.nodeRedis();
    const store = new RedisStore({
      prefix: place.name,
      sendCommand: (...words) => client.sendCommand(words),
    });
    const app = express();
    app.use(rateLimit({ store, limit: 3, windowMs: WINDOW_MS }));
    app.get('/', (_request, response) => response.send('passed'));
    const { address } = await place.serve(app);
    assert.deepEqual(await fiveTimes(async () => (await fetch(address)).status), STATUSES);
  },

  async '@nest-lab/throttler-storage-redis'(place) {
    const storage = new ThrottlerStorageRedisService(place.ioredis());
    const hit = async () =>
      (await storage.increment(place.name, WINDOW_MS, 3, WINDOW_MS, 'default')).isBlocked;
    assert.deepEqual(await fiveTimes(hit), [false, false, false, true, true]);
  },
};
