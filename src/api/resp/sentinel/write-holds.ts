/**
 * Holds the writes of this node's Redis clients at the request of Sentinels (`drain.ts`). No node can tell which clients follow a
 * Sentinel, so a request holds all connections that are open when it arrives.
 *
 * Invariants:
 * - a hold expires unless it is renewed, so a Sentinel that dies blocks no client;
 * - only connections that were open when a request began count as its progress, so the progress ends.
 */
import { ConnectionHold } from '../session/connection-hold.js';
import { type ClientSession, movesWhenClosed } from '../session/session.js';

export const HOLD_MS = 1000;
/** After a stall, the sockets must be read before a hold ends. A socket's end is read one loop iteration after its data. */
const READING_TICKS = 3;

interface HoldRequest {
  untilMs: number;
  /** Whether the held connections are closed at that time. */
  dismisses: boolean;
  /** The unanswered commands of each connection that is not drained yet, at the last renewal. */
  readonly inflight: Map<ClientSession, number>;
}

export interface HoldState {
  readonly isDrained: boolean;
  /** Whether the hold is new, a reply has been written since its last renewal, or the store is still working on one. */
  readonly isProgressing: boolean;
}

export class WriteHolds {
  /** When this node last closed held connections. */
  dismissedAtMs = -Infinity;
  readonly #sessions: ReadonlyMap<number, ClientSession>;
  readonly #requests = new Map<string, HoldRequest>();
  readonly #held = new Set<ConnectionHold>();
  #releasedTicks = 0;

  constructor(sessions: ReadonlyMap<number, ClientSession>) {
    this.#sessions = sessions;
  }

  /** Whether a hold still waits for replies. */
  get isDraining(): boolean {
    return this.#requests.values().some(({ inflight }) => inflight.size > 0);
  }

  /** Begins or renews a hold. */
  hold(name: string, nowMs: number): HoldState {
    const known = this.#requests.get(name);
    const inflight = new Map<ClientSession, number>();
    this.#requests.set(name, { untilMs: nowMs + HOLD_MS, dismisses: false, inflight });
    this.#releasedTicks = 0;
    let isDrained = true;
    let isProgressing = known === undefined;
    for (const client of this.#sessions.values()) {
      if (!movesWhenClosed(client) || client.replyMode === 'off') continue;
      // A connection that has ended already finishes its commands, as at any other time.
      if (client.hold === undefined && !client.link.hasLeft) {
        const hold = new ConnectionHold(client, nowMs);
        client.hold = hold;
        this.#held.add(hold);
      }
      const { link, hold, wait } = client;
      if (hold?.checkDrained() ?? link.pendingWrites === 0) continue;
      isDrained = false;
      const before = known === undefined ? link.inflight : known.inflight.get(client);
      if (before === undefined) continue;
      inflight.set(client, link.inflight);
      isProgressing ||= link.inflight < before || (link.awaitsStore && wait?.isAttempting !== false);
    }
    return { isDrained, isProgressing };
  }

  /** With `dismisses`, the connections that are still held at that time are closed instead. */
  release(name: string, untilMs: number, dismisses: boolean): void {
    if (dismisses || this.#requests.has(name))
      this.#requests.set(name, { untilMs, dismisses, inflight: new Map() });
  }

  tick(nowMs: number): void {
    for (const [name, { untilMs, dismisses }] of this.#requests) {
      if (nowMs < untilMs) continue;
      this.#requests.delete(name);
      if (dismisses) for (const hold of this.#held) if (hold.dismiss()) this.dismissedAtMs = nowMs;
    }
    const isReleased = this.#requests.size === 0 && ++this.#releasedTicks >= READING_TICKS;
    for (const hold of this.#held) if (hold.tick(nowMs, isReleased)) this.#held.delete(hold);
  }
}
