/** Selection of the next node, and the syntax of addresses. */
import { describe, expect, test } from 'vitest';
import { type NodeAddress, NodeSelector, parseNodeUrl } from '../../src/client/discovery/node-selector.js';
import { parseUrlLogin } from '../../src/client/transport/login.js';

const A = parseNodeUrl('http://127.0.0.1:1');
const B = parseNodeUrl('http://127.0.0.1:2');
const C = parseNodeUrl('http://127.0.0.1:3');
const NONE: ReadonlySet<NodeAddress> = new Set();

describe('the node selector', () => {
  test('selects nodes round-robin', () => {
    const choice = new NodeSelector([A, B, C]);
    expect([1, 2, 3, 4].map(() => choice.next(NONE, 0))).toEqual([A, B, C, A]);
  });

  test('skips a failed node during its backoff', () => {
    const choice = new NodeSelector([A, B, C]);
    choice.markFailed(B, 0);
    expect([1, 2, 3].map(() => choice.next(NONE, 500))).toEqual([A, C, A]);
    expect([1, 2, 3].map(() => choice.next(NONE, 5000))).toEqual([B, C, A]);
  });

  test('backs off longer after a long timeout, even from a preferred node', () => {
    const choice = new NodeSelector([A, B]);
    choice.markFailed(B, 0, 4000);
    expect([39_000, 39_000, 40_000, 40_000].map((nowMs) => choice.next(NONE, nowMs, B))).toEqual([
      A,
      A,
      B,
      B,
    ]);
    expect(choice.next(new Set([B]), 40_000, B)).toBe(A);
  });

  test('without round-robin keeps one node until it fails', () => {
    const choice = new NodeSelector([A, B, C], false);
    expect([1, 2].map(() => choice.next(NONE, 0))).toEqual([A, A]);
    choice.markFailed(A, 0);
    expect([1, 5000].map((nowMs) => choice.next(NONE, nowMs))).toEqual([B, B]);
  });

  test('selects a node again once it is marked healthy', () => {
    const choice = new NodeSelector([A, B]);
    choice.markFailed(A, 0);
    choice.markHealthy(A);
    expect(choice.next(NONE, 0)).toBe(A);
  });

  test('falls back to a failed node when no other is left, and tries each once per round', () => {
    const choice = new NodeSelector([A, B]);
    choice.markFailed(A, 0);
    expect(choice.next(new Set([B]), 0)).toBe(A);
    expect(choice.next(new Set([A, B]), 0)).toBeUndefined();
  });
});

test('a percent sign in a password is accepted, encoded or not', () => {
  for (const typed of ['50%off', '50%25off'])
    expect(parseUrlLogin(new URL(`http://app:${typed}@db-1:8001`))).toEqual({
      username: 'app',
      password: '50%off',
    });
});

describe('a node URL', () => {
  test('is parsed into host and port, without the brackets of IPv6', () => {
    expect(parseNodeUrl('http://db-1.example:8001/')).toEqual({
      url: 'http://db-1.example:8001',
      host: 'db-1.example',
      port: 8001,
    });
    expect(parseNodeUrl('http://[::1]:8001')).toMatchObject({ host: '::1', port: 8001 });
    expect(parseNodeUrl('http://localhost')).toMatchObject({ port: 80 });
    expect(parseNodeUrl('https://localhost')).toMatchObject({ url: 'https://localhost', port: 443 });
  });

  test.each([
    '',
    '127.0.0.1:8001',
    'redis://127.0.0.1:7001',
    'http://127.0.0.1:8001/v1',
    'http://127.0.0.1:8001/?a=b',
    'http://127.0.0.1:99999',
  ])('is rejected if it is %j', (text) => {
    expect(() => parseNodeUrl(text)).toThrow(expect.objectContaining({ code: 'WRONG_ARGUMENTS' }));
  });

  test('omits its credentials, and no error shows the password', () => {
    expect(parseNodeUrl('http://me:secret@127.0.0.1:8001').url).toBe('http://127.0.0.1:8001');
    expect(() => parseNodeUrl('ftp://me:secret@127.0.0.1:8001')).toThrow(/^(?!.*secret)/);
  });

  test.each(['#', '?', '/', '\\'])('is rejected if its password has an unencoded %s', (character) => {
    const read = (start: string) => () => parseNodeUrl(`http://me:${start}${character}56@127.0.0.1:8001`);
    // If the password begins with digits only, that part looks like a port.
    for (const start of ['xyz', '34']) expect(read(start)).toThrow(/^(?!.*(xyz|34|56)).*%23/);
    const encoded = `http://me:34${encodeURIComponent(character)}56@127.0.0.1:8001`;
    expect(parseNodeUrl(encoded).host).toBe('127.0.0.1');
  });
});
