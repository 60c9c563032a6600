/**
 * The messages with which Sentinels prepare a switch of the master. They travel as notices of `Reports`, to which Quoin 0.8
 * responds with an empty object. Any of them may be lost.
 */
import { asObject } from '../../../base/encoding/json-values.js';
import type { NodeServer } from '../../../node/types.js';
import type { WriteHolds } from './write-holds.js';

const NOTICE_LEVEL = 4;

type Notice =
  | { readonly about: 'ping' | 'closing' }
  | { readonly about: 'hold'; readonly drain: number; readonly sentAtMs: number }
  | { readonly about: 'release'; readonly drain: number; readonly afterMs: number };

export interface HoldResponse {
  /** The time of the request, by its sender's clock. */
  readonly sentAtMs: number;
  readonly isDrained: boolean;
  /** Whether the node may have sent its clients away itself, so that they are looking up the master. */
  readonly hasDismissedClients: boolean;
}

/** A node of 0.8 holds nothing, and has announced its own handover already. */
const FROM_EARLIER_RELEASE: HoldResponse = { sentAtMs: Infinity, isDrained: true, hasDismissedClients: true };

export class SentinelPeers {
  /** The latest responses to each running drain, by node. */
  readonly responses = new Map<number, Map<string, HoldResponse>>();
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
    else if (status.level.inUse < NOTICE_LEVEL) this.#receive(to, {});
    else if (status.peerConnected(to)) status.reports.sendNotice(to, JSON.stringify(notice));
  }

  #respond(from: string, notice: unknown): object {
    const { about, drain, sentAtMs, afterMs } = asObject(notice);
    const { lateWrites, isolation } = this.node.status;
    const nowMs = lateWrites.checkClock();
    const request = `${from} ${Number(drain)}`;
    if (about === 'closing') this.#onClosing(from);
    if (about === 'release') this.#holds.release(request, nowMs + (Number(afterMs) || 0));
    if (about !== 'hold') return { about };
    const hasDismissedClients = this.#isClosing || lateWrites.wasAbsentRecently || isolation.hasLostLogs;
    return { about, drain, sentAtMs, isDrained: this.#holds.hold(request, nowMs), hasDismissedClients };
  }

  #receive(from: string, response: unknown): void {
    const { about, drain, sentAtMs, isDrained, hasDismissedClients } = asObject(response);
    if (about === undefined)
      for (const responses of this.responses.values()) responses.set(from, FROM_EARLIER_RELEASE);
    if (about !== 'hold') return;
    this.responses.get(Number(drain))?.set(from, {
      sentAtMs: Number(sentAtMs),
      isDrained: isDrained === true,
      hasDismissedClients: hasDismissedClients === true,
    });
  }
}
