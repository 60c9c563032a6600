/** The start of a watch across a slot migration, with groups whose responses the test scripts. */
import { expect, test } from 'vitest';
import { KEY_HASH_END } from '../../src/base/slots.js';
import type { KeyChangeRecord } from '../../src/keyspace/change.js';
import { FeedFollower, type FollowedGroups } from '../../src/services/watch/feed-follower.js';
import { toRejection } from '../../src/services/watch/feed-source.js';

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
