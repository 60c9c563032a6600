/**
 * Removes ephemeral nodes (`base/ephemeral-ids.ts`) that are gone. The leader of group 0 proposes it, once gossip has considered
 * the node dead for a while. A mistake is cheap: the node holds nothing, and joins again when it learns of its removal.
 */
import { isEphemeralId } from '../../base/ephemeral-ids.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { TopologyHost } from '../topology.js';
import type { Administration } from './administration.js';

const CHECK_EVERY_MS = 1000;
/** A node that was only slow refutes the gossip about its death within this time. */
const DEAD_FOR_MS = 5000;

export class EphemeralNodes {
  readonly #host: TopologyHost;
  readonly #administration: Pick<Administration, 'removeNode'>;
  readonly #removing = new Set<NodeId>();
  #nextCheckMs = 0;

  constructor(host: TopologyHost, administration: Pick<Administration, 'removeNode'>) {
    this.#host = host;
    this.#administration = administration;
  }

  tick(nowMs: number): void {
    if (nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + CHECK_EVERY_MS;
    const { self, known, membership } = this.#host;
    for (const { id } of known.current?.nodes ?? []) {
      if (!isEphemeralId(id) || this.#removing.has(id) || membership.missingMs(id) < DEAD_FOR_MS) continue;
      if (this.#host.mapLeader() === self.id) this.#remove(id);
    }
  }

  #remove(id: NodeId): void {
    const { logger } = this.#host;
    this.#removing.add(id);
    this.#administration
      .removeNode(id)
      .then(() => logger.info({ peer: id }, 'an ephemeral node is gone and has been removed'))
      // The next check tries again.
      .catch((error: unknown) => logger.debug({ peer: id, error: String(error) }, 'not removed'))
      .finally(() => this.#removing.delete(id));
  }
}
