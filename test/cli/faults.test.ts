/** `quoin faults` and its proxy, in front of servers in this process. */
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../bench/support/ports.js';
import { waitFor } from '../../bench/support/wait.js';
import { FaultProxy } from '../../src/cli/faults/fault-proxy.js';
import type { Faults } from '../../src/cli/faults/faults.js';
import type { CliIo } from '../../src/cli/io.js';
import { run } from '../../src/cli/run.js';
import { expectFailure, quoin } from './memory-io.js';

const TIMEOUT_MS = 120_000;

async function startServer(serve: (socket: Socket) => void): Promise<number> {
  const sockets = new Set<Socket>();
  const server: Server = createServer({ allowHalfOpen: true }, (socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined);
    serve(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return (server.address() as AddressInfo).port;
}

const startEcho = (): Promise<number> => startServer((socket) => socket.pipe(socket));

async function openProxy(port: number, faults: Faults = {}): Promise<FaultProxy> {
  const local = { host: '127.0.0.1' };
  const proxy = await FaultProxy.open({ listen: { ...local, port: 0 }, to: { ...local, port }, faults });
  onTestFinished(() => proxy.close());
  return proxy;
}

interface Client {
  readonly socket: Socket;
  /** What has arrived, chunk by chunk. */
  readonly chunks: string[];
  /** Resolves with the code of the error that closed the socket, or with undefined after a clean close. */
  readonly closed: Promise<string | undefined>;
}

async function openClient(port: number): Promise<Client> {
  const socket = connect({ host: '127.0.0.1', port, allowHalfOpen: true, noDelay: true });
  onTestFinished(() => void socket.destroy());
  const chunks: string[] = [];
  let code: string | undefined;
  socket.on('data', (chunk) => chunks.push(chunk.toString()));
  socket.on('error', (error: NodeJS.ErrnoException) => {
    code = error.code;
  });
  const closed = new Promise<string | undefined>((resolve) => socket.once('close', () => resolve(code)));
  await new Promise((resolve) => socket.once('connect', resolve));
  return { socket, chunks, closed };
}

async function untilArrived({ chunks }: Client, expected: string): Promise<void> {
  await waitFor(`'${expected}'`, TIMEOUT_MS, () => (chunks.join('') === expected ? true : undefined), 1);
}

test('a side that has ended still receives, through every fault that passes data on', async () => {
  const port = await startServer((socket) => {
    socket.resume();
    socket.on('end', () => socket.end(`got ${socket.bytesRead}`));
  });
  const faults = { latencyMs: 5, jitterMs: 5, bytesPerSecond: 1_000_000, sliceBytes: 1000 };
  const client = await openClient((await openProxy(port, faults)).port);
  client.socket.end('x'.repeat(50_000));
  expect(await client.closed).toBeUndefined();
  expect(client.chunks.join('')).toBe('got 50000');
});

test('latency delays data in both directions, and jitter never changes its order', async () => {
  const proxy = await openProxy(await startEcho(), { latencyMs: 30, jitterMs: 29 });
  const client = await openClient(proxy.port);
  const sent = Array.from({ length: 50 }, (_, number) => `${number};`);
  for (const word of sent) {
    client.socket.write(word);
    await new Promise((resolve) => setImmediate(resolve));
  }
  await untilArrived(client, sent.join(''));
  proxy.faults = { latencyMs: 100 };
  const again = performance.now();
  client.socket.write('late');
  await untilArrived(client, `${sent.join('')}late`);
  expect(performance.now() - again).toBeGreaterThanOrEqual(199);
});

test('bandwidth is what was asked for, and a server whose client does not read is slowed down', async () => {
  let written = 0;
  const port = await startServer((socket) => {
    const write = (): void => {
      while (socket.writable && socket.write(Buffer.alloc(64 * 1024))) written += 64 * 1024;
    };
    socket.on('drain', write);
    write();
  });
  const begin = performance.now();
  const client = await openClient((await openProxy(port, { bytesPerSecond: 500_000 })).port);
  await waitFor('200 kB', TIMEOUT_MS, () => (client.socket.bytesRead >= 200_000 ? true : undefined));
  expect(performance.now() - begin).toBeGreaterThan(350);
  // The proxy holds 1 MiB; the rest is the system's buffers.
  expect(written).toBeLessThan(32 * 1024 * 1024);
});

test('the slicer cuts data into chunks', async () => {
  const client = await openClient(
    (await openProxy(await startEcho(), { sliceBytes: 4, sliceDelayMs: 2 })).port,
  );
  client.socket.write('0123456789'.repeat(4));
  await untilArrived(client, '0123456789'.repeat(4));
  expect(client.chunks.length).toBeGreaterThan(3);
});

test('what is sent into a black hole arrives when the hole is closed', async () => {
  const echo = await startEcho();
  const proxy = await openProxy(echo);
  const client = await openClient(proxy.port);
  client.socket.write('before');
  await untilArrived(client, 'before');
  proxy.faults = { timeoutMs: 0 };
  client.socket.write(' and after');
  const other = await openClient(proxy.port);
  other.socket.write('other');
  const direct = await openClient(echo);
  direct.socket.write('meanwhile');
  await untilArrived(direct, 'meanwhile');
  expect([client.chunks, other.chunks]).toEqual([['before'], []]);
  proxy.faults = {};
  await untilArrived(client, 'before and after');
  await untilArrived(other, 'other');
});

test('connections end after the timeout, and are reset by a reset', async () => {
  const proxy = await openProxy(await startEcho(), { timeoutMs: 20 });
  const client = await openClient(proxy.port);
  client.socket.on('end', () => client.socket.end());
  expect(await client.closed).toBeUndefined();
  proxy.faults = {};
  const second = await openClient(proxy.port);
  second.socket.write('here');
  await untilArrived(second, 'here');
  proxy.faults = { resetAfterMs: 0 };
  expect(await second.closed).toBe('ECONNRESET');
});

test('a reset of one side reaches the other one', async () => {
  const port = await startServer((socket) => socket.once('data', () => socket.resetAndDestroy()));
  const client = await openClient((await openProxy(port)).port);
  client.socket.write('hello');
  expect(await client.closed).toBe('ECONNRESET');
});

test('quoin faults proxies each server until it is stopped, and reports an unreachable one', async () => {
  const echo = await startEcho();
  const unusedPort = await freeBasePort([0]);
  const printed = { out: '', err: '' };
  let stop = (): void => undefined;
  const io: CliIo = {
    stdout: { write: (chunk) => (printed.out += String(chunk)) },
    stderr: { write: (chunk) => (printed.err += String(chunk)) },
    stdin: (async function* () {})(),
    environment: {},
    interactive: false,
    onStop: (callback) => {
      stop = () => callback(false);
      return () => undefined;
    },
    onHangUp: () => () => undefined,
  };
  const to = `127.0.0.1:${echo},127.0.0.1:${unusedPort}`;
  const ended = run(['faults', '--to', to, '--latency', '1ms', '--json'], io);
  onTestFinished(() => stop());
  const line = await waitFor('the proxies', TIMEOUT_MS, () => /^\{.*\}$/m.exec(printed.out)?.[0]);
  const { proxies } = JSON.parse(line) as { readonly proxies: readonly { readonly listen: string }[] };
  const [first, second] = proxies.map(({ listen }) => Number(listen.split(':')[1]));
  const client = await openClient(first!);
  client.socket.write('hello');
  await untilArrived(client, 'hello');
  expect(await (await openClient(second!)).closed).toBe('ECONNRESET');
  expect(printed.err).toContain(`127.0.0.1:${unusedPort}: connect ECONNREFUSED`);
  stop();
  expect(await ended).toBe(0);
});

test('invalid options and addresses in use are rejected in one line', async () => {
  const used = await startEcho();
  const to = ['--to', '127.0.0.1:7001'];
  const refused = async (code: string, ...words: string[]): Promise<string> => {
    const outcome = await quoin(['faults', ...words]);
    expectFailure(outcome, code === 'USAGE' ? 2 : 1, code);
    return outcome.err;
  };
  expect(await refused('ADDRESS_IN_USE', '--listen', String(used), ...to)).toContain(
    `127.0.0.1:${used} is in use`,
  );
  expect(await refused('USAGE', '--to', '127.0.0.1')).toContain('host:port');
  expect(await refused('USAGE', ...to, '--latency', '50')).toContain('500ms');
  expect(await refused('USAGE', ...to, '--latency', '50 parsecs')).toContain('500ms');
  expect(await refused('USAGE', ...to, '--bandwidth', '1 acre')).toContain('64kb');
  expect(await refused('USAGE', ...to, '--listen', '127.0.0.1')).toContain('host:port');
  expect(await refused('USAGE', ...to, '--listen', '1,2')).toContain('2 addresses for 1');
  expect(await refused('USAGE', ...to, '--slicer-delay', '1ms')).toContain('--slicer');
  for (const listen of ['7001', 'localhost:7001', '0.0.0.0:7001'])
    expect(await refused('USAGE', ...to, '--listen', listen)).toContain('a proxy itself listens there');
});
