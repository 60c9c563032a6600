/**
 * Stops nodes as SIGTERM does: they close their Sentinel clients, hand over their lead, end their requests and write a last checkpoint.
 * Other faults go on meanwhile, and may kill a node that is stopping.
 *
 * The checker `clean stop` requires that a stop ends in time, and without an error that no fault of the node's disk explains.
 */
import { asError } from '../../src/base/errors.js';
import { LIMITS } from '../../src/base/limits.js';
import { type Fault, type FaultKind, type FaultLog, HALTS } from '../checkers/fault-log.js';
import { isDueToFullDisk, mayStopWith } from '../checkers/node-failures.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { ClusterNode } from '../cluster-node.js';
import type { CrashMode } from '../env/inode.js';
import type { SimulatedProcess } from '../env/scheduler.js';
import { closeSentinelClients } from '../resp/server-socket.js';
import type { Swarm } from '../swarm.js';

/** Besides the handover and the checkpoint, a stop closes its links and syncs a few files. */
const CLOSING_MS = 2000;
const CLOSING_SYNCS = 50;
/** A process that does not run, or whose disk does not answer, cannot stop. */
const DELAYS: readonly FaultKind[] = [...HALTS, 'disk'];

/** What a stop needs of a `SimulatedCluster`. */
interface StoppedCluster {
  readonly nowMs: number;
  readonly faults: FaultLog;
  later(delayMs: number, callback: () => void): void;
  within(id: string, work: () => void): void;
  kill(node: ClusterNode, mode: CrashMode): void;
  switchOff(node: ClusterNode, mode: CrashMode): void;
  startLater(node: ClusterNode, delayMs: number): void;
  report(error: unknown): void;
}

export class CleanStops {
  /** The number of stops that have ended by themselves. */
  completed = 0;
  readonly #cluster: StoppedCluster;
  readonly #withinMs: number;
  readonly #stopped = new WeakSet<SimulatedProcess>();
  /** The stops that have answered all writes of their Sentinel clients. */
  readonly #orderly: { readonly node: string; readonly fromMs: number; untilMs: number }[] = [];

  constructor(cluster: StoppedCluster, { electionTimeoutMs, disk }: Swarm) {
    this.#cluster = cluster;
    this.#withinMs =
      electionTimeoutMs + LIMITS.stopCheckpointMs + CLOSING_MS + CLOSING_SYNCS * disk.syncMeanMs;
  }

  /** Returns whether the process has ended by a stop that has made all its data durable. */
  hasStopped(process: SimulatedProcess): boolean {
    return this.#stopped.has(process);
  }

  /** Returns whether a fault only records a stop that has left no Sentinel client in doubt. */
  isOrderly({ kind, node, fromMs, untilMs }: Fault): boolean {
    if (kind !== 'crash' && kind !== 'down') return false;
    const crashes = this.#cluster.faults.list(node, ['crash'], 0).map((crash) => crash.fromMs);
    // A node is down because of the last crash before that time, and of those during it.
    const firstMs = crashes.findLast((atMs) => atMs <= fromMs) ?? fromMs;
    return [firstMs, ...crashes.filter((atMs) => fromMs < atMs && atMs <= untilMs)].every((atMs) =>
      this.#orderly.some((stop) => stop.node === node && stop.fromMs <= atMs && atMs <= stop.untilMs),
    );
  }

  /**
   * Stops a node, and starts it again `downMs` after its process has ended. Unless `mode` is 'keep', its machine then loses power.
   * A process that has not opened its node yet ends at once.
   */
  restart(node: ClusterNode, mode: CrashMode, downMs: number): void {
    const cluster = this.#cluster;
    const { server } = node;
    const { process } = node.machine;
    if (process === undefined || node.state === 'stopping') return;
    const end = (endMode: CrashMode): void => {
      cluster.kill(node, endMode);
      cluster.startLater(node, downMs);
    };
    if (server === undefined) {
      end(mode);
      return;
    }
    const wasServing = server.status.state().phase === 'serving';
    if (wasServing) node.misplaced.accepted();
    node.state = 'stopping';
    cluster.faults.record('crash', node.id);
    const period = { node: node.id, fromMs: cluster.nowMs, untilMs: cluster.nowMs };
    const stopped = (error?: unknown): void => {
      if (!process.alive) return;
      if (error !== undefined && !mayStopWith(node, error) && !isDueToFullDisk(node, error))
        cluster.report(
          new SimulationViolation('clean stop', `${node.id} stops with ${asError(error).message}`),
        );
      this.completed++;
      // After a failed sync the machine restarts, so that no process reads from the cache what the disk lacks.
      if (node.machine.disk.counters.syncFailures > node.excusedFailures) end('lose');
      else if (!wasServing || error !== undefined || node.failure !== undefined) end(mode);
      else {
        period.untilMs = cluster.nowMs;
        this.#stopped.add(process);
        cluster.switchOff(node, mode);
        cluster.startLater(node, downMs);
      }
    };
    const later = (delayMs: number, callback: () => void): void =>
      cluster.later(delayMs, () => {
        if (process.alive) cluster.within(node.id, callback);
      });
    cluster.within(node.id, () =>
      closeSentinelClients(server, later, (isAnswered) => {
        if (isAnswered) this.#orderly.push(period);
        // The grace of the clients counts iterations of the event loop, so it lasts longer on a busy node.
        this.#checkProgress(node, cluster.nowMs, () => process.alive);
        void server.stop().then(stopped, stopped);
      }),
    );
  }

  #checkProgress(node: ClusterNode, sinceMs: number, isRunning: () => boolean): void {
    const cluster = this.#cluster;
    const check = (): void => {
      if (!isRunning()) return;
      const dueMs = cluster.faults.findCalmEnd(node.id, DELAYS, sinceMs, this.#withinMs);
      if (cluster.nowMs < dueMs) cluster.later(Math.min(dueMs - cluster.nowMs + 1, this.#withinMs), check);
      else
        cluster.report(
          new SimulationViolation('clean stop', `${node.id} has not stopped within ${this.#withinMs} ms`),
        );
    };
    check();
  }
}
