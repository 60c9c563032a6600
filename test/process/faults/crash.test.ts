/**
 * Promises kept while processes die: `kill -9` for a leader, a majority and all nodes, under load from real clients whose history
 * is checked for linearizability by the simulator's own checker.
 *
 * `QUOIN_KILLS=200 npm test -- test/process/faults/crash.test.ts` makes the campaign longer, `QUOIN_SEED` gives it another seed.
 */
import { onTestFinished, test } from 'vitest';
import { SeededRandom } from '../../../sim/env/random.js';
import { Fleet, type FleetOptions } from '../../support/processes/fleet.js';
import { RecordedLoad } from '../../support/recorded-load.js';

const KILLS = Number(process.env.QUOIN_KILLS ?? 5);
const SEED = process.env.QUOIN_SEED ?? '1';
const KILL_TIMEOUT_MS = 60_000;

interface Scene {
  readonly fleet: Fleet;
  readonly load: RecordedLoad;
  readonly random: SeededRandom;
  /** The leader of some data group, and the other nodes. */
  readonly leader: string;
  readonly others: readonly string[];
}

/** Kills nodes, and starts them again. */
type Death = (scene: Scene) => Promise<void>;

async function killAndStart({ fleet, load }: Scene, victims: readonly string[]): Promise<void> {
  await fleet.kill(...victims);
  if (victims.length === 1) await load.untilWritesFlow();
  load.nextRound();
  for (const id of victims) fleet.startNode(id);
}

/** The kill scenarios, which are used in rotation. */
const DEATHS: readonly Death[] = [
  (scene) => killAndStart(scene, [scene.leader]),
  (scene) => killAndStart(scene, [scene.random.pick(scene.others)]),
  (scene) => killAndStart(scene, [scene.leader, scene.random.pick(scene.others)]),
  (scene) => killAndStart(scene, [scene.leader, ...scene.others]),
  // An isolated leader must acknowledge nothing that the others lack, since they then decide without it which writes happened.
  async ({ fleet, load, leader, others }) => {
    await fleet.kill(...others);
    await load.untilAsked(3);
    await fleet.kill(leader);
    load.nextRound();
    for (const id of others) fleet.startNode(id);
    await fleet.untilReady(others);
    await load.untilWritesFlow();
    fleet.startNode(leader);
  },
];

/** Starts a fleet under load. Both stop with the test, and print their output if it fails. */
async function startLoaded(options: FleetOptions): Promise<{ fleet: Fleet; load: RecordedLoad }> {
  const fleet = await Fleet.start({ ...options, hasElections: true });
  onTestFinished(() => fleet.stop());
  const load = await RecordedLoad.start(fleet, SEED);
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail')
      process.stderr.write(`seed ${SEED}: ${load.summary()}\n${fleet.output()}\n`);
    await load.stop();
  });
  await load.untilWritesFlow();
  return { fleet, load };
}

async function expectNothingLost({ fleet, load }: Pick<Scene, 'fleet' | 'load'>): Promise<void> {
  await fleet.untilReady();
  await load.untilWritesFlow();
  await load.stop();
  await load.check();
}

test.each(['together', 'spread'] as const)(
  'deaths of leaders, followers, majorities and everybody in turn lose nothing, with keys %s',
  async (keys) => {
    const { fleet, load } = await startLoaded({ keys });
    const random = new SeededRandom(`${SEED}/turns`);
    for (let kills = 0; kills < KILLS; kills++) {
      const group = random.pick(load.dataGroups());
      const leader = await fleet.leaderOf(group, random.pick(fleet.nodes).id);
      const others = fleet.nodes.map(({ id }) => id).filter((id) => id !== leader);
      await DEATHS[kills % DEATHS.length]!({ fleet, load, random, leader, others });
      // Does not always wait for full recovery, so that the next kill may hit nodes that are still catching up.
      if (random.chance(0.5)) await fleet.untilReady();
      await load.untilWritesFlow();
    }
    await expectNothingLost({ fleet, load });
  },
  600_000 + KILLS * KILL_TIMEOUT_MS,
);

test('the death of all nodes at once loses nothing, though no write was synced', async () => {
  const { fleet, load } = await startLoaded({ sections: { storage: { sync: 'never' } } });
  const all = fleet.nodes.map(({ id }) => id);
  await fleet.kill(...all);
  load.nextRound();
  for (const id of all) fleet.startNode(id);
  await expectNothingLost({ fleet, load });
});
