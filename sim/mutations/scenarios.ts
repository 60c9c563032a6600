/** Scripted faults that several planted bugs need. */
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { CrashMode } from '../env/inode.js';
import type { RunUntil, Scenario } from '../scenario.js';

const REACH_WITHIN_MS = 30_000;

export async function wait(until: RunUntil, forMs: number): Promise<void> {
  await until(() => false, forMs);
}

/** Fails the run unless it comes to this state, so that a scenario cannot pass without having tested anything. */
export async function reach(until: RunUntil, state: string, isReached: () => boolean): Promise<void> {
  if (!(await until(isReached, REACH_WITHIN_MS)))
    throw new SimulationViolation('scenario', `not reached: ${state}`);
}

/** Returns the node that leads a key of the bucket `default`, as the first running node knows it. */
export function findLeader(cluster: SimulatedCluster, key: string): ClusterNode {
  const first = cluster.running()[0]!;
  const { data } = first.server!;
  const { leader } = data.locate(cluster.slotOfKey(key), data.bucketByName('default'));
  return cluster.nodes.find(({ id }) => id === leader) ?? first;
}

export function pickThree({ nodes: [first, second, third] }: SimulatedCluster) {
  if (first === undefined || second === undefined || third === undefined)
    throw new SimulationViolation('scenario', 'this planted bug needs three nodes');
  return [first, second, third] as const;
}

export function isolate({ nodes, fabric }: SimulatedCluster, victim: ClusterNode): void {
  for (const { index } of nodes) {
    fabric.block(victim.index, index);
    fabric.block(index, victim.index);
  }
}

/** All nodes end at once. They start again when the cluster is healed. */
export function restartAll(mode: CrashMode, afterMs: number): Scenario {
  return async (cluster, until) => {
    await wait(until, afterMs);
    for (const node of cluster.nodes) cluster.kill(node, mode);
  };
}

/** The first node loses power just after the commit point of a checkpoint. */
export const interruptCheckpoint: Scenario = async (cluster, until) => {
  const node = cluster.nodes[0]!;
  await wait(until, 500);
  await reach(until, 'the last checkpoint is applied', () => !node.storage.hasRedo);
  await reach(until, 'the next checkpoint is committed', () => node.storage.hasRedo);
  cluster.kill(node, 'lose');
};

/** One node after the other is down for a while. */
export function restartEach(downMs: number, upMs: number): Scenario {
  return async (cluster, until) => {
    for (const node of cluster.nodes) {
      await wait(until, upMs);
      cluster.kill(node, 'keep');
      await wait(until, downMs);
      cluster.start(node);
    }
  };
}

/** One node after the other is cut off for a while, and its clients stay with it. */
export function isolateEach(forMs: number): Scenario {
  return async (cluster, until) => {
    for (const node of cluster.nodes) {
      await wait(until, forMs / 4);
      isolate(cluster, node);
      await wait(until, forMs);
      cluster.fabric.healAll();
    }
  };
}

/** Only the faults of the focus occur, for this long. */
export function runFor(forMs: number): Scenario {
  return (_cluster, until) => wait(until, forMs);
}

/** Of three nodes, the first misses writes, and returns when the second has died. The third has all writes. */
export function returnBehind(downMs: number): Scenario {
  return async (cluster, until) => {
    const [behind, dying] = pickThree(cluster);
    await wait(until, 300);
    cluster.kill(behind, 'keep');
    await wait(until, downMs);
    cluster.kill(dying, 'keep');
    cluster.start(behind);
  };
}

/** Of three nodes, the first misses writes, and is already campaigning when one of the others starts again. */
export function campaignBehind(downMs: number): Scenario {
  return async (cluster, until) => {
    await returnBehind(downMs)(cluster, until);
    const [, , complete] = pickThree(cluster);
    cluster.kill(complete, 'keep');
    await wait(until, downMs);
    cluster.start(complete);
  };
}

/** A leader is cut off together with the two learners that are to replace the other voters of its group. */
export function partitionWithLearners(forMs: number): Scenario {
  return async (cluster, until) => {
    const listSide = (): readonly string[] => {
      for (const { id, server } of cluster.running())
        for (const { local } of server?.status.groupStatus() ?? []) {
          if (local?.role !== 'leader' || local.learners.length !== 2) continue;
          if (local.learners.every((learner) => (local.matchIndexes[learner] ?? 0) > 0))
            return [id, ...local.learners];
        }
      return [];
    };
    await reach(until, 'a leader with two learners that have entries', () => listSide().length > 0);
    const side = listSide();
    for (const from of cluster.nodes)
      for (const to of cluster.nodes)
        if (side.includes(from.id) !== side.includes(to.id)) cluster.fabric.block(from.index, to.index);
    await wait(until, forMs);
  };
}

/** A node restarts while it is cut off, so that it goes by its own clock, which is now ahead. Then it meets the others again. */
export function restartWithWrongClock(aheadMs: number): Scenario {
  return async (cluster, until) => {
    const [victim] = pickThree(cluster);
    await wait(until, 300);
    cluster.kill(victim, 'keep');
    victim.machine.clock.aheadMs = aheadMs;
    isolate(cluster, victim);
    cluster.start(victim);
    await wait(until, 3000);
    cluster.fabric.healAll();
    // The others accept its versions only when their time has come.
    await wait(until, aheadMs);
  };
}
