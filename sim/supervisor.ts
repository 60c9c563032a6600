/**
 * Reports everything that a node must not do: an exception, a broken invariant, a failure without a cause. Where a fault explains
 * the failure, it does what an operator would, and starts the node again.
 */

import { asError, QuoinError } from '../src/base/errors.js';
import type { ClusterMap } from '../src/cluster/map.js';
import { isStoreDamage } from '../src/recovery/damaged-store.js';
import type { Checkers } from './checkers/checkers.js';
import type { FaultLog } from './checkers/fault-log.js';
import {
  isDueToDamagedLog,
  isDueToFailedSync,
  isDueToFullDisk,
  mayNeedLogCut,
  mayStopWith,
} from './checkers/node-failures.js';
import { SimulationViolation } from './checkers/violation.js';
import type { ClusterNode } from './cluster-node.js';
import type { CrashMode } from './env/inode.js';
import type { SeededRandom } from './env/random.js';
import { isTooOld, NEWER_RELEASE } from './faults/updates.js';
import type { Swarm } from './swarm.js';

const WATCH_INTERVAL_MS = 250;
/** Delay before a node that did not start is started again. */
export const RESTART_MS = 500;

/** Codes with which a node may refuse a disk that is not the newest. */
const MISPLACED: ReadonlySet<string> = new Set(['LOST_DISK', 'LOG_DAMAGED', 'CHECKPOINT_DAMAGED']);

function describeError(error: unknown): string {
  if (error instanceof QuoinError) return `${error.code}: ${error.message}`;
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}

/** Returns whether the node ended because it has left the cluster. One that has lost its disk only finds that it is no member. */
export function hasLeft({ failure, wiped }: Pick<ClusterNode, 'failure' | 'wiped'>): boolean {
  if (!(failure instanceof QuoinError)) return false;
  const isNoMember = failure.code === 'WRONG_CLUSTER' && failure.message.includes('has formed without node');
  return failure.code === 'NODE_REMOVED' || (wiped && isNoMember);
}

export interface ClusterCounters {
  starts: number;
  refusedStarts: number;
  /** Number of starts at another address than before. */
  moves: number;
  refusedMisplacements: number;
  refusedOlderReleases: number;
  excusedFailures: number;
}

/** What the supervisor needs of a `SimulatedCluster`. */
interface SupervisedCluster {
  readonly faults: FaultLog;
  readonly nodes: readonly ClusterNode[];
  readonly lostDisks: readonly { readonly node: string; readonly wasUnused?: boolean }[];
  readonly layout: Pick<ClusterMap, 'groups'>;
  readonly counters: ClusterCounters;
  kill(node: ClusterNode, mode: CrashMode): void;
  startLater(node: ClusterNode, delayMs: number): void;
  later(delayMs: number, callback: () => void): void;
  report(error: unknown): void;
}

export class Supervisor {
  /** Whether the run judges and restarts its nodes itself, because it starts them wrongly on purpose. */
  isSuspended = false;
  readonly #cluster: SupervisedCluster;
  readonly #swarm: Swarm;
  readonly #checkers: Checkers;
  readonly #random: SeededRandom;

  constructor(cluster: SupervisedCluster, swarm: Swarm, checkers: Checkers, random: SeededRandom) {
    this.#cluster = cluster;
    this.#swarm = swarm;
    this.#checkers = checkers;
    this.#random = random;
    this.#watch();
  }

  /** A node may refuse to start only because of damage that the simulator has caused. */
  startFailed(node: ClusterNode, error: unknown): void {
    node.failure = asError(error);
    if (this.isSuspended) return;
    if (node.isLeaving && hasLeft(node)) {
      this.#cluster.kill(node, 'keep');
      return;
    }
    if (this.#refusedOlderRelease(node, error)) return;
    // When there are other nodes, the node gets the missing data from them.
    const isAlone =
      this.#cluster.nodes.length === 1 || node.wiped || mayNeedLogCut(node, error, this.#cluster);
    const damaged = isAlone && isDueToDamagedLog(node, error);
    const diskFailed =
      isDueToFailedSync(node, error) ||
      isDueToFullDisk(node, error) ||
      (node.hasNewDamage && isStoreDamage(error));
    if (!damaged && this.#refusedMisplaced(node, error)) return;
    if (!damaged && !diskFailed) {
      this.#cluster.report(
        new SimulationViolation('start', `${node.id} does not start: ${describeError(error)}`),
      );
      return;
    }
    this.#cluster.counters.refusedStarts++;
    this.#cluster.kill(node, 'lose');
    // The operator restores the damaged file from a backup.
    node.undoFlip?.();
    node.undoFlip = undefined;
    this.#cluster.startLater(node, RESTART_MS);
  }

  /** The node refuses the exchanged disk, so the operator restores the right one. */
  #refusedMisplaced(node: ClusterNode, error: unknown): boolean {
    if (!node.misplaced.isPending || !(error instanceof QuoinError) || !MISPLACED.has(error.code))
      return false;
    this.#cluster.counters.refusedMisplacements++;
    this.#cluster.kill(node, 'keep');
    node.misplaced.restoreNewest();
    this.#cluster.startLater(node, RESTART_MS);
    return true;
  }

