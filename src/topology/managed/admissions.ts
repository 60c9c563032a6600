/**
 * Admits new nodes. A node whose own address is not in its `cluster.join` introduces itself repeatedly, until a response has a map
 * that includes it, or a reason why the cluster rejects it.
 */
import { isEphemeralId } from '../../base/ephemeral-ids.js';
import { QuoinError } from '../../base/errors.js';
import { getMaxNodes } from '../../cluster/cluster-size.js';
import type { NodeDescription } from '../../cluster/map.js';
import type { EntryRejection, Hello } from '../../peers/hello.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { TopologyHost } from '../topology.js';
import type { Administration } from './administration.js';
import type { CallBacks } from './call-backs.js';
import { findNodeEntry, type MembersHost } from './members-host.js';

/** Rejections are remembered for the response to the next hello. When there are this many, they are all forgotten. */
const MAX_REJECTIONS = 100;

/**
 * A newcomer with a known id may be a node that has lost its disk. If the known node is still heard from after this time, two nodes
 * have the same id by mistake.
 */
const SAME_ID_MS = 5000;
const SILENT_MS = 2000;

type AdmissionsHost = MembersHost &
  Pick<TopologyHost, 'env'> & { readonly peers: Pick<TopologyHost['peers'], 'getBootId'> };

export class Admissions {
  readonly #host: AdmissionsHost;
  readonly #administration: Pick<Administration, 'addNode' | 'removeNode'>;
  readonly #callBacks: Pick<CallBacks, 'reach'>;
  /** Addresses of the first nodes. */
  readonly #contacts: readonly string[];
  /** Nodes for which a change of the map is in flight. */
  readonly #admitting = new Set<NodeId>();
  readonly #rejections = new Map<NodeId, EntryRejection>();
  /** Newcomers with the id of another node, by incarnation, with the time when they were first seen. */
  readonly #duplicates = new Map<string, number>();

  constructor(
    host: AdmissionsHost,
    administration: Pick<Administration, 'addNode' | 'removeNode'>,
    callBacks: Pick<CallBacks, 'reach'>,
    contacts: readonly string[],
  ) {
    this.#host = host;
    this.#administration = administration;
    this.#callBacks = callBacks;
    this.#contacts = contacts;
  }

  getRejection(node: NodeId): EntryRejection | undefined {
    return this.#rejections.get(node);
  }

  consider({ node, map, join }: Hello): void {
    if (map !== '' || this.#admitting.has(node.id)) return;
    // A node that lists itself in `join` is forming another cluster, unless it is a founding node of this one that starts late.
    if (join.includes(node.grpc) && !this.#contacts.includes(node.grpc)) return;
    const known = findNodeEntry(this.#host, node.id);
    if (known === undefined) this.#add(node);
    else if (known.incarnation !== node.incarnation) this.#handleDuplicateId(node);
  }

  #handleDuplicateId(node: NodeDescription): void {
    const { id, incarnation } = node;
    // Only a neighbour hears the known node. The newcomer asks all members, so it meets one.
    if (!this.#host.peers.keepsLinkTo(id)) return;
    const nowMs = this.#host.env.clock.monotonicMs();
    const sinceMs = this.#duplicates.get(incarnation);
    if (sinceMs === undefined) {
      if (this.#duplicates.size >= MAX_REJECTIONS) this.#duplicates.clear();
      this.#duplicates.set(incarnation, nowMs);
    } else if (nowMs - sinceMs > SAME_ID_MS && this.#isHeard(id))
      this.#refuse(node, `the cluster has a node '${id}' already, which runs`);
  }

  /** Silence counts from when a node became a peer, so a short one proves nothing before the first message. */
  #isHeard(node: NodeId): boolean {
    const { peers } = this.#host;
    return peers.getBootId(node) !== '' && peers.silentMs(node) < SILENT_MS;
  }

  #add(node: NodeDescription): void {
    this.#admitting.add(node.id);
    const requestEpoch = this.#host.known.current?.epoch;
    this.#callBacks
      .reach(node)
      .then(() => this.#admit(node, requestEpoch))
      .then(() => {
        this.#rejections.delete(node.id);
        this.#host.logger.info({ peer: node.id, address: node.grpc }, 'a node has joined the cluster');
      })
      .catch((error: unknown) => {
        // If no decision was possible, or its outcome is unknown, the node retries.
        if (!(error instanceof QuoinError) || !error.definite) return;
        if (error.retriable && !(error.code === 'OVERLOADED' && this.#isClusterFull)) return;
        this.#refuse(node, error.message, error.code === 'NODE_REMOVED');
      })
      .finally(() => this.#admitting.delete(node.id));
  }

  get #isClusterFull(): boolean {
    const map = this.#host.known.current;
    return map !== undefined && map.nodes.length >= getMaxNodes(map);
  }

  /**
   * Adds the newcomer. It has responded at its address, so an ephemeral node that the map lists there is gone, and is removed
   * first.
   */
  #admit(node: NodeDescription, requestEpoch: number | undefined): Promise<NodeDescription> {
    const add = (): Promise<NodeDescription> => this.#administration.addNode(node, requestEpoch);
    const former = this.#host.known.current?.nodes.find(({ grpc }) => grpc === node.grpc);
    if (former === undefined || former.id === node.id || !isEphemeralId(former.id)) return add();
    return this.#administration.removeNode(former.id).then(add, (error: unknown) => {
      // Another member has removed it already.
      if (error instanceof QuoinError && error.code === 'NOT_FOUND') return add();
      throw error;
    });
  }

  #refuse({ id, incarnation, grpc: address }: NodeDescription, reason: string, isRemoved = false): void {
    if (this.#rejections.size >= MAX_REJECTIONS) this.#rejections.clear();
    this.#rejections.set(id, { incarnation, address, reason, ...(isRemoved && { isRemoved }) });
    if (isRemoved) return;
    this.#host.logger.warn(
      { peer: id, reason },
      'a node was not let into the cluster: fix the reported cause, then start it again',
    );
  }
}
