/**
 * Holds the requests of a node that has just begun to serve, until it has links to and from its peers. Before that a request would
 * fail although its replicas are up: it could not be sent to them, or they could not respond.
 *
 * Invariant: held requests keep their order, and none is held beyond `TIMEOUT_MS` after the node began to serve.
 */
import type { Membership } from '../../peers/membership.js';
import type { PeerHub } from '../../peers/peer-hub.js';

const TIMEOUT_MS = 1000;

export interface FirstContactOptions {
  readonly peers: Pick<PeerHub, 'linkedIds' | 'getProblem'>;
  readonly membership: Pick<Membership, 'reachable' | 'hasHeardFrom'>;
}

export class FirstContact {
  readonly #options: FirstContactOptions;
  /** This is undefined once the wait has ended. */
  #held: (() => void)[] | undefined = [];
  #deadlineMs: number | undefined;

  constructor(options: FirstContactOptions) {
    this.#options = options;
  }

  /** Called when the node serves. Only the first call counts. */
  begin(nowMs: number): void {
    this.#deadlineMs ??= nowMs + TIMEOUT_MS;
  }

  get isOver(): boolean {
    return this.#held === undefined;
  }

  /** Returns false if the request need not wait. Otherwise `submit` is called later. */
  hold(submit: () => void): boolean {
    if (this.#held?.length === 0 && this.#isMade) this.end();
    this.#held?.push(submit);
    return this.#held !== undefined;
  }

  tick(nowMs: number): void {
    if (this.#held === undefined || this.#deadlineMs === undefined) return;
    if (nowMs >= this.#deadlineMs || this.#isMade) this.end();
  }

  end(): void {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const submit of held) submit();
  }

  /** A peer that could not be dialled is not waited for. */
  get #isMade(): boolean {
    const { peers, membership } = this.#options;
    return peers
      .linkedIds()
      .every(
        (peer) =>
          (membership.reachable(peer) && membership.hasHeardFrom(peer)) ||
          peers.getProblem(peer) !== undefined,
      );
  }
}
