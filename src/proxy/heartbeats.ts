/**
 * Keeps a `Rotation` up to date: the proxy sends every coordinator a heartbeat five times a second, and asks the cluster once a
 * second which coordinators it has.
 *
 * Invariants:
 * - heartbeats are sent on time whether earlier ones were answered or not, so that a coordinator that has died or hangs leaves
 *   the rotation after BEAT_MS * 2 + BEAT_TIMEOUT_MS, which is below a second;
 * - at most BEAT_TIMEOUT_MS / BEAT_MS + 1 heartbeats to one coordinator wait for an answer at a time, and at most one request for
 *   the cluster map, besides those that check a coordinator;
 * - a coordinator enters the rotation only after it has shown the id of the cluster, and only a seed can name another cluster.
 */
import type { Clock, Timer } from '../env/env.js';
import type { Coordinator, HeartbeatOutcome, Rotation } from './rotation.js';

const BEAT_MS = 200;
const BEAT_TIMEOUT_MS = 400;
/**
 * How often the cluster is asked for its coordinators while one of them is healthy. Without a healthy one it is asked at each
 * heartbeat.
 */
const REFRESH_MS = 1000;
const REFRESH_TIMEOUT_MS = 1000;

/** What a node reports about its cluster. */
export interface CoordinatorList {
  readonly clusterId: string;
  readonly epoch: number;
  readonly coordinators: readonly Coordinator[];
}

/** The requests that the proxy sends on its own behalf. `address` is the `host:port` of a node's HTTP server. Neither method rejects. */
export interface ProxyNetwork {
  /** Asks a coordinator's `/readyz`. */
  sendHeartbeat(address: string, timeoutMs: number): Promise<HeartbeatOutcome>;
  /** Asks a node's `/v1/cluster`. The result is undefined when the node does not answer or has no cluster map yet. */
  fetchClusterView(address: string, timeoutMs: number): Promise<CoordinatorList | undefined>;
}

export interface HeartbeatOptions {
  readonly rotation: Rotation;
  /** HTTP addresses of nodes to ask at the start, and whenever no coordinator is healthy. */
  readonly seeds: readonly string[];
  readonly network: ProxyNetwork;
  readonly clock: Clock;
  /** Called when a coordinator changes its state, and when the list of coordinators changes. */
  readonly onChange: () => void;
}

export class Heartbeats {
  readonly #options: HeartbeatOptions;
  #timer: Timer | undefined;
  #beat = 0;
  #refreshedAtMs = Number.NEGATIVE_INFINITY;
  #isRefreshing = false;
  #known: { readonly clusterId: string; readonly epoch: number } | undefined;
  /** HTTP addresses that have shown the id of the cluster since they last refused a connection. */
  readonly #verified = new Set<string>();
  #stopped = false;

  constructor(options: HeartbeatOptions) {
    this.#options = options;
  }

  get clusterId(): string | undefined {
    return this.#known?.clusterId;
  }

  start(): void {
    this.#tick();
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  #tick(): void {
    if (this.#stopped) return;
    const { rotation, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    this.#timer = clock.setTimer(BEAT_MS, () => this.#tick());
    const beat = this.#beat++;
    for (const coordinator of rotation.coordinators) void this.#sendHeartbeat(coordinator, beat);
    const due = !rotation.healthy || nowMs - this.#refreshedAtMs >= REFRESH_MS;
    if (due && !this.#isRefreshing) {
      this.#refreshedAtMs = nowMs;
      void this.#refreshCoordinators();
    }
  }

  async #sendHeartbeat(coordinator: Coordinator, beat: number): Promise<void> {
    const { rotation, clock, onChange } = this.#options;
    const outcome = await this.#probe(coordinator.http);
    if (!this.#stopped && rotation.recordHeartbeat(coordinator.id, beat, outcome, clock.wallMs())) onChange();
  }

  async #probe(http: string): Promise<HeartbeatOutcome> {
    const { network } = this.#options;
    const outcome = await network.sendHeartbeat(http, BEAT_TIMEOUT_MS);
    if (outcome === 'refused') this.#verified.delete(http);
    if ((outcome !== 'ready' && outcome !== 'waiting') || this.#verified.has(http)) return outcome;
    const view = await network.fetchClusterView(http, REFRESH_TIMEOUT_MS);
    if (view === undefined) return 'silent';
    if (view.clusterId !== this.clusterId) return 'unfit';
    this.#verified.add(http);
    return outcome;
  }

  /** Asks one healthy coordinator. Without a healthy one, all known addresses are asked, and the newest map counts. */
  async #refreshCoordinators(): Promise<void> {
    const { rotation, seeds, network, clock, onChange } = this.#options;
    this.#isRefreshing = true;
    const healthy = rotation.entries().filter(({ state }) => state === 'ready' || state === 'waiting');
    const chosen = healthy[this.#beat % healthy.length];
    const addresses =
      chosen === undefined
        ? new Set([...seeds, ...rotation.coordinators.map(({ http }) => http)])
        : [chosen.http];
    const views = await Promise.all(
      [...addresses].map(async (one) => {
        const view = await network.fetchClusterView(one, REFRESH_TIMEOUT_MS);
        if (view === undefined || view.clusterId === this.clusterId || seeds.includes(one)) return view;
        this.#verified.delete(one);
        return undefined;
      }),
    );
    this.#isRefreshing = false;
    if (this.#stopped) return;
    const newest = views
      .filter((view) => view !== undefined)
      .sort((left, right) => right.epoch - left.epoch)[0];
    if (newest === undefined || !this.#isNewer(newest)) return;
    if (newest.clusterId !== this.clusterId) this.#verified.clear();
    this.#known = { clusterId: newest.clusterId, epoch: newest.epoch };
    rotation.setCoordinators(newest.coordinators, clock.wallMs());
    onChange();
    // The new coordinators are asked now and not at the next heartbeat, because callers wait for the first healthy one.
    const beat = this.#beat++;
    for (const coordinator of rotation.coordinators) void this.#sendHeartbeat(coordinator, beat);
  }

  /**
   * A node with an old map must not bring removed coordinators back. The epochs of a newly created cluster start at 1 again, so
   * its id is compared too.
   */
  #isNewer({ clusterId, epoch }: CoordinatorList): boolean {
    return this.#known === undefined || this.#known.clusterId !== clusterId || epoch > this.#known.epoch;
  }
}
