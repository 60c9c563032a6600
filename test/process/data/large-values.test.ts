/** Large values and responses pass between nodes while small requests are answered. The tests print how long those wait. */
import { readFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { type Change, connect } from '../../../src/client/index.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import {
  ELECTION_TIMEOUT_MS,
  Fleet,
  type FleetNode,
  portOf,
  TIMEOUT_MS,
} from '../../support/processes/fleet.js';
import { connectRealClient, type RealClient } from '../../support/processes/real-clients.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux');

const VALUE_BYTES = 1_000_000;
const TIMES = 1000;
/** Even the smaller value takes many chunks, and its zeros would exceed the largest value as JSON text. */
const LARGE_BYTES = IS_CAMPAIGN ? LIMITS.maxValueBytes : 30 * 1024 * 1024;
/** An idle node uses 100 MB. The response is a gigabyte. */
const MOST_MEMORY_BYTES = 600 * 1024 * 1024;

/** The most memory that a process has had. */
function peakMemoryBytes(pid: number): number {
  const kilobytes = /VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1];
  return Number(kilobytes) * 1024;
}

/** Sends one request and counts the bytes of its answer until there are `minBytes`. */
function answerBytes(port: number, words: readonly string[], leastBytes: number): Promise<number> {
  return new Promise((resolve, reject) => {
    let received = 0;
    const socket = createConnection({ host: '127.0.0.1', port });
    socket.on('error', reject);
    socket.on('close', () => reject(new Error(`the connection ended after ${received} bytes`)));
    socket.on('data', (chunk) => {
      if (received === 0 && chunk[0] === 0x2d) reject(new Error(chunk.toString('latin1')));
      received += chunk.length;
      if (received < leastBytes) return;
      resolve(received);
      socket.destroy();
    });
    socket.write(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`);
  });
}

let fleet: Fleet;
let follower: FleetNode;
let clients: RealClient[] = [];

/** Writes and reads a small key in the slot of the large one until told to stop; returns how long each of these requests took. */
async function useSameSlot(client: RealClient, key: string, stopped: () => boolean): Promise<number[]> {
  const waitsMs: number[] = [];
  while (!stopped()) {
    const value = String(waitsMs.length);
    for (const [words, answer] of [
      [['SET', key, value], 'OK'],
      [['GET', key], value],
    ] as const) {
      const begunMs = performance.now();
      expect(await client.call(...words)).toBe(answer);
      waitsMs.push(performance.now() - begunMs);
    }
    // Leaves the processors to the nodes.
    await delay(50);
  }
  return waitsMs;
}

/** Does the work while small requests go to all nodes, and prints how long they wait. */
async function besideSmallRequests(what: string, work: () => Promise<unknown>): Promise<void> {
  let isOver = false;
  const using = Promise.all(clients.map((client, n) => useSameSlot(client, `{large}${n}`, () => isOver)));
  const working = work().finally(() => {
    isOver = true;
  });
  const waitsMs = (await Promise.all([using, working]))[0].flat().sort((left, right) => left - right);
  const [median, longest] = [waitsMs[waitsMs.length >> 1]!, waitsMs.at(-1)!].map(Math.round);
  process.stdout.write(
    `While ${what}, ${waitsMs.length} small requests took ${median} ms, at most ${longest} ms\n`,
  );
}

beforeAll(async () => {
  fleet = await Fleet.start({ cluster: { electionTimeout: `${ELECTION_TIMEOUT_MS}ms` } });
  await fleet.untilPreferredLeaders();
  const leader = await fleet.leaderOf(await fleet.findGroup('large'), 'n1');
  follower = fleet.nodes.find(({ id }) => id !== leader)!;
  clients = await Promise.all(fleet.nodes.map(({ resp }) => connectRealClient('ioredis', portOf(resp))));
});

afterAll(async () => {
  for (const client of clients) client.close();
  await fleet?.stop();
});

test('a 1 GB reply through a follower stalls no other client, and memory stays bounded', async () => {
  expect(await clients[0]!.call('SET', 'large', Buffer.alloc(VALUE_BYTES, 'v'))).toBe('OK');
  const words = ['MGET', ...new Array<string>(TIMES).fill('large')];
  await besideSmallRequests('1 GB was read', () =>
    answerBytes(portOf(follower.resp), words, VALUE_BYTES * TIMES),
  );
  for (const { id } of fleet.nodes)
    expect(peakMemoryBytes(fleet.process(id).pid)).toBeLessThan(MOST_MEMORY_BYTES);
});

test('a large bitmap causes no election or watch reset, and is readable through every node', async () => {
  const terms = await fleet.listTerms();
  const client = connect({
    nodes: [`http://${follower.http}`],
    timeoutMs: TIMEOUT_MS,
    attemptTimeoutMs: TIMEOUT_MS,
  });
  onTestFinished(() => client.close());
  const bucket = client.bucket();
  const watchers = ['bitmap', 'other'].map((prefix) => bucket.watch({ prefix }));
  await Promise.all(watchers.map((changes) => changes.ready()));
  const changes = Promise.all(watchers.map(async (watcher) => (await watcher.next()).value as Change));
  const bitmap = Buffer.alloc(LARGE_BYTES);
  // These marks show a chunk in the wrong position.
  for (let offset = 0; offset < LARGE_BYTES; offset += 65_536) bitmap.writeUInt32BE(offset, offset);
  await besideSmallRequests(`${LARGE_BYTES} bytes were written`, () => bucket.set('bitmap', bitmap));
  await bucket.set('other', 'x');
  const [own, other] = await changes;
  expect([own!.type, other!.type, own!.value?.equals(bitmap)]).toEqual(['put', 'put', true]);
  for (const watcher of watchers) await watcher.return?.();

  const read = async ({ http }: FleetNode): Promise<void> => {
    const response = await fetch(`http://${http}/v1/kv/default/bitmap`);
    expect([response.status, bitmap.equals(Buffer.from(await response.arrayBuffer()))]).toEqual([200, true]);
  };
  await besideSmallRequests('they were read', () => read(follower));
  for (const node of fleet.nodes) if (node !== follower) await read(node);
  expect(await fleet.listTerms()).toEqual(terms);
});
