/** Sessions: the second request of a visitor knows the first one. */
import assert from 'node:assert/strict';
import cookie from '@fastify/cookie';
import fastifySession from '@fastify/session';
import { RedisStore } from 'connect-redis';
import express from 'express';
import session from 'express-session';
import Fastify from 'fastify';
import koaRedis from 'koa-redis';

const SECRET = 'for tests only, and as long as it has to be';

/** `express-session` calls its stores back. */
function call(store, method, ...args) {
  return new Promise((resolve, reject) => {
    store[method](...args, (error, value) => (error ? reject(error) : resolve(value)));
  });
}

export default {
  async 'connect-redis'(place) {
    const store = new RedisStore({ client: await place.nodeRedis(), prefix: `${place.name}:` });
    const app = express();
    app.use(session({ store, secret: SECRET, resave: false, saveUninitialized: false }));
    app.get('/', (request, response) => {
      request.session.visits = (request.session.visits ?? 0) + 1;
      response.json(request.session.visits);
    });
    app.get('/leave', (request, response) => request.session.destroy(() => response.json('left')));
    const { address } = await place.serve(app);
    const first = await fetch(address);
    const headers = { cookie: first.headers.get('set-cookie').split(';')[0] };
    const visit = async (path = '/') => (await fetch(address + path, { headers })).json();
    assert.deepEqual(
      [await first.json(), await visit(), await visit('/leave'), await visit()],
      [1, 2, 'left', 1],
    );

    await call(store, 'set', 'ada', { cookie: {} });
    const ids = await call(store, 'ids');
    assert.ok(ids.includes('ada'));
    assert.equal(await call(store, 'length'), ids.length);
    assert.equal((await call(store, 'all')).length, ids.length);
    await call(store, 'clear');
    assert.equal(await call(store, 'length'), 0);
  },

  async '@fastify/session'(place) {
    const app = Fastify({ pluginTimeout: 0 });
    place.atEnd(() => app.close());
    const store = new RedisStore({ client: await place.nodeRedis(), prefix: `${place.name}:` });
    await app.register(cookie);
    await app.register(fastifySession, { secret: SECRET, cookie: { secure: false }, store });
    app.get('/', async ({ session: own }) => {
      own.visits = (own.visits ?? 0) + 1;
      return { visits: own.visits };
    });
    const first = await app.inject('/');
    const headers = { cookie: String(first.headers['set-cookie']).split(';')[0] };
    assert.deepEqual((await app.inject({ url: '/', headers })).json(), { visits: 2 });
  },

  async 'koa-redis'(place) {
    const store = koaRedis(place.options);
    place.atEnd(() => store.quit());
    await store.set(place.name, { visits: 1 }, 600_000);
    assert.deepEqual(await store.get(place.name), { visits: 1 });
    await store.destroy(place.name);
    assert.equal((await store.get(place.name)) ?? undefined, undefined);
  },
};
