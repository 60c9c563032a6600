/**
 * Requests that wait or stream, on a real cluster of three nodes in this process. They wait at one node, their user is changed at another,
 * and the data is written through the third as soon as the change has been answered.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ClientDuplexStream, type ClientReadableStream, Metadata } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../bench/support/ports.js';
import { type ServedNode, serveNode } from '../../src/api/serve.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import type { ClusterMap } from '../../src/cluster/map.js';
import { ALL_COMMANDS } from '../../src/commands/registry.js';
import { parseConfiguration } from '../../src/config/index.js';
import { NodeLifecycle } from '../../src/node/lifecycle.js';
import { type Decoded, RespSocket } from '../support/resp-socket.js';
import { clientOf } from './grpc/grpc-fixture.js';

const DEADLINE = { timeout: 30_000, interval: 10 };
const ALL_RIGHTS = ['on', 'nopass', '~*', '&*', '+@all'];

let directory: string;
const nodes: ServedNode[] = [];
let users = 0;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quoin-rights-'));
  const basePort = await freeBasePort(quoinPortOffsets(3));
  const peers = [0, 1, 2].map((number) => `'127.0.0.1:${basePort + 2000 + number}'`).join(', ');
  for (const number of [0, 1, 2]) {
    const [resp, http, grpc] = [0, 1000, 2000].map((offset) => basePort + offset + number);
    const text = `
node: { id: n${number + 1}, dataDir: ${join(directory, String(number))} }
listen: { resp: '127.0.0.1:${resp}', http: '127.0.0.1:${http}', grpc: '127.0.0.1:${grpc}' }
cluster: { join: [${peers}], secret: the-secret-of-these-nodes }`;
    nodes.push(await serveNode(parseConfiguration(text, 'test'), SILENT_LOGGER));
  }
  await vi.waitUntil(() => nodes.every(({ node }) => node.status.ready()), DEADLINE);
}, 2 * DEADLINE.timeout);

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  await rm(directory, { recursive: true, force: true });
}, DEADLINE.timeout);

async function connect(number: number): Promise<RespSocket> {
  const socket = await RespSocket.connect(nodes[number]!.addresses.resp);
  onTestFinished(() => socket.close());
  return socket;
}

/** Returns the next reply as text, or `closed`. */
function readOutcome(socket: RespSocket): Promise<string> {
  return socket.next().then(
    (reply) => JSON.stringify(reply),
    (error: Error) => (error.message.includes('was closed') ? 'closed' : Promise.reject(error)),
  );
}

/** A new user with all rights, whose requests go to the third node. Its keys begin with its name. */
class Scene {
  readonly user = `user${++users}`;
  readonly #admin: RespSocket;
  readonly #writer: RespSocket;

  private constructor(admin: RespSocket, writer: RespSocket) {
    this.#admin = admin;
    this.#writer = writer;
  }

  static async open(): Promise<Scene> {
    const scene = new Scene(await connect(0), await connect(1));
    await scene.change(ALL_RIGHTS.join(' '));
    return scene;
  }

