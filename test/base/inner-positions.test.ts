/** Positions inside a commit, where groups have equal versions or a snapshot is being read. */
import { expect, test } from 'vitest';
import { KEY_HASH_END } from '../../src/base/slots.js';
import { listChangePositions, ResumedCommit } from '../../src/base/watch/inner-positions.js';
import { encodeWatchPosition } from '../../src/base/watch/position-text.js';

function toText(versions: readonly number[], readTo = KEY_HASH_END, term = 1): string {
  const groups = versions.map((version, at) => ({ group: at + 1, term, version }));
  return encodeWatchPosition({ cluster: 7, bucketId: 1, groups, readTo });
}

const toChanges = (keys: string, version: number) =>
  Array.from(keys, (key) => ({ key: Buffer.from(key), version }));

function interrupt(version: number, previous: string, end: string): ResumedCommit {
  const positions = listChangePositions(toChanges('abc', version), previous, end);
  expect([positions[2], ResumedCommit.parse(end)]).toEqual([end, undefined]);
  return ResumedCommit.parse(positions[1])!;
}

test('a commit is read again from just before it, in no group that has stayed at its version', () => {
  const end = toText([9, 9, 20]);
  const commit = interrupt(9, toText([2, 9, 3]), end);
  expect(commit).toMatchObject({ before: toText([8, 9, 20]), endText: end, delivered: 2 });
  const candidates = [toChanges('abc', 9), toChanges('abc', 10), toChanges('acb', 9), toChanges('ab', 9)];
  expect(candidates.map((changes) => commit.matches(changes))).toEqual([true, false, false, false]);
});

test('records of a snapshot with one key hash are read again from that hash', () => {
  const commit = interrupt(4, toText([9], 100), toText([9], 201));
  expect(commit).toMatchObject({ before: toText([9], 200), endText: toText([9], 201) });
  expect([200, 204].map((readTo) => commit.isPassedAt(toText([12], readTo)))).toEqual([false, true]);
});

test('a commit is passed once its group has reached it, is gone, or has a new term without it', () => {
  const commit = interrupt(9, toText([1, 2]), toText([1, 9]));
  const positions = [toText([5, 8]), toText([1, 9]), toText([1]), toText([1, 7], KEY_HASH_END, 2)];
  expect(positions.map((position) => commit.isPassedAt(position))).toEqual([false, true, true, true]);
});
