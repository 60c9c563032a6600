/** Rights over gRPC. */
import { type ClientDuplexStream, Metadata, status } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { ConnectionLimiter } from '../../../src/api/connection-limiter.js';
import { FakeNode } from '../../support/fakes/fake-node.js';
import { ADMINISTRATOR, CLOSED_DEFAULT, userWith } from '../../support/users.js';
import { call, clientOf, failureOf, type StockClient, startGrpcServer } from './grpc-fixture.js';

test('calls carry a user, who may do no more than its rights', async () => {
  const node = new FakeNode();
  node.store.users = [ADMINISTRATOR, CLOSED_DEFAULT, userWith('reader', 'reads', '~app:* +@read')];
  const server = await startGrpcServer(() => node);
  const kv = clientOf('quoin.v1.KV', server.address);
  const cluster = clientOf('quoin.v1.Cluster', server.address);
  const health = clientOf('grpc.health.v1.Health', server.address);
  onTestFinished(async () => {
    for (const client of [kv, cluster, health]) client.close();
    await server.close();
  });
  const key = { key: Buffer.from('app:1') };
  node.phase = { phase: 'starting', reason: 'waiting for the other nodes' };
  node.firstUsers = 'unknown';
  expect(await failureOf(call(cluster, 'Status', {}))).toMatchObject({ code: 'STARTING' });
  node.phase = { phase: 'serving', reason: '' };
  const insert = { ...key, value: Buffer.from('v') };
  const admin = { authorization: `Basic ${Buffer.from('admin:root of all').toString('base64')}` };
  const reader = { authorization: 'Bearer reader.reads' };

  for (const options of [{}, { authorization: 'Bearer reader.wrong' }, { authorization: 'nonsense' }])
    expect(await failureOf(call(kv, 'Get', key, options))).toMatchObject({
      status: status.UNAUTHENTICATED,
      code: 'NOT_AUTHENTICATED',
    });
  // The message is rejected before it has arrived, since one of this length would use up the node's memory.
  const long = { ...key, value: Buffer.alloc(20_000_000) };
  expect((await failureOf(call(kv, 'Insert', long))).status).toBe(status.UNAUTHENTICATED);
  await call(kv, 'Insert', insert, admin);
  expect(await call(kv, 'Get', key, reader)).toMatchObject({ value: Buffer.from('v') });
  const rejections = [
    call(kv, 'Insert', insert, reader),
    call(kv, 'Get', { key: Buffer.from('other') }, reader),
    call(kv, 'Batch', { operations: [{ delete: key }] }, reader),
    call(cluster, 'Remove', { id: 'n1' }, reader),
  ];
  const codes = (await Promise.all(rejections.map(failureOf))).map((failure) => failure.status);
  expect(new Set(codes)).toEqual(new Set([status.PERMISSION_DENIED]));
  expect(await call(cluster, 'Status', {}, reader)).toMatchObject({ self: 'n1' });
  expect(await call(health, 'Check', {})).toEqual({ status: 1 });

  // The rights may change while a stream is open.
  const metadata = new Metadata();
  metadata.set('authorization', reader.authorization);
  const session = (kv.Session as (metadata: Metadata) => ClientDuplexStream<object, object>).call(
    kv,
    metadata,
  );
  const replies = session[Symbol.asyncIterator]();
  const next = async (): Promise<unknown> => {
    session.write({ operations: [{ get: key }] });
    return (await replies.next()).value;
  };
  expect(await next()).toMatchObject({ results: [{ get: { value: Buffer.from('v') } }] });
  node.store.users = [ADMINISTRATOR, CLOSED_DEFAULT, userWith('reader', 'reads', '~app:* +set')];
  expect(await next()).toMatchObject({ results: [{ error: { code: 'NOT_PERMITTED' } }] });
  node.store.users = [ADMINISTRATOR, CLOSED_DEFAULT];
  expect(await next()).toMatchObject({ results: [{ error: { code: 'NOT_AUTHENTICATED' } }] });
  session.end();
});

test('connections are bounded for each address and user', async () => {
  const node = new FakeNode();
  node.store.users = [ADMINISTRATOR, CLOSED_DEFAULT, userWith('reader', 'reads', '~* +@read')];
  const places = new ConnectionLimiter({ maxConnectionsPerAddress: 2, maxConnectionsPerUser: 1 });
  const server = await startGrpcServer(() => node, {}, places);
  const own = { 'grpc.use_local_subchannel_pool': 1 };
  const clients = [1, 2, 3].map(() => clientOf('quoin.v1.KV', server.address, undefined, own));
  onTestFinished(async () => {
    for (const client of clients) client.close();
    await server.close();
  });
  const [first, second, third] = clients as [StockClient, StockClient, StockClient];
  const get = (client: StockClient, authorization: string) =>
    failureOf(call(client, 'Get', { key: Buffer.from('a') }, { authorization }));
  const admin = `Basic ${Buffer.from('admin:root of all').toString('base64')}`;
  expect((await get(first, admin)).status).toBe(status.NOT_FOUND);
  expect((await get(first, admin)).status).toBe(status.NOT_FOUND);
  expect((await get(second, admin)).code).toBe('OVERLOADED');
  expect((await get(second, 'Bearer reader.reads')).status).toBe(status.NOT_FOUND);
  expect((await get(third, admin)).status).toBe(status.UNAVAILABLE);
});
