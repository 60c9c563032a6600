import { expect, test } from 'vitest';
import { allocateWithHeadroom, offerHeadroom, wrapInPlace } from '../../src/base/encoding/headroom.js';

const BEFORE = Buffer.from('before ');
const AFTER = Buffer.from(' after');

test('a prefix and a suffix are written into the headroom of a value, only once', () => {
  const value = allocateWithHeadroom(5).fill('v');
  expect(wrapInPlace(value, BEFORE, AFTER)).toBeUndefined();
  offerHeadroom(value);
  const whole = wrapInPlace(value, BEFORE, AFTER)!;
  expect(whole.toString()).toBe('before vvvvv after');
  expect(whole.buffer).toBe(value.buffer);
  expect(value.toString()).toBe('vvvvv');
  expect(wrapInPlace(value, BEFORE, AFTER)).toBeUndefined();
});

test('headroom that is too small for a prefix or suffix stays available', () => {
  const value = allocateWithHeadroom(5).fill('v');
  offerHeadroom(value);
  const large = Buffer.alloc(value.buffer.byteLength, 'x');
  expect(wrapInPlace(value, large, AFTER)).toBeUndefined();
  expect(wrapInPlace(value, BEFORE, large)).toBeUndefined();
  expect(wrapInPlace(value, BEFORE, AFTER)?.toString()).toBe('before vvvvv after');
});
