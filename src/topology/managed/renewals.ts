/**
 * Readmits a node that has lost its disk: it introduces itself with an id that the map knows and an incarnation that it does
 * not. The map then records the new incarnation and that the node has lost its promises: for the groups it is a new member
 * (`toMemberId`), which their leaders add.
 *
 * Invariants:
 * - a node whose known incarnation is still heard from is not replaced: a second one was started by mistake;
 * - a new incarnation replaces only the one that was known at the time of the request: otherwise a node that has lost its disk
 *   twice would be excluded for good when the first renewal comes after the second.
 */
import type { NodeDescription } from '../../cluster/map.js';
import type { Hello } from '../../peers/hello.js';
import type { Administration } from './administration.js';
import type { CallBacks } from './call-backs.js';
import { findNodeEntry, type MembersHost } from './members-host.js';

/** A known incarnation that has been silent for this time is gone. */
const GONE_MS = 2000;

export class Renewals {
  readonly #host: MembersHost;
  readonly #administration: Pick<Administration, 'renewNode'>;
  readonly #callBacks: Pick<CallBacks, 'reach'>;
  /** Incarnations for which a change of the map is in flight. */
  readonly #inFlight = new Set<string>();

  constructor(
    host: MembersHost,
    administration: Pick<Administration, 'renewNode'>,
    callBacks: Pick<CallBacks, 'reach'>,
  ) {
    this.#host = host;
    this.#administration = administration;
    this.#callBacks = callBacks;
  }

  /** Handles a hello. A node repeats it about every second, until a map includes it. */
  consider({ node, map }: Hello): void {
    const { logger, peers } = this.#host;
    const recorded = findNodeEntry(this.#host, node.id);
    // A node with a map of its own has not lost its disk.
    if (map !== '' || recorded === undefined || recorded.incarnation === node.incarnation) return;
    if (peers.silentMs(node.id) < GONE_MS || this.#inFlight.has(node.incarnation)) return;
    this.#inFlight.add(node.incarnation);
    logger.warn(
      { peer: node.id, incarnation: node.incarnation },
      'a node has come back without its data; letting it in again for a full resync: keep the other nodes running until it is ready',
    );
    this.#renew(node, recorded.incarnation)
      .catch((error: unknown) => {
        // Another node may have made the change, or none can decide now. Either way the node retries.
        logger.debug({ peer: node.id, error: String(error) }, 'the node was not let in');
      })
      .finally(() => this.#inFlight.delete(node.incarnation));
  }

  async #renew(node: NodeDescription, replaces: string): Promise<void> {
    await this.#callBacks.reach(node);
    await this.#administration.renewNode(node, replaces);
  }
}
