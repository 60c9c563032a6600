/**
 * Decides when a node that compares its records stops waiting for an unreachable replica (`filling.ts`, `refill.ts`). A replica no
 * longer counts if it was down when it was told to leave, by an operator who gives up the data that only it has, or if it was told
 * before and has been unreachable for `GONE_MS` since.
 */
import type { NodeId } from '../quorum/types.js';
import type { ChangingReplicas } from './repair-groups.js';

/** A replica that is not needed, or was given up, is no longer waited for once it has been unreachable for this time. */
const AWAY_MS = 10_000;
/** How long to wait for a node that was told to leave. It may only be disconnected, and hold writes that no other node has. */
const GONE_MS = 600_000;

export type Departures = Pick<ChangingReplicas, 'leaving' | 'givenUp'>;

export class Absences {
  readonly #sinceMs = new Map<NodeId, number>();
  #nowMs = 0;

  /** Other peers are forgotten: their reachability is not tracked, so they may come back unnoticed. */
  update(nowMs: number, peers: ReadonlySet<NodeId>, isReachable: (peer: NodeId) => boolean): void {
    this.#nowMs = nowMs;
    for (const peer of this.#sinceMs.keys())
      if (!peers.has(peer) || isReachable(peer)) this.#sinceMs.delete(peer);
    for (const peer of peers)
      if (!isReachable(peer) && !this.#sinceMs.has(peer)) this.#sinceMs.set(peer, nowMs);
  }

  isAway(peer: NodeId, forMs = AWAY_MS): boolean {
    return this.#nowMs - (this.#sinceMs.get(peer) ?? Number.POSITIVE_INFINITY) >= forMs;
  }

  isGone(peer: NodeId, { leaving, givenUp }: Departures): boolean {
    return leaving.includes(peer) && this.isAway(peer, givenUp.includes(peer) ? AWAY_MS : GONE_MS);
  }
}
