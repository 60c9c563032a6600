import { once } from 'node:events';
import { connect } from 'node:http2';
import { setTimeout as delay } from 'node:timers/promises';
import {
  type ClientDuplexStream,
  type ClientReadableStream,
  loadPackageDefinition,
  type ServiceError,
  status,
} from '@grpc/grpc-js';
import { loadFileDescriptorSetFromBuffer } from '@grpc/proto-loader';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import { LIMITS } from '../../../src/base/limits.js';
import { until } from '../../env/until.js';
import { FakeStore } from '../../support/fake-store.js';
import { describeNode, FakeNode } from '../../support/fakes/fake-node.js';
import {
  call,
  clientOf,
  failureOf,
  type GrpcServer,
  type StockClient,
  startGrpcServer,
} from './grpc-fixture.js';

interface SessionReply {
  readonly firstSequence: number;
  readonly results: readonly Readonly<Record<string, unknown>>[];
}

interface ReflectionResponse {
  readonly listServicesResponse?: { readonly service: readonly { readonly name: string }[] };
  readonly fileDescriptorResponse?: { readonly fileDescriptorProto: readonly Buffer[] };
  readonly errorResponse?: object;
}

/** Above the library's default limit. */
const MAX_VALUE_BYTES = 6_000_000;

let node: FakeNode;
let isRecovering: boolean;
let server: GrpcServer;
let kv: StockClient;

beforeEach(async () => {
  node = new FakeNode({ store: new FakeStore({ keys: 'spread' }) });
  isRecovering = false;
  server = await startGrpcServer(() => (isRecovering ? undefined : node), {
    maxKeyBytes: 1000,
    maxValueBytes: MAX_VALUE_BYTES,
  });
  kv = clientOf('quoin.v1.KV', server.address);
});

afterEach(async () => {
  kv.close();
  await server.close();
});

const bytes = (text: string): Buffer => Buffer.from(text);
const insert = (key: string, value: string, more: object = {}) => ({
  key: bytes(key),
  value: bytes(value),
  ...more,
});

