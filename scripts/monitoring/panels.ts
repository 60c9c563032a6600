/** The Grafana dashboard, from top to bottom: what clients notice first, then the cluster, then each node. */

export interface Query {
  readonly query: string;
  /** Names each series, with labels in double braces. */
  readonly legend: string;
}

export interface Panel {
  readonly title: string;
  /** As Grafana names it. */
  readonly unit: string;
  readonly queries: readonly Query[];
  /** Shown in the corner of the panel. Default: what the metrics mean. */
  readonly description?: string;
}

export interface Row {
  readonly title: string;
  readonly panels: readonly Panel[];
}

/** Chosen at the top of the dashboard. */
const NODES = 'node=~"$node"';
const PERIOD = '[$__rate_interval]';

function rate(metric: string, labels: string): string {
  return `sum by (${labels}) (rate(${metric}{${NODES}}${PERIOD}))`;
}

function percentile(share: number): Query {
  const buckets = rate('quoin_client_request_duration_seconds_bucket', 'kind, le');
  return {
    query: `histogram_quantile(${share / 100}, ${buckets})`,
    legend: `${share} % of {{kind}}s`,
  };
}

function each(metric: string): Query {
  return { query: `${metric}{${NODES}}`, legend: '{{node}}' };
}

export const ROWS: readonly Row[] = [
  {
    title: 'Clients',
    panels: [
      {
        title: 'Requests',
        unit: 'reqps',
        queries: [
          {
            query: rate('quoin_client_request_duration_seconds_count', 'server, kind'),
            legend: '{{kind}}s, {{server}}',
          },
        ],
      },
      { title: 'Durations', unit: 's', queries: [percentile(50), percentile(99)] },
      {
        title: 'Errors',
        unit: 'reqps',
        queries: [
          { query: rate('quoin_client_errors_total', 'cause, code'), legend: '{{code}} ({{cause}})' },
        ],
      },
      {
        title: 'Connections',
        unit: 'short',
        queries: [
          { query: `sum by (server) (quoin_client_connections{${NODES}})`, legend: '{{server}}' },
          {
            query: rate('quoin_client_connections_refused_total', 'server'),
            legend: 'refused a second, {{server}}',
          },
        ],
      },
      {
        title: 'Requests by bucket',
        unit: 'reqps',
        queries: [
          { query: rate('quoin_bucket_requests_total', 'bucket, kind'), legend: '{{kind}}s of {{bucket}}' },
        ],
      },
      {
        title: 'Requests by node',
        unit: 'reqps',
        queries: [
          { query: rate('quoin_client_request_duration_seconds_count', 'node'), legend: '{{node}}' },
          { query: rate('quoin_commands_forwarded_total', 'node'), legend: 'forwarded by {{node}}' },
        ],
      },
    ],
  },
  {
    title: 'Cluster',
    panels: [
      { title: 'Ready nodes', unit: 'short', queries: [each('quoin_ready')] },
      {
        title: 'Groups led',
        unit: 'short',
        queries: [{ query: `sum by (node) (quoin_group_leads{${NODES}})`, legend: '{{node}}' }],
      },
      {
        title: 'Elections',
        unit: 'short',
        queries: [
          {
            query: `sum by (node) (increase(quoin_elections_total{${NODES}}${PERIOD}))`,
            legend: '{{node}}',
          },
          {
            query: `sum by (reason) (increase(quoin_leader_transfers_total{${NODES}}${PERIOD})) > 0`,
            legend: 'transfer: {{reason}}',
          },
        ],
      },
      {
        title: 'Writes discarded after failovers',
        unit: 'short',
        queries: [{ query: `quoin_discarded_writes_total{${NODES}}`, legend: '{{node}}' }],
      },
      {
        title: 'Entries that followers lack',
        unit: 'short',
        queries: [
          {
            query: `max by (follower) (quoin_group_follower_lag_entries{${NODES}})`,
            legend: '{{follower}}',
          },
        ],
      },
      {
        title: 'Slots to move',
        unit: 'short',
        queries: [{ query: `max(quoin_moving_slots{${NODES}})`, legend: 'slots' }],
      },
      {
        title: 'Slots to copy again',
        unit: 'short',
        queries: [
          each('quoin_missing_slots'),
          { ...each('quoin_undecided_slots'), legend: 'undecided, {{node}}' },
        ],
      },
    ],
  },
  {
    title: 'Nodes',
    panels: [
      {
        title: 'CPU cores',
        unit: 'short',
        description: 'A node can use little more than one core',
        queries: [{ query: rate('process_cpu_seconds_total', 'node'), legend: '{{node}}' }],
      },
      {
        title: 'Delay of the event loop, 99 %',
        unit: 's',
        description: 'How long requests wait until the node looks at them',
        queries: [each('nodejs_eventloop_lag_p99_seconds')],
      },
      {
        title: 'Memory',
        unit: 'bytes',
        description: 'Memory of the process, and the part in which the engines hold keys and values',
        queries: [
          each('process_resident_memory_bytes'),
          { ...each('quoin_memory_bytes'), legend: 'engines, {{node}}' },
        ],
      },
      {
        title: 'Keys and values',
        unit: 'bytes',
        queries: [
          each('quoin_data_bytes'),
          { ...each('quoin_store_file_bytes'), legend: 'data file, {{node}}' },
          { ...each('quoin_store_reclaimable_bytes'), legend: 'reclaimable, {{node}}' },
        ],
      },
      { title: 'Free disk space', unit: 'bytes', queries: [each('quoin_disk_free_bytes')] },
      {
        title: 'Sync of the log',
        unit: 's',
        description: 'Each acknowledged write waits for one',
        queries: [
          {
            query: `${rate('quoin_log_sync_seconds_total', 'node')} / ${rate('quoin_log_syncs_total', 'node')}`,
            legend: '{{node}}',
          },
        ],
      },
    ],
  },
];
