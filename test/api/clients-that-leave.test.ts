/** HTTP and gRPC stop working for a client that has left. */
import { once } from 'node:events';
import { ServerResponse } from 'node:http';
import { connect } from 'node:net';
import type { ClientReadableStream } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { createAbortSignal } from '../../src/api/http/route.js';
import { splitAddress } from '../../src/base/network/address.js';
import type { Request } from '../../src/replication/request.js';
import { until } from '../env/until.js';
import { call, clientOf, startGrpcServer } from './grpc/grpc-fixture.js';
import { node, openServerForEachTest, server } from './http/http-fixture.js';

openServerForEachTest();

test.each(['end', 'resetAndDestroy'] as const)(
  'HTTP: the node learns that a reader has left by %s',
  async (leave) => {
    const requests: Request[] = [];
    node.data.submit = (request) => void requests.push(request);
    const body = '["HGETALL","h"]';
    const socket = connect(splitAddress(server.address));
    onTestFinished(() => void socket.destroy());
    const headers = `host: ${server.address}\r\ncontent-type: application/json\r\ncontent-length: ${body.length}`;
    socket.write(`POST /v1/commands/default HTTP/1.1\r\n${headers}\r\n\r\n${body}`);
    await until(() => requests.length === 1);
    const { caller, completion } = requests[0]!;
    expect(caller?.hasLeft).toBe(false);
    socket[leave]();
    await until(() => caller?.hasLeft === true);
    completion.complete([]);
  },
);

test('HTTP: a wait ends at once if its client left before it began', async () => {
  const raw = new ServerResponse({ method: 'GET' } as never).destroy();
  const context = { gateway: { closing: new AbortController().signal }, reply: { raw } };
  const signal = createAbortSignal(context);
  await until(() => signal.aborted);
});

test('gRPC: a cancelled scan reads no further page', async () => {
  const grpc = await startGrpcServer(() => node);
  const kv = clientOf('quoin.v1.KV', grpc.address);
  onTestFinished(async () => {
    kv.close();
    await grpc.close();
  });
  const submit = node.data.submit.bind(node.data);
  const pages: (() => void)[] = [];
  node.data.submit = (request) => {
    if (request.definition.name !== 'quoin.list') submit(request);
    else pages.push(() => request.completion.complete([Buffer.from('7'), [Buffer.from('key')]]));
  };
  const stream = (kv.Scan as (request: object) => ClientReadableStream<unknown>).call(kv, {});
  const ended = once(stream, 'error');
  await until(() => pages.length === 1);
  stream.cancel();
  await ended;
  // Each of these calls follows the previous step on the same connection.
  const insert = () => call(kv, 'Insert', { key: Buffer.from('k'), value: Buffer.from('v') });
  await insert();
  await insert();
  pages[0]!();
  await insert();
  expect(pages).toHaveLength(1);
});
