/**
 * Fills the fault log with the faults that last. It reads them from the machines and the network, so it sees them whichever part of
 * the simulator has caused them.
 *
 * Invariant: it schedules no event and draws no random number, so it does not change a run.
 */
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { SimulatedProcess } from '../env/scheduler.js';
import type { Fault, FaultKind } from './fault-log.js';

const SAMPLE_EVERY_MS = 10;
/** A process that is busy for less than this is doing ordinary work, such as a blocking sync. */
const MIN_PAUSE_MS = 50;
/** Longer work counts as a pause. */
const MAX_TASK_MS = 200;

function classifyDelay(process: SimulatedProcess, nowMs: number): FaultKind {
  const freeMs = Math.max(nowMs, process.starvedUntilMs);
  const workMs = process.getProcessorMs(freeMs + MAX_TASK_MS) - process.getProcessorMs(nowMs);
  if (process.busyUntilMs > freeMs + Math.min(workMs, MAX_TASK_MS) + MIN_PAUSE_MS) return 'pause';
  return freeMs > nowMs + MIN_PAUSE_MS ? 'starvation' : 'task';
}

export class FaultMonitor {
  readonly #cluster: SimulatedCluster;
  #lasting = new Map<string, Fault>();
  #sampledAtMs = 0;

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
  }

  /** Called after each event. */
  tick(): void {
    const { nodes, nowMs, faults, placements, sleeps, power, blackouts } = this.#cluster;
    if (nowMs < this.#sampledAtMs + SAMPLE_EVERY_MS) return;
    const lasting = new Map<string, Fault>();
    for (const node of nodes) {
      const map = node.server?.status.map();
      if (map !== undefined) placements.use(map, nowMs);
      this.#sample(node, (kind, peer) => {
        const name = `${kind} ${node.id} ${peer ?? ''}`;
        lasting.set(name, this.#lasting.get(name) ?? faults.begin(kind, node.id, peer));
      });
    }
    for (const [name, fault] of this.#lasting) if (!lasting.has(name)) fault.untilMs = nowMs;
    this.#lasting = lasting;
    this.#sampledAtMs = nowMs;
    sleeps.update();
    power.update();
    blackouts.update();
  }

  #sample({ index, server, machine }: ClusterNode, found: (kind: FaultKind, peer?: string) => void): void {
    const { nodes, nowMs, fabric } = this.#cluster;
    const sinceMs = this.#sampledAtMs;
    if (server?.status.state().phase !== 'serving') found('down');
    const { process } = machine;
    if (process !== undefined && process.busyUntilMs > nowMs + MIN_PAUSE_MS)
      found(classifyDelay(process, nowMs));
    if (Math.max(machine.disk.slowUntilMs, machine.disk.lowOnSpaceUntilMs) > sinceMs) found('disk');
    for (const peer of nodes)
      if (fabric.isDisturbed(index, peer.index, sinceMs) || fabric.isDisturbed(peer.index, index, sinceMs))
        found('link', peer.id);
  }
}
