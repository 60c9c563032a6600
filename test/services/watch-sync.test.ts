/** A watcher's sync, with a group whose responses the test sends by hand. */
import { expect, test } from 'vitest';
import { KEY_HASH_END } from '../../src/base/slots.js';
import type { FollowedGroups } from '../../src/services/watch/feed-follower.js';
import { toRejection } from '../../src/services/watch/feed-source.js';
import { PositionCodec } from '../../src/services/watch/position.js';
import { WatchedBucket } from '../../src/services/watch/watched-bucket.js';
import { ManualClock } from '../support/fakes/manual-env.js';

const POSITION = { term: 1, version: 5 };

test('a watcher that goes live while it starts a sync waits for the sync of the shared follower', () => {
  const requests: { readonly wantsSync: boolean; readonly respond: () => void }[] = [];
  const groups: FollowedGroups = {
    nowMs: 0,
    nextGroup: 2,
    groups: () => [1],
    getOwnerGroup: () => 1,
    countMembers: () => 1,
    listMembers: () => ['n1'],
    sendRequest: (_node, _group, { wantsSync }, onResponse) => {
      const response = {
        ...toRejection(0, 'gone'),
        outcome: 'read',
        position: POSITION,
        isComplete: true,
      } as const;
      return requests.push({ wantsSync, respond: () => onResponse(response) });
    },
  };
  const completeLatestSync = (): void => requests.findLast(({ wantsSync }) => wantsSync)!.respond();
  const texts = new PositionCodec('0123456789abcdef', 0);
  const bucket = new WatchedBucket(groups, texts, new ManualClock());
  const after = texts.write({ groups: [{ group: 1, ...POSITION }], readTo: KEY_HASH_END });

  // The shared follower has no position yet, so the watcher completes its first sync with a follower of its own.
  const watch = bucket.open('', after, () => {});
  watch.startSync();
  completeLatestSync();
  expect(watch.isSynced).toBe(true);

  requests[0]!.respond();
  watch.startSync();
  expect(watch.isSynced).toBe(false);
  completeLatestSync();
  expect(watch.isSynced).toBe(true);
});
