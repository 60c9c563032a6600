/** Remembers where slots have been, so that a fault on a former or a future replica of a key counts for that key. */
import { type ClusterMap, getOrdinals } from '../../src/cluster/map.js';

export class Placements {
  /** The maps of the run, each with the last time at which a node used it. */
  readonly #usedUntilMs = new Map<ClusterMap, number>();

  use(map: ClusterMap, nowMs: number): void {
    this.#usedUntilMs.set(map, nowMs);
  }

  /** Returns the maps that any node has used since then. */
  listMaps(sinceMs: number): ClusterMap[] {
    return [...this.#usedUntilMs].flatMap(([map, untilMs]) => (untilMs >= sinceMs ? [map] : []));
  }

  /** Returns the nodes that have put this ordinal into their versions. */
  listNodesWithOrdinal(wanted: number): string[] {
    const ordinals = this.listMaps(0).flatMap((map) => [...getOrdinals(map)]);
    return ordinals.flatMap(([node, ordinal]) => (ordinal === wanted ? [node] : []));
  }

  /** Returns the nodes that have been members of the slot's group in any map. */
  listHolders(slot: number): string[] {
    const holders = new Set<string>();
    for (const { groups, slotOwners } of this.#usedUntilMs.keys())
      for (const member of groups.find(({ id }) => id === slotOwners[slot])?.members ?? [])
        holders.add(member);
    return [...holders];
  }
}
