/**
 * The applications of `test/process/drills/handovers.heavy.test.ts`, with the options of `docs/start/failover.md`. The arguments are the
 * addresses of the nodes. For each line on standard input the program waits until every client has worked, and prints that line
 * with the harm since the last one as JSON.
 */
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import * as bullmq6 from 'bullmq';
import * as bullmq5 from 'bullmq-5';
import { Redis } from 'ioredis';
import { Redis as Redis511 } from 'ioredis-5.11';
import { Redis as Redis60 } from 'ioredis-6.0';
import { createSentinel } from 'redis';
import { connect } from '../../dist/src/client/index.js';
import { connection } from './sentinel-options.mjs';

const MAX_PAUSE_MS = 200;
const STUCK_MS = 60_000;
const POLL_MS = 50;
/** A job whose delivery a crash has lost returns when its lock has expired. */
const STALLED_JOBS = { lockDuration: 10_000, stalledInterval: 2000, maxStalledCount: 100 };
const ANY_VALUE = { '~standard': { version: 1, vendor: 'drill', validate: (value) => ({ value }) } };

const addresses = process.argv.slice(2);
const sentinels = addresses
  .map((address) => address.split(':'))
  .map(([host, port]) => ({ host, port: Number(port) }));
const FOR_IOREDIS_5 = { ...connection, sentinels };
const FOR_IOREDIS_6 = { ...FOR_IOREDIS_5, socketTimeout: 30_000 };
const ignore = () => {};
const harm = new Set();
/** The number of steps that each loop has completed. */
const steps = new Map();
/** The functions that return the address of each counter's node. */
const locators = new Map();
const bullQueues = [];

async function repeat(name, step) {
  steps.set(name, 0);
  for (;;) {
    try {
      await step();
      steps.set(name, steps.get(name) + 1);
    } catch (error) {
      harm.add(`failed: ${name}: ${error.message}`);
    }
    await sleep(MAX_PAUSE_MS * Math.random());
  }
}

function count(name, increment) {
  let last = 0;
  void repeat(name, async () => {
    const value = Number(await increment(`${name} ${process.pid}`));
    if (value !== last + 1) harm.add(`${value > last ? 'repeated' : 'undone'}: ${name}`);
    last = value;
  });
}

/** The jobs are consecutive numbers, and the list keeps their order. */
function runList(name, push, pop) {
  let [pushed, popped] = [0, 0];
  void repeat(`${name} RPUSH`, async () => {
    await push(`${name} ${process.pid}`, String(++pushed));
    // The consumer is faster, so that it usually waits.
    await sleep(MAX_PAUSE_MS / 2);
  });
  void repeat(`${name} BLPOP`, async () => {
    const job = Number(await pop(`${name} ${process.pid}`));
    if (job !== popped + 1) harm.add(`${job > popped ? 'lost' : 'repeated'}: ${name} BLPOP`);
    popped = job;
  });
}

function runIoredis(name, Client, options) {
  const open = () => new Client(options).on('error', ignore).on('end', () => harm.add(`ended: ${name}`));
  const [redis, consumer] = [open(), open()];
  count(`${name} INCR`, (key) => redis.incr(key));
  let calls = 0;
  count(`${name} pipeline`, async (key) => {
    const batch = calls++ % 2 === 0 ? redis.pipeline() : redis.multi();
    const [, [error, value]] = await batch.get(key).incr(key).exec();
    if (error) throw error;
    return value;
  });
  runList(
    name,
    (key, job) => redis.rpush(key, job),
    async (key) => (await consumer.blpop(key, 0))[1],
  );
  locators.set(name, async () => /laddr=(\S+)/.exec(await redis.client('INFO'))[1]);
}

async function runNodeRedis(name) {
  const open = () =>
    createSentinel({
      name: 'mymaster',
      sentinelRootNodes: sentinels,
      scanInterval: 30_000,
      sentinelClientOptions: { pingInterval: 250, socket: { connectTimeout: 1000, socketTimeout: 1000 } },
      nodeClientOptions: { socket: { connectTimeout: 1000 } },
    })
      .on('error', ignore)
      .connect();
  const [redis, consumer] = [await open(), await open()];
  count(`${name} INCR`, (key) => redis.incr(key));
  runList(
    name,
    (key, job) => redis.rPush(key, job),
    async (key) => (await consumer.blPop(key, 0)).element,
  );
  locators.set(name, async () => (await redis.clientInfo()).laddr);
}

