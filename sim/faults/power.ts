/**
 * Power losses in runs whose nodes acknowledge writes before they sync them (`storage.sync` is `interval` or `never`).
 *
 * Two guarantees are then weaker, and are tested separately:
 * - nothing is lost as long as a majority keeps its power. So only one machine at a time loses power, and the next one only after
 *   the first has caught up, and none while another has unrepaired damage. Meanwhile other processes die, but their machines keep running.
 *   All checkers apply as usual;
 * - when all machines lose power at once (a blackout), the last writes may be lost. Runs with blackouts have only clients whose
 *   results can still be judged: replicas agree, existing data is intact, and older writes exist.
 */
import { LIMITS } from '../../src/base/limits.js';
import type { DamageLedger } from '../checkers/copies/damage-ledger.js';
import type { FaultLog } from '../checkers/fault-log.js';
import type { ClusterNode } from '../cluster-node.js';
import type { CrashMode } from '../env/inode.js';
import { isInShardOfTwo } from '../shards.js';
import type { Swarm } from '../swarm.js';

/** No sync takes longer than this multiple of the mean, except on stalled disks. */
const LONGEST_SYNC = 30;

export class Power {
  readonly #swarm: Swarm;
  readonly #nodes: readonly ClusterNode[];
  readonly #damage: DamageLedger;
  /** Nodes that have lost power and have not caught up since. */
  readonly #weak = new Set<ClusterNode>();
  readonly #blackouts: { readonly atMs: number; readonly syncedBeforeMs: number }[] = [];
  readonly losses: { readonly node: string; readonly atMs: number }[] = [];

  constructor(swarm: Swarm, nodes: readonly ClusterNode[], damage: DamageLedger) {
    this.#damage = damage;
    this.#swarm = swarm;
    this.#nodes = nodes;
  }

  /** Returns the crash mode that is allowed for a node now, given the intended one. */
  chooseCrashMode(node: ClusterNode, wanted: CrashMode, nowMs: number): CrashMode {
    if (this.#swarm.sync === 'always' || wanted === 'keep') return wanted;
    const isAlone =
      !this.isOtherWeak(node) && this.#nodes.every((other) => other === node || this.#damage.isSound(other));
    // Of a shard of two nodes, no majority would keep its power. That preserves its writes, but not what was read.
    const isInPair = this.#swarm.topology === 'static' && isInShardOfTwo(node.index, this.#nodes.length);
    const lacksMajority = isInPair || this.#nodes.length < 3;
    if (!isAlone || (lacksMajority && !this.#swarm.hasManualFailover)) return 'keep';
    this.#weak.add(node);
    this.losses.push({ node: node.id, atMs: nowMs });
    return wanted;
  }

  /** Returns whether another node may lack acknowledged writes, of which this one may then have the last copy. */
  isOtherWeak(node: ClusterNode): boolean {
    for (const weak of this.#weak) if (hasCaughtUp(weak)) this.#weak.delete(weak);
    return [...this.#weak].some((weak) => weak !== node);
  }

  /**
   * A process that is paused or computes cannot begin its sync. Its writes may then be on one other disk alone, and are lost if that
   * node is absent when the others recover (`docs/develop/consistency.md`).
   */
  blackout(nowMs: number, faults: FaultLog): void {
    const { sync, disk } = this.#swarm;
    const unsyncedMs =
      sync === 'never'
        ? Number.POSITIVE_INFINITY
        : LIMITS.logSyncIntervalMs + 2 * LONGEST_SYNC * disk.syncMeanMs;
    const pauses = this.#nodes.flatMap(({ id }) => faults.list(id, ['pause', 'task'], nowMs - unsyncedMs));
    const syncedBeforeMs = Math.min(nowMs, ...pauses.map(({ fromMs }) => fromMs)) - unsyncedMs;
    this.#blackouts.push({ atMs: nowMs, syncedBeforeMs });
    for (const node of this.#nodes) this.#weak.add(node);
  }

  get hasHadBlackout(): boolean {
    return this.#blackouts.length > 0;
  }

  /** Returns whether a blackout may have lost a write that was acknowledged at this time. */
  mayHaveLost(acknowledgedMs: number): boolean {
    return this.#blackouts.some(
      ({ atMs, syncedBeforeMs }) => acknowledgedMs <= atMs && acknowledgedMs >= syncedBeforeMs,
    );
  }
}

function hasCaughtUp({ server }: ClusterNode): boolean {
  if (server?.status.state().phase !== 'serving' || server.status.eventual.statistics()?.filling !== false)
    return false;
  return server.status.groupStatus().every(({ local }) => local?.isInDoubt !== true);
}
