/** The clock against which clients of this node specify absolute times: the node's wall clock. */

import type { CommandDefinition } from '../commands/definition.js';
import type { Clock } from '../env/env.js';
import type { ClusterTime } from '../protocol/time/cluster-time.js';
import { ClockDifference, concernsTimes } from '../store/expiry/times-of-day.js';

export class ClientClock {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  readonly #time: Pick<ClusterTime, 'at'>;
  readonly #difference = new ClockDifference();

  constructor(clock: Pick<Clock, 'monotonicMs' | 'wallMs'>, time: Pick<ClusterTime, 'at'>) {
    this.#clock = clock;
    this.#time = time;
  }

  /** Returns how far cluster time is ahead of this clock, or 0 when they agree or the command contains no absolute time. */
  behindClusterMs(definition: CommandDefinition, args: readonly Buffer[]): number {
    if (!concernsTimes(definition, args)) return 0;
    return this.#difference.of(this.#time.at(this.#clock.monotonicMs()) - this.#clock.wallMs());
  }
}
