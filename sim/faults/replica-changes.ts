/**
 * An operator who changes the replicas of eventual buckets while clients work and faults occur. Ranges of slots move to other
 * groups, and return at the end. Buckets that replicate a log are not involved, and have no clients in such a run.
 *
 * The change is encoded as a known command of group 0: the removal of a node whose name begins with `MARK`.
 */
import { SLOT_COUNT } from '../../src/base/slots.js';
import type { ClusterMap } from '../../src/cluster/map.js';
import { encodeMap, ownedRanges } from '../../src/cluster/map-codec.js';
import { MapState } from '../../src/cluster/map-state.js';
import { withReplicaChanges } from '../../src/cluster/replica-changes.js';
import type { SimulatedCluster } from '../cluster.js';
import type { SeededRandom } from '../env/random.js';
import { patchMethod } from '../patch.js';

const MARK = 'slots:';
/** How long the operator waits before repeating a request. */
const RETRY_MS = 500;

interface Move {
  readonly first: number;
  readonly last: number;
  /** -1: all slots return to their first owners. */
  readonly group: number;
  /** The epoch of the map that the request was made for. Later maps ignore it. */
  readonly epoch: number;
}

export class ReplicaChangesOperator {
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #everyMs: number;
  #isStopped = false;
  moves = 0;

  constructor(cluster: SimulatedCluster, random: SeededRandom, everyMs: number) {
    this.#cluster = cluster;
    this.#random = random;
    this.#everyMs = everyMs;
  }

  /** Makes group 0 understand these commands. Returns a function that ends this. */
  observe(): () => void {
    if (this.#everyMs === 0) return () => {};
    const originalOwners = (): Uint16Array => this.#cluster.layout.slotOwners;
    return patchMethod(
      MapState.prototype,
      'apply',
      (original) =>
        function (this: MapState, payload) {
          const { requestId, change } = JSON.parse(payload.toString('utf8')) as {
            readonly requestId: string;
            readonly change: { readonly id?: string };
          };
          if (change.id?.startsWith(MARK) !== true) return original.call(this, payload);
          const move = JSON.parse(change.id.slice(MARK.length)) as Move;
          const { map } = this;
          const result = { ok: true, node: map.nodes[0]! } as const;
          if (move.epoch !== map.epoch) return { requestId, response: result };
          const slotOwners = move.group < 0 ? originalOwners() : Uint16Array.from(map.slotOwners);
          if (move.group >= 0) slotOwners.fill(move.group, move.first, move.last + 1);
          // Logs begin with these slots, regardless of later owners in the map.
          const foundingSlots = map.foundingSlots ?? ownedRanges(map.slotOwners);
          const changed = { ...map, slotOwners, foundingSlots, epoch: map.epoch + 1 };
          const next: ClusterMap = withReplicaChanges(map, changed);
          const state = JSON.parse(this.encode().toString('utf8')) as object;
          const restored = { ...state, map: encodeMap(next).toString('utf8') };
          this.restore(Buffer.from(JSON.stringify(restored), 'utf8'));
          return { requestId, response: result };
        },
    );
  }

  start(): void {
    if (this.#everyMs > 0) this.#moveLater();
  }

  #moveLater(): void {
    this.#cluster.later(this.#random.exponential(this.#everyMs), () => {
      if (this.#isStopped) return;
      const { groups } = this.#cluster.layout;
      const group = this.#random.pick(groups.filter(({ id }) => id !== 0)).id;
      const first = this.#random.integer(SLOT_COUNT);
      const last = Math.min(SLOT_COUNT - 1, first + this.#random.integer(SLOT_COUNT / 2));
      this.moves++;
      this.#requestMove({ first, last, group });
      this.#moveLater();
    });
  }

  #requestMove(wanted: Omit<Move, 'epoch'>): void {
    const { id, server } = this.#random.pick(this.#cluster.nodes);
    const epoch = server?.status.map()?.epoch;
    if (server === undefined || epoch === undefined) return;
    const move: Move = { ...wanted, epoch };
    this.#cluster.within(id, () => {
      server.admin.nodes.remove(`${MARK}${JSON.stringify(move)}`).catch(() => {});
    });
  }

  /** From now on all keys return to their first replicas. */
  restoreOriginalOwners(): void {
    this.#isStopped = true;
    if (this.#everyMs === 0) return;
    // The request is repeated, because an earlier change may be decided after it.
    const retry = (): void => {
      if (!this.hasOriginalOwners) this.#requestMove({ first: 0, last: 0, group: -1 });
      this.#cluster.later(RETRY_MS, retry);
    };
    retry();
  }

  get #maps(): readonly ClusterMap[] {
    return this.#cluster.nodes.flatMap(({ server }) => server?.status.map() ?? []);
  }

  /** Whether all slots have their first owners. */
  get hasOriginalOwners(): boolean {
    if (this.#everyMs === 0) return true;
    const home = this.#cluster.layout.slotOwners;
    return this.#maps.every(({ slotOwners }) => slotOwners.every((group, slot) => group === home[slot]));
  }

  /** Whether all nodes know that the last change has ended. */
  get isOver(): boolean {
    return this.hasOriginalOwners && this.#maps.every(({ replicas }) => (replicas?.begun ?? 0) === 0);
  }

  /** Describes unfinished changes for the message of a failed run. */
  describe(): string {
    return JSON.stringify(this.#maps.map(({ epoch, replicas }) => ({ epoch, replicas })));
  }
}