  async change(rules: string): Promise<void> {
    const words = rules === 'DELUSER' ? [rules, this.user] : ['SETUSER', this.user, ...rules.split(' ')];
    expect(['OK', 1]).toContain(await this.#admin.command('ACL', ...words));
  }

  /** In the line, `$u` stands for the user's name. */
  toWords(line: string): string[] {
    return line.replaceAll('$u', this.user).split(' ');
  }

  write(line: string): Promise<Decoded> {
    return this.#writer.command(...this.toWords(line));
  }

  async logIn(...lines: readonly string[]): Promise<RespSocket> {
    const socket = await connect(2);
    // The node that acknowledged the change waits only one second for a busy node to apply it.
    await vi.waitUntil(async () => (await socket.command('AUTH', this.user, 'any')) === 'OK', DEADLINE);
    for (const line of lines) await socket.command(...this.toWords(line));
    return socket;
  }

  fetch(path: string, init: RequestInit = {}): Promise<Response> {
    const headers = { authorization: `Bearer ${this.user}.any`, 'content-type': 'application/json' };
    return fetch(`http://${nodes[2]!.addresses.http}${path.replaceAll('$u', this.user)}`, {
      ...init,
      headers,
    });
  }

  openStream<Stream>(method: string, ...request: readonly object[]): Stream {
    const client = clientOf('quoin.v1.KV', nodes[2]!.addresses.grpc);
    onTestFinished(() => client.close());
    const metadata = new Metadata();
    metadata.set('authorization', `Bearer ${this.user}.any`);
    return (client[method] as (...args: readonly object[]) => Stream).call(client, ...request, metadata);
  }
}

/** Starts a request and waits until the node has opened a wait or a watch for it. */
async function startWaiting<T>(
  method: 'wait' | 'watch',
  start: () => Promise<T>,
): Promise<{ outcome: Promise<T> }> {
  const spy = vi.spyOn(nodes[2]!.node.data, method);
  const outcome = start();
  await vi.waitUntil(() => spy.mock.calls.length > 0, DEADLINE);
  spy.mockRestore();
  return { outcome };
}

/** The first change revokes nothing. It is the control case, in which the requests do get the data. */
const KEY_CHANGES = ['+ping', 'resetkeys', 'resetkeys %W~*', '-@all', 'bucket:other', 'off', 'DELUSER'];

describe('a blocked command', () => {
  const LIST = { fill: 'RPUSH $k secret', count: 'LLEN $k' };
  const SORTED_SET = { fill: 'ZADD $k 1 secret', count: 'ZCARD $k' };
  const STREAM = { fill: 'XADD $k * field secret', count: 'XLEN $k' };
  const COMMANDS = [
    { line: 'blpop $k 0', ...LIST },
    { line: 'brpop $k 0', ...LIST },
    { line: 'blmove $k {$k}2 LEFT LEFT 0', ...LIST },
    { line: 'brpoplpush $k {$k}2 0', ...LIST },
    { line: 'blmpop 0 1 $k LEFT', ...LIST },
    { line: 'bzpopmin $k 0', ...SORTED_SET },
    { line: 'bzpopmax $k 0', ...SORTED_SET },
    { line: 'bzmpop 0 1 $k MIN', ...SORTED_SET },
    { line: 'xread BLOCK 0 STREAMS $k 0', ...STREAM },
    { line: 'xreadgroup GROUP g c BLOCK 0 STREAMS $k >', ...STREAM },
  ].map(({ line, fill, count }) => {
    const [name = ''] = line.split(' ');
    const withKey = (text: string): string => text.replaceAll('$k', () => `$u:${name}`);
    return { name, line: withKey(line), fill: withKey(fill), count: withKey(count) };
  });

  test('of each kind is covered by these tests', () => {
    const blocking = ALL_COMMANDS.filter(
      ({ getBlockingRequest, internal }) => getBlockingRequest !== undefined && !internal,
    );
    expect(COMMANDS.map(({ name }) => name).sort()).toEqual(blocking.map(({ name }) => name).sort());
  });

  test.each(KEY_CHANGES)('after %s takes and gets only what its user may', async (rules) => {
    const scene = await Scene.open();
    await scene.write('XGROUP CREATE $u:xreadgroup g 0 MKSTREAM');
    const outcomes: Promise<string>[] = [];
    for (const { line } of COMMANDS) {
      const socket = await scene.logIn();
      const { outcome } = await startWaiting('wait', () => {
        socket.send(...scene.toWords(line));
        return readOutcome(socket);
      });
      outcomes.push(outcome);
    }
    await scene.change(rules);
    for (const { fill } of COMMANDS) await scene.write(fill);
    const expected = { '+ping': 'secret', off: 'closed', DELUSER: 'closed' }[rules] ?? 'NOPERM';
    for (const [index, { line, count }] of COMMANDS.entries()) {
      expect(await outcomes[index], line).toContain(expected);
      if (rules !== '+ping') expect(await scene.write(count), line).toBe(1);
    }
    expect(await scene.write('XPENDING $u:xreadgroup g - + 1')).toHaveLength(rules === '+ping' ? 1 : 0);
  });

  test('fails without any write, and leaves the element to the next in line', async () => {
    const [scene, other] = [await Scene.open(), await connect(2)];
    const first = await scene.logIn();
    const pop = scene.toWords('BLPOP $u 0');
    const denied = await startWaiting('wait', () => first.command(...pop));
    const served = await startWaiting('wait', () => other.command(...pop));
    await scene.change('-blpop');
    expect(JSON.stringify(await denied.outcome)).toContain("no permissions to run the 'blpop' command");
    expect(await first.command('PING')).toBe('PONG');
    await scene.write('RPUSH $u job');
    expect(await served.outcome).toEqual([scene.user, 'job']);
  });
});

test.each(KEY_CHANGES)(
  'HTTP and gRPC requests that wait get after %s only what their user may',
  async (rules) => {
    const scene = await Scene.open();
    await scene.logIn();
    const outcomes = new Map<string, Promise<string>>();
    const readAnswer = async (response: Response): Promise<string> =>
      `${response.status} ${await response.text()}`;
    const { position } = (await (await scene.fetch('/v1/watch/default?wait=30s')).json()) as {
      position: string;
    };
    const query = `prefix=$u:&after=${encodeURIComponent(position)}`;
    for (const path of [`/v1/watch/default?${query}&wait=60s`, `/v1/changed/default?${query}&wait=60s`])
      outcomes.set(path, (await startWaiting('watch', () => scene.fetch(path).then(readAnswer))).outcome);

    const ready = { method: 'POST', body: JSON.stringify(scene.toWords('BLPOP $u-list 0')) };
    const askReady = () => scene.fetch('/v1/commands/default/ready?wait=60s', ready).then(readAnswer);
    const readiness = (await startWaiting('wait', askReady)).outcome;

    const readEvents = async (): Promise<string> => {
      const { body } = await scene.fetch(`/v1/watch/default?${query}`);
      for await (const chunk of body!)
        if (Buffer.from(chunk as Uint8Array).includes('secret')) return 'secret';
      return 'ended';
    };
    const events = (await startWaiting('watch', () => readEvents().catch(() => 'ended'))).outcome;

    const readChanges = async (): Promise<string> => {
      const request = { prefix: Buffer.from(`${scene.user}:`), after: position };
      for await (const reply of scene.openStream<ClientReadableStream<object>>('Watch', request))
        if ((reply as { changes?: readonly object[] }).changes !== undefined) return 'secret';
      return 'ended';
    };
    const changes = (await startWaiting('watch', () => readChanges().catch(() => 'ended'))).outcome;

    const session = scene.openStream<ClientDuplexStream<object, object>>('Session');
    const replies = session[Symbol.asyncIterator]();
    const get = async (): Promise<unknown> => {
      session.write({ operations: [{ get: { key: Buffer.from(`${scene.user}:secret`) } }] });
      return (await replies.next()).value;
    };
    await get();

    await scene.change(rules);
    await scene.write('SET $u:secret secret');
    await scene.write('RPUSH $u-list secret');
    const isAllowed = rules === '+ping';
    const failure = rules === 'off' || rules === 'DELUSER' ? /^401 / : /^403 /;
    for (const [path, outcome] of outcomes)
      expect(await outcome, path).toMatch(isAllowed ? /^200 .*secret/ : failure);
    expect(await readiness).toMatch(isAllowed ? /^200 .*true/ : failure);
    expect([await events, await changes]).toEqual(isAllowed ? ['secret', 'secret'] : ['ended', 'ended']);
    expect(await get()).toMatchObject({ results: [isAllowed ? { get: {} } : { error: {} }] });
    session.end();
  },
);

test.each(['resetkeys', 'DELUSER'])(
  'a wait for a lock fails after %s, and leaves the queue',
  async (rules) => {
    const [scene, holder] = [await Scene.open(), await Scene.open()];
    await holder.logIn();
    const path = `/v1/locks/default?key=${scene.user}&ttl=60s`;
    const post = { method: 'POST' };
    const { token } = (await (await holder.fetch(path, post)).json()) as { token: number };
    const { outcome } = await startWaiting('watch', () => scene.fetch(`${path}&wait=60s`, post));
    await scene.change(rules);
    await holder.fetch(`/v1/locks/default?key=${scene.user}&token=${token}`, { method: 'DELETE' });
    expect((await outcome).status).toBe(rules === 'DELUSER' ? 401 : 403);
    expect(await (await holder.fetch(path, post)).json()).toMatchObject({ held: true });
  },
);

test.each(['+ping', 'resetchannels', 'resetchannels &other', '-@pubsub', 'off', 'DELUSER'])(
  'subscribers get after %s only what their user may',
  async (rules) => {
    const scene = await Scene.open();
    const sockets: RespSocket[] = [];
    for (const line of ['SUBSCRIBE $u', 'PSUBSCRIBE $u*', 'SSUBSCRIBE $u'])
      sockets.push(await scene.logIn(line));
    await scene.change(rules);
    await scene.write('PUBLISH $u secret');
    await scene.write('SPUBLISH $u secret');
    for (const socket of sockets)
      expect(await readOutcome(socket)).toContain(rules === '+ping' ? 'secret' : 'closed');
  },
);

test.each(KEY_CHANGES)('tracking and MULTI tell after %s only what their user may know', async (rules) => {
  const scene = await Scene.open();
  const broadcast = await scene.logIn('HELLO 3', 'CLIENT TRACKING ON BCAST PREFIX $u');
  const reader = await scene.logIn('HELLO 3', 'CLIENT TRACKING ON', 'GET $u:secret');
  const queued = await scene.logIn('MULTI', 'GET $u:secret');
  const witness = await connect(2);
  await witness.command('HELLO', '3');
  await witness.command(...scene.toWords('CLIENT TRACKING ON BCAST PREFIX $u'));
  await scene.change(rules);
  await scene.write('SET $u:secret secret');
  while (!(await readOutcome(witness)).includes('secret'));

  /** Returns what the connection has got before the reply to a further command. */
  const readPushes = async (socket: RespSocket): Promise<string> => {
    socket.send('PING');
    let text = '';
    for (let next = await readOutcome(socket); next.includes('push'); next = await readOutcome(socket))
      text += next;
    return text;
  };
  const isAllowed = rules === '+ping';
  expect((await readPushes(broadcast)).includes('secret')).toBe(isAllowed);
  // A client that stays connected is told to forget everything instead.
  const pushes = await readPushes(reader);
  expect(pushes).not.toContain('secret');
  if (!['-@all', 'off', 'DELUSER'].includes(rules)) expect(pushes).toContain('["invalidate",null]');
  queued.send('EXEC');
  expect((await readOutcome(queued)).includes('"secret"')).toBe(isAllowed);
});

describe('a node that sees a write before the change of the user', () => {
  /** Changes the user and writes while the third node gets no maps, until it has noticed the write. */
  async function writeBeforeMap(scene: Scene, rules: string, line: string): Promise<void> {
    const { node } = nodes[2]!;
    const delayed: (() => void)[] = [];
    const adopt = Reflect.get(NodeLifecycle.prototype, 'applyMap');
    const importing = vi.spyOn(NodeLifecycle.prototype, 'applyMap').mockImplementation(function (
      this: NodeLifecycle,
      map: ClusterMap,
    ) {
      if (this.parts.channels === node.data.channels) delayed.push(() => adopt.call(this, map));
      else adopt.call(this, map);
    });
    const waiting = vi.spyOn(node.data.channels.mapBarrier, 'wait');
    try {
      await scene.change(rules);
      waiting.mockClear();
      const written = scene.write(line);
      await vi.waitUntil(() => waiting.mock.calls.length > 0, DEADLINE);
      importing.mockRestore();
      for (const resume of delayed) resume();
      await written;
    } finally {
      importing.mockRestore();
      waiting.mockRestore();
    }
  }

  test('takes no element for a blocked pop', async () => {
    const scene = await Scene.open();
    const socket = await scene.logIn();
    const { outcome } = await startWaiting('wait', () => socket.command(...scene.toWords('BLPOP $u 0')));
    await writeBeforeMap(scene, 'resetkeys', 'RPUSH $u secret');
    expect(JSON.stringify(await outcome)).toContain('NOPERM');
    expect(await scene.write('LLEN $u')).toBe(1);
  });

  test.each([
    ['resetchannels', 'closed'],
    ['+ping', 'secret'],
  ])('gives a message to a subscriber according to %s', async (rules, expected) => {
    const scene = await Scene.open();
    const socket = await scene.logIn('SUBSCRIBE $u');
    await writeBeforeMap(scene, rules, 'PUBLISH $u secret');
    expect(await readOutcome(socket)).toContain(expected);
  });

  test('gives no change to a watch', async () => {
    const scene = await Scene.open();
    await scene.logIn();
    const { position } = (await (await scene.fetch('/v1/watch/default?wait=30s')).json()) as {
      position: string;
    };
    const path = `/v1/watch/default?prefix=$u&wait=60s&after=${encodeURIComponent(position)}`;
    const { outcome } = await startWaiting('watch', () => scene.fetch(path));
    await writeBeforeMap(scene, 'resetkeys', 'SET $u secret');
    expect((await outcome).status).toBe(403);
  });
});

test('a disabled user keeps a connection that waits for nothing, as in Redis', async () => {
  const scene = await Scene.open();
  const socket = await scene.logIn();
  await scene.change('off');
  expect(await socket.command(...scene.toWords('QUOIN.CALL default RPUSH $u x'))).toBe(1);
});

test('keyspace events name only keys that the user may read, in its buckets', async () => {
  const scene = await Scene.open();
  await nodes[0]!.node.admin.buckets.create({
    name: 'foreign',
    replication: 'raft',
    engine: 'memory',
    ttlMs: 0,
  });
  await scene.write('CONFIG SET notify-keyspace-events KEA');
  await scene.change('resetkeys ~{k}own:* %W~{k}written:* bucket:default');
  const subscriber = await scene.logIn('PSUBSCRIBE __key*');
  const witness = await connect(2);
  await witness.command('PSUBSCRIBE', '__keyspace*');
  await scene.write('QUOIN.WRITE foreign {k}own:secret v');
  expect(await readOutcome(witness)).toContain('own:secret');
  for (const key of ['{k}secret', '{k}written:secret', '{k}own:1']) await scene.write(`SET ${key} v`);
  expect(await subscriber.replies(2)).toEqual([
    ['pmessage', '__key*', '__keyspace@0__:{k}own:1', 'set'],
    ['pmessage', '__key*', '__keyevent@0__:set', '{k}own:1'],
  ]);
  await scene.change('resetkeys ~{k}new:*');
  for (const key of ['{k}own:secret', '{k}new:1']) await scene.write(`SET ${key} v`);
  expect(await readOutcome(subscriber)).toContain('new:1');
});
