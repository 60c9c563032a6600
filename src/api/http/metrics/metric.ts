/**
 * A metric definition: its Prometheus description and the source of its values. `docs/reference/metrics.md`, the alerts and the dashboard
 * are derived from the list of these.
 */
import type { ConnectionSecurity } from '../../../base/network/connection-security.js';
import type { NodeServer } from '../../../node/types.js';

/** The objects from which metrics read their values. */
export interface MetricSources {
  readonly node: NodeServer;
  /** The TLS state, or undefined if connections are not encrypted. */
  readonly security: Pick<ConnectionSecurity, 'expiresAtMs'> | undefined;
}

/** A value with its labels. */
export interface Sample {
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
  /** The name of a histogram's series, such as `…_bucket`. Defaults to the metric's name. */
  readonly metricName?: string;
}

export interface MetricDescription {
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  /** The help text, without a trailing period. */
  readonly help: string;
  /** All labels that its samples may have besides `node`. */
  readonly labels?: readonly string[];
}

export interface Metric<Sources = MetricSources> extends MetricDescription {
  /** Called for each scrape. */
  readonly read: (sources: Sources) => number | readonly Sample[];
}

/** Returns the series of a Prometheus histogram, whose buckets are cumulative. The last count has no bound. */
export function toHistogram(
  name: string,
  boundsMs: readonly number[],
  { counts, totalMs }: { readonly counts: readonly number[]; readonly totalMs: number },
  labels: Sample['labels'],
): Sample[] {
  let sum = 0;
  const buckets = counts.map((count, position) => {
    sum += count;
    const bound = boundsMs[position];
    const le = bound === undefined ? '+Inf' : bound / 1000;
    return { metricName: `${name}_bucket`, labels: { ...labels, le }, value: sum };
  });
  return [
    ...buckets,
    { metricName: `${name}_sum`, labels, value: totalMs / 1000 },
    { metricName: `${name}_count`, labels, value: sum },
  ];
}
