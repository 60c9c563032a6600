/** Applies the absences of a node to all its connections, including those that the kernel has accepted for it. */
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/logger.js';
import type { NodeServer } from '../../node/types.js';
import type { ClientSession } from './session/session.js';

const SWEEP_INTERVAL_MS = 100;
/** An iteration that began before the absence ended may not have polled the listener, so one without a connection proves nothing. */
const QUIET_ITERATIONS = 3;

interface SweptServer {
  readonly node: NodeServer;
  readonly sessions: ReadonlyMap<number, ClientSession>;
}

export class AbsenceSweeper {
  /** The simulator replaces this, to use virtual time. */
  defer = (callback: () => void): void => void setImmediate(callback);
  readonly #server: SweptServer;
  readonly #logger: Logger;
  /** Set from an absence until the accept queue has been empty. Node.js may accept only one connection in each loop iteration. */
  #backlog: { readonly sinceMs: number; accepted: number; quietIterations: number } | undefined;
  #sweptRevision = 0;
  #sweptAtMs = -Infinity;

  constructor(server: SweptServer, logger: Logger) {
    this.#server = server;
    this.#logger = logger;
    const { lateWrites, lifecycle } = server.node.status;
    lateWrites.onAbsence((sinceMs) => {
      if (this.#backlog === undefined) this.defer(this.#pollBacklog);
      this.#backlog = { sinceMs, accepted: 0, quietIterations: 0 };
    });
    lifecycle.watchTicks((_lateMs, nowMs) => this.#tick(nowMs));
  }

  /** Returns the time at which a connection that is accepted now counts as opened. */
  noteAccepted(): number {
    const nowMs = this.#server.node.status.lateWrites.checkClock();
    const backlog = this.#backlog;
    // Under a flood of connections the queue is never empty. A host name can have a listener for each of two address families.
    if (backlog === undefined || backlog.accepted++ > 2 * LIMITS.maxAcceptBacklog) return nowMs;
    backlog.quietIterations = 0;
    return backlog.sinceMs;
  }

  readonly #pollBacklog = (): void => {
    const backlog = this.#backlog!;
    if (++backlog.quietIterations < QUIET_ITERATIONS) {
      this.defer(this.#pollBacklog);
      return;
    }
    this.#backlog = undefined;
    this.#logger.info(
      { connections: backlog.accepted },
      'the node has emptied its accept queue, whose connections count as opened before its absence',
    );
  };

  #tick(nowMs: number): void {
    const { node, sessions } = this.#server;
    const { revision } = node.status.lateWrites;
    const isAfterAbsence = revision !== this.#sweptRevision;
    const isDue = node.status.isolation.hasLostLogs && nowMs - this.#sweptAtMs >= SWEEP_INTERVAL_MS;
    if (!isAfterAbsence && !isDue) return;
    this.#sweptRevision = revision;
    this.#sweptAtMs = nowMs;
    for (const { link } of sessions.values()) link.gate.sweep(isAfterAbsence, nowMs);
    node.data.recheckRequests();
  }
}