describe('KV', () => {
  test('reads what it has written, with its version, until it is deleted', async () => {
    const { version } = await call(kv, 'Insert', insert('colour', 'blue'));
    expect(await call(kv, 'Get', { key: bytes('colour') })).toEqual({ value: bytes('blue'), version });
    expect(await call(kv, 'Delete', { key: bytes('colour') })).toEqual({});
    for (const method of ['Get', 'Delete'])
      expect(await failureOf(call(kv, method, { key: bytes('colour') }))).toMatchObject({
        status: status.NOT_FOUND,
        code: 'NOT_FOUND',
      });
  });

  test("Insert uses the bucket's TTL unless the call gives another one or 0", async () => {
    node.store.create({ name: 'short', replication: 'raft', engine: 'memory', ttlMs: 60_000 });
    const expiryOf = async (more: object): Promise<unknown> => {
      await call(kv, 'Insert', { bucket: 'short', key: bytes('k'), ...more });
      const reply = await call(kv, 'Get', { bucket: 'short', key: bytes('k') });
      return reply.expiresAtMs;
    };
    node.store.nowMs = () => 1_000_000;
    expect(await expiryOf({})).toBe(1_060_000);
    expect(await expiryOf({ ttlMs: 5 })).toBe(1_000_005);
    expect(await expiryOf({ ttlMs: 0 })).toBeUndefined();
  });

  test('compares and sets', async () => {
    const { version } = await call<{ version: number }>(kv, 'Insert', insert('k', '1', { ifAbsent: true }));
    for (const condition of [{ ifAbsent: true }, { ifVersion: version + 1 }])
      expect(await failureOf(call(kv, 'Insert', insert('k', '2', condition)))).toMatchObject({
        status: status.ABORTED,
        code: 'CONDITION_FAILED',
      });
    await call(kv, 'Insert', insert('k', '2', { ifVersion: version }));
    expect(await failureOf(call(kv, 'Delete', { key: bytes('k'), ifVersion: version }))).toMatchObject({
      status: status.ABORTED,
    });
  });

  test('a batch is carried out as a whole or not at all', async () => {
    const operations = [
      { insert: insert('{a}1', 'x') },
      { get: { key: bytes('{a}1') } },
      { get: { key: bytes('{a}2') } },
    ];
    const { results } = await call<SessionReply>(kv, 'Batch', { operations });
    expect(results).toEqual([
      { insert: { version: expect.any(Number) } },
      { get: { value: bytes('x'), version: expect.any(Number) } },
      { error: expect.objectContaining({ status: status.NOT_FOUND, code: 'NOT_FOUND' }) },
    ]);
    const refused = [{ insert: insert('{a}3', 'y') }, { insert: insert('{a}1', 'z', { ifAbsent: true }) }];
    expect(await failureOf(call(kv, 'Batch', { operations: refused }))).toMatchObject({
      status: status.ABORTED,
    });
    expect(await failureOf(call(kv, 'Get', { key: bytes('{a}3') }))).toMatchObject({ code: 'NOT_FOUND' });
    const strays = [{ get: { key: bytes('a') } }, { get: { key: bytes('b') } }];
    expect(await failureOf(call(kv, 'Batch', { operations: strays }))).toMatchObject({ code: 'CROSS_SLOT' });
  });

  test('lists keys, and goes on behind a cursor', async () => {
    const names = Array.from({ length: 2500 }, (_, number) => `p${number}`);
    const session = (kv.Session as () => ClientDuplexStream<object, SessionReply>).call(kv);
    session.end({ operations: names.map((name) => ({ insert: insert(name, 'v') })) });
    for await (const { results } of session as AsyncIterable<SessionReply>)
      expect(results).toHaveLength(names.length);
    const scan = async (request: object): Promise<{ keys: string[]; cursors: string[] }> => {
      const stream = (kv.Scan as (request: object) => ClientReadableStream<unknown>).call(kv, request);
      const keys: string[] = [];
      const cursors: string[] = [];
      for await (const { keys: page = [], cursor = '' } of stream as AsyncIterable<{
        keys?: readonly Buffer[];
        cursor?: string;
      }>) {
        keys.push(...page.map(String));
        cursors.push(cursor);
      }
      return { keys, cursors };
    };
    const all = await scan({ prefix: bytes('p') });
    expect(all.keys.sort()).toEqual(names.sort());
    expect(all.cursors.length).toBeGreaterThan(2);
    expect(all.cursors.at(-1)).toBe('');
    const rest = await scan({ prefix: bytes('p'), cursor: all.cursors[0] });
    expect(rest.cursors).toEqual(all.cursors.slice(1));
  });

  test('streams entries in the order of their keys', async () => {
    const names = Array.from({ length: 1200 }, (_, number) => `p${number}`).sort();
    await Promise.all([...names, 'other'].map((name) => call(kv, 'Insert', insert(name, `of ${name}`))));
    const read = async (request: object): Promise<{ key: string; value: string | undefined }[]> => {
      const stream = (kv.Range as (request: object) => ClientReadableStream<unknown>).call(kv, request);
      const found: { key: string; value: string | undefined }[] = [];
      for await (const { entries } of stream as AsyncIterable<{
        entries: readonly { readonly key: Buffer; readonly value?: Buffer; readonly version: number }[];
      }>)
        for (const { key, value, version } of entries) {
          expect(Number(version)).toBeGreaterThan(0);
          found.push({ key: key.toString(), value: value?.toString() });
        }
      return found;
    };
    expect(await read({ prefix: bytes('p') })).toEqual(names.map((key) => ({ key, value: `of ${key}` })));
    const last = await read({ from: bytes('p'), reverse: true, limit: 1100, keysOnly: true });
    expect(last.map(({ key }) => key)).toEqual(names.toReversed().slice(0, 1100));
    expect(last[0]?.value ?? '').toBe('');
    expect(await read({ from: bytes('a'), to: bytes('p') })).toEqual([{ key: 'other', value: 'of other' }]);
  });

  test('lists keys of any size in messages that clients take by default', async () => {
    const names = Array.from({ length: 150 }, (_, number) => `${number}:`.padEnd(LIMITS.maxKeyBytes, 'k'));
    const unlimited = await startGrpcServer(() => node);
    const options = { 'grpc.max_receive_message_length': 4 * 2 ** 20 };
    const client = clientOf('quoin.v1.KV', unlimited.address, undefined, options);
    await Promise.all(names.map((name) => call(client, 'Insert', insert(name, 'v'))));
    const stream = (client.Scan as (request: object) => ClientReadableStream<unknown>).call(client, {});
    const found = new Set<string>();
    for await (const { keys = [] } of stream as AsyncIterable<{ keys?: readonly Buffer[] }>)
      for (const key of keys) found.add(String(key));
    client.close();
    await unlimited.close();
    expect(names.filter((name) => !found.has(name))).toEqual([]);
  });

  test('takes values as large as the limits allow, and refuses larger ones with a remedy', async () => {
    const value = Buffer.alloc(MAX_VALUE_BYTES, 7);
    await call(kv, 'Insert', { key: bytes('large'), value });
    const reply = await call<{ value: Buffer }>(kv, 'Get', { key: bytes('large') });
    expect(reply.value.equals(value)).toBe(true);
    const rejection = await failureOf(
      call(kv, 'Insert', { key: bytes('large'), value: Buffer.alloc(MAX_VALUE_BYTES + 1) }),
    );
    expect(rejection).toMatchObject({ status: status.INVALID_ARGUMENT, code: 'VALUE_TOO_LARGE' });
    expect(String(rejection.metadata.get('grpc-status-details-bin')[0])).toContain('limits.maxValueBytes');
  });

  test.each([
    ['an unknown bucket', 'Get', { key: bytes('k'), bucket: 'nowhere' }, status.NOT_FOUND, 'UNKNOWN_BUCKET'],
    ['a long key', 'Get', { key: Buffer.alloc(1001) }, status.INVALID_ARGUMENT, 'KEY_TOO_LARGE'],
    ['r in a raft bucket', 'Get', { key: bytes('k'), r: 1 }, status.INVALID_ARGUMENT, 'WRONG_ARGUMENTS'],
    [
      'a consistency of 9',
      'Get',
      { key: bytes('k'), consistency: 9 },
      status.INVALID_ARGUMENT,
      'WRONG_ARGUMENTS',
    ],
    ['version 0', 'Insert', { key: bytes('k'), ifVersion: 0 }, status.INVALID_ARGUMENT, 'WRONG_ARGUMENTS'],
    [
      'version 2^60',
      'Insert',
      { key: bytes('k'), ifVersion: 2 ** 60 },
      status.INVALID_ARGUMENT,
      'WRONG_ARGUMENTS',
    ],
    [
      'its own version',
      'Insert',
      { key: bytes('k'), newVersion: 5 },
      status.INVALID_ARGUMENT,
      'WRONG_ARGUMENTS',
    ],
    ['an empty operation', 'Batch', { operations: [{}] }, status.INVALID_ARGUMENT, 'WRONG_ARGUMENTS'],
  ])('refuses %s', async (_, method, request, expected, code) => {
    expect(await failureOf(call(kv, method, request))).toMatchObject({ status: expected, code });
  });

  test('a call ends at its deadline, and the node goes on', async () => {
    node.holding = true;
    const late = failureOf(call(kv, 'Get', { key: bytes('k') }, { deadline: Date.now() + 300 }));
    expect(await late).toMatchObject({ status: status.DEADLINE_EXCEEDED });
    node.holding = false;
    node.release();
    await call(kv, 'Insert', insert('k', 'v'));
  });

  test('a client beyond limits.maxConnections is turned away until another one goes', async () => {
    const small = await startGrpcServer(() => node, { maxConnections: 1 });
    // Clients of one address share a connection unless their options differ.
    const [first, second] = [1, 2].map((number) =>
      clientOf('quoin.v1.KV', small.address, undefined, { 'grpc.primary_user_agent': `client-${number}` }),
    ) as [StockClient, StockClient];
    await call(first, 'Insert', insert('k', 'v'));
    expect(await failureOf(call(second, 'Get', { key: bytes('k') }))).toMatchObject({
      status: status.UNAVAILABLE,
    });
    first.close();
    const deadline = Date.now() + 120_000;
    await call(second, 'Get', { key: bytes('k') }, { deadline, waitForReady: true });
    second.close();
    await small.close();
  });

  test('ends connections without a call for as long as the limits say', async () => {
    const strict = await startGrpcServer(() => node, { idleTimeoutMs: 50 });
    const session = connect(`http://${strict.address}`);
    await once(session, 'close');
    await strict.close();
  });

  test('says that the node is starting, so that clients try another one', async () => {
    isRecovering = true;
    expect(await failureOf(call(kv, 'Get', { key: bytes('k') }))).toMatchObject({
      status: status.UNAVAILABLE,
      code: 'STARTING',
    });
  });
});

