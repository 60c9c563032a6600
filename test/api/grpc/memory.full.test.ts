/** gRPC on a node with little free memory: the copies that the protocol makes are admitted before they are made. */
import { Writable } from 'node:stream';
import type { ClientDuplexStream, ClientReadableStream } from '@grpc/grpc-js';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { sendWhenItFits } from '../../../src/api/grpc/replies.js';
import { MEMORY_GUARD } from '../../../src/base/memory/guard.js';
import { until } from '../../env/until.js';
import { FakeMemory } from '../../support/fakes/fake-memory.js';
import { FakeNode } from '../../support/fakes/fake-node.js';
import {
  call,
  clientOf,
  failureOf,
  type GrpcServer,
  type StockClient,
  startGrpcServer,
} from './grpc-fixture.js';

const MIB = 2 ** 20;
/** With this much in use, a node of 512 MiB has less than 5 MiB left for requests. */
const NEARLY_FULL_BYTES = 264 * MIB;
const key = Buffer.from('k');
const value = Buffer.alloc(2 * MIB);
const gets = Array<object>(4).fill({ get: { key } });

let memory: FakeMemory;
let detach: () => void;
let server: GrpcServer;
let kv: StockClient;

beforeEach(async () => {
  const node = new FakeNode();
  memory = new FakeMemory(NEARLY_FULL_BYTES);
  detach = MEMORY_GUARD.attach(memory);
  server = await startGrpcServer(() => node, {});
  kv = clientOf('quoin.v1.KV', server.address);
  await call(kv, 'Insert', { key, value });
});

afterEach(async () => {
  vi.restoreAllMocks();
  detach();
  kv.close();
  await server.close();
});

test('a batch that names one value many times needs memory for each copy', async () => {
  expect(await failureOf(call(kv, 'Batch', { operations: gets }))).toMatchObject({ code: 'OVERLOADED' });
  const operations = [{ insert: { key, value } }, ...gets];
  expect(await failureOf(call(kv, 'Batch', { operations }))).toMatchObject({ code: 'ANSWER_TOO_LARGE' });
});

test('so does a session, whose writes keep their results', async () => {
  const stream = (kv.Session as () => ClientDuplexStream<object, object>).call(kv);
  stream.end({ operations: [...gets, { delete: { key } }] });
  const failure = { error: { code: 'OVERLOADED' } };
  expect(await stream.toArray()).toMatchObject([{ results: [...gets.map(() => failure), { delete: {} }] }]);
});

test('a value is not encoded unless its copy fits', async () => {
  memory.liveBytes += 4 * MIB;
  expect(await failureOf(call(kv, 'Get', { key }))).toMatchObject({ code: 'OVERLOADED' });
});

test('a batch that is too large for the budget is rejected', async () => {
  vi.spyOn(MEMORY_GUARD, 'maxWriteBytes', 'get').mockReturnValue(MIB);
  const failure = await failureOf(call(kv, 'Batch', { operations: [{ insert: { key, value } }] }));
  expect(failure).toMatchObject({ code: 'REQUEST_TOO_LARGE' });
});

test.each([
  ['deflate', 1],
  ['gzip', 2],
])('a message in %s is admitted by its size after decompression', async (_, algorithm) => {
  kv.close();
  kv = clientOf('quoin.v1.KV', server.address, undefined, {
    'grpc.default_compression_algorithm': algorithm,
  });
  const large = Buffer.alloc(8 * MIB, 'abc');
  expect(await failureOf(call(kv, 'Insert', { key, value: large }))).toMatchObject({ code: 'OVERLOADED' });
  memory.liveBytes = 0;
  await call(kv, 'Insert', { key, value: large });
  expect((await call<{ value: Buffer }>(kv, 'Get', { key })).value.equals(large)).toBe(true);
});

test('a stream queues no page behind another', async () => {
  memory.liveBytes = 0;
  for (let n = 0; n < 2500; n += 500) {
    const keys = Array.from({ length: 500 }, (_, at) => Buffer.from(`{k}${n + at}`));
    await call(kv, 'Batch', { operations: keys.map((each) => ({ insert: { key: each } })) });
  }
  const queueLengths: number[] = [];
  const write = Reflect.get(Writable.prototype, 'write');
  vi.spyOn(Writable.prototype, 'write').mockImplementation(function (this: Writable, ...args) {
    if (this.writableObjectMode) queueLengths.push(this.writableLength);
    return write.apply(this, args);
  });
  await (kv.Scan as (request: object) => ClientReadableStream<object>).call(kv, {}).toArray();
  expect(queueLengths.length).toBeGreaterThan(2);
  expect(new Set(queueLengths)).toEqual(new Set([0]));
});

test('a change for a watcher waits until its copy fits', async () => {
  const write = vi.fn((_reply: object, _encoding: string, done: () => void) => done());
  const stream = Object.assign(new Writable({ objectMode: true, write }), { cancelled: false });
  const { rejectionCount } = MEMORY_GUARD;
  const sent = sendWhenItFits(stream as never, {}, 8 * MIB);
  await until(() => MEMORY_GUARD.rejectionCount > rejectionCount + 1);
  expect(write).not.toHaveBeenCalled();
  memory.liveBytes = 0;
  await sent;
  expect(write).toHaveBeenCalledOnce();
});
