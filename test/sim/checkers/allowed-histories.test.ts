/** Histories that the manual allows, beside the nearest ones that the checkers must still reject. */
import { expect, onTestFinished, test } from 'vitest';
import { RecoverableWrites } from '../../../sim/checkers/copies/recoverable-writes.js';
import { TimeRules } from '../../../sim/checkers/time-rules.js';
import { ErrorReply, type Reply } from '../../../src/keyspace/reply.js';
import { ClusterTime } from '../../../src/protocol/time/cluster-time.js';
import { bucketOf, bytes, command } from '../../support/nodes/test-machine.js';

/** Answers a write of which no replica has a copy. */
function checkAfter(reply: Reply, isRelaying = false): void {
  const writes = new RecoverableWrites(
    { nowMs: 0 },
    { replicas: [] } as never,
    { mayHaveLost: () => false } as never,
  );
  const replica = {
    machine: { buckets: new Map([[0, bucketOf(0)]]), slotTable: { getArrival: () => 0 } },
    logNumber: 1,
    policy: {},
    members: ['n1'],
    host: { protocol: { replication: 'raft' } },
  };
  const request = {
    bucketId: 0,
    definition: command('incr'),
    args: [bytes('k')],
    respond(_reply: Reply) {},
    refuse() {},
  };
  writes.applied(replica as never, { index: 1, term: 1 } as never, request as never);
  writes.isRelaying = isRelaying;
  request.respond(reply);
  writes.check();
}

test('a write must be recoverable unless its outcome was reported as unknown', () => {
  expect(() => checkAfter(1)).toThrow('are lost');
  expect(() => checkAfter(new ErrorReply('OUTCOME_UNKNOWN', 'UNKNOWN no answer in time'))).not.toThrow();
});

test("a former primary's late reply does not acknowledge the retry at the next primary", () => {
  expect(() => checkAfter(1, true)).not.toThrow();
});

test('wall clocks affect the expiry of an eventual key until all processes have met', () => {
  const clock = { getWallRange: () => ({ earliestMs: 0, latestMs: 60_000 }) };
  const cluster = {
    nowMs: 5000,
    nodes: [{ machine: { clock } }],
    faults: { has: () => false },
    areAllUpSince: () => true,
  };
  const rules = new TimeRules(
    cluster as never,
    { clockDriftMax: 0, network: { meanExtraLatencyMs: 0 } } as never,
  );
  onTestFinished(rules.observe());
  const time = new ClusterTime('n1', 'a', 0, 0);
  time.setMembers(['n1', 'n2'], 0);
  const report = new ClusterTime('n2', 'b', 0, 0).reportTo('n1', 0);
  time.receive('n2', 'b', report, 0);
  cluster.nowMs = 9000;
  time.receive('n2', 'b', report, 0);
  expect(rules.eventualTtlToleranceMs(4999)).toBeGreaterThan(60_000);
  expect(rules.eventualTtlToleranceMs(5001)).toBeLessThan(1000);
});
