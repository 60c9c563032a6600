/**
 * The contract of a placement: which nodes form groups, and which group owns each slot. Given the previous placement, it decides
 * what changes when nodes come, go or change their weight. It is a pure function, so that all nodes compute the same result, in
 * whatever order they list the nodes. Another placement is a file here and a line in the registry (`index.ts`).
 *
 * Invariants, of every placement:
 * - each node is the first member of one group, and owns slots through it;
 * - a node that stays keeps its group's id; no id ever names the group of another node.
 */

/** The properties of a node that a placement may use; the cluster map has them. */
export interface PlacedNode {
  readonly id: string;
  /** Nodes of one zone fail together. */
  readonly zone: string;
  /** Share of the slots, relative to the other nodes. */
  readonly weight: number;
  /** `ring`: ranges of slots for each unit of weight; `DEFAULT_VIRTUAL_NODES` when absent. */
  readonly virtualNodes?: number;
  /** `ring`: slots at which further ranges of this node begin, to split a heavily used range. */
  readonly positions?: readonly number[];
}

/** A group that holds slots. Its first member is preferred as leader. */
export interface PlacedGroup {
  /** From 1 on: group 0 decides the cluster map. */
  readonly id: number;
  readonly members: readonly string[];
}

/** The current placement, as in a cluster map. */
export interface PreviousPlacement {
  /** Includes group 0 when it comes from a map; placements skip it. */
  readonly groups: readonly PlacedGroup[];
  /** Group id of each of the 16384 slots. */
  readonly slotOwners: Uint16Array;
  /** Id of the next new group. Absent: no group was ever removed, so it is one more than the highest id. */
  readonly nextGroup?: number;
}

/** The result of a placement; its groups are in the order of their ids. */
export interface Placed extends PreviousPlacement {
  readonly nextGroup: number;
}

/**
 * `nodes`: the nodes that store data, at least one. `replicas`: members of each group, if there are that many nodes. `previous`:
 * absent for a cluster's first map. Throws PLACEMENT_INVALID.
 */
export type Placement = (
  nodes: readonly PlacedNode[],
  replicas: number,
  previous?: PreviousPlacement,
) => Placed;
