/**
 * The application of the power drill, on a directory or a cluster. It prints what it has found, and then each acknowledgement, as
 * JSON. Each row is committed together with a job, whose completion appends the row's id to a list.
 */
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { open } from 'quoin';
import { z } from 'zod';

const WRITERS = 3;
const PAUSE_MS = 20;
const BULK = Buffer.alloc(2 ** 20, 'bulk');

const { location, options, round, buckets } = JSON.parse(process.argv[2]);
const print = (message) => console.log(JSON.stringify(message));
const makeText = (id) => id.repeat(id.endsWith('0') ? 1000 : 10);

const store = await open(location, options);
const bucket = store.bucket();
const Row = z.object({ id: z.string(), email: z.string(), round: z.int(), text: z.string() });
const table = bucket.table('rows', Row, {
  key: ['id'],
  unique: { byEmail: ['email'] },
  indexes: { byRound: ['round'] },
});
const queue = bucket.queue('jobs', z.string(), { attempts: 1000, leaseMs: 1000 });
await table.prepare();

async function listIds(entries) {
  const ids = [];
  for await (const { value } of entries) ids.push(value.text === makeText(value.id) ? value.id : 'damaged');
  return ids.sort();
}

async function printContents() {
  const keys = {};
  for (const name of buckets) {
    keys[name] = [];
    for await (const { value } of store.bucket(name).entries()) keys[name].push(String(value));
  }
  const jobs = [];
  for await (const { key } of bucket.entries({ prefix: 'queue:jobs:job:' })) jobs.push(key.split(':').at(-1));
  const contents = {
    rows: await listIds(table.entries()),
    indexes: [
      await listIds(table.index('byEmail').entries()),
      await listIds(table.index('byRound').entries()),
    ],
    completed: (await bucket.list('completed').slice()).map(String),
    jobs,
    keys,
  };
  print({ contents });
}

async function write(writer) {
  for (let count = 0; ; count++) {
    const id = `${round}.${writer}.${count}`;
    await bucket.transaction(async (tx) => {
      await tx.table(table).insert({ id, email: `${id}@example.com`, round, text: makeText(id) });
      await tx.queue(queue).add(id, { id });
    });
    print({ acknowledged: ['rows', id] });
    for (const name of buckets) {
      await store.bucket(name).set(id, id);
      print({ acknowledged: [name, id] });
    }
    await delay(PAUSE_MS);
  }
}

function work() {
  const handle = async ({ value, complete }) => {
    await complete((tx) => tx.list('completed').push(value));
    print({ acknowledged: ['completed', value] });
  };
  return queue.work(handle, { concurrency: WRITERS });
}

const COMMANDS = {
  write() {
    work();
    return Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(writer)));
  },
  async fill(megabytes) {
    for (let count = 0; count < Number(megabytes); count++) await bucket.set(`bulk${count % 2}`, BULK);
  },
  backup: (file) => store.backup(file),
  async drain() {
    const worker = work();
    while (Object.values(await queue.counts()).some((count) => count > 0)) await delay(100);
    await worker.stop();
    await printContents();
  },
};

await printContents();
createInterface({ input: process.stdin })
  .on('line', async (line) => {
    const [name, argument] = JSON.parse(line);
    await COMMANDS[name](argument);
    print({ finished: name });
  })
  .on('close', () => process.exit(1));
