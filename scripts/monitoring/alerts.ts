/**
 * The alerts: when somebody must look at a cluster. `docs/operate/monitoring.md` says for each what to do. Prometheus scrapes the
 * nodes as the job `quoin`.
 *
 * `critical`: clients notice it, or data are lost. `warning`: it can wait until the morning.
 */
export interface Alert {
  readonly name: string;
  readonly severity: 'critical' | 'warning';
  readonly query: string;
  /** How long it must hold. */
  readonly for: string;
  /** `{{ $labels.node }}` stands for the label. */
  readonly summary: string;
  /** Series with which it fires after 2 hours, one value a minute in the notation of `promtool`, and the labels that it then has. */
  readonly example: {
    readonly series: Readonly<Record<string, string>>;
    readonly labels: Readonly<Record<string, string>>;
  };
}

const JOB = { job: 'quoin' };
const NODE = { ...JOB, node: 'n1' };
const OF_NODE = 'job="quoin",node="n1"';
const QUEUE = { ...JOB, bucket: 'default', queue: 'mails' };
const OF_QUEUE = `${OF_NODE},bucket="default",queue="mails"`;

/** The replicas of a bucket report the same queue. One that is not ready may be cut off, and report jobs that have long been completed. */
function combineReplicas(series: string): string {
  return `max by (job, bucket, queue) (${series} unless on (job, node) quoin_ready == 0)`;
}

