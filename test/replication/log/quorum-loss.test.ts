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

test('a group whose members are up, or only away, needs nobody', () => {
  expect(quorumLoss({})).toBeUndefined();
  expect(quorumLoss({ away: ['n2', 'n3'] })).toBeUndefined();
  expect(quorumLoss({ lacksState: true })).toBeUndefined();
});

test('a member without data names those that may have it', () => {
  expect(quorumLoss({ lacksState: true, away: ['n1', 'n3'] })).toContain('start n1 or n3');
  expect(quorumLoss({ lacksState: true, othersLackState: true })).toContain('quoin restore');
});

test('the only member with data says so when the logs of the others start after its own', () => {
  expect(quorumLoss({ othersLackState: true })).toBeUndefined();
  expect(quorumLoss({ othersLackState: true, isBehindOthers: true })).toMatch(
    /^only this node .*quoin restore/,
  );
});

test('a group that has lost most of its members for good is named with them, also amid a change', () => {
  const configuration = { voters: ['n1', 'n2@old', 'n3'], outgoing: [], learners: [] };
  expect(quorumLoss({ configuration })).toBeUndefined();
  const lost = ['n1', 'n2@old', 'n3@old'];
  for (const changed of [
    { ...configuration, voters: lost },
    { ...configuration, outgoing: lost },
  ])
    expect(quorumLoss({ configuration: changed })).toMatch(/^n2 and n3 lost their disks .*quoin restore/);
});
