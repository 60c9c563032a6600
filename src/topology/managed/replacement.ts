/**
 * `cluster.replaceAfter`: a spare replaces a node that has been silent for this time. The leader of group 0 decides it, so it can
 * reach a majority of the nodes that decide the map. Only one node is replaced at a time: several silent nodes are more likely
 * caused by a failed network.
 */
import { isEphemeralId } from '../../base/ephemeral-ids.js';
import { isLogNode } from '../../cluster/log-replicas.js';
import type { TopologyHost } from '../topology.js';
import type { Administration } from './administration.js';

const CHECK_INTERVAL_MS = 1000;
/** An idle node that shares no group with this one is heard only once a second. */
const MIN_SILENCE_MS = 2000;

export class Replacement {
  readonly #host: TopologyHost;
  readonly #administration: Administration;
  #nextCheckMs = 0;
  #isReplacing = false;

  constructor(host: TopologyHost, administration: Administration) {
    this.#host = host;
    this.#administration = administration;
  }

  tick(nowMs: number): void {
    const { self, logger, known, peers, cluster } = this.#host;
    const { replaceAfterMs } = cluster;
    if (replaceAfterMs === 0 || this.#isReplacing || nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
    // The leader of group 0 decides.
    const nodes = this.#host.mapLeader() === self.id ? (known.current?.nodes ?? []) : [];
    const silent = nodes.filter(
      ({ id }) => !isEphemeralId(id) && peers.silentMs(id) >= Math.max(replaceAfterMs, MIN_SILENCE_MS),
    );
    const gone = silent.filter(({ leaving, spare }) => leaving !== true && spare !== true);
    const spare = nodes.find(
      (node) =>
        node.spare === true &&
        !silent.includes(node) &&
        gone.every((one) => isLogNode(one) === isLogNode(node)),
    );
    // Another node is already leaving: the next replacement waits for it.
    if (gone.length !== 1 || spare === undefined || nodes.some(({ leaving }) => leaving === true)) return;
    const { id } = gone[0]!;
    this.#isReplacing = true;
    this.#administration
      .replaceNode(id, spare.id)
      .then(() =>
        logger.warn(
          { peer: id, by: spare.id },
          'a spare replaces a node that is gone: add a new spare for the next failure',
        ),
      )
      // The next leader of group 0 checks again.
      .catch((error: unknown) => logger.debug({ peer: id, error: String(error) }, 'not replaced'))
      .finally(() => {
        this.#isReplacing = false;
      });
  }
}
