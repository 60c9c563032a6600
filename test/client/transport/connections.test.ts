/** The connections of the Redis protocol, over streams that the test serves in virtual time. */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { QuoinError } from '../../../src/base/errors.js';
import { Commands } from '../../../src/cli/clients/resp-commands.js';
import type { ClusterView } from '../../../src/client/discovery/cluster-view.js';
import type { KnownNodes } from '../../../src/client/discovery/known-nodes.js';
import { LeaderLinks } from '../../../src/client/transport/leader-links.js';
import { ANONYMOUS_LOGIN, authenticateConnection } from '../../../src/client/transport/login.js';
import { RespClient, type RespClientOptions } from '../../../src/client/transport/resp-client.js';
import { RespReader } from '../../../src/client/transport/resp-reader.js';
import { RequestWriter } from '../../../src/client/transport/resp-writer.js';
import { observe, pass, separateTimers, settle, useVirtualTime } from '../../support/fakes/virtual-time.js';

separateTimers();

const OK = '+OK\r\n';

/** `reply` returns undefined for a command that the test answers later, or never. */
function openStream(
  options: Partial<RespClientOptions> = {},
  reply?: (command: string) => string | undefined,
) {
  const commands: string[] = [];
  const reader = new RespReader((request) => {
    const command = (request as Buffer[]).join(' ');
    commands.push(command);
    const text = reply?.(command);
    if (text !== undefined) setImmediate(() => stream.push(text));
  });
  const stream: Duplex = new Duplex({
    read() {},
    write(chunk: Buffer, _encoding, done) {
      reader.push(chunk);
      done();
    },
  });
  const socket = Object.assign(stream, { ref: vi.fn(), unref: vi.fn(), setKeepAlive: vi.fn() });
  const client = RespClient.attach(socket as Duplex as Socket, {
    host: 'node',
    port: 1,
    timeoutMs: 4000,
    ...options,
  });
  return { client, socket, commands, port: options.port };
}

describe('a connection', () => {
  test('times out by its oldest unanswered request', async () => {
    useVirtualTime();
    const { client, socket } = openStream();
    const calls = [observe(client.command('A'))];
    for (const name of ['B', 'C']) {
      await pass(1500);
      calls.push(observe(client.command(name)));
    }
    socket.push(OK);
    await pass(2499);
    expect(calls.map(({ outcome }) => outcome)).toEqual(['OK', 'pending', 'pending']);
    await pass(1);
    expect(calls.map(({ outcome }) => outcome)).toEqual(['OK', 'OUTCOME_UNKNOWN', 'OUTCOME_UNKNOWN']);
    expect([client.usable, socket.destroyed, vi.getTimerCount()]).toEqual([false, true, 0]);
  });

  test('that tolerates late replies stays open, and probes its node', async () => {
    useVirtualTime();
    const { client, socket } = openStream({ toleratesLateReplies: true });
    const call = observe(client.command('A'));
    await pass(10_000);
    expect([call.outcome, socket.setKeepAlive.mock.calls]).toEqual(['pending', [[true, 4000]]]);
  });

  test.each([
    ['is closed by its node', undefined],
    ['is reset', new Error('reset')],
  ])('that %s fails only its unanswered requests, with an unknown outcome', async (_, error) => {
    const { client, socket } = openStream();
    const callback = vi.fn();
    for (const name of ['A', 'B', 'C']) client.send([name], callback);
    socket.push(OK);
    await settle();
    socket.destroy(error);
    await client.ended;
    expect(callback.mock.calls).toMatchObject([
      [undefined, 'OK'],
      ...Array(2).fill([{ code: 'OUTCOME_UNKNOWN' }, null]),
    ]);
  });

  test('ends each call that is past its own deadline', async () => {
    useVirtualTime();
    const { client } = openStream();
    const requests = [0, 1].map(() => ({
      sentAtMs: 0,
      onReply() {},
      failed() {},
      isOver: vi.fn(() => true),
    }));
    for (const request of requests) client.begin(request);
    await pass(500);
    expect(requests.map(({ isOver }) => isOver.mock.calls)).toEqual([[[500]], [[500]]]);
  });

  test('that is ending waits for all replies, and a published message is none', async () => {
    const received = vi.fn();
    const { client, socket } = openStream({ listener: { received } });
    const calls = ['A', 'B'].map((name) => observe(client.command(name)));
    client.end();
    socket.push('>1\r\n+message\r\n:1\r\n:2\r\n');
    await settle();
    expect([calls, received.mock.calls.length, client.usable]).toEqual([
      [{ outcome: 1 }, { outcome: 2 }],
      1,
      false,
    ]);
  });

  test('closes at a reply without a request', async () => {
    const { client, socket } = openStream();
    socket.push(OK);
    await settle();
    expect(client.usable).toBe(false);
  });

  test('keeps its process alive only while a request waits', async () => {
    const { client, socket } = openStream({ holdsProcess: false }, () => OK);
    const call = client.command('A');
    const count = () => [socket.ref.mock.calls.length, socket.unref.mock.calls.length];
    expect(count()).toEqual([1, 0]);
    await call;
    expect(count()).toEqual([1, 1]);
    client.close();
  });

  test.each([
    ['-LOADING the users', 'STARTING'],
    ['-WRONGPASS invalid', 'NOT_AUTHENTICATED'],
  ])('whose login gets "%s" fails with %s', async (reply, code) => {
    const { client } = openStream({}, () => `${reply}\r\n`);
    await expect(authenticateConnection(client, { username: '', password: 'secret' })).rejects.toMatchObject({
      code,
    });
    client.close();
  });
});

