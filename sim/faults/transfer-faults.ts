/**
 * Faults that strike when a replica enters a stage of a snapshot, or freezes or imports a slot. These stages last milliseconds, so
 * faults at random times hardly ever hit them.
 */
import { DataReplica } from '../../src/replication/log/replica/data-replica.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { SeededRandom } from '../env/random.js';
import type { CopyChange } from '../replica-monitor.js';
import type { Swarm } from '../swarm.js';
import { mayFailOver } from './failovers.js';
import type { Nemesis } from './nemesis.js';
import { SlowTransfers } from './slow-transfers.js';

const DELAYS_MS = [0, 0, 2, 20];
/** The least time between two faults, in which the cluster can make progress. */
const REST_MS = 400;
/** An operator appoints a replica this long after its primary has died. */
const APPOINT_AFTER_MS = 50;
const MAX_SLOW_MS = 4000;
const FULL_DISK_MEAN_MS = 500;

export class TransferFaults {
  readonly counters = { snapshots: 0, spools: 0, transferFaults: 0, appointments: 0 };
  readonly slow: SlowTransfers;
  readonly #cluster: SimulatedCluster;
  readonly #swarm: Swarm;
  readonly #random: SeededRandom;
  readonly #nemesis: Nemesis;
  #isActive = false;
  #restsUntilMs = 0;

  constructor(cluster: SimulatedCluster, swarm: Swarm, random: SeededRandom, nemesis: Nemesis) {
    this.#cluster = cluster;
    this.slow = new SlowTransfers(cluster);
    this.#swarm = swarm;
    this.#random = random;
    this.#nemesis = nemesis;
  }

  start(): void {
    this.#isActive = true;
  }

  stop(): void {
    this.#isActive = false;
  }

  changed({ node, replica, before, summary }: CopyChange): void {
    const hasNewStage = summary.stage !== before.stage;
    if (!(replica instanceof DataReplica) || (!hasNewStage && summary.slotsTag === before.slotsTag)) return;
    if (hasNewStage && summary.stage === 'deciding') this.counters.snapshots++;
    if (before.stage === 'deciding' && summary.stage === 'replaying') this.counters.spools++;
    const { nowMs, nodes } = this.#cluster;
    if (this.#isActive && this.#random.chance(this.#swarm.slowTransferRate)) {
      // Only nodes outside of the source fetch a frozen slot.
      const receivers = hasNewStage ? [node] : nodes.filter(({ id }) => !replica.members.includes(id));
      if (receivers.length > 0)
        this.slow.begin(this.#random.pick(receivers), this.#random.between(0, MAX_SLOW_MS));
    }
    if (nowMs < this.#restsUntilMs || !this.#random.chance(this.#swarm.transferFaultRate)) return;
    this.#restsUntilMs = nowMs + REST_MS;
    this.#cluster.later(this.#random.float() * this.#random.pick(DELAYS_MS), () => {
      if (!this.#isActive) return;
      this.counters.transferFaults++;
      this.#random.pick(this.#listFaults(node, replica))();
    });
  }

  /** Faults that not every run can bear are left out unless the swarm has them. */
  #listFaults(node: ClusterNode, replica: DataReplica): (() => void)[] {
    const { nodes, lostDisks } = this.#cluster;
    const { failoverEveryMs, fullDiskEveryMs, losesDiskInTransfer } = this.#swarm;
    const random = this.#random;
    const leader = nodes.find(({ id }) => id === replica.leader) ?? node;
    const faults = [node, leader, random.pick(nodes)].map(
      (victim) => () => this.#nemesis.crashNode(victim, random),
    );
    if (fullDiskEveryMs > 0) faults.push(() => this.#fillDisk(node));
    if (losesDiskInTransfer && lostDisks.length === 0) faults.push(() => this.#nemesis.wipeNode(leader));
    const group = this.#cluster.layout.groups.find(({ id }) => id === replica.group);
    const mayAppoint = failoverEveryMs > 0 && (group === undefined || mayFailOver(this.#swarm, group));
    if (mayAppoint && replica.policy.mayDiverge && leader !== node)
      faults.push(() => {
        this.#nemesis.crashNode(leader, random);
        this.#cluster.later(APPOINT_AFTER_MS, () => this.#appoint(node, replica.group));
      });
    return faults;
  }

  #fillDisk({ machine: { disk } }: ClusterNode): void {
    this.#nemesis.counters.fullDisks++;
    disk.freeBytes = 0;
    this.#cluster.later(this.#random.exponential(FULL_DISK_MEAN_MS), () => disk.empty());
  }

  #appoint({ id }: ClusterNode, group: number): void {
    this.#cluster.gateway.administer(
      this.#random,
      ({ admin }) => admin.failovers.order(group, id),
      (isConfirmed) => {
        if (isConfirmed) this.counters.appointments++;
      },
    );
  }
}
