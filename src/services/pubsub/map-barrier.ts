/**
 * Delays deliveries to waiting clients while this node knows that its cluster map is outdated.
 *
 * A change of users is acknowledged without waiting long for a node that is paused or slow. That node may then see a later
 * message or write before it has the map with the change. The frame that carries them names its sender's epoch, so the node can
 * tell, and fetches the map.
 *
 * Invariant: callers continue in the order in which they called `wait`.
 */
import type { KnownMap } from '../../cluster/known-map.js';
import type { Clock, Timer } from '../../env/env.js';

/** A map that does not arrive in this time may never arrive: the peer may be gone, or in a ring that has split. */
const MAX_WAIT_MS = 5000;

export interface MapBarrierHost {
  readonly clock: Pick<Clock, 'setTimer'>;
  readonly known: Pick<KnownMap, 'current'>;
  /** `newestEpoch` is absent for a node without peers. */
  readonly peers: { readonly newestEpoch?: number };
}

export class MapBarrier {
  readonly #host: MapBarrierHost;
  #pending: Promise<void> | undefined;
  #resolve: () => void = () => {};
  #timer: Timer | undefined;
  /** Maps up to this epoch are no longer awaited. */
  #abandonedEpoch = 0;

  constructor(host: MapBarrierHost) {
    this.#host = host;
  }

  /** Resolves when this node has the newest map that a peer has announced. Returns undefined when there is nothing to wait for. */
  wait(): Promise<void> | undefined {
    if (this.#pending !== undefined || !this.#isOutdated()) return this.#pending;
    this.#timer = this.#host.clock.setTimer(MAX_WAIT_MS, () => this.abandon());
    this.#pending = new Promise<void>((resolve) => {
      this.#resolve = resolve;
    }).then(() => {
      this.#pending = undefined;
    });
    return this.#pending;
  }

  /** Called with each newer map. */
  follow(): void {
    if (this.#isOutdated()) return;
    this.#timer?.cancel();
    this.#resolve();
  }

  /** Stops waiting for the maps that peers have announced so far. */
  abandon(): void {
    this.#abandonedEpoch = this.#host.peers.newestEpoch ?? 0;
    this.follow();
  }

  /** A cluster without users is never held back. */
  #isOutdated(): boolean {
    const { newestEpoch = 0 } = this.#host.peers;
    const map = this.#host.known.current;
    return map?.users !== undefined && newestEpoch > Math.max(map.epoch, this.#abandonedEpoch);
  }
}
