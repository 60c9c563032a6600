/** A member that restarts is compared with what it has promised. A promise too few hides a loss, and one too many stops a healthy node. */
import { expect, test } from 'vitest';
import type { RaftMessage } from '../../../../src/protocol/raft/types.js';
import { SeenRaftPromises } from '../../../../src/replication/log/leadership/seen-promises.js';
import {
  accepted,
  append,
  heartbeat,
  heartbeatResponse,
  preVoteRequest,
  rejected,
  voteRequest,
} from '../../../protocol/raft/bench.js';

test.each<[string, RaftMessage[], number[]]>([
  ['a later acknowledgement raises the index', [accepted(2, 7), accepted(2, 6)], [2, 7, 0]],
  ['a later term begins again', [heartbeat(2, 4), accepted(3, 1)], [3, 1, 0]],
  ['an earlier term changes nothing', [accepted(1, 9), heartbeat(1, 9)], [2, 5, 0]],
  ['a vote promises its term', [{ kind: 'vote-response', term: 3, granted: true }], [3, 0, 0]],
  ['a request for votes promises its term', [voteRequest(3, 9, 2)], [3, 0, 0]],
  [
    'a leader promises its commit index',
    [heartbeat(3, 1), append(3, [9, 3], [], 8), heartbeat(3, 2)],
    [3, 0, 8],
  ],
  ['a heartbeat promises it too', [heartbeat(3, 4)], [3, 0, 4]],
  [
    'messages that wait for no sync promise nothing',
    [
      rejected(3, 9, 0, 0),
      { kind: 'vote-response', term: 3, granted: false },
      preVoteRequest(3, 9, 2),
      heartbeatResponse(3),
    ],
    [2, 5, 0],
  ],
])('after an acknowledgement of entry 5 in term 2, %s', (_, messages, [term, index, committedIndex]) => {
  const promises = new SeenRaftPromises();
  for (const message of [accepted(2, 5), ...messages]) promises.note('n2', message);
  expect([promises.of('n2'), promises.of('n3')]).toEqual([{ term, index, committedIndex }, undefined]);
});
