/** Clients that stop reading or sending, on real sockets of each protocol. The test decides when memory is short. */
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { createConnection, type Socket } from 'node:net';
import { Writable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { sendWhenItFits } from '../../src/api/grpc/replies.js';
import { startHttpServer } from '../../src/api/http/index.js';
import { deferValue, encodeJsonParts, JSON_STEP_BYTES } from '../../src/api/http/json-stream.js';
import { ClientInput } from '../../src/api/resp/wire/client-input.js';
import { ClientOutput } from '../../src/api/resp/wire/client-output.js';
import { ReplyWriter } from '../../src/api/resp/wire/writer.js';
import { LIMITS } from '../../src/base/limits.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import { MEMORY_GUARD, rejectInput } from '../../src/base/memory/guard.js';
import { ConnectionAccount, StreamAccount } from '../../src/base/memory/stream-accounts.js';
import { ID_BYTES, toChunksId } from '../../src/keyspace/element-keys.js';
import { admitReply } from '../../src/keyspace/reply-admission.js';
import { encodeChunksMetadata } from '../../src/types/collections/stored-value.js';
import { FakeStore } from '../support/fake-store.js';
import { FakeMemory } from '../support/fakes/fake-memory.js';
import { encodeCommand, RespError, type RespSocket, textOf } from '../support/resp-socket.js';
import { startGrpcServer } from './grpc/grpc-fixture.js';
import { openServer } from './resp/test-server.js';

const MIB = 2 ** 20;
/** The buffers of the kernel cannot hold this. */
const LARGE = Buffer.alloc(16 * MIB, 'v');
const POLLING = { timeout: 120_000, interval: 10 };
const { holders } = MEMORY_GUARD;

function attachMemory(): FakeMemory {
  const memory = new FakeMemory();
  onTestFinished(MEMORY_GUARD.attach(memory));
  return memory;
}

/** Sends the parts on a connection that never reads. */
function sendAndStall(address: string, ...parts: (string | Buffer)[]): Socket {
  const socket = createConnection(Number(address.split(':')[1]), '127.0.0.1').on('error', () => {});
  onTestFinished(() => void socket.destroy());
  for (const part of parts) socket.write(part);
  return socket.pause();
}

const countHeldBytes = (): number => holders.sum(({ heldBytes }) => heldBytes);

/** Waits until a client holds much memory, and then keeps memory short until a client is evicted. Returns the fields of the log line. */
async function evict(memory: FakeMemory, minHeldBytes = 4 * MIB, isDue = () => true): Promise<unknown> {
  const warn = vi.fn();
  holders.logger = { ...SILENT_LOGGER, warn };
  onTestFinished(() => void Object.assign(holders, { logger: SILENT_LOGGER }));
  await expect.poll(countHeldBytes, POLLING).toBeGreaterThan(minHeldBytes);
  memory.liveBytes = 280 * MIB;
  await vi.waitUntil(() => {
    if (!isDue()) return false;
    memory.nowMs += 250;
    MEMORY_GUARD.refresh();
    return warn.mock.calls.length > 0;
  }, POLLING);
  memory.liveBytes = 0;
  MEMORY_GUARD.refresh();
  return warn.mock.calls[0]![0];
}

describe('a stalled client is disconnected when memory is short', () => {
  async function prepare() {
    const memory = attachMemory();
    const server = await openServer();
    const healthy = await server.connect();
    await healthy.command('SET', 'k', LARGE);
    const expectEviction = async (fields: object): Promise<void> => {
      expect(await evict(memory)).toMatchObject({ ...fields, client: expect.stringMatching(/^127/) });
      await expect.poll(countHeldBytes, POLLING).toBe(0);
      expect(await healthy.command('PING')).toBe('PONG');
    };
    return { ...server, healthy, expectEviction };
  }

  test.each([
    ['a reply', 'omem', ['GET k\r\n']],
    ['a request', 'qbuf', [`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$${LARGE.length + 1}\r\n`, LARGE]],
    ['a transaction', 'multi-mem', ['MULTI\r\n', encodeCommand('SET', 'k', LARGE)]],
  ])('in %s of Redis, which CLIENT LIST shows as %s', async (_, field, parts) => {
    const { address, healthy, expectEviction } = await prepare();
    sendAndStall(address, 'CLIENT SETNAME culprit\r\n', ...parts);
    await expect
      .poll(async () => textOf(await healthy.command('CLIENT', 'LIST')), POLLING)
      .toMatch(new RegExp(`name=culprit.* ${field}=\\d{7}.* tot-mem=\\d{7}`));
    await expectEviction({ server: 'resp', clientName: 'culprit' });
  });

  test.each([['SUBSCRIBE', 'news'], ['MONITOR']])('after %s', async (...argv) => {
    const { connect, healthy, expectEviction } = await prepare();
    const stalled = await connect();
    await stalled.command(...argv);
    stalled.socket.pause();
    for (let count = 0; count < 80; count++)
      await healthy.command('PUBLISH', 'news', LARGE.subarray(0, 200_000));
    await expectEviction({ server: 'resp' });
  });

  const batch = '[{"op":"get","key":"k"}]';
  test.each([
    ['a value', 'GET /v1/kv/default/k', 0, ''],
    ['JSON', 'POST /v1/kv/default', batch.length, batch],
    ['a body', 'PUT /v1/kv/default/k', LARGE.length + 1, LARGE],
  ])('in %s of HTTP', async (_, line, length, body) => {
    const { node, expectEviction } = await prepare();
    const http = await startHttpServer({ node, address: '127.0.0.1:0' });
    onTestFinished(() => http.close());
    const headers = `host: 127.0.0.1\r\ncontent-type: application/json\r\ncontent-length: ${length}`;
    sendAndStall(http.address, `${line} HTTP/1.1\r\n${headers}\r\n\r\n`, body);
    await expectEviction({ server: 'http' });
  });

  test.each([
    ['a reply', 'Get', '000000000312016b'],
    ['a session', 'Session', '000000000722050a0312016b'],
    ['a request', 'Insert', '0001000000'],
  ])('in %s of gRPC', async (_, method, message) => {
    const { node, expectEviction } = await prepare();
    const grpc = await startGrpcServer(() => node);
    onTestFinished(() => grpc.close());
    const session = connectHttp2(`http://${grpc.address}`).on('error', () => {});
    onTestFinished(() => session.destroy());
    const headers = {
      ':method': 'POST',
      ':path': `/quoin.v1.KV/${method}`,
      'content-type': 'application/grpc',
    };
    const stall = () => {
      const stream = session.request(headers).on('error', () => {});
      stream.write(Buffer.from(message, 'hex'));
      return method === 'Get' ? stream.end() : stream;
    };
    const cancelled = stall();
    await expect.poll(countHeldBytes, POLLING).toBeGreaterThan(MIB);
    cancelled.destroy(new Error('cancelled'));
    await expect.poll(countHeldBytes, POLLING).toBe(0);
    stall();
    await expectEviction({ server: 'grpc' });
  });
});

test('stalled gRPC watchers leave memory to requests, also while they replace evicted ones', () => {
  const memory = attachMemory();
  const calls = Array.from({ length: 60 }, () => {
    const call = new Writable({
      write: () => {
        memory.liveBytes += LARGE.length;
      },
    });
    new ConnectionAccount('grpc', call).addStream(call);
    onTestFinished(async () => {
      if (!call.closed) await once(call.destroy(), 'close');
      Object.assign(call, { cancelled: true }).emit('cancelled');
    });
    return call;
  });
  const send = (call: Writable): void => void sendWhenItFits(call as never, LARGE, LARGE.length);
  calls.slice(0, 30).forEach(send);
  expect(MEMORY_GUARD.admits({ bufferBytes: 2 * LARGE.length })).toBe(true);
  for (let sample = 0; sample < 4; sample++) {
    memory.nowMs += 250;
    MEMORY_GUARD.refresh();
  }
  calls.slice(30).forEach(send);
  expect(calls.some(({ destroyed }) => destroyed)).toBe(true);
  expect(MEMORY_GUARD.admits({ bufferBytes: 2 * LARGE.length })).toBe(true);
  expect(memory.collections).toBeLessThan(6);
});

test("a watcher's snapshot takes all memory that no client holds, except the reserve", () => {
  const memory = attachMemory();
  const store = new FakeStore();
  const id = toChunksId(Buffer.alloc(ID_BYTES));
  const metadata = encodeChunksMetadata({ id, length: 8 * MIB, chunkBytes: LIMITS.valueChunkBytes });
  const keyspace = store.keyspace();
  keyspace.prepare(++store.version, 0, 0, false);
  keyspace.putStored(Buffer.from('k'), metadata, 0);
  const counts = [240, 280].map((usedMib) => {
    memory.liveBytes = usedMib * MIB;
    return store.presentRecords(0).length;
  });
  expect(counts).toEqual([1, 0]);
});

test('a burst of messages does not pile up for a subscriber that reads', async () => {
  const { node, connect } = await openServer();
  const subscriber = await connect();
  await subscriber.command('SUBSCRIBE', 'n');
  const texts = Array.from({ length: 1000 }, (_, at) => String(at));
  for (const text of texts)
    node.data.channels.subscriptions.deliver({
      channel: Buffer.from('n'),
      payload: Buffer.from(text),
      isSharded: false,
    });
  expect(countHeldBytes()).toBeLessThan(100_000);
  expect(await subscriber.replies(texts.length)).toEqual(texts.map((text) => ['message', 'n', text]));
});

test('a gRPC client that reads many replies side by side makes progress', async () => {
  const { node, connect } = await openServer();
  await (await connect()).command('SET', 'k', LARGE.subarray(0, MIB));
  const grpc = await startGrpcServer(() => node);
  onTestFinished(() => grpc.close());
  const session = connectHttp2(`http://${grpc.address}`, { settings: { initialWindowSize: 0 } });
  onTestFinished(() => session.on('error', () => {}).destroy());
  const headers = { ':method': 'POST', ':path': '/quoin.v1.KV/Get', 'content-type': 'application/grpc' };
  const streams = Array.from({ length: 16 }, () => session.request(headers).on('error', () => {}));
  for (const stream of streams) stream.end(Buffer.from('000000000312016b', 'hex'));
  await expect.poll(countHeldBytes, POLLING).toBeGreaterThan(16 * MIB);
  const sumProgress = (): number => holders.sum(({ progress }) => progress ?? 0);
  const before = sumProgress();
  session.settings({ initialWindowSize: 3000 });
  await vi.waitUntil(() => streams.every(({ readableLength }) => readableLength >= 3000), POLLING);
  expect(sumProgress()).not.toBe(before);
});

describe('a pipeline', () => {
  const PAIRS = 1500;
  const padding = 'p'.repeat(20_000);

  async function begin(limits: Parameters<typeof changeLimits>[0] = {}) {
    onTestFinished(changeLimits({ maxConnectionOutputBytes: MIB, ...limits }));
    const { connect } = await openServer();
    const [client, other] = [await connect(), await connect()];
    const pair = Buffer.concat([encodeCommand('INCR', 'n'), encodeCommand('ECHO', padding)]);
    client.socket.pause();
    const sent = new Promise((resolve) =>
      client.socket.write(Buffer.alloc(PAIRS * pair.length, pair), resolve),
    );
    return { client, other, sent };
  }

  /** Reads all replies, checks those before the first error, and returns the rest. */
  async function readErrors(client: RespSocket, other: RespSocket): Promise<Set<unknown>> {
    client.socket.resume();
    const replies = await client.replies(2 * PAIRS);
    const ran = replies.filter((reply) => !(reply instanceof RespError)).length;
    expect(replies.slice(0, ran).every((reply, at) => reply === (at % 2 === 0 ? at / 2 + 1 : padding))).toBe(
      true,
    );
    expect(await other.command('GET', 'n')).toBe(String(Math.ceil(ran / 2)));
    return new Set(replies.slice(ran).map((error) => (error as RespError).message));
  }

  test('completes when its client sends all of it, and ends its side, before it reads', async () => {
    const { client, other, sent } = await begin();
    await sent;
    client.socket.end();
    expect(await readErrors(client, other)).toEqual(new Set());
    await client.untilClosed();
  });

  test('beyond the limit completes if its client begins to read', async () => {
    const { client, other } = await begin({ maxReadAheadBytes: MIB });
    await delay(200);
    expect(await readErrors(client, other)).toEqual(new Set());
  });

  test('beyond the limit otherwise gets the reason for each command that has not run', async () => {
    const { client, other, sent } = await begin({ maxReadAheadBytes: 3 * MIB, pipelineDeadlockMs: 100 });
    await sent;
    expect([...(await readErrors(client, other))]).toEqual([
      expect.stringMatching(/^ERR the pipeline is too long/),
    ]);
    await client.untilClosed();
  });

  test('also gets the reason when the node needs its memory', async () => {
    const memory = attachMemory();
    const { client, other, sent } = await begin();
    await sent;
    await evict(memory, 8 * MIB);
    expect([...(await readErrors(client, other))]).toEqual([
      expect.stringMatching(/^OVERLOADED .* this pipeline/),
    ]);
  });

  describe('that is evicted with less input than output, while its client cannot send the rest,', () => {
    async function evictSender() {
      const memory = attachMemory();
      const readsAhead = vi.spyOn(ClientInput.prototype, 'readsAhead');
      onTestFinished(() => readsAhead.mockRestore());
      const pipeline = await begin({
        maxReadAheadBytes: MIB,
        maxConnectionOutputBytes: 10 * MIB,
        pipelineDeadlockMs: 2 * POLLING.timeout,
      });
      const inputs = readsAhead.mock.contexts as ClientInput[];
      await evict(memory, 8 * MIB, () => inputs.some(({ isDeadlocked }) => isDeadlocked));
      await pipeline.sent;
      return { ...pipeline, memory };
    }

    test('gets the reason', async () => {
      const { client, other } = await evictSender();
      expect([...(await readErrors(client, other))]).toEqual([expect.stringMatching(/was not run/)]);
    });

    test('is closed if its client never reads', async () => {
      await evict((await evictSender()).memory);
      await expect.poll(countHeldBytes, POLLING).toBe(0);
    });
  });
});

test('a stream passes on long writes in steps, since TLS copies each write whole', async () => {
  const steps: Buffer[] = [];
  const stream = new Writable({
    write: (chunk, _encoding, done) => setImmediate(() => done(void steps.push(chunk))),
  });
  const account = new StreamAccount(stream);
  const writes = [MIB, 3, MIB, 5].map((size, at) => Buffer.alloc(size, at));
  for (const chunk of writes) stream.write(chunk);
  expect(account.heldBytes).toBe(2 * MIB + 8);
  await once(stream.end(), 'finish');
  expect(Buffer.concat(steps).equals(Buffer.concat(writes))).toBe(true);
  expect(Math.max(...steps.map(({ length }) => length))).toBe(LIMITS.socketStepBytes);
});

test('a Redis connection writes long replies in steps, and counts the encrypted copy', () => {
  const socket = Object.assign(new Writable({ write: () => {} }), { encrypted: true });
  const [output, writer] = [new ClientOutput(socket as Writable as Socket), new ReplyWriter()];
  for (const reply of [LARGE, 1]) {
    writer.write(reply, 2);
    output.send(writer);
  }
  expect(output.unsentBytes).toBeGreaterThan(LARGE.length);
  expect(output.encryptedBytes).toBe(LIMITS.socketStepBytes);
});

test('long values become JSON in steps, also where a step divides a character', () => {
  const [text, binary] = ['\ufeff"é😀\n'.repeat(40_000), Buffer.alloc(400_001, 0xff)];
  const parts = [
    ...encodeJsonParts({ a: undefined, b: [1, deferValue(Buffer.from(text))], c: deferValue(binary) }),
  ];
  expect(parts.join('') === JSON.stringify({ b: [1, text], c: { base64: binary.toString('base64') } })).toBe(
    true,
  );
  expect(Math.max(...parts.map(({ length }) => length))).toBeLessThan(2 * JSON_STEP_BYTES);
});

test('a reply or request that can never fit gets REQUEST_TOO_LARGE instead of OVERLOADED', () => {
  attachMemory().liveBytes = 400 * MIB;
  const codes = [{ code: 'OVERLOADED' }, { code: 'REQUEST_TOO_LARGE' }];
  expect([1, 20].map((count) => admitReply(Array<Buffer>(count).fill(LARGE), false))).toMatchObject(codes);
  expect([128, 250].map((sizeMib) => rejectInput(sizeMib * MIB))).toMatchObject(codes);
});
