/**
 * The addresses at which Sentinel clients reach each node. They follow from that node's `listen.sentinel` and `sentinel.announce`,
 * which the cluster map does not have, so they are fetched as reports.
 *
 * Invariant: nothing is sent while all reachable nodes have reported and no client queries.
 */
import { asObject } from '../../../base/encoding/json-values.js';
import { formatAddress, splitAddress } from '../../../base/network/address.js';
import type { NodeDescription } from '../../../cluster/map.js';
import type { SentinelConfiguration } from '../../../config/types.js';
import type { NodeServer } from '../../../node/types.js';

const REQUEST = JSON.stringify({ about: 'sentinel' });
const CHECK_INTERVAL_MS = 200;
/** A node can restart with other settings before it counts as unreachable, so queries renew the reports at this age. */
const MAX_AGE_MS = 5000;

interface Announcement {
  readonly resp?: string | undefined;
  readonly sentinel?: string | undefined;
}

function parseAnnouncement(report: string): Announcement {
  const { resp, sentinel } = asObject(JSON.parse(report) as unknown);
  return {
    resp: typeof resp === 'string' ? resp : undefined,
    sentinel: typeof sentinel === 'string' ? sentinel : undefined,
  };
}

export class AnnouncedAddresses {
  readonly #node: NodeServer;
  #own: Announcement = {};
  readonly #others = new Map<string, Announcement>();
  /** The nodes that have reported since they were last unreachable. */
  #reported = new Set<string>();
  #checkedAtMs = Number.NEGATIVE_INFINITY;
  #fetchedAtMs = Number.NEGATIVE_INFINITY;
  #isFetching = false;
  #wasQueried = false;

  constructor(node: NodeServer) {
    this.#node = node;
  }

  get hasSentinelPort(): boolean {
    return this.#own.sentinel !== undefined;
  }

  /** Begins to report this node's addresses. `bound` is the address of its Sentinel port. */
  announce({ announce, announcePort }: SentinelConfiguration, bound: string | undefined): void {
    const { status } = this.#node;
    const { host } = splitAddress(announce ?? status.self().resp);
    const sentinel = bound && formatAddress(host, announcePort ?? splitAddress(bound).port);
    this.#own = { resp: announce, sentinel };
    status.reports.writers.set(REQUEST, () => JSON.stringify(this.#own));
  }

  /** Returns what a node has announced, which is nothing until it has reported. */
  find({ id }: NodeDescription): Announcement {
    this.#wasQueried = true;
    return id === this.#node.id ? this.#own : (this.#others.get(id) ?? {});
  }

  tick(nowMs: number): void {
    const isNeeded = this.hasSentinelPort || this.#own.resp !== undefined;
    if (!isNeeded || this.#isFetching || nowMs - this.#checkedAtMs < CHECK_INTERVAL_MS) return;
    const { id: self, status } = this.#node;
    if (status.state().phase !== 'serving') return;
    this.#checkedAtMs = nowMs;
    const peers = status.membership
      .states()
      .flatMap(({ id, reachable }) => (reachable && id !== self ? id : []));
    this.#reported = new Set(peers.filter((id) => this.#reported.has(id)));
    const isOutdated = this.#wasQueried && nowMs - this.#fetchedAtMs >= MAX_AGE_MS;
    if (!isOutdated && this.#reported.size === peers.length) return;
    this.#fetchedAtMs = nowMs;
    this.#wasQueried = false;
    this.#isFetching = true;
    void this.#fetch()
      // The node has too many open requests for reports, and a later tick tries again.
      .catch(() => this.#reported.clear())
      .finally(() => {
        this.#isFetching = false;
      });
  }

  async #fetch(): Promise<void> {
    const { status } = this.#node;
    for (const [id, report] of await status.reports.queryAll(REQUEST)) {
      this.#others.set(id, parseAnnouncement(report));
      this.#reported.add(id);
    }
    const members = new Set(status.map()?.nodes.map(({ id }) => id));
    for (const id of this.#others.keys()) if (!members.has(id)) this.#others.delete(id);
  }
}
