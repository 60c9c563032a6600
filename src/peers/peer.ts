/**
 * The link that this node dials to one peer: which addresses it tries, how often, and what the outcome shows about the peer.
 *
 * A peer has its address in the cluster map, plus others at which it has been found: it may have moved, and the map is updated
 * only when a majority can decide. The addresses are tried one by one until a link opens.
 *
 * A peer to which no link is kept sleeps: a message to it opens a link, and is queued until the link is open.
 *
 * Invariant: a peer is declared dead only on evidence that its process is gone: an open link broke, and the next dial to the same
 * address was refused.
 */
import type { Env, Link, LinkCloseReason, Timer } from '../env/env.js';
import type { NodeId } from '../protocol/log-core.js';
import type { PeerOutbox } from './outbox.js';

const FIRST_REDIAL_MS = 20;
const LONGEST_REDIAL_MS = 1000;
/** A peer that has not been reached for this time is reported; nodes that start together are not all reachable at once. */
const REPORTED_AFTER_MS = 5000;
/** Addresses kept for one peer, including the map's. */
const MAX_ADDRESSES = 4;

/** A human-readable description of each dial outcome. */
export const OUTCOMES: Readonly<Record<LinkCloseReason, string>> = {
  refused: 'nothing listens there',
  closed: 'another process listens there',
  reset: 'the connection broke',
  unreachable: 'no answer',
  unresolved: 'the host name cannot be resolved',
  rejected: 'the process that listens there is not a node',
  untrusted: 'its certificate is not accepted',
  unproved: 'it and this node do not prove the same cluster.secret to each other',
  looped: 'this node itself listens there',
};

export interface PeerEvents {
  /** A link has opened: send a hello on it. */
  opened(peer: Peer): void;
  frame(peer: Peer, link: Link, frame: Buffer): void;
  /** The open link has ended, or an expected one has not opened: messages to it may be lost. */
  down(peer: Peer): void;
  /** A dial has failed. */
  failed(peer: Peer): void;
  /** The process that had been reached is certainly gone. */
  dead(peer: Peer): void;
  /** The peer has been unreachable for a while. It is not reported again until the peer has been reached. */
  unreached(peer: Peer): void;
}

export class Peer {
  readonly id: NodeId;
  readonly outbox: PeerOutbox;
  readonly #env: Env;
  readonly #events: PeerEvents;
  /** The known addresses of the peer, starting with the one in the map. */
  #addresses: string[];
  /** The address of the current link, or of the latest dial. */
  #address: string;
  #link: Link | undefined;
  /** The relayed link that is used while the direct one does not work. */
  #detour: Link | undefined;
  #open = false;
  #isAsleep = true;
  /** Whether either side has sent a message since the last idle check. */
  isUsed = false;
  /** A message waits for the link that is being opened. */
  #isAwaited = false;
  #openedAtMs = 0;
  /** The address at which an open link broke. Cleared when another link opens. */
  #suspectedAt: string | undefined;
  #redialMs = FIRST_REDIAL_MS;
  #redialTimer: Timer | undefined;
  /** Outcome of the latest dial to each address. */
  readonly #outcomes = new Map<string, LinkCloseReason>();
  #failingSinceMs: number | undefined;
  #isReported = false;
  #forgotten = false;

  constructor(id: NodeId, address: string, outbox: PeerOutbox, env: Env, events: PeerEvents) {
    this.id = id;
    this.outbox = outbox;
    this.#env = env;
    this.#events = events;
    this.#addresses = [address];
    this.#address = address;
  }

  /** True while the dialled link is open. */
  get open(): boolean {
    return this.#open;
  }

  /** Whether the peer has no link because there is no traffic. */
  get isAsleep(): boolean {
    return this.#isAsleep;
  }

  /** The dialled link, open or not. */
  get link(): Link | undefined {
    return this.#link;
  }

