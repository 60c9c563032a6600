import { afterAll, expect, test } from 'vitest';
import type { UserDescription } from '../../../src/access/user.js';
import { AccessControl } from '../../../src/api/auth/access-control.js';
import { configuredUsers, ignoredUsers } from '../../../src/api/auth/configured-users.js';
import { listExposureWarnings } from '../../../src/api/exposure.js';
import { parseConfiguration } from '../../../src/config/index.js';
import { useCheapHashes } from '../../support/users.js';

afterAll(useCheapHashes());

const FILE = `
cluster: { name: shop, join: [10.0.0.1:9001, 10.0.0.2:9001] }
advertise: 10.0.0.1
security:
  users:
    - { name: admin, password: 'let me in', rules: '~* +@all' }
`;

test('all first nodes have the same users, and no other user can log in', async () => {
  const users = await configuredUsers(parseConfiguration(FILE, 'quoin.yaml'));
  const again = await configuredUsers(parseConfiguration(FILE, 'quoin.yaml'));
  expect(again).toEqual(users);
  expect(JSON.stringify(users)).not.toContain('let me in');
  const access = new AccessControl(() => users);
  expect(access.openAccount).toBeUndefined();
  // Several logins at once, as from a client with several connections: the password is checked once.
  const logins = Array.from({ length: 1000 }, async () => access.logIn('admin', 'let me in', '10.0.0.9:1'));
  expect(new Set((await Promise.all(logins)).map((account) => account?.name))).toEqual(new Set(['admin']));
});

test("configured users that differ from the running cluster's are reported as ignored", async () => {
  const ignored = async (text: string, known: readonly UserDescription[] | undefined) => {
    const configuration = parseConfiguration(text, 'quoin.yaml');
    return await ignoredUsers(configuration, await configuredUsers(configuration), known);
  };
  const users = await configuredUsers(parseConfiguration(FILE, 'quoin.yaml'));
  expect(await ignored(FILE, users)).toEqual([]);
  // The list changes the salt, not the password.
  expect(await ignored(FILE.replace(', 10.0.0.2:9001', ''), users)).toEqual([]);
  expect(await ignored(FILE.replace('let me in', 'open'), users)).toEqual(['admin']);
  expect(await ignored(FILE.replace('+@all', '+@read'), users)).toEqual(['admin']);
  // A user created by an earlier version has that version's default rights.
  const usual = FILE.replace(", rules: '~* +@all'", '');
  const [earlier, ...others] = await configuredUsers(parseConfiguration(usual, 'quoin.yaml'));
  expect(await ignored(usual, [{ ...earlier!, channels: [] }, ...others])).toEqual([]);
  // An operator adds users to the file of a cluster that has none, and wrongly believes that it is protected.
  expect(await ignored(FILE, undefined)).toEqual(['admin', 'default']);
  expect(await ignored('{ node: { id: n1 } }', users)).toEqual([]);
});

test('the configured users of a sharded store do not depend on its number of shards', async () => {
  const usersWith = async (count: number) => {
    const shards = Array.from({ length: count }, (_, index) => ({
      name: `shard${index}`,
      address: `10.0.0.${index + 1}:8080`,
    }));
    const security = { users: [{ name: 'admin', password: 'let me in' }] };
    const file = { node: { id: 'shard0' }, cluster: { topology: 'static', shards }, security };
    return await configuredUsers(parseConfiguration(JSON.stringify(file), 'quoin.yaml'));
  };
  expect(await usersWith(4)).toEqual(await usersWith(2));
});

test('a node says when other machines can reach it without a password', () => {
  const open = new AccessControl(() => undefined, { trustsNetwork: true });
  const listen = { resp: '0.0.0.0:7001', http: '127.0.0.1:8001', grpc: '[::1]:9001' };
  expect(listExposureWarnings({ listen, hasTls: true, access: open })).toEqual([
    expect.stringContaining('other machines can reach 0.0.0.0:7001, and need no password'),
  ]);
  expect(listExposureWarnings({ listen, hasTls: true, hasUsersInFile: true, access: open })).toEqual([
    expect.stringMatching(/need no password: list users in security\.users/),
  ]);
  expect(listExposureWarnings({ listen: { resp: '127.0.0.1:7001' }, hasTls: false, access: open })).toEqual(
    [],
  );
});
