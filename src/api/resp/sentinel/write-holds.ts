/**
 * Holds the writes of this node's Redis clients at the request of Sentinels (`drain.ts`). No node can tell which clients follow a
 * Sentinel, so a request holds all connections that are open when it arrives.
 *
 * Invariant: a hold expires unless it is renewed, so a Sentinel that dies blocks no client.
 */
import { ConnectionHold } from '../session/connection-hold.js';
import { type ClientSession, movesWhenClosed } from '../session/session.js';

export const HOLD_MS = 1000;
/** After a stall, the sockets must be read before a hold ends. A socket's end is read one loop iteration after its data. */
const READING_TICKS = 3;

export class WriteHolds {
  readonly #sessions: ReadonlyMap<number, ClientSession>;
  /** When each request expires. */
  readonly #untilMs = new Map<string, number>();
  readonly #held = new Set<ConnectionHold>();
  #releasedTicks = 0;

  constructor(sessions: ReadonlyMap<number, ClientSession>) {
    this.#sessions = sessions;
  }

  /** Begins or renews a hold. Returns whether all connections are drained. */
  hold(request: string, nowMs: number): boolean {
    this.#untilMs.set(request, nowMs + HOLD_MS);
    this.#releasedTicks = 0;
    let isDrained = true;
    for (const client of this.#sessions.values()) {
      if (!movesWhenClosed(client) || client.replyMode === 'off') continue;
      // A connection that has ended already finishes its commands, as at any other time.
      if (client.hold === undefined && !client.link.hasLeft) {
        const hold = new ConnectionHold(client, nowMs);
        client.hold = hold;
        this.#held.add(hold);
      }
      if (!(client.hold?.checkDrained() ?? client.link.pendingWrites === 0)) isDrained = false;
    }
    return isDrained;
  }

  release(request: string, atMs: number): void {
    if (this.#untilMs.has(request)) this.#untilMs.set(request, atMs);
  }

  tick(nowMs: number): void {
    for (const [request, untilMs] of this.#untilMs) if (nowMs >= untilMs) this.#untilMs.delete(request);
    const isReleased = this.#untilMs.size === 0 && ++this.#releasedTicks >= READING_TICKS;
    for (const hold of this.#held) if (hold.tick(nowMs, isReleased)) this.#held.delete(hold);
  }
}
