/**
 * An operator who exchanges members of groups while clients work and faults occur. Some members leave and nodes from outside
 * replace them, and some time later the exchange is reversed. The operator only changes the map, and the leaders of the groups do
 * the rest.
 *
 * The change is encoded as a known command of group 0: the removal of a node whose name begins with `MARK`. The replicas of
 * eventual buckets change together with the members.
 */
import { withSubstitute } from '../../src/cluster/arrangement.js';
import { type ClusterMap, type GroupDescription, toMemberId } from '../../src/cluster/map.js';
import { encodeMap } from '../../src/cluster/map-codec.js';
import { MapState } from '../../src/cluster/map-state.js';
import { withReplicaChanges } from '../../src/cluster/replica-changes.js';
import type { NodeId } from '../../src/protocol/log-core.js';
import type { SimulatedCluster } from '../cluster.js';
import type { SeededRandom } from '../env/random.js';
import { patchMethod } from '../patch.js';

const MARK = 'members:';
/** How long the operator waits before repeating a request. */
const RETRY_MS = 500;

interface Exchange {
  readonly group: number;
  /** The new members, which replace the current ones. */
  readonly members: readonly NodeId[];
  /** The epoch of the map that the request was made for. Later maps ignore it. */
  readonly epoch: number;
}

function exchanged(group: GroupDescription, members: readonly NodeId[]): GroupDescription {
  const leaving = group.members.filter((id) => !members.includes(id));
  const joining = members.filter((id) => !group.members.includes(id));
  return leaving.reduce((changed, id, position) => withSubstitute(changed, id, joining[position]!), group);
}

function areSame(some: readonly string[], others: readonly string[]): boolean {
  return some.length === others.length && some.every((id) => others.includes(id));
}

export class MemberChanges {
  readonly #cluster: SimulatedCluster;
  readonly #random: SeededRandom;
  readonly #everyMs: number;
  #isStopped = false;
  /** Number of exchanges that reached the map. */
  exchanged = 0;

  constructor(cluster: SimulatedCluster, random: SeededRandom, everyMs: number) {
    this.#cluster = cluster;
    this.#random = random;
    this.#everyMs = cluster.nodes.length > 3 ? everyMs : 0;
  }

  /** Makes group 0 understand these commands. Returns a function that ends this. */
  observe(): () => void {
    if (this.#everyMs === 0) return () => {};
    const noteExchange = (): void => {
      this.exchanged++;
    };
    let newestEpoch = 0;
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
          const exchange = JSON.parse(change.id.slice(MARK.length)) as Exchange;
          const { map } = this;
          const result = { ok: true, node: map.nodes[0]! } as const;
          if (exchange.epoch !== map.epoch) return { requestId, response: result };
          const groups = map.groups.map((group) =>
            group.id === exchange.group ? exchanged(group, exchange.members) : group,
          );
          const next: ClusterMap = withReplicaChanges(map, { ...map, groups, epoch: map.epoch + 1 });
          const state = JSON.parse(this.encode().toString('utf8')) as object;
          this.restore(
            Buffer.from(JSON.stringify({ ...state, map: encodeMap(next).toString('utf8') }), 'utf8'),
          );
          if (next.epoch > newestEpoch) noteExchange();
          newestEpoch = Math.max(newestEpoch, next.epoch);
          return { requestId, response: result };
        },
    );
  }

  start(): void {
    if (this.#everyMs > 0) this.#exchangeLater();
  }

  #exchangeLater(): void {
    this.#cluster.later(this.#random.exponential(this.#everyMs), () => {
      if (this.#isStopped) return;
      const { groups, nodes } = this.#cluster.layout;
      const { id: group, members } = this.#random.pick(groups);
      const outside = this.#cluster.nodes
        .map(({ id }) => id)
        .filter((id) => !members.includes(id))
        .filter((id) => nodes.some((node) => node.id === id && node.spare !== true && node.leaving !== true));
      const joining = this.#random.shuffle(outside).slice(0, 1 + this.#random.integer(members.length - 1));
      const staying = this.#random.shuffle([...members]).slice(joining.length);
      this.#requestExchange(group, this.#random.chance(0.5) ? members : [...staying, ...joining]);
      this.#exchangeLater();
    });
  }

  #requestExchange(group: number, members: readonly NodeId[]): void {
    const { id, server } = this.#random.pick(this.#cluster.nodes);
    const epoch = server?.status.map()?.epoch;
    if (server === undefined || epoch === undefined) return;
    const exchange: Exchange = { group, members, epoch };
    this.#cluster.within(id, () => {
      server.admin.nodes.remove(`${MARK}${JSON.stringify(exchange)}`).catch(() => {});
    });
  }

  /** From now on all groups return to their original members. Where nodes are replaced, the layout follows the map, and they stay. */
  restoreOriginalMembers(): void {
    this.#isStopped = true;
    if (this.#everyMs === 0) return;
    // The request is repeated, because an earlier exchange may be decided after it.
    const retry = (): void => {
      const away = this.#map.groups.find(
        ({ id, members }) => !areSame(members, this.#getOriginalMembers(id)),
      );
      if (away !== undefined) this.#requestExchange(away.id, this.#getOriginalMembers(away.id));
      this.#cluster.later(RETRY_MS, retry);
    };
    retry();
  }

  #getOriginalMembers(group: number): readonly NodeId[] {
    return this.#cluster.layout.groups.find(({ id }) => id === group)?.members ?? [];
  }

  /** The newest map of any node. */
  get #map(): ClusterMap {
    const maps = this.#cluster.nodes.flatMap(({ server }) => server?.status.map() ?? []);
    return maps.reduce((newest, map) => (map.epoch > newest.epoch ? map : newest), this.#cluster.layout);
  }

  /** Groups whose members are not the original ones yet, including nodes that have lost their disks. */
  get unsettled(): readonly string[] {
    const { groups, nodes } = this.#map;
    const memberIds = new Map(nodes.map((node) => [node.id, toMemberId(node)]));
    const statuses = this.#cluster.running().flatMap(({ server }) => server?.status.groupStatus() ?? []);
    return groups.flatMap(({ id, members, loggers = [], departing }) => {
      const wanted = [...this.#getOriginalMembers(id), ...loggers].map(
        (member) => memberIds.get(member) ?? member,
      );
      const leading = statuses.filter(({ group, local }) => group === id && local?.role === 'leader');
      const voters = leading.map(({ local }) => local?.voters ?? []);
      const isSettled = departing === undefined && areSame(members, this.#getOriginalMembers(id));
      if (isSettled && voters.some((some) => areSame(some, wanted))) return [];
      return `group ${id}: ${members.join(' ')} (departing: ${departing?.join(' ') ?? ''}), voters ${JSON.stringify(voters)}`;
    });
  }
}
