/** The start of a watch across a slot migration, with groups whose responses the test scripts. */
import { expect, test, vi } from 'vitest';
import { KEY_HASH_END } from '../../src/base/slots.js';
import type { KeyChangeRecord } from '../../src/keyspace/change.js';
import type { FeedResponse } from '../../src/services/watch/feed-codec.js';
import { FeedFollower, type FollowedGroups } from '../../src/services/watch/feed-follower.js';
import { toRejection } from '../../src/services/watch/feed-source.js';
import { PositionCodec } from '../../src/services/watch/position.js';
import { WatchedBucket } from '../../src/services/watch/watched-bucket.js';
import { ManualClock } from '../support/fakes/manual-env.js';

const [SOURCE, TARGET] = [1, 2];
const put = (version: number) =>
  ({ type: 'put', keyHash: 7, key: Buffer.from('k'), value: Buffer.from('v'), version }) as KeyChangeRecord;

test.each([
  ['from now on', undefined, ['begun']],
  ['with a snapshot', 'beginning', ['reset', 'put 30']],
] as const)(
  'a watch that starts %s skips the older changes of a slot that migrates while the groups report their positions',
  (_name, after, expected) => {
    // The source reports its position before its last change. The target has restarted since the import, and does not report it.
    const logs = new Map([
      [SOURCE, { reported: 5, end: 20, changes: [put(10)] }],
      [TARGET, { reported: 30, end: 30, changes: [put(30)] }],
    ]);
    const responses: (() => void)[] = [];
    const groups: FollowedGroups = {
      nowMs: 0,
      nextGroup: 3,
      groups: () => [SOURCE, TARGET],
      getOwnerGroup: () => TARGET,
      countMembers: () => 1,
      listMembers: () => ['n1'],
      sendRequest: (_node, group, { after: position, recordsFrom, waitMs }, onResponse) => {
        const { reported, end, changes } = logs.get(group)!;
        const unread = changes.filter(({ version }) => version > (position?.version ?? end));
        const response = {
          ...toRejection(0, 'gone'),
          outcome: 'read',
          isComplete: true,
          position: { term: 1, version: position === undefined ? reported : end },
          changes: unread,
          snapshot: recordsFrom === undefined ? undefined : { records: changes, nextKeyHash: KEY_HASH_END },
        } as const;
        // The source's long polls are answered last.
        if (waitMs === 0) responses.unshift(() => onResponse(response));
        else if (unread.length > 0) responses.push(() => onResponse(response));
        return 0;
      },
    };
    const events: string[] = [];
    const reader = {
      isFull: false,
      begun: () => events.push('begun'),
      reset: () => events.push('reset'),
      changed: ([change]: readonly KeyChangeRecord[]) => events.push(`put ${change!.version}`),
      moved: () => {},
    };
    new FeedFollower(groups, reader, after).tick();
    while (responses.length > 0) responses.shift()!();
    expect(events).toEqual(expected);
  },
);

/** Groups whose requests stay open until the test answers the latest one. */
function scriptGroups(ids: number[], getOwnerGroup: () => number) {
  const open = new Map<number, (response: FeedResponse) => void>();
  const groups: FollowedGroups = {
    nowMs: 0,
    nextGroup: 3,
    groups: () => ids,
    getOwnerGroup,
    countMembers: () => 1,
    listMembers: () => ['n1'],
    sendRequest: (_node, group, _request, onResponse) => open.set(group, onResponse).size,
  };
  const respond = (group: number, version: number, rest: Partial<FeedResponse> = {}): void =>
    open.get(group)!({
      ...toRejection(0, 'gone'),
      outcome: 'read',
      isComplete: true,
      position: { term: 1, version },
      ...rest,
    });
  return { groups, respond };
}

const POSITIONS = [SOURCE, TARGET].map((group) => ({ group, term: 1, version: 5 }));

test('a snapshot has a record once if both groups of its migrating slot were asked for it', () => {
  let owner = SOURCE;
  const { groups, respond } = scriptGroups([SOURCE, TARGET], () => owner);
  const changed = vi.fn();
  const reader = { isFull: false, begun: () => {}, reset: () => {}, changed, moved: () => {} };
  const follower = new FeedFollower(groups, reader, { groups: POSITIONS, readTo: 0 });
  follower.tick();
  owner = TARGET;
  follower.tick();
  respond(SOURCE, 5, { snapshot: { records: [put(3)], nextKeyHash: 100 } });
  respond(TARGET, 5, { snapshot: { records: [put(3)], nextKeyHash: 50 } });
  expect([changed.mock.calls.length, follower.position?.readTo]).toEqual([1, 100]);
});

test('a watcher that resumes in a dissolved group is reset, although the other groups were quiet', () => {
  const { groups, respond } = scriptGroups([TARGET], () => TARGET);
  const texts = new PositionCodec('0123456789abcdef', 0);
  const bucket = new WatchedBucket(groups, texts, new ManualClock());
  respond(TARGET, 5);
  bucket.open('', texts.write({ groups: POSITIONS.slice(1), readTo: KEY_HASH_END }), () => {});
  respond(TARGET, 20);
  const watch = bucket.open('', texts.write({ groups: POSITIONS, readTo: KEY_HASH_END }), () => {});
  respond(TARGET, 20, { slotImports: [{ version: 6, source: SOURCE, sourceVersion: 10 }] });
  respond(TARGET, 20);
  expect(watch.take().map(({ kind }) => kind)).toEqual(['begun', 'reset']);
});
