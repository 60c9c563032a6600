import assert from 'node:assert/strict';
import { after, afterEach, beforeEach, test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import type { FastifyInstance } from 'fastify';
import { createTestStore } from 'quoin/testing';
import { buckets, createApp } from './app.js';

const store = await createTestStore({ buckets });
const settings = { store, secret: 'a secret of the tests, and long enough' };
let one: FastifyInstance;
let other: FastifyInstance;

beforeEach(async () => {
  await store.reset();
  [one, other] = await Promise.all([createApp(settings), createApp(settings)]);
});
afterEach(() => Promise.all([one.close(), other.close()]));
after(() => store.close());

async function logIn(user: string) {
  const { cookies } = await one.inject({ method: 'POST', url: '/login', body: { user } });
  return { sessionId: cookies[0].value };
}

const order = (app: FastifyInstance, id: string, cookies: Record<string, string>) =>
  app.inject({ method: 'PUT', url: `/orders/${id}`, body: { item: 'tea' }, cookies });

async function untilStatus(app: FastifyInstance, expected: object) {
  for (let attempt = 0; attempt < 2000; attempt++) {
    if ((await app.inject('/status')).body === JSON.stringify(expected)) return;
    await delay(50);
  }
  assert.deepEqual((await app.inject('/status')).json(), expected);
}

test('a login holds on every instance, and ends after 30 idle minutes', async () => {
  const cookies = await logIn('ada');
  assert.equal((await other.inject({ url: '/orders/a', cookies })).statusCode, 404);
  await store.clock.advance(31 * 60_000);
  assert.equal((await other.inject({ url: '/orders/a', cookies })).statusCode, 401);
});

test('an order that is sent twice is shipped once, and only its customer sees it', async () => {
  const cookies = await logIn('ada');
  await Promise.all([order(one, 'a', cookies), order(other, 'a', cookies), order(other, 'b', cookies)]);
  await untilStatus(one, { open: 0, shipped: 2 });
  assert.ok((await one.inject({ url: '/orders/a', cookies })).json().parcel <= 2);
  assert.equal((await one.inject({ url: '/orders/a', cookies: await logIn('eve') })).statusCode, 404);
});

test('the sweep ships an order that a dead instance did not queue', async () => {
  await store.bucket('shop').set('order:lost', '{"user":"ada","item":"tea"}');
  await store.bucket('shop').set('open:lost', '');
  await store.clock.advance(10_000);
  await untilStatus(other, { open: 0, shipped: 1 });
});
