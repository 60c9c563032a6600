/** A shop that takes orders and ships each of them once, on any number of instances. */
import cookie from '@fastify/cookie';
import session from '@fastify/session';
import { Queue, Worker } from 'bullmq';
import Fastify, { type FastifyReply, type FastifyRequest, type FastifyServerOptions } from 'fastify';
import type { Bucket, BucketOptions, Changes, Store } from 'quoin';
import { toSessionStore } from './sessions.js';

declare module 'fastify' {
  interface Session {
    user?: string;
  }
}

interface Order {
  readonly user: string | undefined;
  readonly item: string;
  readonly parcel?: number;
}

interface Settings {
  /** It needs a Redis port, for BullMQ. */
  readonly store: Store;
  readonly secret: string;
  /** For BullMQ, which connects to the node as any Redis client does. */
  readonly login?: { readonly username: string; readonly password: string } | undefined;
  readonly logger?: FastifyServerOptions['logger'];
}

export const buckets: BucketOptions[] = [
  { name: 'sessions', engine: 'memory', ttl: '30m', keys: 'spread' },
  // A transaction may use any keys of a bucket whose keys are together.
  { name: 'shop', keys: 'together' },
];

const WORD = { type: 'string', pattern: '^[\\w-]{1,64}$' };
const withWord = (name: string) => ({ type: 'object', required: [name], properties: { [name]: WORD } });

/** BullMQ repeats a job whose worker has died. The transaction makes the repeat harmless. */
function ship(shop: Bucket, id: string): Promise<void> {
  return shop.json<Order>().transaction(async (tx) => {
    const order = await tx.get(`order:${id}`);
    if (order === undefined || order.parcel !== undefined) return;
    tx.set(`order:${id}`, { ...order, parcel: await tx.increment('shipped') });
    tx.delete(`open:${id}`);
  });
}

/** Keeps a copy of the open orders in memory, whichever instance takes or ships them. */
async function followOpenOrders(changes: Changes, open: Set<string>): Promise<void> {
  for await (const { type, key } of changes) {
    if (type === 'reset') open.clear();
    else if (type === 'put') open.add(key);
    else open.delete(key);
  }
}

export async function createApp({ store, secret, login, logger = false }: Settings) {
  const app = Fastify({ logger });
  const report = (error: unknown) => app.log.error(error);
  const shop = store.bucket('shop');

  const connection = { url: store.url, ...login };
  const queue = new Queue('orders', { connection }).on('error', report);
  const enqueue = (id: string) =>
    queue.add('ship', { id }, { jobId: `order-${id}`, removeOnComplete: true, removeOnFail: true });
  const timing = { lockDuration: 10_000, stalledInterval: 5000 };
  const worker = new Worker<{ id: string }>('orders', ({ data }) => ship(shop, data.id), {
    connection,
    ...timing,
  });
  worker.on('error', report);

  // One of the instances queues the open orders again: an instance may have died before it queued one.
  const sweep = shop.once('sweep', '*/10 * * * * *', async () => {
    for await (const key of shop.scan({ prefix: 'open:' })) await enqueue(key.slice('open:'.length));
  });

  const open = new Set<string>();
  const changes = shop.watch({ prefix: 'open:', after: '0' });
  followOpenOrders(changes, open).catch(report);

  app.addHook('onClose', async () => {
    await Promise.all([changes[Symbol.asyncDispose](), sweep.stop(), worker.close()]);
    await queue.close();
  });

  await app.register(cookie);
  await app.register(session, {
    secret,
    store: toSessionStore(store.bucket('sessions')),
    saveUninitialized: false,
    cookie: { secure: 'auto' },
  });

  app.post<{ Body: { user: string } }>('/login', { schema: { body: withWord('user') } }, async (request) => {
    await request.session.regenerate();
    request.session.user = request.body.user;
    return { user: request.body.user };
  });

  const preHandler = async (request: FastifyRequest, reply: FastifyReply) => {
    if (request.session.user === undefined) await reply.code(401).send({ error: 'not logged in' });
  };

  // The customer chooses the id, so a request that got no answer can be sent again to any instance.
  const schema = { params: withWord('id'), body: withWord('item') };
  app.put<{ Params: { id: string }; Body: { item: string } }>(
    '/orders/:id',
    { schema, preHandler },
    async ({ params: { id }, body, session }, reply) => {
      await shop.transaction(async (tx) => {
        if (await tx.has(`order:${id}`)) return;
        tx.json<Order>().set(`order:${id}`, { user: session.user, item: body.item });
        tx.set(`open:${id}`, '');
      });
      await enqueue(id);
      return reply.code(202).send({ id });
    },
  );

  app.get<{ Params: { id: string } }>(
    '/orders/:id',
    { preHandler },
    async ({ params: { id }, session }, reply) => {
      const order = await shop.json<Order>().get(`order:${id}`);
      return order?.user === session.user ? order : reply.code(404).send({ error: 'no such order' });
    },
  );

  app.get('/status', async () => ({
    open: open.size,
    shipped: Number((await shop.getText('shipped')) ?? 0),
  }));

  return app;
}
