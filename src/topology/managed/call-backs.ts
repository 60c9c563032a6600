/**
 * Calls back a node that asks to join, at the address that it advertises. A node that does not respond there would
 * count as a replica and a voter that no other node can reach: eventual buckets would lack a replica, and the node could not
 * leave again.
 *
 * A rejected node keeps retrying, because its address may be right and the network not ready yet.
 */
import { QuoinError } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import type { NodeDescription } from '../../cluster/map.js';
import type { FrameHeader } from '../../peers/frame.js';
import type { EntryRejection } from '../../peers/hello.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import type { NodeId } from '../../protocol/log-core.js';

/** Rejections are kept for the response to the next hello. When there are this many, they are all forgotten. */
const MAX_REJECTIONS = 100;

export class CallBacks {
  readonly #peers: Pick<PeerHub, 'probe'>;
  readonly #logger: Logger;
  readonly #rejections = new Map<NodeId, EntryRejection>();

  constructor(peers: Pick<PeerHub, 'probe'>, logger: Logger) {
    this.#peers = peers;
    this.#logger = logger;
  }

  getRejection(node: NodeId): EntryRejection | undefined {
    return this.#rejections.get(node);
  }

  /**
   * Resolves when the node itself has responded at its address. Rejects with TIMEOUT when no node has, and with NODE_EXISTS when
   * another one has.
   */
  async reach({ id, incarnation, grpc }: NodeDescription): Promise<void> {
    const response = await new Promise<FrameHeader | undefined>((resolve) => {
      this.#peers.probe(grpc, resolve);
    });
    if (response?.from === id && response.incarnation === incarnation) {
      this.#rejections.delete(id);
      return;
    }
    const isTaken = response !== undefined;
    const found = isTaken ? `another node, '${response.from}', answers` : 'no node answers';
    const reason = `${found} at ${grpc}, where '${id}' says that other nodes reach it: \`advertise\` in its configuration names the host`;
    if (this.#rejections.get(id)?.reason !== reason) {
      if (this.#rejections.size >= MAX_REJECTIONS) this.#rejections.clear();
      this.#logger.warn(
        { peer: id, address: grpc, reason },
        'a node was not let into the cluster yet: make its advertised gRPC address reachable from here',
      );
    }
    this.#rejections.set(id, { incarnation, address: grpc, reason, isTemporary: true });
    throw new QuoinError(isTaken ? 'NODE_EXISTS' : 'TIMEOUT', reason);
  }
}
