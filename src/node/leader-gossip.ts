/**
 * Spreads the leaders of all groups in a cluster whose nodes keep links only to their neighbours (`topology/managed/overlay.ts`).
 * As in link-state routing, each node has a numbered advertisement, which lists the logs that it leads and its release. A node
 * floods a new one to its neighbours at once. Once a second neighbours compare digests of all advertisements that they know, and
 * a difference is repaired with the whole table.
 *
 * Invariants:
 * - advertisements of one node are totally ordered, so all nodes end with the same one whatever the order of arrival;
 * - a node that sees an advertisement of an earlier process that is newer than its own publishes a still newer one;
 * - the table has at most one advertisement for each node of the map.
 */
import {
  type Codec,
  decode,
  encode,
  listOf,
  record,
  text,
  variants,
  varint,
} from '../base/encoding/codec.js';
import type { Release } from '../base/levels.js';
import { hash32 } from '../base/slots.js';
import { usesOverlay } from '../cluster/cluster-size.js';
import type { ClusterMap } from '../cluster/map.js';
import type { Clock } from '../env/env.js';
import { MESSAGE, type MessageKind } from '../peers/frame.js';
import type { Membership } from '../peers/membership.js';
import type { PeerHub } from '../peers/peer-hub.js';
import { findNextIdleReportMs } from '../protocol/heartbeat-schedule.js';
import type { NodeId } from '../protocol/log-core.js';
import type { Driver } from '../replication/driver.js';
import type { Leaders, LedLog } from '../replication/log/leadership/leaders.js';
import type { MessageReceiver } from '../replication/runtime.js';
import type { PeerReleases } from '../services/levels/peer-releases.js';

/** Advertisements that arrive within this time after a flood leave together, as when all groups of a new cluster elect leaders. */
const FLOOD_INTERVAL_MS = 10;
/**
 * `Leaders` ignores a claim while it knows a leader with a later term, so the table is applied again: soon after any change, and
 * otherwise at the longer interval.
 */
const REAPPLY_AFTER_CHANGE_MS = 1000;
const REAPPLY_INTERVAL_MS = 10_000;

interface Advertisement {
  readonly node: NodeId;
  readonly sequence: number;
  readonly led: readonly LedLog[];
  readonly release: Release;
}

interface TableEntry {
  readonly advertisement: Advertisement;
  readonly hash: number;
}

type GossipMessage =
  | { readonly kind: 'advertisements'; readonly advertisements: readonly Advertisement[] }
  | { readonly kind: 'digest'; readonly digest: number };

/** @level 2 */
const ADVERTISEMENT: Codec<Advertisement> = record({
  node: text,
  sequence: varint,
  led: listOf(record({ logNumber: varint, term: varint })),
  release: record({ version: text, lowestLevel: varint, highestLevel: varint }),
});

/** @level 2 */
const GOSSIP: Codec<GossipMessage> = variants('kind', {
  advertisements: [1, { advertisements: listOf(ADVERTISEMENT) }],
  digest: [2, { digest: varint }],
});

export interface LeaderGossipParts {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly peers: Pick<PeerHub, 'linkedIds' | 'keepsLinkTo' | 'sendMessage'>;
  readonly driver: Pick<Driver, 'schedule'>;
  readonly membership: Pick<Membership, 'reachable' | 'onChange'>;
  readonly leaders: Pick<Leaders, 'isGossiped' | 'listLed' | 'applyClaims'>;
  readonly level: { readonly release: Release };
  readonly clusterLevel: { readonly releases: Pick<PeerReleases, 'note'> };
}

export class LeaderGossip implements MessageReceiver {
  readonly messageKinds: readonly MessageKind[] = [MESSAGE.leaderGossip];
  readonly #parts: LeaderGossipParts;
  readonly #isManaged: boolean;
  #members: ReadonlySet<NodeId> = new Set();
  readonly #table = new Map<NodeId, TableEntry>();
  /** The XOR of all hashes in the table. */
  #digest = 0;
  /** The nodes whose advertisements have yet to be flooded, each with the peer from which its advertisement came. */
  readonly #pending = new Map<NodeId, NodeId>();
  #isFloodPaused = false;
  #nextDigestMs = 0;
  #nextReapplyMs = 0;

