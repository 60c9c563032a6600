/** What the cluster map lets a node do with the members of a group. */
import { expect, test, vi } from 'vitest';
import { ByteWriter } from '../../../../src/base/encoding/bytes.js';
import { MESSAGE } from '../../../../src/peers/frame.js';
import { encodeRaftMessage } from '../../../../src/protocol/raft/codec.js';
import type { RaftMessage } from '../../../../src/protocol/raft/types.js';
import { LogGroups } from '../../../../src/replication/log/log-groups.js';
import { heartbeat, voteRequest } from '../../../protocol/raft/bench.js';
import { NodeWorld } from '../../../support/nodes/nodes.js';

const GROUP = 1;

/** Starts four nodes, and returns the Raft logs of the leader of a group, and of the node outside it. */
async function start() {
  const opened = vi.spyOn(LogGroups.prototype, 'follow');
  const world = new NodeWorld('log groups', 4);
  await world.startAll();
  const all = [...new Set(opened.mock.contexts as LogGroups[])].filter(
    ({ replication }) => replication === 'raft',
  );
  opened.mockRestore();
  await world.pass(2500);
  const leader = all.find((logs) => logs.data(GROUP)?.leading)!;
  const outsider = all.find((logs) => !logs.replicas.has(GROUP))!;
  return { world, leader, outsider, epoch: leader.host.known.current!.epoch };
}

test('a node opens a replica only for a leader of a known group whose map is as new as its own', async () => {
  const { leader, outsider, epoch } = await start();
  const opens = (group: number, message: RaftMessage, senderEpoch: number): boolean => {
    vi.spyOn(outsider.host.peers, 'getEpoch').mockReturnValue(senderEpoch);
    const writer = new ByteWriter(16);
    encodeRaftMessage(writer, message);
    outsider.receive(leader.host.self, MESSAGE.raft, group, writer.take());
    return outsider.replicas.has(group);
  };
  expect([
    opens(GROUP, heartbeat(1), epoch - 1),
    opens(GROUP, voteRequest(1, 0, 0), epoch),
    opens(99, heartbeat(1), epoch),
  ]).toEqual([false, false, false]);
  expect(opens(GROUP, heartbeat(1), epoch)).toBe(true);
});

test('a leader does not revert a change of members while a peer has a newer map', async () => {
  const { world, leader, outsider, epoch } = await start();
  const replica = leader.data(GROUP)!;
  const group = leader.host.known.current!.groups.find(({ id }) => id === GROUP)!;
  const newer = vi.spyOn(leader.host.peers, 'getEpoch').mockReturnValue(epoch + 1);
  const learners = [leader.host.memberIds.getMemberId(outsider.host.self)];
  expect([leader.isSettled(group), outsider.isSettled(group)]).toEqual([true, false]);
  replica.changeMembers({ voters: replica.status().configuration.voters, learners });
  await world.pass(1500);
  expect([replica.status().configuration.learners, leader.isSettled(group)]).toEqual([learners, false]);
  newer.mockRestore();
  await world.until('the learner is removed', () => leader.isSettled(group));
});