  /** Sends through the given link from now on, or through the direct link if it is undefined. */
  detour(link: Link | undefined): void {
    this.#isAwaited = false;
    this.#detour = link;
    const current = link ?? (this.#open ? this.#link : undefined);
    if (current === undefined) this.outbox.detach();
    else this.outbox.attach(current);
  }

  /** The address of the current link, or of the latest dial. */
  get address(): string {
    return this.#address;
  }

  /** The address in the cluster map. */
  get mapAddress(): string {
    return this.#addresses[0]!;
  }

  /** A human-readable reason why the peer cannot be reached. Undefined while it can be reached, or no dial has failed yet. */
  get problem(): string | undefined {
    if (this.#open || this.#outcomes.size === 0) return undefined;
    return [...this.#outcomes].map(([address, reason]) => `${address}: ${OUTCOMES[reason]}`).join('; ');
  }

  /** Whether the latest dial to each address has found that no process listens there. */
  get refusesConnections(): boolean {
    return !this.#open && this.#addresses.every((address) => this.#outcomes.get(address) === 'refused');
  }

  /**
   * Applies the peer's new address from the map. `provenSinceMs` is the time since which the peer's current process is known; a
   * link opened after that leads to this process and is kept.
   */
  move(address: string, provenSinceMs: number | undefined): void {
    if (address === this.mapAddress) return;
    const kept = this.#addresses.slice(1).filter((other) => other !== address);
    this.#addresses = [address, ...kept];
    this.#outcomes.clear();
    const leadsToIt = this.#open && provenSinceMs !== undefined && this.#openedAtMs >= provenSinceMs;
    if (this.#isAsleep) this.#address = address;
    else if (address !== this.#address && !leadsToIt) this.#dialAgain(address);
  }

  /**
   * Records that the peer was found at this address. `sinceMs` is the time since which the peer's current process is known; a
   * link opened after that leads to this process and is kept. Returns whether the peer is now dialled at the new address.
   */
  foundAt(address: string, sinceMs: number): boolean {
    if (!this.#addresses.includes(address)) {
      if (this.#addresses.length === MAX_ADDRESSES) this.#addresses.splice(1, 1);
      this.#addresses.push(address);
    }
    if (address === this.#address || (this.#open && this.#openedAtMs >= sinceMs)) return false;
    if (this.#isAsleep) this.#address = address;
    else this.#dialAgain(address);
    return true;
  }

  /** Redials at once, skipping the back-off, because the peer has shown that it is alive. */
  heard(): void {
    if (this.#open || this.#redialTimer === undefined || this.#redialMs <= FIRST_REDIAL_MS) return;
    this.#redialMs = FIRST_REDIAL_MS;
    this.dial();
  }

  /** Opens a link. If `isAwaited`, the peer is known to be alive, and messages to it are queued until the link is open. */
  wake(isAwaited = false): void {
    if (!this.#isAsleep) return;
    this.#isAsleep = false;
    this.#isAwaited = isAwaited;
    if (isAwaited) this.outbox.awaitLink();
    this.dial();
  }

  /** Closes the link, or stops opening one. No messages may be queued for it. */
  sleep(): void {
    this.#isAsleep = true;
    this.#isAwaited = false;
    this.#redialTimer?.cancel();
    this.#redialTimer = undefined;
    this.#redialMs = FIRST_REDIAL_MS;
    const link = this.#link;
    this.#link = undefined;
    this.#open = false;
    this.#detour = undefined;
    this.#suspectedAt = undefined;
    this.#forgetFailures();
    this.outbox.detach();
    link?.close();
  }

  #forgetFailures(): void {
    this.#outcomes.clear();
    this.#failingSinceMs = undefined;
    this.#isReported = false;
  }

  dial(): void {
    if (this.#forgotten || this.#isAsleep) return;
    this.#redialTimer?.cancel();
    this.#redialTimer = undefined;
    const link = this.#env.network.dial(this.#address, {
      onOpen: () => {
        this.#open = true;
        this.#openedAtMs = this.#env.clock.monotonicMs();
        this.#suspectedAt = undefined;
        this.#detour = undefined;
        if (this.#isAwaited) {
          // No message was lost, so no `opened` event is needed.
          this.#isAwaited = false;
          this.outbox.linkOpened(link);
          return;
        }
        this.outbox.attach(link);
        this.#events.opened(this);
      },
      onFrame: (frame) => this.#events.frame(this, link, frame),
      onDrain: () => {
        if (this.#detour === undefined) this.outbox.onDrain();
      },
      onClose: (reason) => this.#closed(link, reason),
    });
    this.#link = link;
  }

  /** Closes the link permanently, because the node is no longer a peer. */
  forget(): void {
    this.#forgotten = true;
    this.#redialTimer?.cancel();
    this.outbox.detach();
    this.#link?.close();
    this.#open = false;
  }

  /** Closes the current link, because it does not lead to this peer. */
  hangUp(): void {
    const link = this.#link;
    link?.close();
    if (link !== undefined) this.#closed(link, 'closed');
  }

  #dialAgain(address: string): void {
    this.#link?.close();
    this.#link = undefined;
    this.#address = address;
    this.#redialMs = FIRST_REDIAL_MS;
    if (this.#open) this.#lost();
    this.dial();
  }

  #lost(): void {
    this.#open = false;
    if (this.#detour !== undefined) return;
    this.outbox.detach();
    this.#events.down(this);
  }

  #closed(link: Link, reason: LinkCloseReason): void {
    if (this.#link !== link || this.#forgotten) return;
    this.#link = undefined;
    const nowMs = this.#env.clock.monotonicMs();
    if (this.#open) {
      this.#suspectedAt = this.#address;
      this.#lost();
      if (nowMs - this.#openedAtMs >= LONGEST_REDIAL_MS) {
        // The link broke: dial at once, because a refused dial proves that the process is gone.
        this.#forgetFailures();
        this.#redialMs = FIRST_REDIAL_MS;
        this.dial();
        return;
      }
      // A short-lived link falls through to the back-off. Otherwise a peer that rejects this node, by closing each link at once,
      // would be redialled in a tight loop.
    } else if (this.#suspectedAt === this.#address && reason === 'refused') {
      this.#suspectedAt = undefined;
      this.#events.dead(this);
    } else if (this.#isAwaited) {
      this.#isAwaited = false;
      this.outbox.detach();
      this.#events.down(this);
    }
    this.#tryNext(reason, nowMs);
  }

  #tryNext(reason: LinkCloseReason, nowMs: number): void {
    this.#outcomes.set(this.#address, reason);
    this.#failingSinceMs ??= nowMs;
    const next = this.#addresses.indexOf(this.#address) + 1;
    this.#address = this.#addresses[next % this.#addresses.length]!;
    const delayMs = this.#redialMs * (0.5 + this.#env.random.float());
    this.#redialMs = Math.min(this.#redialMs * 2, LONGEST_REDIAL_MS);
    this.#redialTimer = this.#env.clock.setTimer(delayMs, () => this.dial());
    this.#events.failed(this);
    if (this.#isReported || nowMs - this.#failingSinceMs < REPORTED_AFTER_MS) return;
    this.#isReported = true;
    this.#events.unreached(this);
  }
}
