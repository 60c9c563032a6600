/**
 * Engines that lose data. Slots of Raft groups are lost in two ways:
 *
 * - during the run they become unreadable, and the replica is informed. It must get them from other replicas without any effect
 *   on clients;
 * - at the end, when clients are quiet, some replicas silently hold other values. Comparisons must find and repair them before
 *   all keys are read once more.
 *
 * A slot is lost only if another node has a copy of it, however old (`last-copies.ts`).
 */
import { DataReplica } from '../../src/replication/log/replica/data-replica.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { SeededRandom } from '../env/random.js';
import { getReplicaNode } from '../observe.js';
import { mayDamageSlot } from './last-copies.js';

/** Keys whose values are changed at the end. */
const CHANGED_KEYS = 5;

export class LostSlots {
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #everyMs: number;
  readonly #keys: () => readonly string[];
  /** The number of the log in which each slot was changed. Every log of a group holds the slot. */
  readonly #changed = new Map<number, number>();
  #isStopped = false;
  lost = 0;

  constructor(
    cluster: SimulatedCluster,
    random: SeededRandom,
    everyMs: number,
    keys: () => readonly string[],
  ) {
    this.#cluster = cluster;
    this.#random = random;
    this.#everyMs = everyMs;
    this.#keys = keys;
  }

  start(): void {
    if (this.#everyMs === 0) return;
    this.#cluster.later(this.#random.exponential(this.#everyMs), () => {
      if (this.#isStopped) return;
      this.#lose();
      this.start();
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Returns the replica on a running node that holds the slot with its state. */
  #holderOn(node: ClusterNode, slot: number, logNumber?: number): DataReplica | undefined {
    return this.#listReplicas(node).find(
      ({ failed, stateMissing, isMember, machine, logNumber: number }) =>
        number === (logNumber ?? number) &&
        !failed &&
        !stateMissing &&
        isMember &&
        machine.slotTable.isHeld(slot),
    );
  }

  /** Returns the replicas of a node's current process. */
  #listReplicas(of: ClusterNode): DataReplica[] {
    return this.#cluster.monitor.replicas.flatMap(({ node, life, replica }) =>
      node === of && life === of.lives && replica instanceof DataReplica ? [replica] : [],
    );
  }

  #getVictim(slot: number): ClusterNode {
    const { nodes } = this.#cluster;
    return nodes[slot % nodes.length]!;
  }

  #lose(): void {
    const slot = this.#cluster.slotOfKey(this.#random.pick(this.#keys()));
    const victim = this.#getVictim(slot);
    const replica = victim.state === 'running' ? this.#holderOn(victim, slot) : undefined;
    // A repair trusts the records that it has kept and their marks of damage. No engine loses both without a trace.
    if (replica === undefined || replica.machine.missingSlots.has(slot)) return;
    this.#cluster.within(victim.id, () => {
      if (!mayDamageSlot(this.#cluster, victim, slot) || !replica.slots.repair([slot])) return;
      replica.machine.transfers.clearSlot(slot);
      this.#cluster.damage.record(victim, [slot]);
      this.lost++;
    });
  }

  /** Changes values on some replicas. Called when clients are quiet and all replicas have applied the same entries. */
  change(): void {
    if (this.#everyMs === 0) return;
    for (let i = 0; i < CHANGED_KEYS; i++) {
      const key = this.#random.pick(this.#keys());
      const slot = this.#cluster.slotOfKey(key);
      // The source of a migration may still hold a copy, which it removes instead of comparing it.
      const holders = this.#holders(slot).filter(({ machine }) => machine.slotTable.isOwnedHere(slot));
      const follower = holders.find(({ leading }) => !leading);
      // With fewer than three replicas there is no majority that agrees.
      if (holders.length < 3 || follower === undefined || this.#changed.has(slot)) continue;
      this.#changed.set(slot, follower.logNumber);
      const node = this.#cluster.nodes.find(({ id }) => id === getReplicaNode(follower))!;
      this.#cluster.damage.record(node, [slot]);
      follower.machine.transfers.installRecord(0, Buffer.from(key), Buffer.from('-1'), 1, 0);
    }
  }

  #holders(slot: number): DataReplica[] {
    return this.#cluster.running().flatMap((node) => this.#holderOn(node, slot) ?? []);
  }

  get #incomplete(): DataReplica[] {
    return this.#cluster
      .running()
      .flatMap((node) => this.#listReplicas(node))
      .filter(({ isMember, machine }) => isMember && machine.missingSlots.size > 0);
  }

  /** Whether all replicas hold all their slots, and the changed slots are equal again. */
  get areWhole(): boolean {
    if (this.#incomplete.length > 0) return false;
    return [...this.#changed].every(([slot, logNumber]) => {
      const holders = this.#cluster.running().flatMap((node) => this.#holderOn(node, slot, logNumber) ?? []);
      return new Set(holders.map(({ machine }) => machine.contents.getDigest(slot))).size === 1;
    });
  }

  describe(): string {
    return this.#incomplete
      .map(
        ({ host, logNumber, machine }) =>
          `${host.self}/${logNumber} lacks ${[...machine.missingSlots].join()}`,
      )
      .concat(`changed: ${[...this.#changed.keys()].join()}`)
      .join('; ');
  }
}