test('requests that a socket still holds are not overwritten by later ones', () => {
  const writer = new RequestWriter();
  const held: unknown[] = [];
  for (const text of ['one', 'two']) {
    writer.arg(text);
    writer.sendTo({ write: (bytes: unknown) => held.push(bytes) > 0, writableLength: 1 });
  }
  expect(held.map(String)).toEqual(['$3\r\none\r\n', '$3\r\ntwo\r\n']);
});

/** Each connection goes to a node of the cluster `ours`, unless `reply` says otherwise. */
function serveNodes(reply: (command: string, port: number) => string | undefined = () => undefined) {
  useVirtualTime();
  const streams: ReturnType<typeof openStream>[] = [];
  const greet = (command: string): string | undefined => {
    if (command === 'CLIENT NODE') return '*5\r\n$1\r\nn\r\n$4\r\nours\r\n$0\r\n\r\n$0\r\n\r\n$3\r\nrun\r\n';
    return /^(CLIENT|SELECT)/.test(command) ? OK : undefined;
  };
  const connect = vi.spyOn(RespClient, 'connect').mockImplementation(async (options) => {
    streams.push(openStream(options, (command) => reply(command, options.port) ?? greet(command)));
    return streams.at(-1)!.client;
  });
  onTestFinished(() => connect.mockRestore());
  return { streams, connect };
}

const OTHER_CLUSTER = '*2\r\n$1\r\nn\r\n$6\r\ntheirs\r\n';

describe('the links to leaders', () => {
  function toView(ports: readonly number[], leader = 0): ClusterView {
    const nodes = ports.map((port) => ({ id: `n${port}`, resp: [{ host: 'node', port }], http: undefined }));
    return {
      clusterId: 'ours',
      nodes,
      leaders: Int16Array.of(leader, 0),
      bucketSlots: new Map([['together', 0]]),
      hasAllLeaders: leader >= 0,
    };
  }

  async function openLinks(view: ClusterView, reply?: Parameters<typeof serveNodes>[0]) {
    const { streams, connect } = serveNodes(reply);
    const fetchView = vi.fn(async () => view);
    const nodes: Partial<KnownNodes> = { fetchView, findAddress: () => undefined, typedRedisAddresses: [] };
    const links = new LeaderLinks({
      nodes: nodes as KnownNodes,
      login: ANONYMOUS_LOGIN,
      idleTimeoutMs: 60_000,
    });
    onTestFinished(() => links.close());
    const choose = (isWrite = true) => {
      const client = links.choose({ bucket: 'together', slot: 1, isWrite }, performance.now());
      return streams.find((stream) => stream.client === client);
    };
    choose();
    await settle();
    return { links, streams, connect, fetchView, choose };
  }

  test('send reads and writes to the leader of their bucket, on separate connections', async () => {
    const { choose } = await openLinks(toView([1, 2, 3], 2));
    expect([choose()?.port, choose(false)?.port, choose() === choose(false)]).toEqual([3, 3, false]);
    expect(choose()?.commands.at(-1)).toBe('CLIENT ERRORS CODES');
  });

  test('never use a node of another cluster', async () => {
    const { choose, streams } = await openLinks(toView([1, 2]), (_, port) =>
      port === 1 ? OTHER_CLUSTER : undefined,
    );
    expect([choose()?.port, streams[0]!.client.usable]).toEqual([2, false]);
  });

  test('use another node while a connection is broken, and reconnect after a pause', async () => {
    const { choose, connect } = await openLinks(toView([1, 2]));
    const reads = choose(false);
    choose()!.socket.destroy();
    await pass(100);
    connect.mockClear().mockRejectedValueOnce(new QuoinError('UNREACHABLE', 'refused'));
    for (let count = 0; count < 2; count++) {
      expect([choose()?.port, choose()?.port]).toEqual([2, 2]);
      await settle();
    }
    expect(connect).toHaveBeenCalledOnce();
    await pass(100);
    choose();
    await settle();
    expect([choose()?.port, choose(false) === reads]).toEqual([1, true]);
  });

  test('let a node that has left answer its pending writes, and keep the other connections', async () => {
    const { choose, fetchView, streams } = await openLinks(toView([1, 2]));
    const { client, socket } = choose()!;
    const write = observe(client.command('SET'));
    fetchView.mockResolvedValue(toView([2]));
    await pass(10_000);
    choose();
    await settle();
    socket.push(OK);
    await settle();
    expect([write.outcome, client.usable, choose()?.port, streams.length]).toEqual(['OK', false, 2, 4]);
  });

  test.each([
    ['a lost connection', 0],
    ['a view without a leader', -1],
  ])('find a new leader soon after %s', async (_, leader) => {
    const { links, choose, fetchView } = await openLinks(toView([1, 2], leader));
    if (leader === 0) links.scheduleRefresh();
    fetchView
      .mockClear()
      .mockRejectedValueOnce(new Error('no view'))
      .mockResolvedValue(toView([1, 2], 1));
    for (let count = 0; count < 3; count++) {
      await pass(500);
      choose();
      choose();
    }
    expect([choose()?.port, choose()?.port, fetchView.mock.calls.length]).toEqual([2, 2, 2]);
  });

  test('leave no connection open after close, even if a view arrives later', async () => {
    const { links, choose, streams } = await openLinks(toView([1]));
    await pass(10_000);
    choose();
    links.close();
    await settle();
    expect(streams.map(({ client }) => client.usable)).toEqual([false, false]);
  });
});

