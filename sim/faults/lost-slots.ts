/**
 * Engines that lose data. Slots of Raft groups are lost in two ways:
 *
 * - during the run they become unreadable, and the replica is informed. It must get them from other replicas without any effect
 *   on clients;
 * - at the end, when clients are quiet, some replicas silently hold other values. Comparisons must find and repair them before
 *   all keys are read once more.
 *
 * Invariant: a slot that was lost keeps a whole copy on a sound disk. Only one node ever loses a given slot, and its copy does not
 * count from then on, since a crash can undo the repair. Other faults of disks ask before they strike (`mayDamage`).
 */
import { DataReplica } from '../../src/replication/log/replica/data-replica.js';
import { computeFullDiskBounds } from '../../src/replication/log/replica/log-retention.js';
import { Replica } from '../../src/replication/log/replica/replica.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { SeededRandom } from '../env/random.js';
import { getReplicaNode } from '../observe.js';
import { patchHidden, patchMethod, undoAll } from '../patch.js';

/** Keys whose values are changed at the end. */
const CHANGED_KEYS = 5;

export class LostSlots {
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #everyMs: number;
  readonly #keys: () => readonly string[];
  /** The replicas of running processes, by node and log. */
  readonly #replicas = new Map<string, DataReplica>();
  readonly #lostSlots = new Set<number>();
  /** The number of the log in which each slot was changed. Every log of a group holds the slot. */
  readonly #changed = new Map<number, number>();
  /** The last entry of each log that a member was allowed to drop. */
  readonly #droppable = new Map<number, number>();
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

  observe(): () => void {
    if (this.#everyMs === 0) return () => {};
    const replicas = this.#replicas;
    const undoTick = patchMethod(
      DataReplica.prototype,
      'tick',
      (original) =>
        function (this: DataReplica, nowMs) {
          replicas.set(`${getReplicaNode(this)}/${this.logNumber}`, this);
          original.call(this, nowMs);
        },
    );
    const undoCheckpointed = patchHidden(Replica.prototype, 'checkpointed', (replica, args, next) => {
      const index = next(args);
      if (replica instanceof DataReplica) this.#noteDroppable(replica);
      return index;
    });
    return undoAll([undoTick, undoCheckpointed]);
  }

  /** A member may drop the entries that a second node has, and those beyond what a primary keeps on a full disk. */
  #noteDroppable(replica: DataReplica): void {
    const { host, logNumber, durableIndex, groupLog } = replica;
    const boundIndex = host.log.startOfLast(logNumber, durableIndex, ...computeFullDiskBounds(host));
    let index = this.#droppable.get(logNumber) ?? 0;
    if (boundIndex >= groupLog.firstIndex()) index = Math.max(index, boundIndex);
    for (const other of this.#replicas.values())
      if (other.logNumber === logNumber && other.host.self !== host.self)
        index = Math.max(index, Math.min(durableIndex, other.groupLog.lastIndex()));
    this.#droppable.set(logNumber, index);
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
  #holderOn({ id }: ClusterNode, slot: number, logNumber?: number): DataReplica | undefined {
    for (const [name, replica] of this.#replicas) {
      const { failed, stateMissing, isMember, machine } = replica;
      if (logNumber !== undefined && replica.logNumber !== logNumber) continue;
      if (name.startsWith(`${id}/`) && !failed && !stateMissing && isMember && machine.slotTable.isHeld(slot))
        return replica;
    }
    return undefined;
  }

  #getVictim(slot: number): ClusterNode {
    const { nodes } = this.#cluster;
    return nodes[slot % nodes.length]!;
  }

  /** Returns whether a node other than the slot's victim and `except` has the slot, and no damage that it has not repaired. */
  #hasSoundCopy(slot: number, except?: ClusterNode): boolean {
    return this.#cluster.running().some((node) => {
      if (node === except || node === this.#getVictim(slot) || node.misplaced.isPending) return false;
      const isWhole = this.#holderOn(node, slot)?.machine.missingSlots.has(slot) === false;
      return isWhole && node.server?.status.ready() === true;
    });
  }

  /** Returns whether another node's copy must be able to catch up from this replica's log. A log that was cut too early is no excuse. */
  #hasRecentCopy(slot: number, replica: DataReplica): boolean {
    const baseIndex = Math.min(
      replica.groupLog.firstIndex() - 1,
      this.#droppable.get(replica.logNumber) ?? 0,
    );
    return this.#holders(slot).some(
      (other) =>
        other !== replica &&
        (other.logNumber !== replica.logNumber || other.groupLog.lastIndex() >= baseIndex),
    );
  }

  /** Returns whether all lost slots can be repaired without this node's disk. */
  mayDamage(node: ClusterNode): boolean {
    return [...this.#lostSlots].every((slot) => this.#hasSoundCopy(slot, node));
  }

  #lose(): void {
    const slot = this.#cluster.slotOfKey(this.#random.pick(this.#keys()));
    const victim = this.#getVictim(slot);
    const replica = victim.state === 'running' ? this.#holderOn(victim, slot) : undefined;
    if (replica === undefined || !this.#hasRecentCopy(slot, replica)) return;
    this.#cluster.within(victim.id, () => {
      if (!this.#hasSoundCopy(slot) || !replica.slots.repair([slot])) return;
      this.#lostSlots.add(slot);
      replica.machine.transfers.clearSlot(slot);
      this.#cluster.faults.record('damage', victim.id);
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
      this.#cluster.faults.record('damage', getReplicaNode(follower));
      follower.machine.transfers.installRecord(0, Buffer.from(key), Buffer.from('-1'), 1, 0);
    }
  }

  #holders(slot: number): DataReplica[] {
    return this.#cluster.running().flatMap((node) => this.#holderOn(node, slot) ?? []);
  }

  /** Whether all replicas hold all their slots, and the changed slots are equal again. */
  get areWhole(): boolean {
    const running = this.#cluster.running().map(({ id }) => id);
    for (const [name, { machine, isMember }] of this.#replicas)
      if (isMember && running.includes(name.split('/')[0]!) && machine.missingSlots.size > 0) return false;
    return [...this.#changed].every(([slot, logNumber]) => {
      const holders = this.#cluster.running().flatMap((node) => this.#holderOn(node, slot, logNumber) ?? []);
      return new Set(holders.map(({ machine }) => machine.contents.getDigest(slot))).size === 1;
    });
  }

  describe(): string {
    return [...this.#replicas]
      .filter(([, { machine }]) => machine.missingSlots.size > 0)
      .map(([name, { machine }]) => `${name} lacks ${[...machine.missingSlots].join()}`)
      .concat(`changed: ${[...this.#changed.keys()].join()}`)
      .join('; ');
  }
}
