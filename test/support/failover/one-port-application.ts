/**
 * Uses every part of the client at one address, in rounds, until a line arrives on standard input. Its timeouts are longer than the
 * test's, so a call that waits for an unreachable address fails the test, and so does a dial that keeps the process alive.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { z } from 'zod';
import { open } from '../../../src/client/index.js';

const MAX_STALENESS_MS = 100;

const [url = '', caFile = '', name = ''] = process.argv.slice(2);
const store = await open(url, {
  tls: { ca: readFileSync(caFile) },
  timeoutMs: 600_000,
  attemptTimeoutMs: 600_000,
  buckets: [{ name, history: '16mb' }],
});
const bucket = store.bucket(name);
const cached = store.bucket(name, { nearCache: { maxStalenessMs: MAX_STALENESS_MS } });
const Row = z.object({ id: z.int() });
const rows = bucket.table('rows', Row, { key: ['id'] });
const jobs = bucket.queue('jobs', Row);
const worker = jobs.work(({ value, complete }) => complete((tx) => tx.set(`done:${value.id}`, 'yes')));
const watch = bucket.watch({ prefix: 'done:' });
const changes = watch[Symbol.asyncIterator]();
const news = store.subscribe(name);
await Promise.all([watch.ready(), news.ready()]);

const heard = new Set<string>();
const listening = (async () => {
  for await (const event of news) if (event.type === 'message') heard.add(String(event.message));
})();

async function runRound(id: number): Promise<void> {
  assert.equal(await bucket.increment('rounds'), id);
  await delay(2 * MAX_STALENESS_MS);
  assert.equal(await cached.getText('rounds'), String(id));
  const large = randomBytes(id === 1 ? 3_000_000 : 100_000);
  await bucket.set('large', large);
  assert.deepEqual(await bucket.get('large'), large);
  const held = await bucket.lock('lock', { ttlMs: 30_000 });
  await bucket.transaction(async (tx) => {
    await tx.table(rows).set({ id });
    await tx.queue(jobs).add({ id });
  });
  await held.release();
  assert.equal(await rows.count(), id);
  assert.equal((await changes.next()).value?.key, `done:${id}`);
  // A message is lost if its node dies.
  while (!heard.has(String(id))) {
    await store.publish(name, String(id)).catch(() => 0);
    await delay(50);
  }
}

const stopping = new AbortController();
process.stdin.once('data', () => stopping.abort());
for (let id = 1; !stopping.signal.aborted; id++) {
  await runRound(id);
  process.stdout.write(`round ${id} done\n`);
}
process.stdin.destroy();
await worker.stop();
await Promise.allSettled([store.close(), listening]);
