/** Large responses between nodes: a value of 100 MB, and a gigabyte in one response, without affecting other clients. */
import { readFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { Fleet, portOf, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { connectRealClient } from '../../support/processes/real-clients.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux');

const VALUE_BYTES = 1_000_000;
const PAUSE_MS = 20;
const TIMES = 1000;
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

beforeAll(async () => {
  fleet = await Fleet.start();
  await fleet.untilPreferredLeaders();
});
afterAll(() => fleet?.stop());

test('a gigabyte of answer through a node that does not lead the slot disturbs nobody', async () => {
  const leader = await fleet.leaderOf(await fleet.findGroup('large'), 'n1');
  const port = portOf(fleet.nodes.find(({ id }) => id !== leader)!.resp);
  const writer = await connectRealClient('ioredis', port);
  expect(await writer.call('SET', 'large', Buffer.alloc(VALUE_BYTES, 'v'))).toBe('OK');
  let isRead = false;
  const reading = answerBytes(
    port,
    ['MGET', ...new Array<string>(TIMES).fill('large')],
    VALUE_BYTES * TIMES,
  ).finally(() => {
    isRead = true;
  });
  for (let writes = 0; !isRead; writes++) {
    expect(await writer.call('SET', '{large}small', String(writes))).toBe('OK');
    await delay(PAUSE_MS);
  }
  expect(await reading).toBeGreaterThanOrEqual(VALUE_BYTES * TIMES);
  for (const { id } of fleet.nodes)
    expect(peakMemoryBytes(fleet.process(id).pid)).toBeLessThan(MOST_MEMORY_BYTES);
  writer.close();
});

test('a value of 100 MB can be read through each node, with nothing else going on', {
  timeout: 4 * TIMEOUT_MS,
}, async () => {
  const value = Buffer.alloc(100_000_000, 'large ');
  const urls = fleet.nodes.map(({ http }) => `http://${http}/v1/kv/default/large`);
  const signal = AbortSignal.timeout(4 * TIMEOUT_MS);
  expect((await fetch(urls[0]!, { method: 'PUT', body: value, signal })).status).toBe(204);
  await waitFor('all members to have the value', TIMEOUT_MS, async () => {
    const views = await Promise.all(fleet.nodes.map(async ({ id }) => await fleet.groups(id)));
    const applied = views.map((groups) => groups.map(({ local }) => local?.appliedIndex).join());
    return new Set(applied).size === 1 ? true : undefined;
  });
  for (const url of urls) {
    const answer = await fetch(url, { signal });
    expect([url, answer.status]).toEqual([url, 200]);
    expect(value.equals(Buffer.from(await answer.arrayBuffer()))).toBe(true);
  }
});
