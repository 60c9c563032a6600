/**
 * Makes nodes hold their clients' writes (`write-holds.ts`), and waits until they have answered those that they had taken.
 * A client that leaves then repeats only commands that have not run.
 *
 * Invariants:
 * - a drain waits for no node that is silent. It waits for a master as long as that is busy or makes progress;
 * - the hold after an event is bounded. If a subscriber has not left by then, the former master closes its held connections.
 */
import type { ClientSession } from '../session/session.js';
import { isFormerMasterSilent, type MasterSwitch } from './master-switch.js';
import type { HoldResponse, SentinelPeers } from './peers.js';
import { HOLD_MS } from './write-holds.js';

/** An older response does not show that its hold still lasts. */
const MAX_RESPONSE_AGE_MS = 0.8 * HOLD_MS;
/** Few clients leave the other nodes, so those hold only for this long after the event, and are awaited for less. */
const OTHERS_HOLD_MS = 250;
const OTHERS_TIMEOUT_MS = 1000;
/** The end of a client's connection to the master may arrive this much later than the end of its subscription. */
const CLOSING_MS = 50;

export interface DrainOptions {
  /** The longest time for which the former master may respond without progress. */
  readonly timeoutMs: number;
  /** The longest time for which the former master waits for the clients to leave. */
  readonly leaveMs: number;
  readonly includesOthers: boolean;
  /** Whether writes are held only if the drain of another Sentinel still runs. */
  readonly joins?: boolean;
}

export class WriteDrain {
  readonly #peers: SentinelPeers;
  readonly #change: MasterSwitch;
  readonly #options: DrainOptions;
  readonly #id: number;
  readonly #responses = new Map<string, HoldResponse>();
  /** When each node got its first request. */
  readonly #requestedAtMs = new Map<string, number>();
  #hasRestarted = false;
  #leaving: { readonly clients: readonly ClientSession[]; readonly untilMs: number } | undefined;

  constructor(peers: SentinelPeers, change: MasterSwitch, options: DrainOptions) {
    this.#peers = peers;
    this.#change = change;
    this.#options = options;
    this.#id = ++peers.lastDrain;
    peers.responses.set(this.#id, this.#responses);
  }

  /** Renews the holds, and returns whether clients may be sent away now. */
  poll(nowMs: number, lateMs: number): boolean {
    const { node } = this.#peers;
    const change = this.#change;
    const { id } = change.from;
    const { timeoutMs, includesOthers } = this.#options;
    const { minStallMs } = node.status.lateWrites;
    // The holds may have expired while this node stalled, so the waits for responses begin again.
    // They do so only once, because a node that keeps stalling would renew the holds forever.
    if (lateMs > MAX_RESPONSE_AGE_MS && this.#requestedAtMs.size > 0 && !this.#hasRestarted) {
      this.#hasRestarted = true;
      this.#requestedAtMs.clear();
    }
    if (node.status.peerConnected(id) && !isFormerMasterSilent(node, change, nowMs, lateMs)) {
      const waitedMs = this.#request(id, nowMs);
      if (this.#responses.get(id)?.hasDismissedClients === true) change.dismissedAtMs ??= nowMs;
      // A node that has handed over may have done so because it is slow, so it gets more time than a leader.
      if (Math.min(waitedMs, node.status.isolation.measureSilence(id)) - lateMs >= 2 * minStallMs)
        return true;
      if (!this.#isDrained(id, nowMs) && this.#measureStallMs(id) < timeoutMs) return false;
    }
    const others = includesOthers ? this.#peers.listConnected().filter((other) => other !== id) : [];
    const awaited = others.filter((other) => {
      const waitedMs = this.#request(other, nowMs);
      if (this.#isDrained(other, nowMs)) return false;
      const limitMs = this.#responses.has(other) ? OTHERS_TIMEOUT_MS : minStallMs;
      if (waitedMs < limitMs) return true;
      if (!this.#peers.masters.has(other)) return false;
      const silentMs = node.status.isolation.measureSilence(other) - lateMs;
      return silentMs < limitMs && this.#measureStallMs(other) < OTHERS_TIMEOUT_MS;
    });
    return awaited.length === 0;
  }

  /** Returns the time since the first request. */
  #request(node: string, nowMs: number): number {
    const firstMs = this.#requestedAtMs.get(node) ?? nowMs;
    this.#requestedAtMs.set(node, firstMs);
    this.#peers.send(node, {
      about: 'hold',
      drain: this.#id,
      sentAtMs: nowMs,
      joins: this.#options.joins === true,
    });
    return nowMs - firstMs;
  }

  /** Returns for how long a node has responded without progress. The time in which it is too busy to respond does not count. */
  #measureStallMs(node: string): number {
    const response = this.#responses.get(node);
    return response === undefined ? 0 : response.sentAtMs - response.progressAtMs;
  }

  #isDrained(node: string, nowMs: number): boolean {
    const response = this.#responses.get(node);
    const oldestMs = Math.max(nowMs - MAX_RESPONSE_AGE_MS, this.#change.subscribedAtMs);
    return response?.isDrained === true && response.sentAtMs >= oldestMs;
  }

  /** Keeps the holds while the clients of these connections to the Sentinel leave. */
  awaitLeaving(clients: readonly ClientSession[], nowMs: number): void {
    const { leaveMs } = this.#options;
    this.#leaving = { clients, untilMs: nowMs + leaveMs };
    this.releaseAfter(leaveMs, true);
  }

  /** Releases the holds early if all clients have left. Returns whether the drain is over. */
  checkLeft(nowMs: number): boolean {
    if (this.#leaving === undefined || nowMs >= this.#leaving.untilMs) return true;
    if (!this.#leaving.clients.every(({ link }) => link.hasLeft)) return false;
    this.release();
    return true;
  }

  release(): void {
    this.releaseAfter(CLOSING_MS);
  }

  /** With `dismisses`, the former master then closes its held connections. */
  releaseAfter(delayMs: number, dismisses = false): void {
    this.#peers.responses.delete(this.#id);
    for (const node of this.#requestedAtMs.keys()) {
      const isFormerMaster = node === this.#change.from.id;
      const afterMs = isFormerMaster ? delayMs : Math.min(delayMs, OTHERS_HOLD_MS);
      this.#peers.send(node, {
        about: 'release',
        drain: this.#id,
        afterMs,
        dismisses: dismisses && isFormerMaster,
      });
    }
  }
}
