import { describe, expect, test } from 'vitest';
import { isBeyond } from '../../src/base/network/descriptors.js';
import { boundsWithin } from '../../src/env/real/open-files.js';

describe('Descriptors', () => {
  test('are kept for files first, then for nodes, then for clients', () => {
    expect(boundsWithin(1024)).toEqual({ clients: 896, peers: 960 });
    expect(boundsWithin(64)).toEqual({ clients: 48, peers: 56 });
    expect(boundsWithin(1_048_576)).toEqual({ clients: 1_048_064, peers: 1_048_320 });
    expect(boundsWithin(Number.POSITIVE_INFINITY).clients).toBe(Number.POSITIVE_INFINITY);
  });

  test('of connections report whether more can be opened', () => {
    expect(isBeyond({ _handle: { fd: 48 } }, 48)).toBe(true);
    expect(isBeyond({ _handle: { fd: 47 } }, 48)).toBe(false);
    expect(isBeyond({ _handle: null }, 48)).toBe(false);
    expect(isBeyond({ _handle: { fd: 5000 } }, undefined)).toBe(false);
  });
});
