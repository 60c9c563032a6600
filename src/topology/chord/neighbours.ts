/**
 * Chooses the nodes to which a node of a ring keeps links: its successors, its predecessor and its fingers, according to the
 * Chord protocol (`src/protocol/chord`). Over these links nodes monitor each other and gossip.
 *
 * A node is one member of this ring, at the position of its first virtual node. Replicas follow these positions
 * (`placement/ring.ts`), so nodes that share keys are neighbours.
 *
 * Deviation from the paper: every node knows all members from the map. So it starts among them and need not search for its
 * position; and when a node finds that another one should have a different successor, it tells that node. In this way a
 * partitioned ring merges again.
 */
import { decode } from '../../base/encoding/codec.js';
import { MESSAGE } from '../../peers/frame.js';
import { computeRingPosition, RING_POSITIONS } from '../../placement/ring.js';
import { ChordCore } from '../../protocol/chord/core.js';
import type { ChordMessage, RingMember } from '../../protocol/chord/types.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { RingPosition, TopologyHost } from '../topology.js';
import { addressedMessage } from './chord-codec.js';

/** More successors than are likely to die before the ring notices. If they all do, the map provides others. */
const DEFAULT_SUCCESSORS = 5;
/** Dead nodes are detected elsewhere (`peers/membership.ts`), so this can be slow. */
const TIMING = { periodMs: 2000, timeoutMs: 2000 };
const CHECK_INTERVAL_MS = 1000;
/** Two separated parts of a ring find each other within this time, whatever their members are. */
const GREET_MS = 5000;

export type NeighboursHost = Pick<TopologyHost, 'cluster' | 'env' | 'self' | 'peers' | 'known' | 'driver'>;

export class Neighbours {
  readonly #host: NeighboursHost;
  readonly #self: RingMember;
  /** All members of the map, in the order of the ring, beginning after this node. */
  #members: readonly RingMember[] = [];
  #core: ChordCore | undefined;
  #nextCheckMs = 0;
  #nextGreetingMs = 0;

  constructor(host: NeighboursHost) {
    this.#host = host;
    this.#self = toRingMember(host.self.id);
  }

  get neighbours(): RingPosition | undefined {
    if (this.#core === undefined) return undefined;
    const { predecessor, successors } = this.#core.neighbours;
    return {
      predecessor: predecessor?.node,
      successors: successors.map(({ node }) => node),
      fingers: this.#core.fingers.map(({ node }) => node),
      links: this.#host.peers.linkedIds().length,
    };
  }

  /** Called when the map changes. */
  follow(): void {
    const { cluster, env, known, self } = this.#host;
    const members = (known.current?.nodes ?? [])
      .filter(({ id }) => id !== self.id)
      .map(({ id }) => toRingMember(id))
      .sort((left, right) => left.position - right.position);
    const next = members.findIndex(({ position }) => position > this.#self.position);
    this.#members = next <= 0 ? members : [...members.slice(next), ...members.slice(0, next)];
    if (this.#core === undefined) {
      this.#core = new ChordCore({
        self: this.#self,
        size: RING_POSITIONS,
        successors: cluster.successors ?? DEFAULT_SUCCESSORS,
        timing: TIMING,
        random: () => env.random.float(),
        nowMs: env.clock.monotonicMs(),
      });
      this.#core.begin(members);
    }
    this.#keepLinks();
  }

  receive(from: NodeId, body: Buffer): void {
    const { from: position, to, message } = decode(addressedMessage, body);
    if (to !== this.#self.position) return;
    this.#core?.receive({ position, node: from }, message, this.#host.env.clock.monotonicMs());
    this.#send();
  }

  tick(nowMs: number): void {
    const core = this.#core;
    if (core === undefined) return;
    core.tick(nowMs);
    if (nowMs >= this.#nextCheckMs) {
      this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
      this.#keepLinks();
      const next = this.#members.find(({ node }) => this.#host.peers.connected(node));
      if (next !== undefined && core.neighbours.successors[0]?.node !== next.node)
        this.#sendTo(next, { kind: 'notify' });
    }
    if (nowMs >= this.#nextGreetingMs) {
      this.#nextGreetingMs = nowMs + GREET_MS;
      this.#greetMissing();
    }
    this.#send();
  }

  /** Sends a hello to a member that is unreachable, or that ignores this node because it was removed during a split. */
  #greetMissing(): void {
    const { env, peers } = this.#host;
    const missing = this.#members.filter(({ node }) => peers.silentMs(node) > GREET_MS);
    if (missing.length === 0) return;
    peers.greet(missing[env.random.integer(missing.length)]!.node);
    this.#host.driver.schedule();
  }

  /**
   * Links to the next and the previous member are kept even while these are unreachable: they may return, or be on the other side
   * of a split.
   */
  #keepLinks(): void {
    const { predecessor, successors } = this.#core!.neighbours;
    const neighbours = [
      ...successors,
      predecessor,
      ...this.#core!.fingers,
      this.#members[0],
      this.#members.at(-1),
    ];
    this.#host.peers.keepLinksTo(neighbours.flatMap((member) => (member === undefined ? [] : [member.node])));
  }

  #send(): void {
    if (this.#core?.hasMessages() !== true) return;
    for (const { to, message } of this.#core.takeMessages()) this.#sendTo(to, message);
  }

  #sendTo({ node, position }: RingMember, message: ChordMessage): void {
    const { peers } = this.#host;
    const writer = peers.beginMessage(node, MESSAGE.chord, 0);
    // The node is not connected, so it will not answer.
    if (writer === undefined) return;
    addressedMessage.write(writer, { from: this.#self.position, to: position, message });
    peers.endMessage(node);
    this.#host.driver.schedule();
  }
}

function toRingMember(node: NodeId): RingMember {
  return { position: computeRingPosition(node), node };
}
