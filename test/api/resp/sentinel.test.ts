/** Sentinel clients with users and TLS. Changes of the master are in `cut-off.full.test.ts`. */
import { Redis } from 'ioredis';
import { createSentinel } from 'redis';
import { expect, onTestFinished, test } from 'vitest';
import type { RespServerOptions } from '../../../src/api/resp/server.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { splitAddress } from '../../../src/base/network/address.js';
import { NodeTls } from '../../../src/security/node-tls.js';
import { TestAuthority, tlsConfiguration } from '../../support/certificates.js';
import { FakeNode, setAddresses } from '../../support/fakes/fake-node.js';
import { RespError } from '../../support/resp-socket.js';
import { ADMINISTRATOR, CLOSED_DEFAULT, userWith } from '../../support/users.js';
import { openServer, type TestServer } from './test-server.js';

const NO_LOGIN = new RespError('NOAUTH Authentication required.');
const LOGIN = { username: 'app', password: 'secret' };

async function openProtected(options: Partial<RespServerOptions> = {}): Promise<TestServer> {
  const node = new FakeNode();
  node.store.users = [ADMINISTRATOR, CLOSED_DEFAULT, userWith('app', 'secret', '~* +@read +@write +info')];
  const server = await openServer(options, node);
  setAddresses([node], [server.address]);
  return server;
}

test.each([
  [false, 'address'],
  [true, 'address'],
  [false, 'sentinelAddress'],
  [true, 'sentinelAddress'],
] as const)(
  'ioredis and node-redis find the master over TLS (anonymous: %s, at its %s)',
  async (allowAnonymous, port) => {
    const authority = new TestAuthority();
    const configuration = tlsConfiguration(authority.files('server'));
    const security = new NodeTls({
      configuration,
      clusterName: 'quoin',
      node: undefined,
      logger: SILENT_LOGGER,
    });
    onTestFinished(() => {
      security.close();
      authority.remove();
    });
    const { running } = await openProtected({
      security,
      sentinelAddress: '127.0.0.1:0',
      sentinel: { masterName: 'jobs', allowAnonymous },
    });
    const sentinels = [splitAddress(running[port]!)];
    const tls = { ca: authority.certificate };
    const ioredis = new Redis({
      name: 'jobs',
      sentinels,
      tls,
      sentinelTLS: tls,
      enableTLSForSentinelMode: true,
      ...LOGIN,
      ...(allowAnonymous ? {} : { sentinelUsername: LOGIN.username, sentinelPassword: LOGIN.password }),
    });
    onTestFinished(() => ioredis.disconnect());
    await ioredis.set('k', 'v');

    const socket = { tls: true, ...tls } as const;
    const nodeRedis = await createSentinel({
      name: 'jobs',
      sentinelRootNodes: sentinels,
      nodeClientOptions: { socket, ...LOGIN },
      sentinelClientOptions: { socket, ...(allowAnonymous ? {} : LOGIN) },
    }).connect();
    onTestFinished(() => nodeRedis.destroy());
    expect(await nodeRedis.get('k')).toBe('v');
  },
);

test('a client without a login learns nothing by default', async () => {
  const client = await (await openProtected()).connect();
  expect(await client.command('SENTINEL', 'MASTERS')).toEqual(NO_LOGIN);
  expect(await client.command('SUBSCRIBE', '+switch-master')).toEqual(NO_LOGIN);
});

test('allowAnonymous opens neither keys nor the messages of applications', async () => {
  const { connect } = await openProtected({ sentinel: { masterName: 'mymaster', allowAnonymous: true } });
  const [client, publisher] = [await connect(), await connect()];
  await client.command('HELLO', '2');
  for (const command of [
    'GET k',
    'INFO',
    'CLIENT LIST',
    'PSUBSCRIBE *',
    'SUBSCRIBE +sdown news',
    'PUBLISH +sdown x',
  ])
    expect(await client.command(...command.split(' '))).toEqual(NO_LOGIN);
  expect(await client.command('SUBSCRIBE', '+switch-master')).toEqual(['subscribe', '+switch-master', 1]);
  await publisher.command('AUTH', 'admin', 'root of all');
  await publisher.command('PUBLISH', '+switch-master', 'forged');
  expect(await client.command('PING')).toEqual(['pong', '']);
});

test('another name has no master', async () => {
  const client = await (await openServer()).connect();
  expect(await client.command('SENTINEL', 'get-master-addr-by-name', 'other')).toBe(null);
  expect(await client.command('SENTINEL', 'MASTER', 'other')).toEqual(
    new RespError('ERR No such master with that name'),
  );
});
