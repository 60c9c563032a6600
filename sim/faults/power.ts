/**
 * Power losses in runs whose nodes acknowledge writes before they sync them (`storage.sync` is `interval` or `never`).
 *
 * Two guarantees are then weaker, and are tested separately:
 * - nothing is lost as long as a majority keeps its power. So only one machine at a time loses power or fails a sync, and the next
 *   one only after the first has caught up, and none while another has unrepaired damage or stays away. Meanwhile other processes
 *   die, but their machines keep running. All checkers apply as usual;
 * - when all machines lose power at once (a blackout), the last writes may be lost (`checkers/blackout-ledger.ts`). Runs with
 *   blackouts have only clients whose results can still be judged: replicas agree, existing data is intact, and older writes exist.
 */
import { LIMITS } from '../../src/base/limits.js';
import { listShardNodes, type ShardDescription } from '../../src/topology/static/shards.js';
import type { UnsyncedSpan } from '../checkers/blackout-ledger.js';
import type { DamageLedger } from '../checkers/copies/damage-ledger.js';
import { type FaultKind, type FaultLog, HALTS } from '../checkers/fault-log.js';
import type { ClusterNode } from '../cluster-node.js';
import type { CrashMode } from '../env/inode.js';
import { DATA_DIRECTORY } from '../node.js';
import type { Swarm } from '../swarm.js';

/** No sync takes longer than this multiple of the mean, unless the fault log shows it. */
const LONGEST_SYNC = 30;
/** A process that does not run cannot begin its sync, and a slow disk does not end it. */
const SYNC_DELAYS: readonly FaultKind[] = ['down', ...HALTS, 'task', 'disk'];

/** A write that a node has confirmed is acknowledged to its client once the cluster has been calm for this long. */
const ACKNOWLEDGED_WITHIN_MS = 1000;

/** A node that has lost unsynced writes, and has not caught up since. */
interface WeakNode {
  /** The number of the process that has acknowledged them. */
  readonly life: number;
  /** The node still has what it had written before this time. */
  readonly syncedBeforeMs: number;
}

interface PoweredCluster {
  readonly nodes: readonly ClusterNode[];
  readonly shards: readonly ShardDescription[];
  readonly damage: DamageLedger;
  readonly faults: FaultLog;
  readonly nowMs: number;
}

export class Power {
  readonly #swarm: Swarm;
  readonly #cluster: PoweredCluster;
  readonly #weak = new Map<ClusterNode, WeakNode>();
  readonly #recoveredAtMs = new Map<string, number>();
  readonly losses: { readonly node: string; readonly atMs: number }[] = [];

  constructor(swarm: Swarm, cluster: PoweredCluster) {
    this.#swarm = swarm;
    this.#cluster = cluster;
  }

  /** Returns the crash mode that is allowed for a node now, given the intended one. */
  chooseCrashMode(node: ClusterNode, wanted: CrashMode): CrashMode {
    return wanted === 'keep' || this.admitLoss(node) ? wanted : 'keep';
  }

