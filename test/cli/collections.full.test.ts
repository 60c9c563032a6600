/** `get` and `scan --values --json` print collections. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import type { ServedNode } from '../../src/api/serve.js';
import { splitAddress } from '../../src/base/network/address.js';
import { ClusterClient } from '../../src/cli/clients/cluster-client.js';
import { run } from '../../src/cli/run.js';
import { RespClient } from '../../src/client/transport/resp-client.js';
import { startSingleNode } from '../support/processes/single-node.js';
import { expectFailure, MemoryIo, quoin } from './memory-io.js';

const BINARY = Buffer.from([0xff, 0x1b]);
const BINARY_JSON = { base64: BINARY.toString('base64') };
const NUMBERS = Array.from({ length: 2500 }, (_, index) => String(index));
const LOOKALIKE = '{"type":"hash","size":2}';

let served: ServedNode;
let environment: Record<string, string>;
const call = (...argv: string[]) => quoin(argv, environment);
const readJson = async (...argv: string[]): Promise<unknown> =>
  JSON.parse((await call(...argv, '--json')).out);

beforeAll(async () => {
  served = await startSingleNode();
  environment = { QUOIN_URL: `redis://${served.addresses.resp}` };
  const client = await RespClient.connect({ ...splitAddress(served.addresses.resp), timeoutMs: 30_000 });
  for (const command of [
    ['HSET', 'a:hash', 'name', 'Ada'],
    ['SET', 'a:string', LOOKALIKE],
    ['HSET', 'odd', '__proto__', '\u001b[2J\n', BINARY, BINARY],
    ['RPUSH', 'list', ...NUMBERS],
    ['SADD', 'set', ...NUMBERS],
    ['ZADD', 'zset', '1.5', 'ada', 'inf', 'bob'],
    ['XADD', 'stream', '1-1', 'item', 'tea', 'item', 'milk'],
    ['XGROUP', 'CREATE', 'empty', 'group', '$', 'MKSTREAM'],
    ['SET', 'bytes', BINARY],
  ])
    await client.command(...command);
  client.close();
});

afterAll(() => served.stop());

describe.each([
  ['HTTP', true],
  ['the Redis protocol alone', false],
])('a collection over %s', (_protocol, hasHttp) => {
  beforeAll(() => {
    const open = vi.spyOn(ClusterClient, 'open');
    const hangUp = (message: unknown): void => void (message as { socket: Socket }).socket.destroy();
    if (!hasHttp) subscribe('http.server.request.start', hangUp);
    return () => {
      unsubscribe('http.server.request.start', hangUp);
      const usedHttp = open.mock.calls.length > 0;
      open.mockRestore();
      expect(usedHttp).toBe(hasHttp);
    };
  });

  test('is printed with one element on each line', async () => {
    expect(await call('get', 'a:hash')).toMatchObject({ code: 0, out: 'name\tAda\n' });
    expect((await call('get', 'list')).out).toBe(`${NUMBERS.join('\n')}\n`);
    expect((await call('get', 'set')).out.trimEnd().split('\n').sort()).toEqual(NUMBERS.toSorted());
    expect((await call('get', 'zset')).out).toBe('ada\t1.5\nbob\tinf\n');
    expect((await call('get', 'stream')).out).toBe('1-1\titem\ttea\titem\tmilk\n');
    expect(await call('get', 'empty')).toMatchObject({ code: 0, out: '' });
    expectFailure(await call('get', 'list', '--raw'), 1, 'WRONG_TYPE');
  });

  test('is printed as JSON without losing a byte', async () => {
    expect(await readJson('get', 'a:hash')).toEqual({
      key: 'a:hash',
      found: true,
      type: 'hash',
      value: { name: 'Ada' },
    });
    expect(await readJson('get', 'list')).toMatchObject({ type: 'list', value: NUMBERS });
    expect(await readJson('get', 'empty')).toMatchObject({ type: 'stream', value: [] });
    expect(await readJson('get', 'zset')).toMatchObject({
      value: [
        { member: 'ada', score: 1.5 },
        { member: 'bob', score: 'inf' },
      ],
    });
    expect(await readJson('get', 'stream')).toMatchObject({
      value: [{ id: '1-1', fields: { item: 'tea' }, extraFields: [{ field: 'item', value: 'milk' }] }],
    });
    expect((await call('get', 'odd', '--json')).out).toContain(
      `"value":{"__proto__":"\\u001b[2J\\n"},"extraFields":${JSON.stringify([{ field: BINARY_JSON, value: BINARY_JSON }])}}`,
    );
  });

  test('cannot control the terminal, and neither can a binary string', async () => {
    expect((await call('get', 'odd')).out.split('\n').sort()).toEqual([
      '',
      '"\\xff\\x1b"\t"\\xff\\x1b"',
      '__proto__\t"\\u001b[2J\\n"',
    ]);
    const terminal: MemoryIo = Object.assign(new MemoryIo(environment), { interactive: true });
    await run(['get', 'bytes'], terminal);
    expect(terminal.out).toBe('"\\xff\\x1b"\n');
  });

  if (hasHttp)
    test('is JSON in a scan, where a string that looks like its summary stays a string', async () => {
      const version = expect.any(Number);
      expect(await readJson('scan', 'a:', '--values')).toEqual([
        { key: 'a:hash', type: 'hash', value: { name: 'Ada' }, version },
        { key: 'a:string', value: LOOKALIKE, version },
      ]);
    });
});
