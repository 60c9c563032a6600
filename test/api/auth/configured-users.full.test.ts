import { afterAll, expect, test } from 'vitest';
import { AccessControl } from '../../../src/api/auth/access-control.js';
import { configuredUsers, createRehasher } from '../../../src/api/auth/configured-users.js';
import { digestPassword } from '../../../src/api/auth/passwords.js';
import { listExposureWarnings } from '../../../src/api/exposure.js';
import { firstAppliedEntries, toAppliedUser } from '../../../src/cluster/applied-entries.js';
import type { ClusterMap } from '../../../src/cluster/map.js';
import { parseConfiguration } from '../../../src/config/index.js';
import { planUser } from '../../../src/node/configured/user-plan.js';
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

test('a node with another cluster.join recognizes a recorded password, which the record does not reveal', async () => {
  const first = await configuredUsers(parseConfiguration(FILE, 'quoin.yaml'));
  const map = { ...({} as ClusterMap), users: first, ...firstAppliedEntries(6, first, []) };
  expect(JSON.stringify(map.applied)).not.toContain(digestPassword('let me in').slice(0, 8));
  const plan = async (text: string) => {
    const configuration = parseConfiguration(text.replace(', 10.0.0.2:9001', ''), 'quoin.yaml');
    const users = await configuredUsers(configuration);
    const context = {
      map,
      founding: undefined,
      canRecord: true,
      users,
      rehash: createRehasher(configuration),
    };
    expect(toAppliedUser(users[0]!).password).not.toBe(map.applied?.users[0]?.password);
    return await planUser(context, users[0]!, false);
  };
  expect(await plan(FILE)).toEqual({});
  expect(await plan(FILE.replace('+@all', '+@read'))).toMatchObject({
    effect: { user: { passwords: first[0]!.passwords, commands: ['+@read'] } },
  });
  expect(await plan(FILE.replace('let me in', 'open'))).toHaveProperty('effect');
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
