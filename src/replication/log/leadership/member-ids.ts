/**
 * Maps nodes to the member ids that they have in the groups of this node's map. Replicas use members, and links use nodes. A node
 * that has lost its disk is another member than before (`toMemberId`).
 *
 * Invariant: nothing is sent to a member whose node has another data directory now.
 */
import { isLogNode } from '../../../cluster/log-replicas.js';
import { type ClusterMap, toMemberId, toNodeId } from '../../../cluster/map.js';
import type { NodeId } from '../../../protocol/log-core.js';

/** Identifies a node together with one data directory. */
export type MemberId = string;

export class MemberIds {
  readonly #members = new Map<NodeId, MemberId>();
  readonly #nodes = new Map<MemberId, NodeId>();

  /** Nodes that keep logs and hold no data. */
  readonly #logNodes = new Set<NodeId>();

  follow({ nodes }: Pick<ClusterMap, 'nodes'>): void {
    this.#members.clear();
    this.#nodes.clear();
    this.#logNodes.clear();
    for (const node of nodes) {
      const member = toMemberId(node);
      this.#members.set(node.id, member);
      this.#nodes.set(member, node.id);
      if (isLogNode(node)) this.#logNodes.add(node.id);
    }
  }

  isLogMember(member: MemberId): boolean {
    return this.#logNodes.has(toNodeId(member));
  }

  /** Returns whether the node is a log replica in every group that holds keys. */
  isLogNode(node: NodeId): boolean {
    return this.#logNodes.has(node);
  }

  getMemberId(node: NodeId): MemberId {
    return this.#members.get(node) ?? node;
  }

  /** Returns undefined if that data directory is permanently gone, or its node has left the cluster. */
  getNodeId(member: MemberId): NodeId | undefined {
    return this.#nodes.get(member);
  }
}
