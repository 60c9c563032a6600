/** `QUOIN.READ`, `QUOIN.WRITE` and the like on the wire. Their effects are tested in `test/client`. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { FakeNode } from '../../support/fakes/fake-node.js';
import { RespClient, RespError, type RespValue } from '../../support/resp-client.js';
import { openServer } from './test-server.js';

const SESSION = '0123456789abcdef';

let node: FakeNode;
let call: (...words: (string | number)[]) => Promise<RespValue>;

beforeEach(async () => {
  const server = await openServer();
  node = server.node;
  node.recording = true;
  const client = await RespClient.open(Number(server.address.split(':')[1]));
  await client.call('CLIENT', 'ERRORS', 'CODES');
  call = (...words) => client.call(...words);
  return () => client.close();
});

describe('calls that name their bucket', () => {
  test('answer value, version and expiry, whatever SELECT has chosen', async () => {
    node.store.create({ name: 'other', replication: 'raft', engine: 'memory', ttlMs: 0 });
    const version = await call('QUOIN.WRITE', 'other', 'key', 'value', 'TTL', 0, 'IF', 'absent');
    expect(await call('QUOIN.READ', 'other', 'key')).toEqual(Buffer.from('value'));
    expect(await call('QUOIN.ENTRY', 'other', 'key')).toEqual([Buffer.from('value'), version, 0]);
    expect(await call('GET', 'key')).toBeNull();
    expect([await call('QUOIN.REMOVE', 'other', 'key'), await call('QUOIN.REMOVE', 'other', 'key')]).toEqual([
      1, 0,
    ]);
  });

  test('support INCREMENT, TOUCH, HAS and TAKE', async () => {
    expect(await call('QUOIN.INCREMENT', 'default', 'key', -3)).toBe(-3);
    expect(await call('QUOIN.TOUCH', 'default', 'key', 60_000)).toBe(1);
    expect([await call('QUOIN.TOUCH', 'default', 'key', 0), await call('TTL', 'key')]).toEqual([1, -1]);
    expect(await call('QUOIN.HAS', 'default', 'key')).toBe(1);
    expect([
      await call('QUOIN.TAKE', 'default', 'key', 'STAMP', SESSION, 7, 5, 0),
      await call('QUOIN.TAKE', 'default', 'key'),
    ]).toEqual([Buffer.from('-3'), null]);
    expect(node.requests.at(-2)?.session).toMatchObject({ session: SESSION, sequence: 7 });
  });

  test('answer the length alone of a long value', async () => {
    await call('SET', 'long', 'x'.repeat(65_537));
    expect(await call('QUOIN.READ', 'default', 'long')).toBe(65_537);
    expect(await call('QUOIN.ENTRY', 'default', 'long')).toEqual([65_537, 1, 0]);
  });

  test('pass the session and sequence number of STAMP to the node', async () => {
    await call('QUOIN.WRITE', 'default', 'key', 'value', 'stamp', SESSION, 7, 5, 0);
    await call('QUOIN.REMOVE', 'default', 'key', 'STAMP', SESSION, 8, 5, 123);
    const stamp = { session: SESSION, acknowledgedBelow: 5 };
    expect(node.requests.map(({ session }) => session)).toEqual([
      { ...stamp, sequence: 7, version: undefined },
      { ...stamp, sequence: 8, version: 123 },
    ]);
  });

  test.each([
    ['an unknown bucket', 'UNKNOWN_BUCKET', ['QUOIN.READ', 'nowhere', 'key']],
    ['an option without its value', 'WRONG_ARGUMENTS', ['QUOIN.READ', 'default', 'key', 'R']],
    ['an option of another command', 'WRONG_ARGUMENTS', ['QUOIN.REMOVE', 'default', 'key', 'TTL', 5]],
    ['r where reads are linearizable', 'WRONG_ARGUMENTS', ['QUOIN.READ', 'default', 'key', 'R', 1]],
    ['half an increment', 'WRONG_ARGUMENTS', ['QUOIN.INCREMENT', 'default', 'key', '0.5']],
    ['an increment without a number', 'WRONG_ARGUMENTS', ['QUOIN.INCREMENT', 'default', 'key']],
    ['half a stamp', 'WRONG_ARGUMENTS', ['QUOIN.REMOVE', 'default', 'key', 'STAMP', SESSION, 1]],
    [
      'an invalid session',
      'WRONG_ARGUMENTS',
      ['QUOIN.REMOVE', 'default', 'key', 'STAMP', '0'.repeat(16), 1, 1, 0],
    ],
    [
      'a sequence below what is answered',
      'WRONG_ARGUMENTS',
      ['QUOIN.REMOVE', 'default', 'key', 'STAMP', SESSION, 1, 2, 0],
    ],
    ['a condition that is none', 'WRONG_ARGUMENTS', ['QUOIN.WRITE', 'default', 'key', '', 'IF', 'perhaps']],
    [
      'a condition that does not hold',
      'CONDITION_FAILED',
      ['QUOIN.WRITE', 'default', 'key', '', 'IF', 'present'],
    ],
  ] as const)('refuse %s', async (_what, code, words) => {
    const reply = await call(...words);
    expect(reply).toBeInstanceOf(RespError);
    expect((reply as RespError).text).toContain(`[${code}]`);
  });
});
