/**
 * Decides when one kind of subscribers hears of each switch of the master (`docs/internals/stalls.md`, "A planned handover").
 *
 * Most libraries compare addresses, and so leave only the former master. ioredis drops its connection at every event, wherever that
 * leads. Before version 6.2 it also ends for good if the event arrives while it looks up the master.
 *
 * Invariants:
 * - a subscriber hears of switches in their order, and of none from before it looked up the master;
 * - unless the former master is silent, an event follows a drain of the nodes that its subscribers may leave;
 * - ioredis gets no event while it may be replacing a connection that the former master has closed.
 */
import type { ClientSession } from '../session/session.js';
import { type DrainOptions, WriteDrain } from './drain.js';
import { isFormerMasterSilent, type MasterSwitch } from './master-switch.js';
import { RECONNECT_MS, type SentinelPeers } from './peers.js';

/** A client whose connection has surely closed needs no event, so even a slow application gets the time to reconnect. */
const SLOW_RECONNECT_MS = 15_000;
/** A former master that keeps its link and responds to no ping for this long may hang. */
const HANG_MS = 1500;
/** A master that keeps changing must not delay the events forever. */
const MAX_QUEUED_SWITCHES = 8;

const DRAINS = {
  ioredis: { timeoutMs: 3000, leaveMs: 1000, includesOthers: true },
  // These keep their subscriptions, so the hold always lasts for its whole time, and closes the connections that have stayed.
  others: { timeoutMs: 3000, leaveMs: 500, includesOthers: false },
} satisfies Record<string, DrainOptions>;

type Audience = keyof typeof DRAINS;

export interface AnnouncerHost {
  readonly peers: SentinelPeers;
  readonly sessions: ReadonlyMap<number, ClientSession>;
  /** The drains whose clients are leaving. */
  readonly leaving: Set<WriteDrain>;
  publish(change: MasterSwitch, recipients: ReadonlySet<ClientSession>): void;
}

function findAudience(client: ClientSession): Audience | undefined {
  if (client.subscriptions?.wantsSentinelEvents !== true) return undefined;
  return client.isFailoverDetector ? 'ioredis' : 'others';
}

export class Announcer {
  readonly #host: AnnouncerHost;
  readonly #audience: Audience;
  readonly #queue: { readonly change: MasterSwitch; readonly recipients: Set<ClientSession> }[] = [];
  /** The drain for the first switch in the queue. */
  #drain: WriteDrain | undefined;

  constructor(host: AnnouncerHost, audience: Audience) {
    this.#host = host;
    this.#audience = audience;
  }

  get isDraining(): boolean {
    return this.#drain !== undefined;
  }

  add(change: MasterSwitch): void {
    this.#queue.push({ change, recipients: new Set(this.#listSubscribers()) });
  }

  /** Records that clients may be looking up the master now, so that the wait for their reconnection begins again. */
  noteDismissal(nowMs: number): void {
    for (const { change } of this.#queue) change.dismissedAtMs = nowMs;
  }

  #listSubscribers(): ClientSession[] {
    return [...this.#host.sessions.values()].filter((client) => findAudience(client) === this.#audience);
  }

  tick(nowMs: number, lateMs: number, hasMaster: boolean): void {
    const [first] = this.#queue;
    if (first === undefined) return;
    this.#refresh(nowMs);
    const { peers } = this.#host;
    const { change: last } = this.#queue.at(-1)!;
    const isUrgent =
      last.dismissedAtMs === undefined && isFormerMasterSilent(peers.node, last, nowMs, lateMs);
    if (isUrgent || this.#queue.length > MAX_QUEUED_SWITCHES) this.#publish(this.#queue.length, nowMs);
    else if (first.recipients.size === 0) {
      if (nowMs >= first.change.subscribedAtMs) this.#publish(1, nowMs);
    } else if (!hasMaster || this.#mayBeReconnecting(nowMs)) {
      this.#drain?.release();
      this.#drain = undefined;
      if (hasMaster) this.#detectHangs(nowMs, lateMs);
    } else {
      this.#drain ??= new WriteDrain(peers, first.change, DRAINS[this.#audience]);
      // The former master's response may say that it has closed its connections.
      if (this.#drain.poll(nowMs, lateMs) && !this.#mayBeReconnecting(nowMs)) this.#publish(1, nowMs);
    }
  }

  #refresh(nowMs: number): void {
    for (const { change, recipients } of this.#queue) {
      if (!this.#host.peers.node.status.peerConnected(change.from.id)) change.dismissedAtMs ??= nowMs;
      if (change.dismissedAtMs === undefined && nowMs <= change.subscribedAtMs)
        for (const client of this.#listSubscribers()) recipients.add(client);
      for (const client of recipients) if (client.link.hasLeft) recipients.delete(client);
    }
  }

  /** A former master can hang while its event waits, even in the middle of a stop. Only the event then moves its clients. */
  #detectHangs(nowMs: number, lateMs: number): void {
    const { peers } = this.#host;
    const { status } = peers.node;
    for (const { change } of this.#queue) {
      const { id } = change.from;
      if (change.mayHang || !status.peerConnected(id)) continue;
      peers.send(id, { about: 'ping' });
      change.mayHang = Math.min(status.isolation.measureSilence(id), nowMs - change.atMs) - lateMs >= HANG_MS;
    }
  }

  #mayBeReconnecting(nowMs: number): boolean {
    if (this.#audience !== 'ioredis') return false;
    const mayHang = this.#queue.some(({ change }) => change.mayHang);
    return this.#queue.some(({ change: { dismissedAtMs = -Infinity }, recipients }) => {
      const needsNoEvent = !mayHang && [...recipients].some(({ isIoredis }) => isIoredis);
      return nowMs - dismissedAtMs < (needsNoEvent ? SLOW_RECONNECT_MS : RECONNECT_MS);
    });
  }

  #publish(count: number, nowMs: number): void {
    const published = this.#queue.splice(0, count);
    for (const { change, recipients } of published) this.#host.publish(change, recipients);
    if (this.#drain === undefined) return;
    this.#drain.awaitLeaving(
      published.flatMap(({ recipients }) => [...recipients]),
      nowMs,
    );
    this.#host.leaving.add(this.#drain);
    this.#drain = undefined;
  }
}
