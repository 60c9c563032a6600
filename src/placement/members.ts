/**
 * Chooses the members of each group: its preferred leader, followed by other nodes.
 *
 * Invariant: the members of a group span as many zones as possible, which is the smaller of the number of zones and the number of
 * members.
 */
import type { PlacedNode } from './placement.js';
import type { Seat } from './seats.js';

const collectZones = (members: readonly PlacedNode[]): Set<string> =>
  new Set(members.map(({ zone }) => zone));

/**
 * For each node: the node itself and its successors, in the given order, which is a ring. A successor in a zone that the group
 * already has is skipped while there is one in another zone.
 */
export function successors(nodes: readonly PlacedNode[], replicas: number): PlacedNode[][] {
  const size = Math.min(replicas, nodes.length);
  const zones = collectZones(nodes).size;
  return nodes.map((first, position) => {
    const members = [first];
    const seen = new Set([first.zone]);
    for (const fresh of [true, false]) {
      for (let step = 1; step < nodes.length && members.length < size; step++) {
        if (fresh && seen.size === zones) break;
        const candidate = nodes[(position + step) % nodes.length]!;
        if (fresh ? seen.has(candidate.zone) : members.includes(candidate)) continue;
        members.push(candidate);
        seen.add(candidate.zone);
      }
    }
    return members;
  });
}

/**
 * Chooses members with as few changes as possible, subject to two goals: members are in different zones, and all nodes are in
 * equally many groups, as far as zones permit. Without the second goal a new node would hold only its own group's data, and take
 * no load off the other nodes' disks.
 */
export function steadyMembers(seats: readonly Seat[], replicas: number): PlacedNode[][] {
  const nodes = seats.map(({ node }) => node);
  const size = Math.min(replicas, nodes.length);
  const spread = Math.min(size, collectZones(nodes).size);
  const isFirst = seats.every(({ members }) => members === undefined);
  const groups = isFirst ? successors(nodes, replicas) : remaining(seats, size, spread);
  return new MemberAssigner(nodes, groups).complete(size, spread);
}

/** Returns the members that each group keeps: all that still exist, except those that must make way for a node of another zone. */
function remaining(seats: readonly Seat[], size: number, spread: number): PlacedNode[][] {
  const nodes = new Map(seats.map(({ node }) => [node.id, node]));
  return seats.map(({ node, members = [node.id] }) => {
    const kept = members.flatMap((id) => nodes.get(id) ?? []);
    while (kept.length > size || spread - collectZones(kept).size > size - kept.length) {
      const zones = kept.map(({ zone }) => zone);
      const repeated = zones.findLastIndex((zone, position) => zones.indexOf(zone) !== position);
      kept.splice(repeated > 0 ? repeated : kept.length - 1, 1);
    }
    return kept;
  });
}

/** Fills groups and keeps the number of groups even between nodes. Nodes and groups are numbers here: the index in the list of nodes. */
class MemberAssigner {
  readonly #nodes: readonly PlacedNode[];
  /** The zone of each node, as a number. */
  readonly #zones: readonly number[];
  /** Members of each node's group, itself first. */
  readonly #groups: readonly number[][];
  /** The groups that each node is in, its own included. */
  readonly #groupsByNode: readonly Set<number>[];

