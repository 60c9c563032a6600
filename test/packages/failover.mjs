/**
 * The Node.js clients of `test/support/failover/applications.ts`, with the options of `docs/start/failover.md`. The arguments are
 * the library, the pause after each job in milliseconds, and the routes to use: `Sentinel`, `HAProxy`.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { createClient, createSentinel } from 'redis';
import { connection, password, sentinels, username } from './sentinel-options.mjs';

const PROXY_URL = 'redis://127.0.0.1:6379';
/** A job whose delivery is lost returns when its lock has expired. With BullMQ's defaults that takes a minute. */
const STALLED_JOBS = { lockDuration: 5000, stalledInterval: 2000, maxStalledCount: 100 };

const client = createSentinel({
  name: 'mymaster',
  sentinelRootNodes: sentinels,
  scanInterval: 30_000,
  sentinelClientOptions: {
    username,
    password,
    pingInterval: 250,
    socket: { connectTimeout: 1000, socketTimeout: 1000 },
  },
  nodeClientOptions: { username, password, socket: { connectTimeout: 1000 } },
});

const report = (event) => console.log(JSON.stringify({ ...event, atMs: Date.now() }));
const logErrors = (name) => (error) => console.error(`${name}: ${error.message ?? error}`);

/** Returns the fields that a job sets and deletes. The next job reverses each of these changes, so a late copy of them shows. */
function listChanges(job) {
  const begun = { [`overwritten:${job}`]: 'old', [`deleted:${job}`]: 'old' };
  const ended = { [`overwritten:${job - 1}`]: 'new', [`created:${job - 1}`]: 'new' };
  return [{ ...begun, ...ended }, [`created:${job}`, `deleted:${job - 1}`]];
}

/** `change` sets and deletes fields of a hash, `write` stores a job, and `describe` resolves to the reply to CLIENT INFO. */
async function produce(name, change, write, describe) {
  for (let job = 1; ; job++) {
    try {
      await Promise.all([...change(`${name}:fields`, ...listChanges(job)), write(String(job))]);
      report({ name, job });
      report({ name, info: String(await describe()) });
    } catch (error) {
      logErrors(name)(error);
    }
    await delay(Number(pauseMs));
  }
}

function runBullMq(route, redis) {
  const name = `BullMQ/${route}`;
  const options = { connection: redis };
  const queue = new Queue(route, { ...options, defaultJobOptions: { removeOnComplete: true } });
  const work = async ({ data }) => report({ name, processed: Number(data) });
  const worker = new Worker(route, work, { ...options, ...STALLED_JOBS });
  for (const emitter of [redis, queue, worker]) emitter.on('error', logErrors(name));
  return produce(
    name,
    (key, fields, deleted) => [redis.hset(key, fields), redis.hdel(key, deleted)],
    (job) => queue.add('job', job),
    () => redis.client('INFO'),
  );
}

async function runNodeRedis(route, redis) {
  const name = `node-redis/${route}`;
  await redis.on('error', logErrors(name)).connect();
  return produce(
    name,
    (key, fields, deleted) => [redis.hSet(key, fields), redis.hDel(key, deleted)],
    (job) => redis.rPush(name, job),
    async () => `laddr=${(await redis.clientInfo()).laddr}`,
  );
}

const CLIENTS = {
  'BullMQ/Sentinel': () => runBullMq('Sentinel', new Redis(connection)),
  'BullMQ/HAProxy': () =>
    runBullMq('HAProxy', new Redis(PROXY_URL, { username, password, maxRetriesPerRequest: null })),
  'node-redis/Sentinel': () => runNodeRedis('Sentinel', client),
  'node-redis/HAProxy': () => runNodeRedis('HAProxy', createClient({ url: PROXY_URL, username, password })),
};

const [library, pauseMs, ...routes] = process.argv.slice(2);
process.stdin.on('end', () => process.exit()).resume();
await Promise.all(routes.map((route) => CLIENTS[`${library}/${route}`]()));
