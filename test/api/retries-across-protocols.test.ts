/** `quoin/client` sends a write over the Redis protocol or HTTP, and may retry it over the other. Both attempts get the same result. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { type ServedNode, serveNode } from '../../src/api/serve.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import { parseConfiguration } from '../../src/config/index.js';
import { RespSocket } from '../support/resp-socket.js';

const SESSION = '0123456789abcdef';
const READY_MS = 120_000;

let directory: string;
let served: ServedNode;
let socket: RespSocket;
let sequence = 0;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quoin-retries-'));
  const text = `
node: { id: n1, dataDir: ${directory} }
listen: { resp: '127.0.0.1:0', http: '127.0.0.1:0', grpc: '127.0.0.1:0' }`;
  served = await serveNode(parseConfiguration(text, 'test'), SILENT_LOGGER);
  await vi.waitUntil(() => served.node.status.ready(), READY_MS);
  socket = await RespSocket.connect(served.addresses.resp);
});

afterAll(async () => {
  socket.close();
  await served.stop();
  await rm(directory, { recursive: true, force: true });
});

/** Each write finds the value 7. */
describe.each([
  { words: ['INCREMENT', '1'], fields: { op: 'increment' }, reply: 8, result: { value: '8' } },
  {
    words: ['INCREMENT', '1', 'TTL', '60000'],
    fields: { op: 'increment', ttl: '60s' },
    reply: 8,
    result: { value: '8' },
  },
  { words: ['TAKE'], fields: { op: 'take' }, reply: '7', result: { found: true, value: '7' } },
  { words: ['TOUCH', '60000'], fields: { op: 'touch', ttl: '60s' }, reply: 1, result: { changed: true } },
])('$words', ({ words: [name, ...args], fields, reply, result }) => {
  async function sendOverResp(): Promise<void> {
    const requestId = ['STAMP', SESSION, String(sequence), '1', '0'];
    expect(await socket.command(`QUOIN.${name}`, 'default', 'key', ...args, ...requestId)).toEqual(reply);
  }

  async function sendOverHttp(): Promise<void> {
    const response = await fetch(`http://${served.addresses.http}/v1/kv/default`, {
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        'quoin-session': SESSION,
        'quoin-sequence': String(sequence),
        'quoin-acknowledged-below': '1',
      },
      body: JSON.stringify([{ ...fields, key: 'key' }]),
    });
    expect(await response.json()).toEqual({ results: [result] });
  }

  test.each([
    ['HTTP', sendOverResp, sendOverHttp],
    ['the Redis protocol', sendOverHttp, sendOverResp],
  ])('is retried over %s', async (_protocol, send, retry) => {
    await socket.command('SET', 'key', '7');
    sequence++;
    await send();
    await retry();
  });
});