export const ALERTS: readonly Alert[] = [
  {
    name: 'QuoinMostNodesDown',
    severity: 'critical',
    query: 'avg by (job) (up{job="quoin"}) <= 0.5',
    for: '1m',
    summary: 'Half of the nodes or more cannot be reached',
    example: {
      series: {
        'up{job="quoin",instance="a:8001"}': '1x120',
        'up{job="quoin",instance="b:8001"}': '0x120',
        'up{job="quoin",instance="c:8001"}': '0x120',
      },
      labels: JOB,
    },
  },
  {
    name: 'QuoinNoNodeReady',
    severity: 'critical',
    // `up` misses nodes that run but cannot reach each other, and pods that are pending, which are no targets.
    query: 'max by (job) (quoin_ready{job="quoin"}) == 0 or absent(quoin_ready{job="quoin"})',
    for: '2m',
    summary: 'No node is ready, or Prometheus scrapes none',
    example: { series: { [`quoin_ready{${OF_NODE}}`]: '0x120' }, labels: JOB },
  },
  {
    name: 'QuoinRequestsFail',
    severity: 'critical',
    query:
      'sum by (job) (rate(quoin_client_errors_total{cause="cluster"}[5m])) / sum by (job) (rate(quoin_client_request_duration_seconds_count[5m])) > 0.01',
    for: '5m',
    summary: 'More than 1 % of the requests fail because of the cluster',
    example: {
      series: {
        [`quoin_client_errors_total{${OF_NODE},server="resp",code="NO_LEADER",cause="cluster"}`]: '0+60x120',
        [`quoin_client_request_duration_seconds_count{${OF_NODE},server="resp",kind="read"}`]: '0+600x120',
      },
      labels: JOB,
    },
  },
  {
    name: 'QuoinDataLost',
    severity: 'critical',
    query: 'quoin_lost_records > 0',
    for: '0m',
    summary: '{{ $labels.node }} has damaged records that no replica has any more',
    example: { series: { [`quoin_lost_records{${OF_NODE}}`]: '2x120' }, labels: NODE },
  },
  {
    name: 'QuoinWritesDiscarded',
    severity: 'critical',
    // A node usually discards writes before its first scrape, so `increase` would miss them.
    query:
      'quoin_discarded_writes_total > 0 unless quoin_discarded_writes_total == quoin_discarded_writes_total offset 1h',
    for: '0m',
    summary: '{{ $labels.node }} has discarded acknowledged writes after a failover',
    example: { series: { [`quoin_discarded_writes_total{${OF_NODE}}`]: '_x100 200x20' }, labels: NODE },
  },
  {
    name: 'QuoinDiskFull',
    severity: 'critical',
    query: 'quoin_disk_full == 1',
    for: '1m',
    summary: 'The disk of {{ $labels.node }} is full: it accepts only deletions',
    example: { series: { [`quoin_disk_full{${OF_NODE}}`]: '1x120' }, labels: NODE },
  },
  {
    name: 'QuoinNodeDown',
    severity: 'warning',
    query: 'up{job="quoin"} == 0',
    for: '5m',
    summary: '{{ $labels.instance }} cannot be reached',
    example: {
      series: { 'up{job="quoin",instance="a:8001"}': '0x120' },
      labels: { ...JOB, instance: 'a:8001' },
    },
  },
  {
    name: 'QuoinNodeNotReady',
    severity: 'warning',
    query: 'max without (reason) (quoin_ready) == 0',
    for: '15m',
    summary: '{{ $labels.node }} runs and is not ready',
    example: { series: { [`quoin_ready{${OF_NODE}}`]: '0x120' }, labels: NODE },
  },
  {
    name: 'QuoinNodeAwaitsAdmission',
    severity: 'warning',
    query: 'quoin_ready{reason!=""} == 0',
    for: '5m',
    summary: '{{ $labels.node }} waits to be let into its cluster: {{ $labels.reason }}',
    example: {
      series: { [`quoin_ready{${OF_NODE},reason="n1 has an empty data directory"}`]: '0x120' },
      labels: { ...NODE, reason: 'n1 has an empty data directory' },
    },
  },
  {
    name: 'QuoinRequestsSlow',
    severity: 'warning',
    query:
      'histogram_quantile(0.99, sum by (job, kind, le) (rate(quoin_client_request_duration_seconds_bucket[5m]))) > 0.5',
    for: '10m',
    summary: 'One {{ $labels.kind }} of a hundred takes more than half a second',
    example: {
      series: {
        [`quoin_client_request_duration_seconds_bucket{${OF_NODE},server="resp",kind="write",le="0.512"}`]:
          '0+50x120',
        [`quoin_client_request_duration_seconds_bucket{${OF_NODE},server="resp",kind="write",le="1.024"}`]:
          '0+100x120',
        [`quoin_client_request_duration_seconds_bucket{${OF_NODE},server="resp",kind="write",le="+Inf"}`]:
          '0+100x120',
      },
      labels: { ...JOB, kind: 'write' },
    },
  },
  {
    name: 'QuoinDiskFillsUp',
    severity: 'warning',
    query: 'quoin_disk_free_bytes < 2 * 1024^3 or predict_linear(quoin_disk_free_bytes[6h], 2 * 86400) < 0',
    for: '30m',
    summary: 'The disk of {{ $labels.node }} is nearly full, or will be within two days',
    example: {
      series: { [`quoin_disk_free_bytes{${OF_NODE}}`]: '400000000000-200000000x120' },
      labels: NODE,
    },
  },
  {
    name: 'QuoinDiskSlow',
    severity: 'warning',
    query: 'rate(quoin_log_sync_seconds_total[5m]) / rate(quoin_log_syncs_total[5m]) > 0.1',
    for: '10m',
    summary: 'The disk of {{ $labels.node }} takes more than 100 ms for each sync of the log',
    example: {
      series: {
        [`quoin_log_sync_seconds_total{${OF_NODE}}`]: '0+30x120',
        [`quoin_log_syncs_total{${OF_NODE}}`]: '0+100x120',
      },
      labels: NODE,
    },
  },
  {
    name: 'QuoinDiskDamagesData',
    severity: 'warning',
    query: 'increase(quoin_records_repaired_total[1d]) > 0 or increase(quoin_slots_repaired_total[1d]) > 0',
    for: '0m',
    summary: '{{ $labels.node }} has repaired damaged data: its disk may be failing',
    example: { series: { [`quoin_records_repaired_total{${OF_NODE}}`]: '0x60 3x60' }, labels: NODE },
  },
  {
    name: 'QuoinReplicasDiffer',
    severity: 'warning',
    query: 'quoin_undecided_slots > 0',
    for: '30m',
    summary: 'Replicas differ without a majority, which {{ $labels.node }} cannot repair by itself',
    example: { series: { [`quoin_undecided_slots{${OF_NODE}}`]: '1x120' }, labels: NODE },
  },
  {
    name: 'QuoinLogMirrorFailed',
    severity: 'warning',
    query: 'quoin_log_copies < max_over_time(quoin_log_copies[1d])',
    for: '5m',
    summary: '{{ $labels.node }} writes its log to one directory only',
    example: { series: { [`quoin_log_copies{${OF_NODE}}`]: '2x60 1x60' }, labels: NODE },
  },
  {
    name: 'QuoinConnectionsRefused',
    severity: 'warning',
    query: 'increase(quoin_client_connections_refused_total[5m]) > 0',
    for: '5m',
    summary: '{{ $labels.node }} refuses clients, which have too many connections ({{ $labels.server }})',
    example: {
      series: { [`quoin_client_connections_refused_total{${OF_NODE},server="resp"}`]: '0+10x120' },
      labels: { ...NODE, server: 'resp' },
    },
  },
  {
    name: 'QuoinMemoryShort',
    severity: 'warning',
    query:
      'increase(quoin_memory_rejections_total[10m]) > 0 or increase(quoin_clients_evicted_total[10m]) > 0',
    for: '5m',
    summary: '{{ $labels.node }} rejects requests or disconnects clients for lack of memory',
    example: { series: { [`quoin_clients_evicted_total{${OF_NODE}}`]: '0+1x120' }, labels: NODE },
  },
  {
    name: 'QuoinProcessorBusy',
    severity: 'warning',
    query: 'rate(process_cpu_seconds_total{job="quoin"}[10m]) > 0.9',
    for: '30m',
    summary: '{{ $labels.node }} uses a whole processor core',
    example: { series: { [`process_cpu_seconds_total{${OF_NODE}}`]: '0+58x120' }, labels: NODE },
  },
  {
    name: 'QuoinCertificateExpires',
    severity: 'warning',
    query: 'quoin_certificate_expiry_time_seconds - time() < 14 * 86400',
    for: '1h',
    summary: 'The certificate of {{ $labels.node }} expires within two weeks',
    example: {
      series: { [`quoin_certificate_expiry_time_seconds{${OF_NODE}}`]: '1000000x120' },
      labels: NODE,
    },
  },
  {
    name: 'QuoinDeadJobs',
    severity: 'warning',
    query: `${combineReplicas('quoin_queue_jobs{state="dead"}')} > 0`,
    for: '5m',
    summary: 'Queue {{ $labels.queue }} in bucket {{ $labels.bucket }} has dead jobs',
    example: { series: { [`quoin_queue_jobs{${OF_QUEUE},state="dead"}`]: '1x120' }, labels: QUEUE },
  },
  {
    name: 'QuoinQueueStalled',
    severity: 'warning',
    // The jobs of a crashed worker still count as running, so that count cannot tell whether a worker is alive.
    query: `${combineReplicas('quoin_queue_oldest_ready_seconds')} > 600`,
    for: '5m',
    summary:
      'A job of queue {{ $labels.queue }} in bucket {{ $labels.bucket }} has waited for a worker for 15 minutes',
    example: { series: { [`quoin_queue_oldest_ready_seconds{${OF_QUEUE}}`]: '0+60x120' }, labels: QUEUE },
  },
  {
    name: 'QuoinRefusedJobs',
    severity: 'warning',
    query: `${combineReplicas('quoin_queue_oldest_refused_seconds')} > 600`,
    for: '5m',
    summary:
      'No worker has accepted a job of queue {{ $labels.queue }} in bucket {{ $labels.bucket }} for 15 minutes',
    example: { series: { [`quoin_queue_oldest_refused_seconds{${OF_QUEUE}}`]: '0+60x120' }, labels: QUEUE },
  },
  {
    name: 'QuoinQueuesUnwatched',
    severity: 'warning',
    query: 'max by (job) (quoin_queue_metrics_truncated unless on (job, node) quoin_ready == 0) > 0',
    for: '15m',
    summary: 'The number of queues exceeds a limit, so some with jobs may have no metrics and no alerts',
    example: { series: { [`quoin_queue_metrics_truncated{${OF_NODE}}`]: '1x120' }, labels: JOB },
  },
];
