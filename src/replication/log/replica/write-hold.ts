/**
 * A short pause of a group's writes, which makes it possible to define one moment for all groups.
 *
 * The node that makes a backup asks the leaders of all groups to hold their writes. When all of them do, each puts an entry into
 * its log, the *cut*, and continues. Everything before a cut was proposed before the last leader began its hold, and everything
 * after a cut was proposed later. So if one write was acknowledged before another began, it is never after the cut of its group
 * while the later one is before the cut of its own.
 *
 * Invariant: between the beginning of a hold and its cut, the leader proposes nothing else and leads without interruption.
 */
export class WriteHold {
  #name = '';
  #untilMs = 0;

  /** Returns false when writes are already held for another backup. */
  begin(name: string, nowMs: number, forMs: number): boolean {
    if (this.isHolding(nowMs) && this.#name !== name) return false;
    this.#name = name;
    this.#untilMs = nowMs + forMs;
    return true;
  }

  isHolding(nowMs: number): boolean {
    return nowMs < this.#untilMs;
  }

  /** Ends the hold. Returns true when it was in force with this name until now. */
  take(name: string, nowMs: number): boolean {
    const isInForce = this.isHolding(nowMs) && this.#name === name;
    if (isInForce) this.end();
    return isInForce;
  }

  /** Ends the hold without a cut. */
  end(): void {
    this.#untilMs = 0;
  }
}
