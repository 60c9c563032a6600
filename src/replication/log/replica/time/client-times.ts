/** Converts between the clocks of clients and the time of one log (`log-time.ts`). */

import type { Clock } from '../../../../env/env.js';
import { ClockDifference, concernsTimes, translateTimes } from '../../../../store/expiry/times-of-day.js';
import { type PendingRequest, TranslatedRequest } from '../pending.js';
import type { LogTime } from './log-time.js';

export class ClientTimes {
  readonly #time: Pick<LogTime, 'aheadOfClusterMs'>;
  readonly #clock: Clock;
  readonly #aheadOfCluster = new ClockDifference();

  constructor(time: Pick<LogTime, 'aheadOfClusterMs'>, clock: Clock) {
    this.#time = time;
    this.#clock = clock;
  }

  /** Difference between this log's time and cluster time. */
  get aheadOfClusterMs(): number {
    const aheadMs = this.#time.aheadOfClusterMs(this.#clock.monotonicMs());
    return this.#aheadOfCluster.of(Math.floor(aheadMs));
  }

  /** Translates absolute times in the request: clients specify them by a wall clock, while keys expire by the time of this log. */
  translate(request: PendingRequest): PendingRequest {
    const { definition, args } = request;
    if (!concernsTimes(definition, args)) return request;
    const aheadMs = (request.clientBehindMs ?? 0) + this.aheadOfClusterMs;
    const translated = translateTimes(definition, args, aheadMs);
    return translated === undefined ? request : new TranslatedRequest(request, translated);
  }
}
