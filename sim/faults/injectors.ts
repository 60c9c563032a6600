/** The nemesis and the operators of a run. */

import { RingMembers } from '../chord/members.js';
import type { SimulatedCluster } from '../cluster.js';
import type { SeededRandom } from '../env/random.js';
import { undoAll } from '../patch.js';
import type { Swarm } from '../swarm.js';
import type { Workloads } from '../workloads/workloads.js';
import { BusyNodes } from './busy-nodes.js';
import { DamagedStores } from './damaged-stores.js';
import { FailoverOperator } from './failovers.js';
import { LongReads } from './long-reads.js';
import { LostSlots } from './lost-slots.js';
import { MemberChanges } from './member-changes.js';
import { Nemesis } from './nemesis.js';
import { Replacements } from './replacements.js';
import { ReplicaChangesOperator } from './replica-changes.js';
import { ReshardingOperator } from './resharding.js';
import { Sleeps } from './sleeps.js';
import { SlotMigrationOperator } from './slot-migrations.js';
import { SlowEntries } from './slow-entries.js';
import { StarvedMachines } from './starvation.js';
import { TransferFaults } from './transfer-faults.js';
import { Updates } from './updates.js';

export class FaultInjectors {
  readonly nemesis: Nemesis;
  readonly busyNodes: BusyNodes;
  readonly sleeps: Sleeps;
  readonly slowEntries: SlowEntries;
  readonly longReads: LongReads;
  readonly starvedMachines: StarvedMachines;
  readonly memberChanges: MemberChanges;
  readonly slotMoves: SlotMigrationOperator;
  readonly lostSlots: LostSlots;
  readonly damagedStores: DamagedStores;
  readonly replicaChanges: ReplicaChangesOperator;
  readonly ringMembers: RingMembers;
  readonly replacements: Replacements;
  readonly transfers: TransferFaults;
  readonly updates: Updates;
  readonly resharding: ReshardingOperator;
  readonly failovers: FailoverOperator;

  constructor(cluster: SimulatedCluster, swarm: Swarm, random: SeededRandom, workloads: Workloads) {
    this.nemesis = new Nemesis(cluster, swarm, random.fork('nemesis'));
    this.transfers = new TransferFaults(cluster, swarm, random.fork('transfer faults'), this.nemesis);
    this.replicaChanges = new ReplicaChangesOperator(
      cluster,
      random.fork('replica changes'),
      swarm.replicaChangesEveryMs,
    );
    this.busyNodes = new BusyNodes(cluster, random.fork('busy nodes'), swarm.busyNodeRate);
    this.sleeps = new Sleeps(cluster, random.fork('sleeps'), swarm.sleepEveryMs);
    this.slowEntries = new SlowEntries(cluster, random.fork('slow entries'), swarm.slowEntryRate);
    this.longReads = new LongReads(cluster, random.fork('long reads'), swarm);
    this.starvedMachines = new StarvedMachines(cluster, random.fork('starved machines'), swarm.starveEveryMs);
    this.ringMembers = new RingMembers(cluster, random.fork('ring members'), swarm.ringChangesEveryMs);
    this.replacements = new Replacements(cluster, random.fork('replacements'), swarm.replaceNodesEveryMs);
    this.updates = new Updates(cluster, random.fork('updates'), swarm);
    this.memberChanges = new MemberChanges(cluster, random.fork('member changes'), swarm.exchangeEveryMs);
    this.resharding = new ReshardingOperator(cluster, random.fork('resharding'), swarm.reshardEveryMs);
    this.failovers = new FailoverOperator(cluster, random.fork('failovers'), swarm);
    this.slotMoves = new SlotMigrationOperator(cluster, random.fork('slot moves'), swarm, () =>
      workloads.listUsedSlots(),
    );
    this.lostSlots = new LostSlots(
      cluster,
      random.fork('lost slots'),
      swarm.loseSlotsEveryMs,
      workloads.listUsedKeys,
    );
    this.damagedStores = new DamagedStores(cluster, random.fork('damaged stores'), swarm);
  }

  /** Installs the patches that some faults need. Returns a function that removes them. */
  observe(): () => void {
    return undoAll([
      this.memberChanges.observe(),
      this.slowEntries.observe(),
      this.longReads.observe(),
      this.replicaChanges.observe(),
      this.updates.observe(),
      this.failovers.observe(),
      this.transfers.slow.observe(),
    ]);
  }

  start(): void {
    this.nemesis.start();
    this.busyNodes.start();
    this.sleeps.start();
    this.slowEntries.start();
    this.longReads.start();
    this.starvedMachines.start();
    this.transfers.start();
    this.memberChanges.start();
    this.slotMoves.start();
    this.lostSlots.start();
    this.damagedStores.start();
    this.replicaChanges.start();
    this.ringMembers.start();
    this.replacements.start();
    this.updates.start();
    this.failovers.start();
    this.resharding.start();
  }

  /** Starts no further faults. Migrations, updates and changes of a ring are ended separately, later. */
  stop(): void {
    this.nemesis.stop();
    this.sleeps.stop();
    this.slowEntries.stop();
    this.longReads.stop();
    this.starvedMachines.stop();
    this.transfers.stop();
    this.slotMoves.missed.stop();
    this.lostSlots.stop();
    this.damagedStores.stop();
    this.memberChanges.restoreOriginalMembers();
    this.replicaChanges.restoreOriginalOwners();
    this.replacements.stop();
    this.failovers.stop();
    this.resharding.stop();
  }

  get counters(): Record<string, number> {
    return {
      ...this.nemesis.counters,
      ...this.transfers.counters,
      busyTasks: this.busyNodes.tasks,
      sleeps: this.sleeps.count,
      slowEntries: this.slowEntries.count,
      readBursts: this.longReads.bursts,
      ...this.starvedMachines.counters,
      exchangedMembers: this.memberChanges.exchanged,
      movedSlots: this.slotMoves.movedSlots,
      migrations: this.slotMoves.migrations,
      missedMigrations: this.slotMoves.missed.returns,
      failovers: this.failovers.failovers,
      lateOrders: this.failovers.lateOrders,
      lostSlots: this.lostSlots.lost,
      damagedRecords: this.damagedStores.records,
      damagedRanges: this.damagedStores.ranges,
      lostStores: this.damagedStores.stores,
      replicaChanges: this.replicaChanges.moves,
      ...this.ringMembers.counters,
      returnedNodes: this.replacements.returned,
      ...this.updates.counters,
      ...this.resharding.counters,
    };
  }
}
