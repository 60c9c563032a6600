/** `store.backup`, and the tables and queues in it, which are then used over HTTP and through a proxy. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { openProxy } from '../../../src/cli/open-proxy.js';
import type { Store } from '../../../src/index.js';
import { quoin as runCommand } from '../../cli/memory-io.js';
import { collect } from '../../client/transactions/setup.js';
import { cleanUp, newDirectory, quoin, TIMEOUT_MS } from '../../support/processes/applications.js';

afterEach(cleanUp);

function declare(store: Store) {
  const bucket = store.bucket();
  const User = z.object({ id: z.string(), email: z.string() });
  const users = bucket.table('users', User, { key: ['id'], unique: { byEmail: ['email'] } });
  return {
    bucket,
    users,
    jobs: bucket.queue('jobs', z.string(), { leaseMs: 1000, attempts: 100, whenInvalid: 'dead' }),
  };
}

test('a table and jobs in every state move from a directory to another node', async () => {
  const folder = newDirectory();
  const file = join(folder, 'shop.backup');
  await using source = await quoin.open(newDirectory());
  const before = declare(source);
  await before.users.set({ id: 'ada', email: 'a' });
  await before.bucket.queue('jobs', z.number()).add(1, { id: 'dead' });
  await before.jobs.add('running');
  await new Promise((started) => before.jobs.work(() => new Promise(started), { onError: () => undefined }));
  await before.jobs.add('waiting');
  await before.jobs.add('delayed', { delayMs: 2000 });
  await source.backup(file);

  await expect(source.backup(folder)).rejects.toThrow('not a regular file');
  await expect(source.backup(join(folder, 'missing', 'file'))).rejects.toThrow('ENOENT');
  await expect(source.backup(undefined as never)).rejects.toThrow('path of a file');
  await Promise.all([expect(source.backup(file)).rejects.toMatchObject({ code: 'CLOSED' }), source.close()]);
  expect(readdirSync(folder)).toEqual(['shop.backup']);

  await using target = await quoin.startCluster({ nodes: 1 });
  expect(await runCommand(['restore', file, '--url', target.url!])).toMatchObject({ code: 0 });
  const { http } = target.nodes[0]!.addresses;
  const proxy = await openProxy({ listen: { host: '127.0.0.1', port: 0 }, seeds: [http] });
  onTestFinished(() => proxy.close());
  await proxy.until(({ healthy }) => healthy);
  // Without sockets, as in a browser, the client sends everything over HTTP.
  const getBuiltinModule = process.getBuiltinModule.bind(process);
  const spy = vi.spyOn(process, 'getBuiltinModule');
  spy.mockImplementation((name) => (name === 'node:net' ? undefined : getBuiltinModule(name)));
  onTestFinished(() => spy.mockRestore());
  const expected = ['delayed', 'running', 'waiting'];
  for (const address of [http, `127.0.0.1:${proxy.port}`]) {
    await using store = await quoin.open(`http://${address}`);
    const { bucket, users, jobs } = declare(store);
    await expect(users.set({ id: 'bob', email: 'a' })).rejects.toThrow('byEmail');
    await using worker = jobs.work(({ value, complete }) => complete((tx) => tx.list('done').push(value)));
    await worker.idle();
    await jobs.add(address, { delayMs: 1 });
    expected.push(address);
    await expect
      .poll(async () => (await bucket.list('done').slice()).sort(), { timeout: TIMEOUT_MS, interval: 250 })
      .toEqual(expected.sort());
    expect(await collect(jobs.dead())).toMatchObject([{ id: 'dead' }]);
    await expect(store.backup(file)).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
  }
});
