/**
 * Nodes that go and come back, in real processes under load from real clients: whatever they missed, all copies of an
 * eventual bucket are equal in the end, by each means alone.
 *
 * `QUOIN_AWAY_SECONDS=60 npm test -- test/process/faults/churn.test.ts` keeps nodes away for a minute of full load.
 */
import { describe, expect, test } from 'vitest';
import { effort } from '../../support/effort.js';
import {
  EVENTUAL,
  eventualFleet,
  metricSum,
  untilConverged,
  untilElapsed,
} from '../../support/nodes/eventual-fleet.js';
import { EventualLoad } from '../../support/nodes/eventual-load.js';
import { type Fleet, withFleet } from '../../support/processes/fleet.js';

const AWAY_MS = Number(process.env.QUOIN_AWAY_SECONDS ?? 1) * 1000;
/** The minimum number of writes that the node must miss, regardless of the machine's speed. */
const MISSED_WRITES = effort(700);
const ALL = ['n1', 'n2', 'n3'];
const OTHERS = ['n1', 'n2'];
const TIMEOUT_MS = 600_000 + 4 * AWAY_MS;

/** Checks that all nodes' local copies are equal and reflect the acknowledged writes. */
async function expectEqualValues(load: EventualLoad): Promise<void> {
  const held = await Promise.all(ALL.map((id) => load.readAll(id, 1)));
  for (const counts of held) expect(load.broken(counts)).toEqual([]);
  for (const counts of held.slice(1)) expect(counts).toEqual(held[0]);
}

/** Kills n3 while writes go on through the others, and lets them go on for a while. */
async function loseNode(fleet: Fleet, load: EventualLoad): Promise<void> {
  await load.untilAcknowledged(1000);
  await fleet.kill('n3');
  const killedAtMs = performance.now();
  await load.untilAcknowledged(MISSED_WRITES);
  await load.atFullSpeed(untilElapsed('n3 to have been away', killedAtMs, AWAY_MS));
}

/** Stops the load, waits until all copies are equal, and checks that they reflect the acknowledged writes. */
async function expectConverged(fleet: Fleet, load: EventualLoad): Promise<void> {
  await load.stop();
  await untilConverged(fleet);
  await expectEqualValues(load);
}

async function bringBack(fleet: Fleet): Promise<void> {
  fleet.startNode('n3');
  await fleet.untilReady();
}

describe('a node that was away under full write load', { timeout: TIMEOUT_MS }, () => {
  test('converges by hints alone, while the load goes on', async () => {
    const bucket = { antiEntropy: false, readRepair: false };
    await withFleet(eventualFleet({ bucket }), async (fleet) => {
      // A write that a coordinator leaves unfinished when it dies does not become a hint: n3 has no clients here.
      const load = EventualLoad.start(fleet, { bucket: EVENTUAL, nodes: OTHERS });
      await loseNode(fleet, load);
      await bringBack(fleet);
      await load.untilAcknowledged(1000);
      await expectConverged(fleet, load);
      // Hints are kept until their acknowledgement, which may come after the copies are equal.
      await expect.poll(() => metricSum(fleet, 'quoin_hint_bytes', OTHERS)).toBe(0);
      expect(await metricSum(fleet, 'quoin_hints_replayed_total', OTHERS)).toBeGreaterThan(0);
      expect(await metricSum(fleet, 'quoin_hints_dropped_total', OTHERS)).toBe(0);
      expect(await metricSum(fleet, 'quoin_repair_keys_total')).toBe(0);
      expect(await metricSum(fleet, 'quoin_read_repairs_total')).toBe(0);
    });
  });

  test('converges by anti-entropy alone, which moves at most three times the bytes that differ', async () => {
    const bucket = { hintedHandoff: false, readRepair: false };
    await withFleet(eventualFleet({ bucket, quorum: { repairInterval: '1s' } }), async (fleet) => {
      // n3 must not lag when it dies, or more would differ than the later writes. Those have other keys.
      const earlier = EventualLoad.start(fleet, { bucket: EVENTUAL, nodes: ['n3'] });
      await earlier.untilAcknowledged(1000);
      await earlier.stop();
      await untilConverged(fleet);
      await fleet.kill('n3');
      const load = EventualLoad.start(fleet, { bucket: EVENTUAL, nodes: OTHERS });
      const killedAtMs = performance.now();
      await load.untilAcknowledged(MISSED_WRITES);
      await load.atFullSpeed(untilElapsed('n3 to have been away', killedAtMs, AWAY_MS));
      await load.stop();
      await untilConverged(fleet, OTHERS);
      const bytesBefore = await metricSum(fleet, 'quoin_repair_bytes_total', OTHERS);

      await bringBack(fleet);
      await untilConverged(fleet);
      const moved = (await metricSum(fleet, 'quoin_repair_bytes_total')) - bytesBefore;
      await expectEqualValues(load);
      await expectEqualValues(earlier);
      expect(moved).toBeGreaterThan(load.countBytes('acknowledged'));
      expect(moved / load.countBytes('attempted')).toBeLessThanOrEqual(3);
      expect(await metricSum(fleet, 'quoin_hints_kept_total')).toBe(0);
      expect(await metricSum(fleet, 'quoin_read_repairs_total')).toBe(0);
    });
  });

  test('converges when it was away for longer than its hints live', async () => {
    await withFleet(
      eventualFleet({ quorum: { repairInterval: '1s', maxHintAge: '500ms' } }),
      async (fleet) => {
        const load = EventualLoad.start(fleet, { bucket: EVENTUAL, nodes: OTHERS });
        await loseNode(fleet, load);
        await bringBack(fleet);
        await load.untilAcknowledged(1000);
        await expectConverged(fleet, load);
        expect(await metricSum(fleet, 'quoin_hints_dropped_total', OTHERS)).toBeGreaterThan(0);
        expect(await metricSum(fleet, 'quoin_repair_keys_total')).toBeGreaterThan(0);
      },
    );
  });
});