  /** Returns whether the node may lose its unsynced writes now. If so, it counts as having lost them. */
  admitLoss(node: ClusterNode): boolean {
    const { nodes, damage, nowMs } = this.#cluster;
    if (this.#swarm.sync === 'always') return true;
    // A member that stays away for good may have the only other copy of a write, so the node would rightly wait for it.
    const isAvailable = (other: ClusterNode): boolean =>
      damage.isSound(other) && (!other.retired || other.isLeaving);
    const isAlone = !this.isOtherWeak(node) && nodes.every((other) => other === node || isAvailable(other));
    // Of a shard of two nodes, no majority would keep its power. That preserves its writes, but not what was read.
    const isInPair = this.#swarm.topology === 'static' && isInShardOfTwo(node, this.#cluster.shards);
    const lacksMajority = isInPair || nodes.length < 3;
    if (!isAlone || (lacksMajority && !this.#swarm.hasManualFailover)) return false;
    this.#weaken(node);
    this.losses.push({ node: node.id, atMs: nowMs });
    return true;
  }

  /** Returns for each node the writes that it may have confirmed and lost. */
  blackout(): Map<ClusterNode, UnsyncedSpan> {
    return new Map(
      this.#cluster.nodes.map((node) => [
        node,
        { fromMs: this.#weaken(node), untilMs: this.#computeLastAcknowledgementMs(node) },
      ]),
    );
  }

  #weaken(node: ClusterNode): number {
    const earlierMs = this.#weak.get(node)?.syncedBeforeMs ?? Number.POSITIVE_INFINITY;
    const syncedBeforeMs = Math.min(earlierMs, this.#computeSyncedBeforeMs(node));
    this.#weak.set(node, { life: node.lives, syncedBeforeMs });
    return syncedBeforeMs;
  }

  /** A node that is dead or paused confirms nothing, so it has no part in later writes. */
  #computeLastAcknowledgementMs(node: ClusterNode): number {
    const { nodes, faults, nowMs } = this.#cluster;
    const stop =
      node.state === 'down'
        ? faults.list(node.id, ['crash'], 0).at(-1)
        : faults.list(node.id, ['pause'], nowMs)[0];
    if (stop === undefined) return nowMs;
    const others = nodes.filter((other) => other !== node);
    const calmEnds = others.map(({ id }) =>
      faults.findCalmEnd(id, [...SYNC_DELAYS, 'link'], stop.fromMs, ACKNOWLEDGED_WITHIN_MS),
    );
    return Math.min(nowMs, Math.max(stop.fromMs + ACKNOWLEDGED_WITHIN_MS, ...calmEnds));
  }

  #computeSyncedBeforeMs({ id }: ClusterNode): number {
    const { sync, disk } = this.#swarm;
    if (sync === 'never') return Number.NEGATIVE_INFINITY;
    const { faults, nowMs } = this.#cluster;
    const dueMs = LIMITS.logSyncIntervalMs + 2 * LONGEST_SYNC * disk.syncMeanMs;
    const delays = faults.list(id, SYNC_DELAYS, nowMs - dueMs);
    return Math.min(nowMs, ...delays.map(({ fromMs }) => fromMs)) - dueMs;
  }

  /** Notes which nodes have caught up. */
  update(): void {
    for (const [node, { life }] of this.#weak) {
      if (node.lives === life || !hasCaughtUp(node)) continue;
      this.#weak.delete(node);
      this.#recoveredAtMs.set(node.id, this.#cluster.nowMs);
    }
  }

  isWeak(node: ClusterNode): boolean {
    return this.#weak.has(node);
  }

  /** Returns whether another node may lack acknowledged writes, of which this one may then have the last copy. */
  isOtherWeak(node: ClusterNode): boolean {
    return [...this.#weak.keys()].some((weak) => weak !== node);
  }

  /** Returns when the node had last caught up, or 0. */
  getRecoveryTime(id: string): number {
    return this.#recoveredAtMs.get(id) ?? 0;
  }
}

function isInShardOfTwo({ index }: ClusterNode, shards: readonly ShardDescription[]): boolean {
  return shards[listShardNodes(shards)[index]!.shard]!.replicas.length === 1;
}

/**
 * Returns whether the node can form a majority with one other node when syncs are deferred. One that needs a snapshot may not
 * (`docs/reference/replication.md`).
 */
export function isSettled(node: ClusterNode): boolean {
  return node.server?.status.ready() === true && !mayWaitForAll(node);
}

/** A node that has not recorded its recovery waits for all nodes again after a restart, and the simulator lets it wait for an hour. */
export function mayWaitForAll({ machine }: ClusterNode): boolean {
  const starts = machine.disk.lookup(`${DATA_DIRECTORY}/starts.json`);
  return starts?.read(0, starts.sizeBytes).includes('"isInDoubt":true') === true;
}

function hasCaughtUp({ server }: ClusterNode): boolean {
  if (server?.status.state().phase !== 'serving' || server.status.eventual.statistics()?.filling !== false)
    return false;
  return server.status.groupStatus().every(({ local }) => local?.isInDoubt !== true);
}