  constructor(parts: LeaderGossipParts, isManaged: boolean) {
    this.#parts = parts;
    this.#isManaged = isManaged;
    parts.membership.onChange(() => this.#reapplySoon());
  }

  follow(map: ClusterMap): void {
    const isActive = this.#isManaged && usesOverlay(map);
    this.#parts.leaders.isGossiped = isActive;
    this.#members = new Set(isActive ? map.nodes.map(({ id }) => id) : []);
    for (const [node, { hash }] of this.#table) {
      if (this.#members.has(node)) continue;
      this.#table.delete(node);
      this.#digest ^= hash;
    }
    this.#reapplySoon();
  }

  tick(nowMs: number): void {
    const { self, clock, leaders } = this.#parts;
    if (!leaders.isGossiped) return;
    const own = this.#table.get(self)?.advertisement;
    // The wall clock usually makes the first advertisement of a process newer than those of the process before.
    if (own === undefined) this.#publish(Math.max(0, Math.floor(clock.wallMs())));
    else if (!areSameLogs(own.led, leaders.listLed())) this.#publish(own.sequence + 1);
    if (nowMs >= this.#nextDigestMs) {
      this.#nextDigestMs = findNextIdleReportMs(nowMs);
      const body = encode(GOSSIP, { kind: 'digest', digest: this.#digest >>> 0 });
      for (const peer of this.#listNeighbours()) this.#send(peer, body);
    }
    if (nowMs >= this.#nextReapplyMs) this.#reapply(nowMs);
  }

  /** Sends the table to a neighbour that may have just started. */
  peerUp(peer: NodeId): void {
    if (this.#parts.peers.keepsLinkTo(peer)) this.#sendTable(peer);
  }

  receive(from: NodeId, _kind: MessageKind, _group: number, body: Buffer): void {
    const message = decode(GOSSIP, body);
    if (message.kind === 'advertisements') {
      for (const advertisement of message.advertisements) this.#accept(advertisement, from);
      this.#flood();
    } else if (message.digest !== this.#digest >>> 0) this.#sendTable(from);
  }

  #accept(advertisement: Advertisement, from: NodeId): void {
    const { self, leaders, clusterLevel } = this.#parts;
    const { node, sequence, led, release } = advertisement;
    const known = this.#table.get(node);
    const knownSequence = known?.advertisement.sequence ?? -1;
    if (!this.#members.has(node) || sequence < knownSequence) return;
    if (sequence === knownSequence && hashAdvertisement(advertisement) <= (known?.hash ?? 0)) return;
    if (node === self) {
      this.#publish(sequence + 1);
      return;
    }
    this.#store(advertisement, from);
    clusterLevel.releases.note({ id: node, release });
    leaders.applyClaims(node, led);
  }

  #publish(sequence: number): void {
    const { self, leaders, level } = this.#parts;
    this.#store({ node: self, sequence, led: leaders.listLed(), release: level.release }, self);
    this.#flood();
  }

  #store(advertisement: Advertisement, from: NodeId): void {
    const { node } = advertisement;
    const hash = hashAdvertisement(advertisement);
    this.#digest ^= hash ^ (this.#table.get(node)?.hash ?? 0);
    this.#table.set(node, { advertisement, hash });
    this.#pending.set(node, from);
    this.#reapplySoon();
  }

  #flood(): void {
    if (this.#isFloodPaused || this.#pending.size === 0) return;
    const pending = [...this.#pending];
    this.#pending.clear();
    for (const peer of this.#listNeighbours()) {
      const unknown = pending.filter(([, from]) => from !== peer);
      this.#sendEntries(
        peer,
        unknown.flatMap(([node]) => this.#table.get(node) ?? []),
      );
    }
    this.#isFloodPaused = true;
    this.#parts.clock.setTimer(FLOOD_INTERVAL_MS, () => {
      this.#isFloodPaused = false;
      this.#flood();
    });
  }

  #reapplySoon(): void {
    const dueMs = this.#parts.clock.monotonicMs() + REAPPLY_AFTER_CHANGE_MS;
    this.#nextReapplyMs = Math.min(this.#nextReapplyMs, dueMs);
  }

  #reapply(nowMs: number): void {
    const { self, leaders, membership } = this.#parts;
    this.#nextReapplyMs = nowMs + REAPPLY_INTERVAL_MS;
    for (const [node, { advertisement }] of this.#table)
      if (node !== self && membership.reachable(node)) leaders.applyClaims(node, advertisement.led);
  }

  #listNeighbours(): NodeId[] {
    const { peers } = this.#parts;
    return peers.linkedIds().filter((peer) => peers.keepsLinkTo(peer));
  }

  #sendTable(to: NodeId): void {
    this.#sendEntries(to, [...this.#table.values()]);
  }

  #sendEntries(to: NodeId, entries: readonly TableEntry[]): void {
    if (entries.length === 0) return;
    const advertisements = entries.map(({ advertisement }) => advertisement);
    this.#send(to, encode(GOSSIP, { kind: 'advertisements', advertisements }));
  }

  #send(to: NodeId, body: Buffer): void {
    this.#parts.peers.sendMessage(to, MESSAGE.leaderGossip, 0, body);
    this.#parts.driver.schedule();
  }
}

function hashAdvertisement(advertisement: Advertisement): number {
  return hash32(encode(ADVERTISEMENT, advertisement)) >>> 0;
}

function areSameLogs(some: readonly LedLog[], others: readonly LedLog[]): boolean {
  return (
    some.length === others.length &&
    some.every(({ logNumber, term }, at) => others[at]?.logNumber === logNumber && others[at].term === term)
  );
}
