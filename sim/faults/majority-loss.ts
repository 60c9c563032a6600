/**
 * Makes most members of a group lose their stores at once, while their logs stay intact. In between it replaces single disks, so
 * that some of these members have joined their groups later and received their state in a snapshot.
 *
 * Invariant: each log keeps one member whose state reaches the start of all other members' logs, so every group must recover
 * without losing a write.
 */
import { getVoters, toMemberId } from '../../src/cluster/map.js';
import type { LogView } from '../../src/replication/log/group-status.js';
import { mayForgetPromises } from '../absence.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import type { SeededRandom } from '../env/random.js';
import type { StorageImage } from '../env/storage.js';

/** Members that keep their stores often return after the others have tried to elect a leader. */
const SURVIVOR_DOWN_MEAN_MS = 500;

/** The content of a store at some time. It is put back only on the disk that had it. */
export interface EarlierStore {
  readonly image: StorageImage;
  readonly atMs: number;
}

interface Member {
  readonly node: ClusterNode;
  readonly status: NonNullable<LogView['local']>;
}

/** Returns whether the survivor's state and log can restore a member, whose log starts at or before its durable index. */
function canRestore(survivor: Member, { status }: Member): boolean {
  return survivor.status.term >= status.term && survivor.status.appliedIndex >= status.durableIndex;
}

export class MajorityLoss {
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #loseStore: (node: ClusterNode, earlier: EarlierStore | undefined) => void;
  /** An earlier content of each node's store, taken after its disk was last replaced. */
  readonly #earlier = new Map<ClusterNode, EarlierStore>();

  constructor(
    cluster: SimulatedCluster,
    random: SeededRandom,
    loseStore: (node: ClusterNode, earlier: EarlierStore | undefined) => void,
  ) {
    this.#cluster = cluster;
    this.#random = random;
    this.#loseStore = loseStore;
  }

  /** Causes the next loss, if the cluster has recovered from the last one. */
  strike(): void {
    const { nodes } = this.#cluster;
    const random = this.#random;
    const copied = random.pick(nodes);
    if (!this.#earlier.has(copied) || random.chance(0.1))
      this.#earlier.set(copied, { image: copied.storage.image(), atMs: this.#cluster.nowMs });
    const logs = this.#findHealthyLogs();
    const { damage } = this.#cluster;
    // The survivor's copy must be intact, and its log too.
    const isDamaged = nodes.some((node) => damage.has(node, 'log') || damage.listSlots(node).length > 0);
    if (logs === undefined || isDamaged) return;
    const founders = nodes.filter(({ wiped }) => !wiped);
    if (nodes.length - founders.length < 2 && random.chance(0.7)) {
      const replaced = random.pick(founders);
      if (!mayForgetPromises(this.#cluster, replaced, 'disk')) return;
      this.#earlier.delete(replaced);
      this.#cluster.wipe(replaced);
      return;
    }
    const victims = this.#chooseVictims(logs);
    const restartsAll = random.chance(0.5);
    for (const node of nodes)
      if (victims.has(node)) this.#loseStore(node, this.#earlier.get(node));
      else if (restartsAll) {
        this.#cluster.kill(node, 'keep');
        this.#cluster.startLater(node, random.exponential(SURVIVOR_DOWN_MEAN_MS));
      }
  }

  /** Returns the members of each log, or undefined unless all nodes are ready and vote wherever the map wants them to. */
  #findHealthyLogs(): Member[][] | undefined {
    const logs = new Map<string, Member[]>();
    for (const node of this.#cluster.nodes) {
      const map = node.server?.status.map();
      if (map === undefined || node.server?.status.ready() !== true) return undefined;
      for (const { group, furtherLogs = [], ...first } of node.server.status.groupStatus()) {
        const ids = getVoters(map.groups.find(({ id }) => id === group)!);
        if (!ids.includes(node.id)) continue;
        const wanted = map.nodes.filter(({ id }) => ids.includes(id)).map(toMemberId);
        for (const [position, { local }] of [first, ...furtherLogs].entries()) {
          if (local?.voters.length !== wanted.length || !wanted.every((id) => local.voters.includes(id)))
            return undefined;
          const name = `${group} ${position}`;
          logs.set(name, [...(logs.get(name) ?? []), { node, status: local }]);
        }
      }
    }
    return [...logs.values()];
  }

  /** Chooses as many nodes as the invariant allows. Half of the time those with replaced disks come first. */
  #chooseVictims(logs: readonly (readonly Member[])[]): Set<ClusterNode> {
    const candidates = this.#random.shuffle([...this.#cluster.nodes]);
    if (this.#random.chance(0.5)) candidates.sort((left, right) => Number(right.wiped) - Number(left.wiped));
    const victims = new Set<ClusterNode>();
    const isRecoverable = (members: readonly Member[]): boolean =>
      members.some((one) => !victims.has(one.node) && members.every((other) => canRestore(one, other)));
    for (const node of candidates) {
      victims.add(node);
      if (!logs.every(isRecoverable)) victims.delete(node);
    }
    return victims;
  }
}
