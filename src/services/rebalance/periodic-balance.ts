/**
 * `cluster.rebalanceEvery`: hot slots are moved away from busy groups automatically. Only the node that leads the log of the
 * cluster map does this, so that one node plans at a time. Moves that an operator has started or paused take precedence.
 */
import { asError } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { Leaders } from '../../replication/log/leadership/leaders.js';
import type { Rebalancer } from './rebalancer.js';

export interface PeriodicBalanceOptions {
  readonly self: NodeId;
  readonly logger: Logger;
  readonly leaders: Leaders;
  /** The interval between rebalancings, or 0 to disable them. */
  readonly everyMs: number;
}

export class PeriodicBalance {
  readonly #options: PeriodicBalanceOptions;
  readonly #rebalancer: Rebalancer;
  #dueMs: number | undefined;
  #isPlanning = false;

  constructor(options: PeriodicBalanceOptions, rebalancer: Rebalancer) {
    this.#options = options;
    this.#rebalancer = rebalancer;
  }

  tick(nowMs: number): void {
    const { everyMs, leaders, self } = this.#options;
    if (everyMs === 0) return;
    this.#dueMs ??= nowMs + everyMs;
    if (nowMs < this.#dueMs || this.#isPlanning) return;
    this.#dueMs = nowMs + everyMs;
    const { movingSlots, paused } = this.#rebalancer.progress;
    if (leaders.of(0) === self && movingSlots === 0 && !paused) void this.#balance();
  }

  async #balance(): Promise<void> {
    const { logger } = this.#options;
    this.#isPlanning = true;
    try {
      const { movedSlotCount, movedBytes, groups } = await this.#rebalancer.rebalance('load', false);
      if (movedSlotCount > 0)
        logger.info({ slots: movedSlotCount, bytes: movedBytes, groups }, 'hot slots move to other groups');
    } catch (error) {
      // This happens, for example, when a node is leaving, or the load has been measured for only a few seconds. The next
      // interval tries again.
      logger.debug({ reason: asError(error).message }, 'the groups are not balanced now');
    } finally {
      this.#isPlanning = false;
    }
  }
}
