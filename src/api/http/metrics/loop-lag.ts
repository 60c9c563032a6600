/**
 * The lag of the event loop, under the usual metric names of Node.js servers. It is measured by the node's own ticks, since the
 * usual monitor wakes the process a hundred times a second.
 */
import { createHistogram } from 'node:perf_hooks';
import { Gauge, type Registry } from 'prom-client';
import type { NodeServer } from '../../../node/types.js';

/** An interval so long that the monitor which the default metrics start never fires. */
export const NEVER_MONITORED_MS = 2 ** 31 - 1;

const NANOSECONDS_PER_MS = 1e6;
const NANOSECONDS_PER_SECOND = 1e9;

export function replaceLoopLag(registry: Registry, node: NodeServer): void {
  const histogram = createHistogram();
  let latestMs = 0;
  node.status.lifecycle.watchTicks((lateMs) => {
    latestMs = lateMs;
    histogram.record(Math.max(1, Math.round(lateMs * NANOSECONDS_PER_MS)));
  });
  const quantities: readonly (readonly [name: string, help: string, value: () => number])[] = [
    ['', 'Lag of event loop in seconds.', () => latestMs * NANOSECONDS_PER_MS],
    ['_min', 'The minimum recorded event loop delay.', () => histogram.min],
    ['_max', 'The maximum recorded event loop delay.', () => histogram.max],
    ['_mean', 'The mean of the recorded event loop delays.', () => histogram.mean],
    ['_stddev', 'The standard deviation of the recorded event loop delays.', () => histogram.stddev],
    ['_p50', 'The 50th percentile of the recorded event loop delays.', () => histogram.percentile(50)],
    ['_p90', 'The 90th percentile of the recorded event loop delays.', () => histogram.percentile(90)],
    ['_p99', 'The 99th percentile of the recorded event loop delays.', () => histogram.percentile(99)],
  ];
  const last = quantities.length - 1;
  quantities.forEach(([suffix, help, value], position) => {
    const name = `nodejs_eventloop_lag${suffix}_seconds`;
    registry.removeSingleMetric(name);
    new Gauge({
      name,
      help,
      registers: [registry],
      collect() {
        this.set(histogram.count === 0 ? 0 : value() / NANOSECONDS_PER_SECOND);
        // Reset only after the last gauge, so that all values of one scrape cover the same period.
        if (position === last) histogram.reset();
      },
    });
  });
}
