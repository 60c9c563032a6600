import { expect, test } from 'vitest';
import {
  explainQuorumLoss,
  type LeaderlessMember,
} from '../../../src/replication/log/leadership/quorum-loss.js';

/** The group has n1, n2 and n3, with the disks that they have now. */
function quorumLoss(changes: Partial<LeaderlessMember>): string | undefined {
  const voters = ['n1', 'n2@new', 'n3'];
  return explainQuorumLoss({
    configuration: { voters, outgoing: [], learners: [] },
    memberIds: { getNodeId: (member) => (voters.includes(member) ? member.replace('@new', '') : undefined) },
    lacksState: false,
    othersLackState: false,
    isBehindOthers: false,
    away: [],
    ...changes,
  });
}

test('no quorum loss is reported while members are up or only unreachable', () => {
  expect(quorumLoss({})).toBeUndefined();
  expect(quorumLoss({ away: ['n2', 'n3'] })).toBeUndefined();
  expect(quorumLoss({ lacksState: true })).toBeUndefined();
});

test('a member without a state names the nodes to start, or advises a restore', () => {
  expect(quorumLoss({ lacksState: true, away: ['n1', 'n3'] })).toContain('start n1 or n3');
  expect(quorumLoss({ lacksState: true, othersLackState: true })).toContain('quoin restore');
});

test('the only member with a state reports it if the other logs start after its own ends', () => {
  expect(quorumLoss({ othersLackState: true })).toBeUndefined();
  expect(quorumLoss({ othersLackState: true, isBehindOthers: true })).toMatch(
    /^only this node .*quoin restore/,
  );
});

test('a majority of lost disks is reported with the node names, also in a joint configuration', () => {
  const configuration = { voters: ['n1', 'n2@old', 'n3'], outgoing: [], learners: [] };
  expect(quorumLoss({ configuration })).toBeUndefined();
  const lost = ['n1', 'n2@old', 'n3@old'];
  for (const changed of [
    { ...configuration, voters: lost },
    { ...configuration, outgoing: lost },
  ])
    expect(quorumLoss({ configuration: changed })).toMatch(/^n2 and n3 lost their disks .*quoin restore/);
});
