/** A shop that takes orders and ships each of them once, on any number of instances. */
import { callbackify } from 'node:util';
import cookie from '@fastify/cookie';
import session from '@fastify/session';
import { Queue, Worker } from 'bullmq';
import Fastify from 'fastify';

export const buckets = [
  { name: 'sessions', engine: 'memory', ttl: '30m' },
  // A transaction may use any keys of a bucket whose keys are together.
  { name: 'shop', keys: 'together' },
];

const WORD = { type: 'string', pattern: '^[\\w-]{1,64}$' };
const withWord = (name) => ({ type: 'object', required: [name], properties: { [name]: WORD } });

function toSessionStore(bucket) {
  return {
    get: callbackify(async (id) => await bucket.json().get(id)),
    set: callbackify(async (id, value) => void (await bucket.json().set(id, value))),
    destroy: callbackify(async (id) => void (await bucket.delete(id))),
  };
}

/** BullMQ repeats a job whose worker has died. The transaction makes the repeat harmless. */
function ship(shop, id) {
  return shop.transaction(async (tx) => {
    if ((await tx.get(`open:${id}`)) === undefined) return;
    const order = JSON.parse(await tx.getText(`order:${id}`));
    const shipped = Number((await tx.getText('shipped')) ?? 0) + 1;
    tx.set(`order:${id}`, JSON.stringify({ ...order, parcel: shipped }));
    tx.set('shipped', String(shipped));
    tx.delete(`open:${id}`);
  });
}

/** Keeps a copy of the open orders in memory, whichever instance takes or ships them. */
async function followOpenOrders(changes, open) {
  for await (const { type, key } of changes) {
    if (type === 'reset') open.clear();
    else if (type === 'put') open.add(key);
    else open.delete(key);
  }
}

/** `store` is an embedded node, a client or a test store, and `url` is its address for Redis clients. */
export async function createApp({ store, url, secret, logger = false }) {
  const app = Fastify({ logger });
  const report = (error) => app.log.error(error);
  const shop = store.bucket('shop');

  const connection = { url };
  const queue = new Queue('orders', { connection }).on('error', report);
  const enqueue = (id) =>
    queue.add('ship', { id }, { jobId: `order-${id}`, removeOnComplete: true, removeOnFail: true });
  const timing = { lockDuration: 10_000, stalledInterval: 5000 };
  const worker = new Worker('orders', ({ data }) => ship(shop, data.id), { connection, ...timing });
  worker.on('error', report);

  // One of the instances queues the open orders again: an instance may have died before it queued one.
  const sweep = shop.once('sweep', '*/10 * * * * *', async () => {
    for await (const key of shop.scan({ prefix: 'open:' })) await enqueue(key.slice('open:'.length));
  });

  const open = new Set();
  const changes = shop.watch({ prefix: 'open:', after: '0' });
  followOpenOrders(changes, open).catch(report);

  app.addHook('onClose', async () => {
    await Promise.all([changes.return(), sweep.stop(), worker.close()]);
    await queue.close();
  });

  await app.register(cookie);
  await app.register(session, {
    secret,
    store: toSessionStore(store.bucket('sessions')),
    saveUninitialized: false,
    cookie: { secure: 'auto' },
  });

  app.post('/login', { schema: { body: withWord('user') } }, async (request) => {
    await request.session.regenerate();
    request.session.user = request.body.user;
    return { user: request.body.user };
  });

  const preHandler = async (request, reply) => {
    if (request.session.user === undefined) await reply.code(401).send({ error: 'not logged in' });
  };

  // The customer chooses the id, so a request that got no answer can be sent again to any instance.
  const schema = { params: withWord('id'), body: withWord('item') };
  app.put('/orders/:id', { schema, preHandler }, async ({ params: { id }, body, session }, reply) => {
    await shop.transaction(async (tx) => {
      if ((await tx.get(`order:${id}`)) !== undefined) return;
      tx.set(`order:${id}`, JSON.stringify({ user: session.user, item: body.item }));
      tx.set(`open:${id}`, '');
    });
    await enqueue(id);
    return reply.code(202).send({ id });
  });

  app.get('/orders/:id', { preHandler }, async ({ params: { id }, session }, reply) => {
    const order = await shop.json().get(`order:${id}`);
    return order?.user === session.user ? order : reply.code(404).send({ error: 'no such order' });
  });

  app.get('/status', async () => ({
    open: open.size,
    shipped: Number((await shop.getText('shipped')) ?? 0),
  }));

  return app;
}