describe('a raw command of a tool', () => {
  function openCommands(reply: Parameters<typeof serveNodes>[0], ports = [1]) {
    const { streams } = serveNodes(reply);
    const [first, ...others] = ports.map((port) => ({ ...ANONYMOUS_LOGIN, host: 'node', port }));
    const commands = new Commands({ seeds: [first!, ...others], clusterId: 'ours', timeoutMs: 60_000 });
    onTestFinished(() => commands.close());
    const listWrites = () =>
      streams.map((stream) => stream.commands.filter((command) => command.startsWith('SE')));
    return { streams, commands, listWrites };
  }

  test('runs on a connection that has selected its own bucket', async () => {
    const { commands, listWrites } = openCommands((command) => (command === 'SET' ? OK : undefined));
    for (const bucket of ['one', 'other', 'one']) await commands.in(bucket).write('SET');
    expect(listWrites()).toEqual([
      ['SELECT one', 'SET', 'SET'],
      ['SELECT other', 'SET'],
    ]);
  });

  test.each(['gone', ''])("is not sent if its bucket '%s' does not exist", async (bucket) => {
    const { commands, listWrites } = openCommands((command) =>
      command.startsWith('SELECT') ? '-ERR no bucket\r\n' : undefined,
    );
    await expect(commands.in(bucket).write('SET')).rejects.toMatchObject({ code: 'UNKNOWN_BUCKET' });
    expect(listWrites().flat()).not.toContain('SET');
  });

  test('does not follow a redirect to another cluster', async () => {
    const { commands, listWrites } = openCommands(
      (command, port) => {
        if (command === 'SET') return port === 1 ? '-MOVED 1 node:2\r\n' : OK;
        return port === 2 ? OTHER_CLUSTER : undefined;
      },
      [1, 3],
    );
    expect([await commands.write('SET'), listWrites()]).toEqual(['OK', [['SET'], [], ['SET']]]);
  });

  test('is known to be unsent if its connection was closed before, and goes to the next node', async () => {
    const { commands, streams, listWrites } = openCommands(
      (command) => (command === 'SET' ? OK : undefined),
      [1, 2],
    );
    await commands.write('SET');
    streams[0]!.socket.destroy();
    await settle();
    expect([await commands.write('SET'), listWrites()]).toEqual(['OK', [['SET'], ['SET']]]);
  });

  test('that reads gives up a silent node after the timeout of its attempt', async () => {
    const { commands } = openCommands(
      (command, port) => (command === 'GET' && port === 2 ? OK : undefined),
      [1, 2],
    );
    const read = observe(commands.read('GET'));
    await pass(3999);
    expect(read.outcome).toBe('pending');
    await pass(1);
    await expect.poll(() => read.outcome).toBe('OK');
  });

  test('in a batch follows its own redirect, and its error fails the batch', async () => {
    const replies: Record<string, string> = {
      'SET a1': OK,
      'SET b1': '-MOVED 1 node:2\r\n',
      'SET b2': OK,
      'SET c1': '-OOM full\r\n',
    };
    const { commands, listWrites } = openCommands((command, port) => replies[command + port]);
    const batch = ['a', 'b', 'c'].map((key) => ['SET', key]);
    await expect(commands.writeIdempotent(batch)).rejects.toMatchObject({ code: 'OUT_OF_MEMORY' });
    expect(listWrites()[1]).toEqual(['SET b']);
  });
});
