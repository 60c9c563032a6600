/** Raw HTTP/2, since a gRPC client does not send half of a message. */
import { once } from 'node:events';
import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants } from 'node:http2';
import { Server, ServerCredentials, status } from '@grpc/grpc-js';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { MEMORY_GUARD } from '../../src/base/memory/guard.js';
import { type OpenCalls, watchCalls } from '../../src/env/real/grpc-calls.js';
import { FakeMemory } from '../support/fakes/fake-memory.js';

const LIMIT_BYTES = 1_000_000;
const bytes = (message: Buffer): Buffer => message;

let server: Server;
let calls: OpenCalls;
let carriedOut: number;
let session: ClientHttp2Session;

beforeEach(async () => {
  calls = watchCalls(LIMIT_BYTES);
  carriedOut = 0;
  server = new Server({
    'grpc.max_receive_message_length': -1,
    interceptors: [calls.intercept],
  });
  const method = {
    path: '/test/Length',
    requestStream: false,
    responseStream: false,
    requestSerialize: bytes,
    requestDeserialize: bytes,
    responseSerialize: bytes,
    responseDeserialize: bytes,
  };
  server.addService(
    { Length: method },
    {
      Length: ({ request }: { request: Buffer }, answer: (error: null, reply: Buffer) => void) => {
        carriedOut++;
        answer(null, Buffer.from(String(request.length)));
      },
    },
  );
  const port = await new Promise<number>((resolve, reject) =>
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    ),
  );
  session = connect(`http://127.0.0.1:${port}`);
});

afterEach(() => {
  session.destroy();
  server.forceShutdown();
});

/** Opens a call and sends the first `sentBytes` of a message of `sizeBytes`. */
function send(sizeBytes: number, sentBytes: number): ClientHttp2Stream {
  const stream = session.request({
    ':method': 'POST',
    ':path': '/test/Length',
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  const message = Buffer.alloc(5 + sentBytes);
  message.writeUInt32BE(sizeBytes, 1);
  stream.write(message);
  stream.resume();
  return stream;
}

async function statusOf(stream: ClientHttp2Stream): Promise<number> {
  const [headers] = (await Promise.race([once(stream, 'trailers'), once(stream, 'response')])) as [
    Readonly<Record<string, string>>,
  ];
  if (headers['grpc-status'] !== undefined) return Number(headers['grpc-status']);
  const [trailers] = (await once(stream, 'trailers')) as [Readonly<Record<string, string>>];
  return Number(trailers['grpc-status']);
}

test('messages that arrive in part are bounded all together', async () => {
  const first = send(700_000, 0);
  // Flow control would let later calls overtake bytes that are still queued.
  await new Promise((resolve) => first.write(Buffer.alloc(600_000), resolve));
  // A completed call shows that the data sent before it has arrived.
  const small = send(10, 10);
  small.end();
  expect(await statusOf(small)).toBe(status.OK);
  expect(await statusOf(send(700_000, 600_000))).toBe(status.RESOURCE_EXHAUSTED);
  first.end(Buffer.alloc(100_000));
  expect(await statusOf(first)).toBe(status.OK);
  const next = send(600_000, 600_000);
  next.end();
  expect(await statusOf(next)).toBe(status.OK);
});

test('a large message is admitted by its announced length, together with those that are still arriving', async () => {
  // This leaves less than 5 MiB for requests.
  onTestFinished(MEMORY_GUARD.attach(new FakeMemory(264 * 2 ** 20)));
  const first = send(1_500_000, 0);
  expect(await statusOf(send(10, 10).end())).toBe(status.OK);
  expect(await statusOf(send(3_000_000, 0))).toBe(status.RESOURCE_EXHAUSTED);
  expect(await statusOf(send(900_000, 900_000).end())).toBe(status.OK);
  first.close(constants.NGHTTP2_CANCEL);
  await expect.poll(() => calls.hasPendingCalls).toBe(false);
  const { rejectionCount } = MEMORY_GUARD;
  send(3_000_000, 0).on('error', () => {});
  expect(await statusOf(send(10, 10).end())).toBe(status.OK);
  expect(MEMORY_GUARD.rejectionCount).toBe(rejectionCount);
});

test('clients may send far ahead', async () => {
  const call = send(1, 1);
  call.end();
  await statusOf(call);
  while (session.remoteSettings.initialWindowSize !== 1024 * 1024) await once(session, 'remoteSettings');
});

test('when clients are sent away, calls that were taken are answered, and later ones are refused before they start', async () => {
  const taken = send(10, 5);
  expect(await statusOf(send(1, 1).end())).toBe(status.OK);
  // This call is sent before the client has read the GOAWAY.
  const late = send(1, 1).end();
  expect(calls.sendGoAway()).toBe(true);
  await expect(statusOf(late)).rejects.toThrow();
  expect(late.rstCode).toBe(constants.NGHTTP2_REFUSED_STREAM);
  expect(calls.hasPendingCalls).toBe(true);
  expect(await statusOf(taken.end(Buffer.alloc(5)))).toBe(status.OK);
  await expect.poll(() => calls.hasPendingCalls).toBe(false);
  expect(carriedOut).toBe(2);
});
