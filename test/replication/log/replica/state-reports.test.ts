/** What a replica reports of its state. The other members compact their logs by it, and choose their next leader. */
import { expect, test, vi } from 'vitest';
import { decode } from '../../../../src/base/encoding/codec.js';
import { STATE_REPORT, StateReports } from '../../../../src/replication/log/replica/state-reports.js';
import { failReplica, startGroup } from './small-group.js';

test.each(['has a state', 'has none', 'has failed'])(
  'a replica that %s reports to the other voters only what it can vouch for',
  (condition) => {
    const { world, follower, untilApplied } = startGroup({ checkpointIntervalMs: 100 });
    const { replica } = follower;
    world.until('its state is durable', () => replica.checkpointIndex === replica.appliedIndex);
    const durableIndex = replica.checkpointIndex;
    world.run('SET', 'k', 'new');
    untilApplied();
    if (condition === 'has none') replica.state.discard();
    if (condition === 'has failed') failReplica(world, follower);
    const send = vi.spyOn(replica.host.peers, 'sendMessage');
    const reports = new StateReports(replica.host);
    for (const nowMs of [0, 999]) reports.tick([replica], nowMs);
    const report =
      condition === 'has none'
        ? { durableIndex: 0, appliedIndex: 0 }
        : { durableIndex, appliedIndex: durableIndex + 1 };
    const sent = send.mock.calls.map(([to, , , body]) => ({
      to,
      ...decode(STATE_REPORT, Buffer.from(body)),
    }));
    expect(sent).toMatchObject(
      condition === 'has failed' ? [] : ['n1', 'n3'].map((to) => ({ to, ...report })),
    );
  },
);
