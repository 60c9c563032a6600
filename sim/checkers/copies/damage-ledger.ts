/**
 * Knows which damage the nodes have not repaired yet. Faults ask it before they strike, and it ends the excuses of the checkers.
 *
 * Invariant: it schedules no event and draws no random number, so it does not change a run.
 */
import type { ClusterNode } from '../../cluster-node.js';
import { countDamage } from '../../env/salvage.js';
import type { FaultLog } from '../fault-log.js';

const POLL_EVERY_MS = 100;
/** A crash undoes a repair that is not in a checkpoint, and the first one to end may have begun before the repair. */
const DURABLE_AFTER_CHECKPOINTS = 2;

/** `log`: the log is damaged or outdated. `disk`: the disk was emptied. `store`: the store may lack anything. */
type WholeDamage = 'log' | 'disk' | 'store';

interface Unrepaired {
  readonly kinds: Set<WholeDamage>;
  readonly slots: Set<number>;
  /** The process and its number of checkpoints when it was first seen without damage. */
  whole: { readonly life: number; readonly checkpoints: number } | undefined;
}

interface LedgerCluster {
  readonly nowMs: number;
  readonly faults: FaultLog;
}

/** Describes the damage of a node's stores, found or not. Returns an empty string if they are whole. */
export function describeDamage({ server, storage }: ClusterNode): string {
  if (server === undefined) return 'down';
  const { damagedParts, slotsMissing } = server.status.counters();
  const onDisk = storage.stores.reduce((sum, contents) => sum + countDamage(contents), 0);
  const isFilling = server.status.eventual.statistics()?.filling !== false;
  if (damagedParts + slotsMissing + onDisk === 0 && !isFilling) return '';
  return `${damagedParts} damaged, ${slotsMissing} slots missing, ${onDisk} on the disk${isFilling ? ', filling' : ''}`;
}

export class DamageLedger {
  readonly #cluster: LedgerCluster;
  readonly #unrepaired = new Map<ClusterNode, Unrepaired>();
  readonly #repairedAtMs = new Map<string, number>();
  readonly #emptiedAtMs = new Map<ClusterNode, number>();
  #polledAtMs = 0;

  constructor(cluster: LedgerCluster) {
    this.#cluster = cluster;
  }

  /** Every fault that destroys stored data calls this, with the slots if it is confined to some. */
  record(node: ClusterNode, what: WholeDamage | readonly number[]): void {
    this.#cluster.faults.record('damage', node.id);
    const damage = this.#unrepaired.get(node) ?? { kinds: new Set(), slots: new Set(), whole: undefined };
    this.#unrepaired.set(node, damage);
    damage.whole = undefined;
    if (what === 'disk') this.#emptiedAtMs.set(node, this.#cluster.nowMs);
    if (typeof what === 'string') damage.kinds.add(what);
    else for (const slot of what) damage.slots.add(slot);
  }

  /** Called after each step. */
  update(): void {
    const { nowMs } = this.#cluster;
    if (nowMs < this.#polledAtMs + POLL_EVERY_MS) return;
    this.#polledAtMs = nowMs;
    for (const [node, damage] of this.#unrepaired) {
      if (!this.#isRepaired(node, damage)) continue;
      this.#unrepaired.delete(node);
      this.#repairedAtMs.set(node.id, nowMs);
    }
  }

  #isRepaired(node: ClusterNode, damage: Unrepaired): boolean {
    const { server, lives, undoFlip, misplaced } = node;
    if (server?.status.ready() !== true || undoFlip !== undefined || misplaced.isPending) {
      damage.whole = undefined;
      return false;
    }
    const { checkpoints } = server.status.counters();
    if (describeDamage(node) !== '') damage.whole = undefined;
    else if (damage.whole?.life !== lives) damage.whole = { life: lives, checkpoints };
    if (damage.whole === undefined) return false;
    // A node is ready only when its log is rewritten, and the snapshots that refill a disk are durable.
    damage.kinds.delete('log');
    damage.kinds.delete('disk');
    const isInStore = damage.slots.size > 0 || damage.kinds.has('store');
    return !isInStore || checkpoints >= damage.whole.checkpoints + DURABLE_AFTER_CHECKPOINTS;
  }

  has(node: ClusterNode, kind: WholeDamage): boolean {
    return this.#unrepaired.get(node)?.kinds.has(kind) === true;
  }

  /** Returns whether the node's copy of this slot, or without one of any slot, is free of damage. */
  isSound(node: ClusterNode, slot?: number): boolean {
    const damage = this.#unrepaired.get(node);
    return damage === undefined || (slot !== undefined && damage.kinds.size === 0 && !damage.slots.has(slot));
  }

  /** Returns whether the node has unrepaired damage that is confined to slots or to its store. */
  hasStoreDamage(node: ClusterNode): boolean {
    return this.has(node, 'store') || this.listSlots(node).length > 0;
  }

  /** Returns whether the node's store may lack records of this slot. */
  isInStore(node: ClusterNode, slot: number): boolean {
    return this.has(node, 'store') || this.#unrepaired.get(node)?.slots.has(slot) === true;
  }

  listSlots(node: ClusterNode): number[] {
    return [...(this.#unrepaired.get(node)?.slots ?? [])];
  }

  /** Returns whether the node's disk was emptied at or after this time. */
  isEmptiedSince(node: ClusterNode, sinceMs: number): boolean {
    return (this.#emptiedAtMs.get(node) ?? -1) >= sinceMs;
  }

  /** Returns when the node had repaired its last damage, or 0. */
  getRepairTime(id: string): number {
    return this.#repairedAtMs.get(id) ?? 0;
  }
}
