import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { AccessControl } from '../../../src/api/auth/access-control.js';
import { AuditLog } from '../../../src/api/auth/audit.js';
import { startHttpServer } from '../../../src/api/http/index.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { FakeNode } from '../../support/fakes/fake-node.js';
import { expectOwnerOnly } from '../../support/posix-test.js';
import { createTestDirectory } from '../../support/test-directory.js';
import { ADMINISTRATOR, CLOSED_DEFAULT, userWith } from '../../support/users.js';
import { openServer } from '../resp/test-server.js';

test('the audit log records the user, address and outcome of each change', async () => {
  const file = join(createTestDirectory(), 'audit.log');
  const node = new FakeNode();
  node.store.users = [ADMINISTRATOR, CLOSED_DEFAULT, userWith('app', 'pass', '~* +@read')];
  const access = new AccessControl(() => node.status.map()?.users, {
    audit: new AuditLog(file, SILENT_LOGGER),
  });
  const { connect } = await openServer({ access }, node);
  const http = await startHttpServer({ node, address: '127.0.0.1:0', access });
  onTestFinished(() => http.close());
  const admin = await connect();
  await admin.command('AUTH', 'admin', 'root of all');
  await admin.command('ACL', 'SETUSER', 'app', '#scrypt$4$1$1$no', '+get');
  await admin.command('ACL', 'SETUSER', 'app', '<former secret');
  await admin.command('ACL', 'SETUSER', 'app', '+get');
  await admin.command('SET', 'a', '1');
  await admin.command('CONFIG', 'GET', 'port');
  await admin.command('CONFIG', 'SET', 'requirepass', 'secret');
  const app = await connect();
  await app.command('AUTH', 'app', 'pass');
  await app.command('FLUSHALL');
  const url = `http://${http.address}/v1/buckets`;
  const authorization = `Basic ${Buffer.from('admin:root of all').toString('base64')}`;
  await fetch(url, { method: 'POST', body: '{"name":"new","engine":"memory"}', headers: { authorization } });
  await fetch(`${url}/new`, { method: 'DELETE' });

  const lines = readFileSync(file, 'utf8').trim().split('\n');
  const changes = lines.map((line) => JSON.parse(line) as Record<string, string>);
  expect(changes.map(({ user, change, outcome }) => [user, change, outcome])).toEqual([
    ['admin', 'ACL SETUSER app *** +get', expect.stringMatching(/^ERR Error in ACL SETUSER/)],
    [
      'admin',
      'ACL SETUSER app ***',
      "ERR Error in ACL SETUSER modifier '***': The password you are trying to remove from the user does not exist",
    ],
    ['admin', 'ACL SETUSER app +get', 'ok'],
    ['admin', 'CONFIG SET requirepass ***', expect.stringMatching(/^ERR /)],
    ['app', 'FLUSHALL', expect.stringMatching(/^NOPERM /)],
    ['admin', 'POST /v1/buckets/new', 'ok'],
    ['', 'DELETE /v1/buckets/new', 'status 401'],
  ]);
  for (const { from, time } of changes) {
    expect(from).toMatch(/^127\.0\.0\.1:\d+$/);
    expect(Number.isNaN(Date.parse(time!))).toBe(false);
  }
  expectOwnerOnly(file);
});