describe('a session', () => {
  let stream: ClientDuplexStream<object, SessionReply>;
  let replies: SessionReply[];
  let ending: Promise<ServiceError | undefined>;

  function open(): void {
    stream = (kv.Session as () => ClientDuplexStream<object, SessionReply>).call(kv);
    replies = [];
    stream.on('data', (reply: SessionReply) => replies.push(reply));
    ending = new Promise((resolve) => {
      stream.on('error', (error: ServiceError) => resolve(error));
      stream.on('end', () => resolve(undefined));
    });
  }

  beforeEach(open);
  afterEach(() => stream.cancel());

  test('answers requests in their order, each when all its operations are done', async () => {
    node.holding = true;
    stream.write({ operations: [{ insert: insert('a', '1') }, { get: { key: bytes('a') } }] });
    stream.write({ operations: [{ get: { key: bytes('missing') } }, {}] });
    await until(() => node.held.length === 3);
    node.release((held) => [...held].reverse());
    await until(() => replies.length === 2);
    expect(replies).toEqual([
      {
        firstSequence: 1,
        results: [
          { insert: { version: expect.any(Number) } },
          { get: { value: bytes('1'), version: expect.any(Number) } },
        ],
      },
      {
        firstSequence: 3,
        results: [
          { error: expect.objectContaining({ code: 'NOT_FOUND' }) },
          { error: expect.objectContaining({ code: 'WRONG_ARGUMENTS' }) },
        ],
      },
    ]);
    stream.end();
    expect(await ending).toBeUndefined();
  });

  test('stamps the writes of a named session, so that repeats are recognized', async () => {
    node.recording = true;
    const session = '00000000000000AB';
    stream.write({
      session,
      firstSequence: 1,
      operations: [{ insert: insert('a', '1') }, { delete: { key: bytes('a') } }],
    });
    stream.write({
      answeredBelow: 3,
      operations: [{ get: { key: bytes('a') } }, { insert: insert('a', '2') }],
    });
    stream.write({ firstSequence: 2, answeredBelow: 1, operations: [{ delete: { key: bytes('a') } }] });
    await until(() => replies.length === 3);
    const stamp = (sequence: number, acknowledgedBelow: number) =>
      expect.objectContaining({ session: '00000000000000ab', sequence, acknowledgedBelow });
    expect(node.requests.map((request) => request.session)).toEqual([
      stamp(1, 0),
      stamp(2, 0),
      undefined,
      stamp(4, 3),
      stamp(2, 2),
    ]);
  });

  test('that is named but gives no first sequence number ends with INVALID_ARGUMENT', async () => {
    stream.write({ session: '00000000000000ab', operations: [{ insert: insert('a', '1') }] });
    expect(await ending).toMatchObject({ code: status.INVALID_ARGUMENT });
    expect(node.store.version).toBe(0);
  });

  test('a write waits for the read before it, and the read behind it takes effect after it', async () => {
    node.recording = true;
    node.holding = true;
    stream.write({
      operations: [{ get: { key: bytes('a') } }, { insert: insert('a', '1') }, { get: { key: bytes('a') } }],
    });
    await until(() => node.held.length > 0);
    expect(node.held).toHaveLength(1);
    node.release();
    await until(() => node.held.length === 2);
    expect(node.requests.map(({ ordered }) => ordered)).toEqual([false, false, true]);
    node.release();
  });

  test('is not read from while too much of it is unanswered', async () => {
    node.holding = true;
    const operations = Array.from({ length: 1000 }, () => ({ get: { key: bytes('a') } }));
    const requests = 30;
    for (let request = 0; request < requests; request++) stream.write({ operations });
    await until(() => node.held.length >= LIMITS.maxConnectionInflight);
    await delay(100);
    expect(node.held.length).toBeLessThanOrEqual(LIMITS.maxConnectionInflight + 1000);
    node.holding = false;
    node.release();
    await until(() => replies.length === requests);
  });

  test.each([
    ['a session name that is none', { session: 'mine' }],
    ['a session that is named late', { session: '00000000000000ab' }],
    ['answers beyond what was asked', { answeredBelow: 9 }],
    ['a sequence that no number holds', { firstSequence: 2 ** 60 }],
  ])('ends with INVALID_ARGUMENT after %s, and after the answers to what came before', async (_, wrong) => {
    node.holding = true;
    stream.write({ operations: [{ insert: insert('a', '1') }] });
    stream.write({ ...wrong, operations: [{ insert: insert('b', '1') }] });
    await until(() => node.held.length === 1);
    await delay(20);
    node.release();
    expect(await ending).toMatchObject({ code: status.INVALID_ARGUMENT });
    expect(replies).toHaveLength(1);
    expect(node.store.version).toBe(1);
  });

  test('ends with UNAVAILABLE when its node stops, after its answers', async () => {
    stream.write({ operations: [{ insert: insert('a', '1') }] });
    await until(() => replies.length === 1);
    const closed = server.close();
    const error = await ending;
    expect(error?.code).toBe(status.UNAVAILABLE);
    expect(error?.metadata.get('quoin-code')).toEqual(['SHUTTING_DOWN']);
    await closed;
  });

  test('that is cancelled leaves its operations to the node, and nothing else', async () => {
    node.holding = true;
    stream.write({ operations: [{ insert: insert('a', '1') }] });
    await until(() => node.held.length === 1);
    stream.cancel();
    expect(await ending).toMatchObject({ code: status.CANCELLED });
    await delay(20);
    node.holding = false;
    node.release();
    expect(await call(kv, 'Get', { key: bytes('a') })).toMatchObject({ value: bytes('1') });
  });
});

