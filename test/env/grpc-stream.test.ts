import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import {
  loadPackageDefinition,
  Server,
  ServerCredentials,
  type ServiceClientConstructor,
} from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import * as fc from 'fast-check';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { DecodeError } from '../../src/base/encoding/bytes.js';
import { encodeFrame } from '../../src/env/real/frame-codec.js';
import { GrpcReader } from '../../src/env/real/grpc-reader.js';
import { GrpcStream } from '../../src/env/real/grpc-stream.js';
import { CLIENT_OPENING, FRAME, SERVER_OPENING, writeFrameHeader } from '../../src/env/real/http2-wire.js';
import { realEnv } from '../../src/env/real/index.js';
import { RecordedEvents } from './network-conformance.js';
import { until } from './until.js';

const { network } = realEnv();
const cleanUp: (() => void)[] = [];
afterEach(() => {
  vi.useRealTimers();
  for (const step of cleanUp.splice(0)) step();
});

/** A gRPC server of the library, made from the .proto file, that answers each frame with the same frame. */
async function startLibraryServer(): Promise<string> {
  const file = fileURLToPath(new URL('../../proto/quoin/v1/peer.proto', import.meta.url));
  const loaded = loadPackageDefinition(loadSync(file));
  const quoin = loaded.quoin as { v1: { Peer: ServiceClientConstructor } };
  const server = new Server();
  server.addService(quoin.v1.Peer.service, {
    Link: (call: NodeJS.ReadWriteStream) => call.pipe(call),
  });
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    );
  });
  cleanUp.push(() => server.forceShutdown());
  return `127.0.0.1:${port}`;
}

/** Starts a server that passes each connection to `onConnection`. */
async function startServer(onConnection: (socket: Socket) => void): Promise<string> {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket);
    socket.on('error', () => {});
    onConnection(socket);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  cleanUp.push(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** A DATA frame with whole gRPC messages, as a peer writes it. */
function dataOf(payloads: readonly Uint8Array[]): Buffer {
  const messages = payloads.map((payload) => {
    const message = encodeFrame(payload, 5);
    message[0] = 0;
    message.writeUInt32BE(message.length - 5, 1);
    return message;
  });
  const bytes = Buffer.concat([Buffer.alloc(9), ...messages]);
  writeFrameHeader(bytes, bytes.length - 9, FRAME.data, 0, 1);
  return bytes;
}

function read(chunks: Iterable<Buffer>): string[] {
  const heard: string[] = [];
  const reader = new GrpcReader({
    onMessage: (message) => heard.push(`message ${message.toString('hex')}`),
    onData: (lengthBytes, isLast) => heard.push(`data ${lengthBytes} ${isLast}`),
    onControl: (type, flags, stream, payload) =>
      heard.push(`control ${type} ${flags} ${stream} ${payload.toString('hex')}`),
  });
  for (const chunk of chunks) reader.read(chunk);
  return heard;
}

describe('A gRPC stream to a server that knows nothing of Quoin', () => {
  it('carries frames both ways, also such that are larger than its windows', async () => {
    const address = await startLibraryServer();
    const events = new RecordedEvents();
    const link = network.dial(address, events);
    const frames = [10, 0, 300_000, 70_000, 1_000_000, 5].map((size, i) => Buffer.alloc(size, i + 1));
    for (const frame of frames) link.send(frame);
    await until(() => events.frames.length === frames.length);
    expect(events.opened).toBe(true);
    for (const [i, frame] of frames.entries()) expect(events.frames[i]!.equals(frame)).toBe(true);
    link.close();
  });

  it('is rejected by a server that has no such method', async () => {
    const server = new Server();
    const port = await new Promise<number>((resolve) => {
      server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_error, bound) => resolve(bound));
    });
    cleanUp.push(() => server.forceShutdown());
    const events = new RecordedEvents();
    network.dial(`127.0.0.1:${port}`, events);
    await until(() => events.closes.length === 1);
    expect(events.opened).toBe(false);
    expect(events.closes).toEqual(['rejected']);
  });
});

describe('A gRPC stream whose peer is silent', () => {
  it('sends a ping, and closes as unreachable if no reply comes', async () => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    const heard: Buffer[] = [];
    const address = await startServer((socket) => {
      socket.write(SERVER_OPENING);
      socket.on('data', (bytes: Buffer) => heard.push(bytes));
    });
    const events = new RecordedEvents();
    network.dial(address, events);
    await until(() => events.opened);
    vi.advanceTimersByTime(10_000);
    await until(() =>
      Buffer.concat(heard)
        .subarray(CLIENT_OPENING.length)
        .includes(Buffer.of(0, 0, 8, 6)),
    );
    expect(events.closes).toEqual([]);
    vi.advanceTimersByTime(10_000);
    await until(() => events.closes.length === 1);
    expect(events.closes).toEqual(['unreachable']);
  });
});

describe('The windows of a gRPC stream', () => {
  it('are opened again long before they are used up', async () => {
    const heard: Buffer[] = [];
    const address = await startServer((socket) => socket.on('data', (bytes: Buffer) => heard.push(bytes)));
    const { createConnection } = await import('node:net');
    const socket = createConnection(Number(address.split(':')[1]), '127.0.0.1');
    const stream = new GrpcStream(socket, true, { onOpen: () => {}, onFrame: () => {}, onEnd: () => {} });
    stream.onData(2 ** 29, false);
    stream.onData(2 ** 29, false);
    const updates = Buffer.from('00000408000000000040000000' + '00000408000000000140000000', 'hex');
    await until(() => Buffer.concat(heard).length >= CLIENT_OPENING.length + updates.length);
    expect(Buffer.concat(heard).subarray(CLIENT_OPENING.length).equals(updates)).toBe(true);
    stream.abort('reset');
  });
});

describe('The reader of a gRPC stream', () => {
  const bytes = Buffer.concat([
    SERVER_OPENING,
    dataOf([Buffer.from('one'), Buffer.alloc(0), Buffer.alloc(300, 7)]),
    dataOf([]),
    dataOf([Buffer.from('last')]),
  ]);

  it('reads the same messages however the bytes are split', async () => {
    const whole = read([bytes]);
    expect(whole.filter((line) => line.startsWith('message'))).toHaveLength(4);
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 1, max: 60 }), { minLength: 1 }), (sizes) => {
        const chunks: Buffer[] = [];
        for (let at = 0, i = 0; at < bytes.length; i++) {
          const size = sizes[i % sizes.length]!;
          chunks.push(bytes.subarray(at, at + size));
          at += size;
        }
        expect(read(chunks)).toEqual(whole);
      }),
    );
  });

  it('throws only DecodeError on corrupted bytes', async () => {
    await fc.assert(
      fc.property(fc.nat(bytes.length - 1), fc.nat(255), (at, value) => {
        const changed = Buffer.from(bytes);
        changed[at] = value;
        try {
          read([changed]);
        } catch (error) {
          expect(error).toBeInstanceOf(DecodeError);
        }
      }),
      { numRuns: 2000 },
    );
  });
});
