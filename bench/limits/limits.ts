/**
 * What the machine itself allows: writing and syncing a few bytes to the disk, and sending them to another thread and back over loopback,
 * each time one after the other. No store that does either for each request can be faster.
 */
import { closeSync, fdatasyncSync, openSync, writeSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import type { Table } from '../compare/table.js';
import { percentile } from '../support/statistics.js';
import { temporaryDirectory } from '../support/temporary-directory.js';

const BYTES = 128;

export interface LimitFigures {
  readonly name: string;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

const ECHO_SERVER = `
const { parentPort } = require('node:worker_threads');
const server = require('node:net').createServer({ noDelay: true }, (socket) => socket.pipe(socket));
server.listen(0, '127.0.0.1', () => parentPort.postMessage(server.address().port));
`;

async function repeat(
  name: string,
  durationMs: number,
  work: () => Promise<void> | void,
): Promise<LimitFigures> {
  const times: number[] = [];
  for (const end = performance.now() + durationMs; performance.now() < end;) {
    const started = performance.now();
    await work();
    times.push(performance.now() - started);
  }
  return { name, p50Ms: percentile(times, 0.5), p99Ms: percentile(times, 0.99) };
}

async function measureSync(durationMs: number): Promise<LimitFigures> {
  const directory = temporaryDirectory('quoin-bench-sync-');
  const file = openSync(join(directory.path, 'file'), 'w');
  const bytes = Buffer.alloc(BYTES, 'x');
  try {
    return await repeat(`write and fdatasync of ${BYTES} bytes`, durationMs, () => {
      writeSync(file, bytes);
      fdatasyncSync(file);
    });
  } finally {
    closeSync(file);
    await directory.remove();
  }
}

async function measureEcho(durationMs: number): Promise<LimitFigures> {
  const server = new Worker(ECHO_SERVER, { eval: true, execArgv: [] });
  let socket: Socket | undefined;
  try {
    const port = await new Promise<number>((resolve) => server.once('message', resolve));
    const client = connect({ host: '127.0.0.1', port, noDelay: true });
    socket = client;
    const bytes = Buffer.alloc(BYTES, 'x');
    return await repeat(`echo of ${BYTES} bytes over loopback`, durationMs, async () => {
      const echoed = new Promise((resolve) => client.once('data', resolve));
      client.write(bytes);
      await echoed;
    });
  } finally {
    socket?.destroy();
    await server.terminate();
  }
}

export async function measureLimits(durationMs: number): Promise<LimitFigures[]> {
  return [await measureSync(durationMs), await measureEcho(durationMs)];
}

export function limitsTable(figures: readonly LimitFigures[]): Table[] {
  return [
    {
      title: 'What the machine allows, one after the other: ms',
      rows: [
        ['', 'p50', 'p99'],
        ...figures.map(({ name, p50Ms, p99Ms }) => [name, p50Ms.toFixed(3), p99Ms.toFixed(3)]),
      ],
    },
  ];
}