describe('Cluster', () => {
  test('shows the cluster, plans changes and begins them', async () => {
    const cluster = clientOf('quoin.v1.Cluster', server.address);
    try {
      expect(await call(cluster, 'Status', {})).toMatchObject({
        clusterName: 'fake',
        self: 'n1',
        ready: true,
        nodes: [{ id: 'n1', connected: true, weight: 1 }],
        groups: [{ id: 1, leader: 'n1', members: ['n1'], slots: [{ last: 16383 }] }],
      });
      const plan = await call(cluster, 'Plan', { add: [{ id: 'n2' }] });
      expect(plan.movedSlots).toBeGreaterThan(8000);
      expect(await failureOf(call(cluster, 'Plan', { remove: ['n9'] }))).toMatchObject({ code: 'NOT_FOUND' });
      expect(await call(cluster, 'Admit', { id: 'n2', acceptLoss: true })).toEqual({
        warnings: ['n2 begins again without keys'],
      });
      expect(await failureOf(call(cluster, 'MoveSlots', { toGroup: 2 }))).toMatchObject({
        status: status.INVALID_ARGUMENT,
      });
      node.nodes = [...node.nodes, describeNode('n2')];
      node.groups = [...node.groups, { id: 2, members: ['n2'] }];
      const moves = [{ fromGroup: 1, toGroup: 2, slots: [{ first: 5, last: 9 }] }];
      expect(await call(cluster, 'MoveSlots', { slots: { first: 5, last: 9 }, toGroup: 2 })).toEqual({
        moves,
      });
      expect((await call(cluster, 'Status', {})).moves).toEqual(moves);
      expect(await call(cluster, 'Rebalance', { dryRun: true })).toMatchObject({
        movedSlots: expect.any(Number),
      });
      expect(await failureOf(call(cluster, 'Rebalance', { by: 7 }))).toMatchObject({
        code: 'WRONG_ARGUMENTS',
      });
      expect(await call(cluster, 'Remove', { id: 'n2' })).toEqual({});
      expect((await call(cluster, 'Status', {})).nodes).toMatchObject([
        { id: 'n1' },
        { id: 'n2', leaving: true },
      ]);
      expect(await call(cluster, 'PauseMoves', { paused: true })).toEqual({});
      expect((await call(cluster, 'Status', {})).progress).toMatchObject({ paused: true });
      expect(await call(cluster, 'RaiseLevel', {})).toEqual({
        level: HIGHEST_LEVEL,
        levelBefore: HIGHEST_LEVEL,
      });
      const failover = vi.spyOn(node.admin.failovers, 'order').mockResolvedValue('n2');
      expect(await call(cluster, 'Failover', { group: 1 })).toEqual({ primary: 'n2' });
      await call(cluster, 'Failover', { group: 1, to: 'n2', force: true });
      expect(failover.mock.calls).toEqual([
        [1, undefined, { force: false }],
        [1, 'n2', { force: true }],
      ]);
      const shards = [{ name: 'a', address: '127.0.0.1:8001', replicas: ['127.0.0.1:8002'] }];
      expect(await failureOf(call(cluster, 'Shards', {}))).toMatchObject({ code: 'NOT_SUPPORTED' });
      expect(await failureOf(call(cluster, 'Reshard', { shards }))).toMatchObject({ code: 'NOT_SUPPORTED' });
      expect(await failureOf(call(cluster, 'Reshard', { shards: [{ name: 'a' }] }))).toMatchObject({
        code: 'WRONG_ARGUMENTS',
      });
    } finally {
      cluster.close();
    }
  });
});

