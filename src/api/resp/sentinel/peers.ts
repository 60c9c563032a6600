/**
 * The messages with which Sentinels prepare a switch of the master. They travel as notices of `Reports`, to which Quoin 0.8
 * responds with an empty object. Any of them may be lost.
 */
import { asObject } from '../../../base/encoding/json-values.js';
import type { NodeServer } from '../../../node/types.js';
import type { WriteHolds } from './write-holds.js';

/** ioredis pauses for up to a second between two rounds of look-ups. Once it has connected, it replaces its subscriptions. */
export const RECONNECT_MS = 2000;

type Notice =
  | { readonly about: 'ping' | 'closing' }
  | { readonly about: 'hold'; readonly drain: number; readonly sentAtMs: number; readonly joins: boolean }
  | {
      readonly about: 'release';
      readonly drain: number;
      readonly afterMs: number;
      readonly dismisses: boolean;
    };

export interface HoldResponse {
  /** The time of the request, by its sender's clock. */
  readonly sentAtMs: number;
  readonly isDrained: boolean;
  /** The time of the latest request whose response has reported progress, or else of the first that got a response. */
  readonly progressAtMs: number;
  /** Whether the node may have sent its clients away itself, so that they are looking up the master. */
  readonly hasDismissedClients: boolean;
}

export class SentinelPeers {
  /** The latest responses to each running drain, by node. */
  readonly responses = new Map<number, Map<string, HoldResponse>>();
  /** The nodes that this process has known as the master. Only they can have Sentinel clients. */
  readonly masters = new Set<string>();
  lastDrain = 0;
  readonly node: NodeServer;
  readonly #holds: WriteHolds;
  readonly #onClosing: (node: string) => void;
  #isClosing = false;

  constructor(node: NodeServer, holds: WriteHolds, onClosing: (node: string) => void) {
    this.node = node;
    this.#holds = holds;
    this.#onClosing = onClosing;
    node.status.reports.noticeHandler = {
      respond: (from, json) => JSON.stringify(this.#respond(from, JSON.parse(json))),
      receive: (from, json) => this.#receive(from, JSON.parse(json)),
    };
  }

  /** Returns this node and those to which it has a link. */
  listConnected(): string[] {
    const { status } = this.node;
    return status.membership
      .states()
      .flatMap(({ id, reachable }) => (reachable && status.peerConnected(id) ? id : []));
  }

  /** Tells the Sentinels now, because this node may fall silent before they ask. */
  announceClosing(): void {
    this.#isClosing = true;
    for (const id of this.listConnected()) this.send(id, { about: 'closing' });
  }

  send(to: string, notice: Notice): void {
    const { id, status } = this.node;
    if (to === id) this.#receive(id, this.#respond(id, notice));
    else if (status.peerConnected(to)) status.reports.sendNotice(to, JSON.stringify(notice));
  }

  #respond(from: string, notice: unknown): object {
    const { about, drain, sentAtMs, afterMs, dismisses, joins } = asObject(notice);
    const { lateWrites, isolation } = this.node.status;
    const nowMs = lateWrites.checkClock();
    const request = `${from} ${Number(drain)}`;
    if (about === 'closing') this.#onClosing(from);
    if (about === 'release') this.#holds.release(request, nowMs + (Number(afterMs) || 0), dismisses === true);
    if (about !== 'hold') return { about };
    if (joins === true && !this.#holds.isDraining) return { about, drain, sentAtMs, isDrained: true };
    // A former master that does not know it was one has restarted. In a large cluster most Sentinels have no link that shows that.
    const hasRestarted = !this.masters.has(this.node.id);
    const hasClosed = this.#isClosing || hasRestarted || nowMs - this.#holds.dismissedAtMs < RECONNECT_MS;
    const hasDismissedClients = hasClosed || lateWrites.wasAbsentRecently || isolation.hasLostLogs;
    return { about, drain, sentAtMs, ...this.#holds.hold(request, nowMs), hasDismissedClients };
  }

  #receive(from: string, response: unknown): void {
    const { about, drain, sentAtMs, isDrained, isProgressing, hasDismissedClients } = asObject(response);
    if (about !== 'hold') return;
    const responses = this.responses.get(Number(drain));
    const previous = isProgressing === true ? undefined : responses?.get(from);
    responses?.set(from, {
      sentAtMs: Number(sentAtMs),
      progressAtMs: previous?.progressAtMs ?? Number(sentAtMs),
      isDrained: isDrained === true,
      hasDismissedClients: hasDismissedClients === true,
    });
  }
}
