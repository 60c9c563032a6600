/** Real nodes of earlier releases beside this checkout: 0.9 shares a cluster with it, and older ones need a stop of all nodes. */
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { ROOT } from '../../../bench/support/checkout.js';
import { LAST_RELEASE, readRelease, unpackRelease } from '../../../bench/support/releases.js';
import { HIGHEST_LEVEL, LOWEST_LEVEL } from '../../../src/base/levels.js';
import { campaignTest } from '../../support/campaign-test.js';
import { IS_CAMPAIGN, variants } from '../../support/effort.js';
import { Fleet, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('tar');

/** Level 1 runs the script on every replica. Level 2 logs its effects, and stores a new hash inline. */
const WRITE = `
  redis.call('RPUSH', 'steps', ARGV[1])
  return redis.call('HSET', 'places', ARGV[1], ARGV[2])`;

async function prepareFleet(raiseLevelAfter: string, nodes = IS_CAMPAIGN ? 3 : 1): Promise<Fleet> {
  const fleet = await Fleet.prepare({
    nodes,
    hasElections: true,
    cluster: { raiseLevelAfter },
    sections: { buckets: [{ name: 'default', keys: 'together' }] },
  });
  onTestFinished(() => fleet.stop());
  return fleet;
}

/** Returns a function that adds a step through a node, and expects all steps so far. */
function trackSteps(fleet: Fleet): (id: string, step: string) => Promise<void> {
  const places = new Map<string, string>();
  return async (id, step) => {
    await fleet.untilReady();
    const redis = new Redis(`redis://${fleet.node(id).resp}`, { commandTimeout: TIMEOUT_MS });
    try {
      await redis.eval(WRITE, 0, step, id);
      places.set(step, id);
      expect(await redis.lrange('steps', 0, -1)).toEqual([...places.keys()]);
      expect(await redis.hgetall('places')).toEqual(Object.fromEntries(places));
    } finally {
      redis.disconnect();
    }
  };
}

async function fetchLevel(fleet: Fleet): Promise<number> {
  const response = await fetch(`http://${fleet.node('n1').http}/v1/nodes`);
  return ((await response.json()) as { readonly level: number }).level;
}

// This varies `update.heavy.test.ts`.
campaignTest(
  'a cluster of the last release keeps its data when each node is killed and upgraded, then killed and rolled back',
  async () => {
    const fleet = await prepareFleet('never');
    const writeAndRead = trackSteps(fleet);
    const released = unpackRelease(LAST_RELEASE, join(fleet.directory, 'released'));
    for (const { id } of fleet.nodes) fleet.startNode(id, { program: released.program });
    await writeAndRead('n1', 'start');
    for (const [step, { program }] of Object.entries({ update: readRelease(ROOT), rollback: released }))
      for (const { id } of fleet.nodes) {
        await fleet.kill(id);
        fleet.startNode(id, { program });
        await writeAndRead(id, `${step} of ${id}`);
      }
    expect(await fetchLevel(fleet)).toBe(LOWEST_LEVEL);
  },
);

test('the directories of killed nodes of the last release rise to the highest level, which locks it out', async () => {
  const fleet = await prepareFleet('0s');
  const writeAndRead = trackSteps(fleet);
  const { program } = unpackRelease(LAST_RELEASE, join(fleet.directory, 'released'));
  const ids = fleet.nodes.map(({ id }) => id);
  for (const id of ids) fleet.startNode(id, { program });
  await writeAndRead('n1', 'start');
  await fleet.kill(...ids);
  for (const id of ids) fleet.startNode(id);
  await writeAndRead(ids.at(-1)!, 'opened');
  await expect.poll(() => fetchLevel(fleet), { timeout: TIMEOUT_MS, interval: 200 }).toBe(HIGHEST_LEVEL);
  await writeAndRead('n1', 'raised');
  await fleet.kill('n1');
  const earlier = fleet.startNode('n1', { program });
  expect(await earlier.end()).toEqual({ code: 1, signal: null });
  expect(earlier.stderr).toContain('quoin: LOG_TOO_NEW: the data directory ');
});

test.each(variants(['0.6.0', '0.8.0', '0.7.0', '0.5.0', '0.4.0', '0.3.0'] as const))(
  'a node that starts beside members of %s exits, returns with that release, and serves after a stop of all nodes',
  async (version) => {
    const fleet = await prepareFleet('never', IS_CAMPAIGN ? 3 : 2);
    const writeAndRead = trackSteps(fleet);
    const { program } = unpackRelease(version, join(fleet.directory, 'released'));
    const ids = fleet.nodes.map(({ id }) => id);
    for (const id of ids) fleet.startNode(id, { program });
    await writeAndRead('n1', 'start');
    await fleet.kill('n2');
    const refused = fleet.startNode('n2');
    expect(await refused.end()).toEqual({ code: 1, signal: null });
    expect(refused.stderr).toMatch(
      new RegExp(`WRONG_VERSION: node 'n[13]' runs Quoin ${version}.*Stop all nodes`, 's'),
    );
    fleet.startNode('n2', { program });
    await writeAndRead('n2', 'returned');
    await fleet.kill(...ids);
    for (const id of ids) fleet.startNode(id);
    await writeAndRead('n2', 'upgraded');
    expect(await fetchLevel(fleet)).toBe(LOWEST_LEVEL);
  },
);
