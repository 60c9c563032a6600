/**
 * Requests newer maps from peers. Every frame of a peer with a newer map is a reason to do so, but the map of a large cluster is
 * large, so there a node has one request in flight at a time.
 */
import { usesOverlay } from '../../cluster/cluster-size.js';
import { MESSAGE } from '../../peers/frame.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { TopologyHost } from '../topology.js';

/** After this time without a response the next peer with a newer map is asked. */
const RESPONSE_TIMEOUT_MS = 250;

export type MapFetcherHost = Pick<TopologyHost, 'env' | 'known' | 'peers' | 'driver'>;

export class MapFetcher {
  readonly #host: MapFetcherHost;
  #waitsUntilMs = Number.NEGATIVE_INFINITY;
  /** The last peer that showed a newer map while a request was in flight. */
  #nextPeer: NodeId | undefined;

  constructor(host: MapFetcherHost) {
    this.#host = host;
  }

  request(peer: NodeId): void {
    const { env, known, peers, driver } = this.#host;
    const nowMs = env.clock.monotonicMs();
    if (nowMs < this.#waitsUntilMs) {
      this.#nextPeer = peer;
      return;
    }
    const isSent = peers.sendMessage(peer, MESSAGE.mapRequest, 0, Buffer.alloc(0));
    if (isSent && known.current !== undefined && usesOverlay(known.current))
      this.#waitsUntilMs = nowMs + RESPONSE_TIMEOUT_MS;
    driver.schedule();
  }

  /** Called after the map in a response has been applied. */
  noteResponse(): void {
    const { known, peers } = this.#host;
    const peer = this.#nextPeer;
    this.#waitsUntilMs = Number.NEGATIVE_INFINITY;
    this.#nextPeer = undefined;
    if (peer !== undefined && peers.getEpoch(peer) > known.latestEpoch) this.request(peer);
  }
}