/** The jobs have no ids of their own, so BullMQ counts them. Each step waits for its job. */
function runBullMq(name, { Queue, Worker }, options) {
  const queue = new Queue(`${name} ${process.pid}`, { connection: options }).on('error', ignore);
  bullQueues.push(queue);
  const waiting = new Map();
  const work = async ({ data }) => {
    waiting.get(data.number)?.();
    if (!waiting.delete(data.number)) harm.add(`repeated: ${name} job`);
  };
  new Worker(`${name} ${process.pid}`, work, { connection: options, ...STALLED_JOBS })
    .on(
      'error',
      ({ message }) => /lock|active state/i.test(message) && harm.add(`repeated: ${name} completion`),
    )
    .on('stalled', () => harm.add(`lost: ${name} delivery`));
  let number = 0;
  count(name, async () => {
    const done = new Promise((resolve) => waiting.set(++number, resolve));
    const { id } = await queue.add('job', { number }, { removeOnComplete: true });
    await done;
    return id;
  });
}

function runQuoinClient(name) {
  const bucket = connect({ nodes: addresses.map((address) => `redis://${address}`) }).bucket();
  count(name, (key) => bucket.increment(key));
  const queue = bucket.queue(`jobs-${process.pid}`, ANY_VALUE);
  let finish = ignore;
  queue.work(async ({ value: key, complete }) => finish(await complete((tx) => tx.increment(key))));
  count(`${name} job`, async (key) => {
    const done = new Promise((resolve) => {
      finish = resolve;
    });
    await queue.add(key);
    return done;
  });
}

/** Records those of the names that `list` still returns after a long time. */
async function awaitNone(kind, list) {
  const deadlineMs = Date.now() + STUCK_MS;
  const hasEnded = () => [...harm].some((line) => line.startsWith('ended'));
  // The last result counts, because a stalled job becomes active again when a worker takes it.
  let remaining = await list();
  while (remaining.length > 0 && Date.now() < deadlineMs && !hasEnded()) {
    await sleep(POLL_MS);
    remaining = await list();
  }
  for (const name of remaining) harm.add(`${kind}: ${name}`);
}

async function listAwayFrom(master) {
  const found = await Promise.all([...locators.values()].map((locate) => locate().catch(ignore)));
  return [...locators.keys()].filter((_, index) => found[index] !== master);
}

/** A queue whose client has ended counts as empty, because its loop reports that. */
async function listActiveJobs() {
  const lists = bullQueues.map(async (queue) =>
    (await queue.getRanges(['active'], 0, -1).catch(() => [])).map((id) => `${queue.name} job ${id}`),
  );
  return (await Promise.all(lists)).flat();
}

// ioredis leaks this rejection when a Sentinel hangs.
process.on(
  'unhandledRejection',
  ({ message }) => message === 'Command timed out' || harm.add(`failed: ${message}`),
);
await runNodeRedis('node-redis');
runIoredis('ioredis 5.11', Redis511, FOR_IOREDIS_5);
runIoredis('ioredis 6.0', Redis60, FOR_IOREDIS_6);
runIoredis('ioredis', Redis, FOR_IOREDIS_6);
runBullMq('BullMQ 5', bullmq5, FOR_IOREDIS_5);
runBullMq('BullMQ 6', bullmq6, FOR_IOREDIS_6);
runQuoinClient('quoin/client');

for await (const line of createInterface({ input: process.stdin })) {
  const [, master] = line.split(' ');
  await awaitNone('not at the master', () => listAwayFrom(master));
  // A lost delivery shows only when its lock expires, and must not count against a later event.
  const active = await listActiveJobs();
  await awaitNone('stuck', async () => (await listActiveJobs()).filter((job) => active.includes(job)));
  const before = new Map(steps);
  await awaitNone('stuck', () => [...steps.keys()].filter((name) => steps.get(name) < before.get(name) + 2));
  console.log(`${line} ${JSON.stringify({ harm: [...harm] })}`);
  harm.clear();
}
process.exit(0);