  constructor(nodes: readonly PlacedNode[], groups: readonly (readonly PlacedNode[])[]) {
    this.#nodes = nodes;
    const zones = [...collectZones(nodes)];
    const zoneNumbers = new Map(zones.map((zone, number) => [zone, number]));
    this.#zones = nodes.map(({ zone }) => zoneNumbers.get(zone)!);
    const numbers = new Map(nodes.map((node, number) => [node, number]));
    this.#groups = groups.map((members) => members.map((member) => numbers.get(member)!));
    this.#groupsByNode = nodes.map(() => new Set());
    for (const [group, members] of this.#groups.entries())
      for (const member of members) this.#groupsByNode[member]!.add(group);
  }

  complete(size: number, spread: number): PlacedNode[][] {
    for (const [group, members] of this.#groups.entries())
      while (members.length < size) this.#join(group, this.#collectZoneNumbers(members).size < spread);
    this.#rebalance();
    return this.#groups.map((members) => members.map((member) => this.#nodes[member]!));
  }

  #collectZoneNumbers(members: readonly number[]): Set<number> {
    return new Set(members.map((member) => this.#zones[member]!));
  }

  /** Adds the node that is in the fewest groups; among equals the next in order. `fresh`: only nodes in a zone that the group lacks. */
  #join(group: number, fresh: boolean): void {
    const members = this.#groups[group]!;
    const zones = this.#collectZoneNumbers(members);
    let chosen = -1;
    let fewest = Number.POSITIVE_INFINITY;
    for (let step = 1; step < this.#nodes.length; step++) {
      const candidate = (group + step) % this.#nodes.length;
      const count = this.#groupsByNode[candidate]!.size;
      if (count >= fewest) continue;
      if (fresh ? zones.has(this.#zones[candidate]!) : members.includes(candidate)) continue;
      chosen = candidate;
      fewest = count;
    }
    members.push(chosen);
    this.#groupsByNode[chosen]!.add(group);
  }

  /**
   * Replaces members by nodes that are in at least two groups fewer, until there are none. This ends, because the numbers get
   * closer each time.
   */
  #rebalance(): void {
    for (let changed = true; changed;) {
      changed = false;
      const byCount = [...this.#nodes.keys()].sort((left, right) => this.#compareCounts(left, right));
      /**
       * Members that no node of a zone can replace, as `member/zone`. Replacements that a change makes possible are found in the
       * next round.
       */
      const stuck = new Set<string>();
      for (const node of byCount.toReversed())
        for (const member of byCount) {
          if (this.#excess(member, node) < 2) break;
          const key = `${member}/${this.#zones[node]!}`;
          if (stuck.has(key)) continue;
          while (this.#excess(member, node) >= 2) {
            const group = this.#findGroupFor(member, node);
            if (group === 'stuck') stuck.add(key);
            if (typeof group === 'string') break;
            this.#replace(group, member, node);
            changed = true;
          }
        }
    }
  }

  /** Returns how many more groups `member` is in than `node`. */
  #excess(member: number, node: number): number {
    return this.#groupsByNode[member]!.size - this.#groupsByNode[node]!.size;
  }

  /** Sorts nodes in the most groups first. */
  #compareCounts(left: number, right: number): number {
    return this.#excess(right, left) || left - right;
  }

  /** A group where the node may replace the member; `stuck` when zones forbid it everywhere, to any node of this zone. */
  #findGroupFor(member: number, node: number): number | 'stuck' | 'none' {
    let isStuck = true;
    for (const group of this.#groupsByNode[member]!) {
      if (group === member || !this.#isAsSpread(this.#groups[group]!, member, node)) continue;
      if (!this.#groupsByNode[node]!.has(group)) return group;
      isStuck = false;
    }
    return isStuck ? 'stuck' : 'none';
  }

  #replace(group: number, member: number, node: number): void {
    const members = this.#groups[group]!;
    members[members.indexOf(member)] = node;
    this.#groupsByNode[member]!.delete(group);
    this.#groupsByNode[node]!.add(group);
  }

  /** Returns whether the group spans at least as many zones after `node` has replaced `member`. */
  #isAsSpread(members: readonly number[], member: number, node: number): boolean {
    const [zone, other] = [this.#zones[member]!, this.#zones[node]!];
    if (zone === other) return true;
    let isFresh = true;
    for (const each of members) {
      if (each === member) continue;
      if (this.#zones[each] === zone) return true;
      if (this.#zones[each] === other) isFresh = false;
    }
    return isFresh;
  }
}
