/** Locks of real processes that are killed and paused. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformSync } from 'esbuild';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { RunningProcess } from '../../../bench/support/processes.js';
import { callOnce } from '../../../bench/support/redis-cli.js';
import type { Bucket, Client } from '../../../src/client/index.js';
import {
  cleanUp,
  connect,
  end,
  newDirectory,
  ROOT,
  run,
  TIMEOUT_MS,
} from '../../support/processes/applications.js';
import { type QuoinCluster, waitFor } from '../../support/processes/local-cluster.js';
import { beforeAllWithCluster } from '../../support/processes/shared-cluster.js';

/** Far longer than a test waits: a lock that passes on earlier did not wait for the end of a lease. */
const ENDLESS_MS = 3_600_000;

let cluster: QuoinCluster;
let client: Client;
let bucket: Bucket;

beforeAllWithCluster((shared) => {
  cluster = shared;
});
beforeEach(() => {
  client = connect({ nodes: cluster.nodes.map(({ http }) => `http://${http}`) });
  bucket = client.bucket();
});
afterEach(async () => {
  client.close();
  await cleanUp();
});

/** Runs a program with a `bucket`; resolves when it has printed a line. */
async function program(code: string, line: string): Promise<RunningProcess> {
  const addresses = JSON.stringify(cluster.nodes.map(({ http }) => `http://${http}`));
  const started = await run(
    `import { connect } from 'quoin/client';
    const client = connect({ nodes: ${addresses} });
    const bucket = client.bucket();
    const forever = new Promise((resolve) => setTimeout(resolve, ${ENDLESS_MS}));
    ${code}`,
  );
  await started.line((text) => text === line, TIMEOUT_MS);
  return started;
}

/** Holders register with a node in the background. Resolves when this many have registered. */
async function untilShown(holders: number): Promise<void> {
  await waitFor('nodes to know of the holders', TIMEOUT_MS, async () => {
    const lists = await Promise.all(cluster.respPorts().map((port) => callOnce(port, 'CLIENT', 'LIST')));
    return lists.join('\n').split('cmd=quoin.hold').length > holders ? true : undefined;
  });
}

test('the lock of a killed holder passes to waiters in order, before its lease expires', async () => {
  const holding = `await bucket.lock('gate', () => { console.log('held'); return forever; }, { ttlMs: ${ENDLESS_MS} });`;
  const holder = await program(holding, 'held');
  await untilShown(1);
  const order: string[] = [];
  const take = (name: string): Promise<void> =>
    bucket.lock('gate', () => void order.push(name), { ttlMs: ENDLESS_MS, waitMs: TIMEOUT_MS });
  const first = take('first');
  // It is in the queue before the second one.
  await waitFor('the first one waits', TIMEOUT_MS, async () => {
    const queue = (await bucket.getText('{lock:gate}')) ?? '';
    return queue.split(' ').length === 2 ? true : undefined;
  });
  const second = take('second');
  expect(order).toEqual([]);
  holder.kill('SIGKILL');
  await Promise.all([first, second]);
  expect(order).toEqual(['first', 'second']);
});

test('a holder that was paused past its lease gets LOCK_LOST, and its writes are fenced', async () => {
  const holder = await program(
    `await bucket.lock('guarded', async ({ signal, token }) => {
      console.log('held');
      try {
        for (;;) await bucket.set('value', 'former', { token });
      } finally {
        // The rejection of a write may arrive before the overdue timer of the lease has fired.
        if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve));
        console.log('told', signal.reason.code);
      }
    }, { ttlMs: 1000 }).catch((error) => console.log('refused', error.code));`,
    'held',
  );
  holder.kill('SIGSTOP');
  await bucket.lock('guarded', async ({ token }) => {
    await bucket.set('value', 'present', { token });
    holder.kill('SIGCONT');
    for (const line of ['told LOCK_LOST', 'refused LOCK_LOST'])
      await holder.line((text) => text === line, TIMEOUT_MS);
    expect(await bucket.getText('value')).toBe('present');
  });
});

test('every write accepts a fencing token, and buckets that cannot check it reject it', async () => {
  const former = await bucket.lock('all', ({ token }) => token);
  const writes = (token: number, of: Bucket = bucket): Promise<unknown>[] => [
    of.set('{x}a', '1', { token }),
    of.setMany([['{x}b', '1']], { token }),
    of.compareAndSet('{x}c', 'absent', '1', { token }),
    of.increment('{x}d', 1, { token }),
    of.touch('{x}e', 1000, { token }),
    of.getAndDelete('{x}f', { token }),
    of.delete('{x}g', { token }),
    of.getOrSet('{x}h', () => '1', { token }),
    of.transaction(async (tx) => tx.set('{x}i', '1'), { token }),
    of.json().set('{x}j', 1, { token }),
  ];
  const codesOf = async (calls: Promise<unknown>[]): Promise<unknown[]> =>
    (await Promise.allSettled(calls)).map((call) =>
      call.status === 'fulfilled' ? 'done' : (call.reason as { readonly code: string }).code,
    );
  await bucket.lock('all', async ({ token }) => {
    expect(token).toBeGreaterThan(former);
    expect(new Set(await codesOf(writes(former)))).toEqual(new Set(['LOCK_LOST']));
    expect(new Set(await codesOf(writes(token)))).toEqual(new Set(['done']));
    expect(new Set(await codesOf(writes(token, client.bucket('raft'))))).toEqual(new Set(['NOT_SUPPORTED']));
  });
  await expect(client.bucket('quorum').lock('x', () => 1)).rejects.toMatchObject({
    code: 'READ_MODIFY_WRITE',
  });
});

test('another process takes over an election and a scheduled job when the holder is killed', async () => {
  const electing = `await bucket.elect('leader', () => { console.log('leads'); return forever; }, { ttlMs: ${ENDLESS_MS} });`;
  const leader = await program(electing, 'leads');
  const every = `bucket.once('tick', '* * * * * *', async ({ time }) => {
    console.log('begun');
    await forever;
  }, { ttlMs: ${ENDLESS_MS} });`;
  const worker = await program(every, 'begun');
  await untilShown(2);
  const won = bucket.elect('leader', ({ token }) => token, { ttlMs: ENDLESS_MS });
  const times: Date[] = [];
  const job = bucket.once('tick', '* * * * * *', ({ time }) => void times.push(time));
  leader.kill('SIGKILL');
  worker.kill('SIGKILL');
  expect(await won).toBeTypeOf('number');
  await waitFor('the job to run here', TIMEOUT_MS, () => (times.length >= 2 ? true : undefined));
  await job.stop();
  expect(times.map(Number)).toEqual([...new Set(times.map(Number))].sort((one, other) => one - other));
  expect(job.next).toBeUndefined();
});

test('the programs of locks.md run unchanged', async () => {
  const page = readFileSync(join(ROOT, 'docs/develop/locks.md'), 'utf8');
  const programs = [...page.matchAll(/^```ts\n(.*?)^```/gms)].map(([, code = '']) => code);
  expect(programs.length).toBeGreaterThan(0);
  for (const code of programs) {
    const inDirectory = code.replace("'./.data/quoin'", JSON.stringify(newDirectory()));
    const started = await run(transformSync(inDirectory, { loader: 'ts', target: 'node26' }).code);
    expect([await end(started), started.output()]).toEqual([0, expect.not.stringContaining('Error')]);
  }
});
