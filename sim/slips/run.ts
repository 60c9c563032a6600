/**
 * One run of `quoin sim --slips`: a cluster serves clients while its operator makes one mistake and undoes it. There is no other fault,
 * so nothing excuses a loss. These runs share no draws with those of `sim/run.ts`.
 */
import { SeededRandom } from '../env/random.js';
import { COMMON_LIMITS, changeLimits } from '../limits.js';
import { undoAll } from '../patch.js';
import { describeViolation, type RunResult } from '../run.js';
import { Trace } from '../trace.js';
import { registerTwin } from '../twin.js';
import type { SlipChoice, SlipName } from './choice.js';
import { forgetVolumes, mountForeignDirectory, swapDirectories } from './directories.js';
import { editFile } from './edited-files.js';
import { growFromOneNode, loseFirstDisk } from './growth.js';
import { Operator } from './operator.js';
import { restoreUnderLoad } from './restore.js';
import { drawSlipSetup, type SlipSetup } from './setup.js';
import { Witness, type WrittenKey } from './witness.js';
import { SlipWorld } from './world.js';
import { startWithWrongSecret } from './wrong-secret.js';

/** Each slip resolves to the acknowledged keys that the cluster does not serve afterwards. */
const SLIPS: Readonly<Record<SlipName, (operator: Operator) => Promise<WrittenKey[]>>> = {
  'empty-disks': forgetVolumes,
  'swapped-directories': swapDirectories,
  'foreign-directory': mountForeignDirectory,
  'edited-file': editFile,
  restore: restoreUnderLoad,
  'first-disk': loseFirstDisk,
  'wrong-secret': startWithWrongSecret,
};

function describeSetup({ slip, nodes, swarm, buckets, shards }: SlipSetup): RunResult['swarm'] {
  return {
    slip,
    topology: swarm.topology,
    nodes,
    buckets: buckets
      .map(({ replication, primary }) => replication + (primary ? `:${primary.acks}` : ''))
      .join(),
    ...(shards.length > 0 && { shards: shards.map(({ replicas }) => replicas.length + 1).join('+') }),
  };
}

export async function runSlip(seed: string, choice: SlipChoice): Promise<RunResult> {
  const setup = drawSlipSetup(seed, choice);
  const trace = new Trace();
  const world = new SlipWorld(setup, new SeededRandom(`${setup.slip}/${seed}`), trace);
  const { cluster, scheduler } = world;
  // A restore is told to replace `default`, and has its own checks for that bucket.
  const witness = new Witness(world, setup.buckets.slice(setup.slip === 'restore' ? 1 : 0));
  const operator = new Operator(world, witness);
  const undoPatches = undoAll([changeLimits({ ...COMMON_LIMITS, ...setup.swarm.limits }), registerTwin()]);
  try {
    await (setup.grows ? growFromOneNode(world, () => witness.fill()) : world.startAll());
    await witness.fill();
    witness.start();
    await world.pass(world.random.between(100, 1500));
    world.count('slips');
    await operator.checkCopies(await SLIPS[setup.slip](operator));
  } catch (error) {
    cluster.report(error);
  } finally {
    undoPatches();
  }
  return {
    ok: cluster.violation === undefined,
    seed,
    steps: scheduler.steps,
    verificationSteps: 0,
    simulatedMs: Math.round(scheduler.nowMs),
    trace: trace.digest(),
    operations: witness.operations,
    swarm: describeSetup(setup),
    switches: [],
    faults: world.counters,
    violation: cluster.violation && describeViolation(cluster.violation),
  };
}
