/**
 * Records which fault touched which node, and when. A checker that excuses a result must find its cause here: on a node that the
 * result depends on, and at a time at which it mattered.
 */

/**
 * - `crash`: the process ended, and lost its memory.
 * - `down`: the node does not serve, because it is dead or still starting.
 * - `pause`: the process executes nothing.
 * - `starvation`: the process executes nothing for a moment, because its machine gives it almost no processor time.
 * - `task`: the process computes for a moment, and executes nothing else.
 * - `disk`: the disk stalls, hangs or is full.
 * - `link`: frames between the node and `peer` are blocked, lost or late.
 * - `damage`: stored data was destroyed or replaced.
 */
export type FaultKind = 'crash' | 'down' | 'pause' | 'starvation' | 'task' | 'disk' | 'link' | 'damage';

/** In these faults a process is ready to run, and does not. */
export const HALTS: readonly FaultKind[] = ['pause', 'starvation'];

export interface Fault {
  readonly kind: FaultKind;
  readonly node: string;
  readonly peer: string | undefined;
  readonly fromMs: number;
  /** Infinity while the fault lasts. */
  untilMs: number;
}

export class FaultLog {
  readonly #clock: { readonly nowMs: number };
  readonly #byNode = new Map<string, Fault[]>();

  constructor(clock: { readonly nowMs: number }) {
    this.#clock = clock;
  }

  /** Records a fault without a duration. */
  record(kind: FaultKind, node: string): void {
    this.begin(kind, node).untilMs = this.#clock.nowMs;
  }

  /** Records a fault that lasts until the caller sets its end. */
  begin(kind: FaultKind, node: string, peer?: string): Fault {
    const fault = { kind, node, peer, fromMs: this.#clock.nowMs, untilMs: Number.POSITIVE_INFINITY };
    const faults = this.#byNode.get(node);
    if (faults === undefined) this.#byNode.set(node, [fault]);
    else faults.push(fault);
    return fault;
  }

  /** Returns the node's faults of these kinds that had not ended before `sinceMs`, in the order in which they began. */
  list(node: string, kinds: readonly FaultKind[], sinceMs: number): Fault[] {
    const faults = this.#byNode.get(node) ?? [];
    return faults.filter(({ kind, untilMs }) => untilMs >= sinceMs && kinds.includes(kind));
  }

  has(node: string, kinds: readonly FaultKind[], sinceMs: number): boolean {
    return this.list(node, kinds, sinceMs).length > 0;
  }

  /** Returns when the node had first been free of these faults for `lastingMs`, counted from `sinceMs`. That may be in the future. */
  findCalmEnd(node: string, kinds: readonly FaultKind[], sinceMs: number, lastingMs: number): number {
    let calmFromMs = sinceMs;
    for (const { fromMs, untilMs } of this.list(node, kinds, sinceMs))
      if (fromMs < calmFromMs + lastingMs) calmFromMs = Math.max(calmFromMs, untilMs);
    return calmFromMs + lastingMs;
  }
}
