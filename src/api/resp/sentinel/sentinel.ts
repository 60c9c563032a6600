/**
 * Presents the cluster as a Redis Sentinel presents a master and its replicas. The master is the leader of the bucket `default`,
 * or of its first slot if its keys are spread. Every node serves every key, so a client with an outdated master only pays a hop.
 *
 * Invariant: a node names a master only while it knows the leader and has a link to it.
 */
import { splitAddress } from '../../../base/network/address.js';
import type { NodeDescription } from '../../../cluster/map.js';
import { DEFAULT_SENTINEL } from '../../../config/types.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import type { NodeServer } from '../../../node/types.js';
import { isCoordinator } from '../info/cluster-view.js';
import { SentinelEvent } from './events.js';

/**
 * How long requests wait for an election. Clients that get no master pause for up to a second, which is longer than most
 * elections take. The limit is below the timeouts that clients use for Sentinels.
 */
const ELECTION_WAIT_MS = 400;

interface SentinelServer {
  readonly node: NodeServer;
  defaultBucket(): BucketDescription | undefined;
}

function formatEndpoint({ resp }: NodeDescription): string {
  const { host, port } = splitAddress(resp);
  return `${host} ${port}`;
}

export class Sentinel {
  configuration = DEFAULT_SENTINEL;
  readonly #server: SentinelServer;
  /** The master that subscribers last heard of, and whether they have heard that it is down. */
  #announced: NodeDescription | undefined;
  #isAnnouncedDown = false;
  #masterSeenAtMs = 0;
  /** The requests that wait for an election. A connection has at most one. */
  readonly #waiting: ((master: NodeDescription | undefined) => void)[] = [];

  constructor(server: SentinelServer) {
    this.#server = server;
  }

  /** Returns the nodes that serve clients. Each is a Sentinel, and each but the master a replica. */
  listNodes(): NodeDescription[] {
    return this.#server.node.status.map()?.nodes.filter(isCoordinator) ?? [];
  }

  findMaster(): NodeDescription | undefined {
    const { data, status } = this.#server.node;
    const bucket = this.#server.defaultBucket();
    if (bucket === undefined || status.state().phase !== 'serving') return undefined;
    const { isolation } = status;
    if (isolation.isCutOffFromLog(bucket, isolation.getLogNumber(bucket, bucket.slot ?? 0))) return undefined;
    const { leader } = data.locate(bucket.slot ?? 0, bucket);
    if (leader === undefined || !status.peerConnected(leader)) return undefined;
    const nodes = this.listNodes();
    // A leader without the role `coordinator` refuses clients.
    return nodes.find(({ id }) => id === leader) ?? nodes.find(({ id }) => this.isUp(id));
  }

  isUp(node: string): boolean {
    return this.#server.node.status.membership.states().some(({ id, reachable }) => id === node && reachable);
  }

  /** Like `findMaster`, but waits for an election that has just begun. */
  async awaitMaster(): Promise<NodeDescription | undefined> {
    const master = this.findMaster();
    if (master !== undefined || this.#announced === undefined || this.#isAnnouncedDown) return master;
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** Announces a change of the master, and replies to the requests that have waited for it. */
  tick(nowMs: number): void {
    const master = this.findMaster();
    if (master !== undefined) this.#masterSeenAtMs = nowMs;
    else if (nowMs - this.#masterSeenAtMs < ELECTION_WAIT_MS) return;
    for (const resolve of this.#waiting.splice(0)) resolve(master);
    if (this.#announced !== undefined) this.#announce(this.#announced, master);
    this.#announced = master ?? this.#announced;
    this.#isAnnouncedDown = master === undefined;
  }

  #announce(before: NodeDescription, master: NodeDescription | undefined): void {
    const { masterName } = this.configuration;
    const isDown = master === undefined;
    if (!isDown && master.resp !== before.resp) {
      const [from, to] = [before, master].map(formatEndpoint);
      this.#publish('+switch-master', `${masterName} ${from} ${to}`);
      // This is the event to which node-redis reacts.
      this.#publish('+slave', `slave ${before.resp} ${from} @ ${masterName} ${to}`);
    } else if (isDown !== this.#isAnnouncedDown)
      this.#publish(isDown ? '+sdown' : '-sdown', `master ${masterName} ${formatEndpoint(before)}`);
  }

  #publish(channel: string, payload: string): void {
    this.#server.node.data.channels.subscriptions.deliver(new SentinelEvent(channel, payload));
  }
}
