/** Packages made for Redis on a shared directory, set up by the lines of the manual. */
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, expect, test } from 'vitest';
import { installPackages, PACKAGES_FOLDER } from '../../../bench/support/redis-packages.js';
import {
  cleanUp,
  end,
  newDirectory,
  quoin,
  ROOT,
  runNode,
  TIMEOUT_MS,
} from '../../support/processes/applications.js';
import { requireTools } from '../../support/tools.js';

requireTools('redis-packages');

/** A socket in a folder of this name has too long a path to be dialled. */
const LONG_NAME = 'project-'.repeat(15);

beforeAll(installPackages);
afterEach(cleanUp);

/** The manual leaves these names to the application. */
const APPLICATION = `import assert from 'node:assert/strict';
  import { EventEmitter, once } from 'node:events';
  import { setTimeout as delay } from 'node:timers/promises';
  import express from 'express';
  const app = express();
  const secret = 'for tests only, and as long as it has to be';
  const authOptions = { secret, baseURL: 'http://127.0.0.1', emailAndPassword: { enabled: true } };
  const outbox = new EventEmitter();
  const sendMail = async ({ data }) => void outbox.emit(data.to);`;

const USE = `app.get('/', (request, response) => response.json((request.session.visits = (request.session.visits ?? 0) + 1)));
  const server = app.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const visit = (headers) => fetch('http://127.0.0.1:' + server.address().port, { headers });
  const mail = (to) => Promise.all([once(outbox, to), mails.add('welcome', { to })]);

  const visitor = { cookie: (await visit()).headers.get('set-cookie').split(';')[0] };
  await cache.set('answer', 42);
  await mail('ada');
  const body = { name: 'Ada', email: 'ada@example.com', password: secret };
  const { headers, response: { token } } = await auth.api.signUpEmail({ body, returnHeaders: true });
  const login = new Headers({ cookie: headers.getSetCookie()[0].split(';')[0] });

  console.log('in use');
  await once(client, 'reconnecting').catch(() => {});
  // A command may fail until its client has reconnected.
  while (!client.isReady || (await cache.get('answer')) !== 42) await delay(20);
  assert.equal(await (await visit(visitor)).json(), 2);
  await mail('bob');
  assert.equal((await auth.api.getSession({ headers: login })).user.name, 'Ada');
  assert.match(await db.bucket().getText('better-auth:' + token), /ada@example.com/);

  server.close();
  await Promise.all([client.close(), cache.disconnect(), mails.close(), worker.close(), redis.quit()]);
  await db.close();
  console.log('done');`;

test('sessions, Keyv, BullMQ and Better Auth go on after the owner is killed', async () => {
  const parent = newDirectory();
  const directory = join(parent, LONG_NAME);
  mkdirSync(join(directory, 'node_modules'), { recursive: true });
  symlinkSync(join(PACKAGES_FOLDER, 'node_modules'), join(parent, 'node_modules'));
  symlinkSync(ROOT, join(directory, 'node_modules/quoin'));
  const page = readFileSync(join(ROOT, 'docs/start/redis-libraries.md'), 'utf8');
  const [, section = ''] = /^## On a directory$(.*?)^## /ms.exec(page) ?? [];
  const [opening, ...setups] = [...section.matchAll(/^```js\n(.*?)^```/gms)].map(([, code]) => code);
  writeFileSync(
    join(directory, 'owner.mjs'),
    `${opening}console.log('open'); setInterval(() => {}, 60_000);`,
  );
  // Without a path the clients would dial the default port of Redis.
  writeFileSync(
    join(directory, 'app.mjs'),
    [APPLICATION, opening, 'assert.ok(path);', ...setups, USE].join('\n'),
  );

  const owner = await runNode(['owner.mjs'], { directory });
  await owner.line((text) => text === 'open', TIMEOUT_MS);
  const app = await runNode(['app.mjs'], { directory });
  await app.line((text) => text === 'in use', TIMEOUT_MS);
  await owner.stop('SIGKILL');
  expect([await end(app), app.output()]).toEqual([0, expect.stringContaining('done\n')]);
});

test('only a shared store has a socketPath, which exists until that store is closed', async () => {
  await using unshared = await quoin.open(newDirectory(), { shared: false });
  expect(unshared.socketPath).toBeUndefined();
  const directory = join(newDirectory(), LONG_NAME);
  await using first = await quoin.open(directory, { shared: true });
  await using second = await quoin.open(directory, { shared: true });
  const listServed = (): boolean[] => [first, second].map(({ socketPath }) => existsSync(socketPath ?? ''));
  expect(listServed()).toEqual([true, true]);
  await first.close();
  expect(listServed()).toEqual([false, true]);
});
