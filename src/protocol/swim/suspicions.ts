/**
 * Tracks suspects, and how long each has to refute the suspicion. Source: SWIM, section 4.2; Lifeguard's "dynamic suspicion
 * timeouts".
 *
 * A suspicion starts long, because a single accuser may itself be slow, and shrinks with each further accuser, since several are
 * rarely slow at the same time:
 *
 *   timeout = max(min, max - (max - min) * log(confirmations + 1) / log(wanted + 1))
 *
 * When there is no further member that could confirm, it is short from the start.
 */
import type { NodeId } from './types.js';

interface Suspicion {
  readonly startedMs: number;
  readonly accusers: Set<NodeId>;
  readonly minMs: number;
  readonly maxMs: number;
  /** Number of further accusers that make it as short as possible. */
  readonly wanted: number;
  deadlineMs: number;
}

export class Suspicions {
  readonly #suspicions = new Map<NodeId, Suspicion>();
  /** No suspicion ends before this. */
  #nextMs = Number.POSITIVE_INFINITY;

  get nextDeadlineMs(): number {
    return this.#nextMs;
  }

  start(
    suspect: NodeId,
    accuser: NodeId,
    timing: { readonly minMs: number; readonly maxMs: number; readonly wanted: number },
    nowMs: number,
  ): void {
    const { minMs, maxMs, wanted } = timing;
    const deadlineMs = nowMs + (wanted <= 0 ? minMs : maxMs);
    this.#suspicions.set(suspect, {
      startedMs: nowMs,
      accusers: new Set([accuser]),
      minMs,
      maxMs,
      wanted,
      deadlineMs,
    });
    this.#nextMs = Math.min(this.#nextMs, deadlineMs);
  }

  /** Records that another member has missed the suspect too. Returns whether that is worth spreading. */
  confirm(suspect: NodeId, accuser: NodeId): boolean {
    const suspicion = this.#suspicions.get(suspect);
    if (suspicion === undefined) return false;
    const { accusers, wanted, minMs, maxMs, startedMs } = suspicion;
    if (accusers.size > wanted || accusers.has(accuser)) return false;
    accusers.add(accuser);
    const share = Math.log(accusers.size) / Math.log(wanted + 1);
    suspicion.deadlineMs = startedMs + Math.max(minMs, maxMs - (maxMs - minMs) * share);
    this.#nextMs = Math.min(this.#nextMs, suspicion.deadlineMs);
    return true;
  }

  end(suspect: NodeId): void {
    this.#suspicions.delete(suspect);
  }

  /** Up to `maximum` suspects that this accuser has missed itself. */
  accusedBy(accuser: NodeId, maximum: number): NodeId[] {
    const suspects: NodeId[] = [];
    for (const [suspect, { accusers }] of this.#suspicions) {
      if (suspects.length >= maximum) break;
      if (accusers.has(accuser)) suspects.push(suspect);
    }
    return suspects;
  }

  /** Suspects whose time has ended. They remain until `end`. */
  expired(nowMs: number): NodeId[] {
    const expired: NodeId[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [suspect, { deadlineMs }] of this.#suspicions) {
      if (deadlineMs <= nowMs) expired.push(suspect);
      else if (deadlineMs < nextMs) nextMs = deadlineMs;
    }
    this.#nextMs = nextMs;
    return expired;
  }
}
