/** One real node with a capped heap meets each stated limit and one more, and then goes through a checkpoint and a restart. */

import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { LIMITS, type LimitName } from '../../../src/base/limits.js';
import { parseConfiguration } from '../../../src/config/index.js';
import { campaignTest } from '../../support/campaign-test.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { ProbedNode } from './probed-node.js';
import { BEFORE_LOGIN, NEARLY_FULL, PROBES, SETTINGS } from './probes.js';

/** A campaign stores a million members with one command. */
const HEAP_MB = IS_CAMPAIGN ? 1024 : 512;

let node: ProbedNode;

function withLimits<Value>(table: Partial<Record<LimitName, Value>>): [string, number, Value][] {
  return Object.entries(table).map(([name, value]) => [name, LIMITS[name as LimitName], value]);
}

/** `test/cluster/map-state.test.ts` and `test/types/locks.virtual.test.ts` meet two of the limits at less cost. */
const CHOSEN = withLimits(PROBES).filter(
  ([name]) => IS_CAMPAIGN || !['maxBuckets', 'maxLockQueue'].includes(name),
);

beforeAll(async () => {
  node = await ProbedNode.prepare(HEAP_MB, { sections: NEARLY_FULL });
  await node.start();
});
afterEach(() => node.expectAlive());
afterAll(() => node?.fleet.stop());

test.each(CHOSEN)('%s: the limit is %i', async (_, limit, probe) => {
  if (IS_CAMPAIGN || !probe.isLarge) await probe.attempt(node, limit);
  // A node holds writes back while its checkpoints lag, and those of several large probes take longer than a request may wait.
  if (IS_CAMPAIGN && probe.isLarge) await node.untilCheckpoint();
  await expect(probe.attempt(node, limit + 1).then(() => 'accepted')).rejects.toThrow(probe.error);
});

test('data written at the limits survives a checkpoint and a crash', async () => {
  await node.crashAfterCheckpoint();
  await node.start();
  for (const [, limit, probe] of CHOSEN) if (IS_CAMPAIGN || !probe.isLarge) await probe.verify?.(node, limit);
});

test('an unauthenticated request is accepted up to its limits, and rejected past them', async () => {
  await node.send(['ACL', 'SETUSER', 'default', '>secret']);
  for (const [, limit, build] of withLimits(BEFORE_LOGIN)) {
    await expect(node.send(build(limit))).rejects.toThrow('NOAUTH');
    await expect(node.send(build(limit + 1))).rejects.toThrow('unauthenticated');
  }
});

test.each(withLimits(SETTINGS))(
  '%s: the configuration accepts %i, and rejects one more',
  (_, limit, setting) => {
    const parse = (size: number) =>
      parseConfiguration('cluster: { placement: ring }', 'test', [setting.replace('#', `${size}`)]);
    parse(limit);
    expect(() => parse(limit + 1)).toThrow(setting.split('=')[0]);
  },
);

// Hundreds of databases take long to open.
campaignTest(
  'a new node with all settings at their limits keeps a stream in each database through a crash',
  async () => {
    await node.fleet.stop();
    node = await ProbedNode.prepare(HEAP_MB);
    const settings = withLimits(SETTINGS).map(([, limit, setting]) => setting.replace('#', `${limit}`));
    const databases = Array.from({ length: LIMITS.maxDatabases }, (_, number) => `${number}`);
    await node.start('cluster.placement=ring', ...settings);
    for (const number of databases) await node.send(['SELECT', number], ['XADD', 's', '1-1', 'db', number]);
    await node.crashAfterCheckpoint();
    await node.start('cluster.placement=ring', ...settings);
    for (const number of databases)
      expect(String(await node.send(['SELECT', number], ['XRANGE', 's', '-', '+']))).toBe(`1-1,db,${number}`);
  },
);
