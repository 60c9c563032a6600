import { describe, expect, test } from 'vitest';
import {
  formatAddress,
  formatRedisAddress,
  isWildcardHost,
  normalizeHost,
  parseAddress,
  splitAddress,
} from '../../src/base/network/address.js';

describe('an address', () => {
  test('has a host and a port, IPv6 in brackets', () => {
    expect(parseAddress('[::1]:7001')).toEqual({ host: '::1', port: 7001 });
    expect(parseAddress('localhost:0')).toEqual({ host: 'localhost', port: 0 });
    for (const bad of [
      '::1:7001',
      ':7001',
      'a:',
      'a:99999',
      'a b:1',
      '[a]:1',
      '[::1:1',
      '[1::2::3]:1',
      'http://a:1',
    ])
      expect(parseAddress(bad)).toBeUndefined();
  });

  test.each([
    ['DB-1.Example', 'db-1.example'],
    ['10.0.0.1', '10.0.0.1'],
    ['::1', '::1'],
    ['[::1]', '::1'],
    ['0:0:0:0:0:0:0:1', '::1'],
    ['2001:DB8:0:0:1::00A1', '2001:db8::1:0:0:a1'],
    ['FE80::0001%eth0', 'fe80::1%eth0'],
    ['a b', undefined],
    ['[db-1]', undefined],
    ['', undefined],
  ])('has one spelling for the host %s', (written, normal) => {
    expect(normalizeHost(written)).toBe(normal);
  });

  test('is taken apart as it was put together, and as earlier versions wrote it', () => {
    for (const [host, port] of [
      ['::1', 7001],
      ['fe80::1%eth0', 1],
      ['db-1', 0],
      ['127.0.0.1', 65535],
    ] as const)
      expect(splitAddress(formatAddress(host, port))).toEqual({ host, port });
    expect(formatAddress('::1', 7001)).toBe('[::1]:7001');
    expect(splitAddress('::1:7001')).toEqual({ host: '::1', port: 7001 });
  });

  test('is written as Redis writes it where its clients read it', () => {
    expect(formatRedisAddress('[::1]:7001')).toBe('::1:7001');
    expect(formatRedisAddress('127.0.0.1:7001')).toBe('127.0.0.1:7001');
  });

  test('of every interface cannot be dialled', () => {
    expect(['::', '0.0.0.0', '::1', '127.0.0.1'].map(isWildcardHost)).toEqual([true, true, false, false]);
  });
});
