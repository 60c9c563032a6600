import { expect, onTestFinished, test } from 'vitest';
import { patchHidden } from '../../../sim/patch.js';
import { ByteWriter } from '../../../src/base/encoding/bytes.js';
import { MESSAGE } from '../../../src/peers/frame.js';
import { writeSnapshotRequest } from '../../../src/replication/log/transfer/snapshot-codec.js';
import { MapReplica } from '../../../src/topology/managed/map-replica.js';
import { NodeWorld, SPREAD_BUCKET } from '../../support/nodes/nodes.js';

test.each(['raft', 'mencius'] as const)(
  'a %s leader appends an entry without an effect when a member needs a later snapshot of an unchanged map',
  async (replication) => {
    const replicas = new Set<MapReplica>();
    onTestFinished(
      patchHidden(MapReplica.prototype, 'applyEntry', (replica, args, next) => {
        if (replica instanceof MapReplica) replicas.add(replica);
        return next(args);
      }),
    );
    const world = new NodeWorld('unchanged map', 3);
    const nodes = await world.startAll({ buckets: [{ ...SPREAD_BUCKET, replication }] });
    await world.settled(nodes[0]!.admin.buckets.create({ ...SPREAD_BUCKET, name: 'other' }));
    await world.pass(10_000);
    const leader = [...replicas].find(({ leading }) => leading)!;
    const follower = [...replicas].find((replica) => replica !== leader)!;
    const before = nodes.map(({ status }) => status.map());

    for (let round = 0; round < 2; round++) {
      const knownIndex = leader.appliedIndex;
      const writer = new ByteWriter();
      writeSnapshotRequest(writer, { knownIndex, report: undefined });
      leader.receiveSnapshot(follower.host.self, MESSAGE.snapshotRequest, writer.take());
      await world.pass(1000);
      expect(leader.failed).toBe(false);
      expect(leader.appliedIndex).toBeGreaterThan(knownIndex);
    }
    expect(nodes.map(({ status }) => status.map())).toEqual(before);
  },
);