  /** The node has stopped because the level has risen, so the operator gives it the newer release. */
  #refusedOlderRelease(node: ClusterNode, error: unknown): boolean {
    if (!isTooOld(node, error)) return false;
    this.#cluster.counters.refusedOlderReleases++;
    this.#cluster.kill(node, 'keep');
    node.release = NEWER_RELEASE;
    this.#cluster.startLater(node, RESTART_MS);
    return true;
  }

  /** Handles a replica that gave up, which only damage to its disk excuses. */
  replicaFailed(nodeId: string, logNumber: number, error: unknown): void {
    const node = this.#cluster.nodes.find((candidate) => candidate.id === nodeId);
    const process = node?.machine.process;
    if (node === undefined || process === undefined || !process.alive) return;
    if (mayStopWith(node, error) || isTooOld(node, error)) return;
    if (error instanceof SimulationViolation) this.#cluster.report(error);
    this.#cluster.report(
      new SimulationViolation(
        'replica',
        `${nodeId} stopped its replica of log ${logNumber}: ${describeError(error)}`,
      ),
    );
  }

  /** A node of a new shard that loses its disk before its admission has no former self. */
  #isNewMember({ id, wiped, joins }: ClusterNode): boolean {
    const { lostDisks, faults } = this.#cluster;
    const wasMember = wiped && lostDisks.some(({ node, wasUnused }) => node === id && wasUnused !== true);
    return wasMember || (joins && faults.has(id, ['damage'], 0));
  }

  /** Checks the maps of all nodes regularly, and whether nodes failed without an excuse. */
  #watch(): void {
    if (this.isSuspended) return;
    for (const node of this.#cluster.nodes) {
      const { server } = node;
      if (server === undefined) continue;
      const map = server.status.map();
      // Separated parts of a ring have different maps.
      if (map !== undefined && this.#swarm.topology !== 'chord')
        this.#checkers.ownership.holds(`${node.id}, life ${node.lives}`, map);
      const { phase, reason } = server.status.state();
      if (
        this.#isNewMember(node) &&
        server.status.groupStatus().some(({ local }) => local?.member === node.id)
      ) {
        this.#cluster.report(
          new SimulationViolation(
            'lost disk',
            `${node.id} is in a Raft group as who it was before it lost its disk`,
          ),
        );
        return;
      }
      if (hasLeft(node)) {
        if (node.isLeaving) continue;
        this.#cluster.report(new SimulationViolation('members', `${node.id} was removed without a request`));
        return;
      }
      if (phase === 'serving') node.misplaced.accepted();
      if (phase !== 'failed') continue;
      if (this.#refusedOlderRelease(node, node.failure) || this.#refusedMisplaced(node, node.failure))
        continue;
      if (!mayStopWith(node, node.failure)) {
        this.#cluster.report(new SimulationViolation('node', `${node.id} has failed: ${reason}`));
        return;
      }
      // The operator replaces the broken part and restarts the machine, whose unsynced writes are lost.
      this.#cluster.counters.excusedFailures++;
      this.#cluster.kill(node, this.#random.chance(0.5) ? 'lose' : 'tear');
      node.undoFlip?.();
      node.undoFlip = undefined;
      this.#cluster.startLater(node, RESTART_MS);
    }
    this.#cluster.later(WATCH_INTERVAL_MS, () => this.#guarded(() => this.#watch()));
  }

  #guarded(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#cluster.report(error);
    }
  }
}