describe('health', () => {
  test('follows the node, and notifies its watchers', async () => {
    const health = clientOf('grpc.health.v1.Health', server.address);
    try {
      expect(await call(health, 'Check', {})).toEqual({ status: 1 });
      expect(await failureOf(call(health, 'Check', { service: 'other' }))).toMatchObject({
        status: status.NOT_FOUND,
      });
      const seen: number[] = [];
      const watch = (health.Watch as (request: object) => ClientReadableStream<{ status: number }>).call(
        health,
        {
          service: 'quoin.v1.KV',
        },
      );
      watch.on('data', (reply: { status: number }) => seen.push(reply.status));
      watch.on('error', () => undefined);
      await until(() => seen.length === 1);
      node.leaders.clear();
      await until(() => seen.length === 2);
      node.leaders.set(1, 'n1');
      await until(() => seen.length === 3);
      expect(seen).toEqual([1, 2, 1]);
      watch.cancel();
    } finally {
      health.close();
    }
  });
});

describe.each(['v1', 'v1alpha'])('reflection %s', (version) => {
  /** Tools know the services only by reflection. */
  test('is enough for a tool to find a method and call it', async () => {
    const reflection = clientOf(`grpc.reflection.${version}.ServerReflection`, server.address);
    try {
      const stream = (
        reflection.ServerReflectionInfo as () => ClientDuplexStream<object, ReflectionResponse>
      ).call(reflection);
      for (const request of [
        { listServices: '' },
        { fileContainingSymbol: 'quoin.v1.KV.Get' },
        { fileByFilename: 'quoin/v1/kv.proto' },
        { fileContainingSymbol: 'quoin.v1.Nothing' },
      ])
        stream.write(request);
      stream.end();
      const answers: ReflectionResponse[] = [];
      for await (const answer of stream as AsyncIterable<ReflectionResponse>) answers.push(answer);
      const [list, bySymbol, byName, missing] = answers;
      expect(list?.listServicesResponse?.service.map(({ name }) => name)).toEqual(
        expect.arrayContaining(['quoin.v1.KV', 'quoin.v1.Cluster', 'grpc.health.v1.Health']),
      );
      expect(byName?.fileDescriptorResponse).toEqual(bySymbol?.fileDescriptorResponse);
      expect(missing?.errorResponse).toMatchObject({ errorCode: status.NOT_FOUND });

      const [file = Buffer.alloc(0)] = bySymbol?.fileDescriptorResponse?.fileDescriptorProto ?? [];
      // A google.protobuf.FileDescriptorSet with this file: tag, length, bytes.
      const set = Buffer.concat([Buffer.of(0x0a, (file.length & 0x7f) | 0x80, file.length >> 7), file]);
      const learnt = loadPackageDefinition(loadFileDescriptorSetFromBuffer(set, { longs: Number }));
      const tool = clientOf('quoin.v1.KV', server.address, learnt);
      await call(tool, 'Insert', insert('k', 'v', { ttlMs: 60_000 }));
      expect(await call(tool, 'Get', { key: bytes('k') })).toMatchObject({ value: bytes('v') });
      tool.close();
    } finally {
      reflection.close();
    }
  });
});
