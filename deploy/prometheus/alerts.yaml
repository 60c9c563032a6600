# Alerts for Prometheus. Made by scripts/monitoring-files.ts
groups:
  - name: quoin
    rules:
      - alert: QuoinMostNodesDown
        expr: avg by (job) (up{job="quoin"}) <= 0.5
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Half of the nodes or more cannot be reached
          runbook: docs/operate/monitoring.md#quoinmostnodesdown
      - alert: QuoinNoNodeReady
        expr: max by (job) (quoin_ready{job="quoin"}) == 0 or absent(quoin_ready{job="quoin"})
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: No node is ready, or Prometheus scrapes none
          runbook: docs/operate/monitoring.md#quoinnonodeready
      - alert: QuoinRequestsFail
        expr: sum by (job) (rate(quoin_client_errors_total{cause="cluster"}[5m])) / sum by (job) (rate(quoin_client_request_duration_seconds_count[5m])) > 0.01
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: More than 1 % of the requests fail because of the cluster
          runbook: docs/operate/monitoring.md#quoinrequestsfail
      - alert: QuoinDataLost
        expr: quoin_lost_records > 0
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.node }} has damaged records that no replica has any more"
          runbook: docs/operate/monitoring.md#quoindatalost
      - alert: QuoinWritesDiscarded
        expr: quoin_discarded_writes_total > 0 unless quoin_discarded_writes_total == quoin_discarded_writes_total offset 1h
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.node }} has discarded acknowledged writes after a failover"
          runbook: docs/operate/monitoring.md#quoinwritesdiscarded
      - alert: QuoinDiskFull
        expr: quoin_disk_full == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.node }} is full: it accepts only deletions"
          runbook: docs/operate/monitoring.md#quoindiskfull
      - alert: QuoinNodeDown
        expr: up{job="quoin"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot be reached"
          runbook: docs/operate/monitoring.md#quoinnodedown
      - alert: QuoinNodeNotReady
        expr: max without (reason) (quoin_ready) == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} runs and is not ready"
          runbook: docs/operate/monitoring.md#quoinnodenotready
      - alert: QuoinNodeAwaitsAdmission
        expr: quoin_ready{reason!=""} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} waits to be let into its cluster: {{ $labels.reason }}"
          runbook: docs/operate/monitoring.md#quoinnodeawaitsadmission
      - alert: QuoinRequestsSlow
        expr: histogram_quantile(0.99, sum by (job, kind, le) (rate(quoin_client_request_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: One {{ $labels.kind }} of a hundred takes more than half a second
          runbook: docs/operate/monitoring.md#quoinrequestsslow
      - alert: QuoinDiskFillsUp
        expr: quoin_disk_free_bytes < 2 * 1024^3 or predict_linear(quoin_disk_free_bytes[6h], 2 * 86400) < 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.node }} is nearly full, or will be within two days
          runbook: docs/operate/monitoring.md#quoindiskfillsup
      - alert: QuoinDiskSlow
        expr: rate(quoin_log_sync_seconds_total[5m]) / rate(quoin_log_syncs_total[5m]) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.node }} takes more than 100 ms for each sync of the log
          runbook: docs/operate/monitoring.md#quoindiskslow
      - alert: QuoinDiskDamagesData
        expr: increase(quoin_records_repaired_total[1d]) > 0 or increase(quoin_slots_repaired_total[1d]) > 0
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} has repaired damaged data: its disk may be failing"
          runbook: docs/operate/monitoring.md#quoindiskdamagesdata
      - alert: QuoinReplicasDiffer
        expr: quoin_undecided_slots > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: Replicas differ without a majority, which {{ $labels.node }} cannot repair by itself
          runbook: docs/operate/monitoring.md#quoinreplicasdiffer
      - alert: QuoinLogMirrorFailed
        expr: quoin_log_copies < max_over_time(quoin_log_copies[1d])
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} writes its log to one directory only"
          runbook: docs/operate/monitoring.md#quoinlogmirrorfailed
      - alert: QuoinConnectionsRefused
        expr: increase(quoin_client_connections_refused_total[5m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} refuses clients, which have too many connections ({{ $labels.server }})"
          runbook: docs/operate/monitoring.md#quoinconnectionsrefused
      - alert: QuoinMemoryShort
        expr: increase(quoin_memory_rejections_total[10m]) > 0 or increase(quoin_clients_evicted_total[10m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} rejects requests or disconnects clients for lack of memory"
          runbook: docs/operate/monitoring.md#quoinmemoryshort
      - alert: QuoinProcessorBusy
        expr: rate(process_cpu_seconds_total{job="quoin"}[10m]) > 0.9
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} uses a whole processor core"
          runbook: docs/operate/monitoring.md#quoinprocessorbusy
      - alert: QuoinCertificateExpires
        expr: quoin_certificate_expiry_time_seconds - time() < 14 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The certificate of {{ $labels.node }} expires within two weeks
          runbook: docs/operate/monitoring.md#quoincertificateexpires
      - alert: QuoinDeadJobs
        expr: max by (job, bucket, queue) (quoin_queue_jobs{state="dead"} unless on (job, node) quoin_ready == 0) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Queue {{ $labels.queue }} in bucket {{ $labels.bucket }} has dead jobs
          runbook: docs/operate/monitoring.md#quoindeadjobs
      - alert: QuoinQueueStalled
        expr: max by (job, bucket, queue) (quoin_queue_oldest_ready_seconds unless on (job, node) quoin_ready == 0) > 600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A job of queue {{ $labels.queue }} in bucket {{ $labels.bucket }} has waited for a worker for 15 minutes
          runbook: docs/operate/monitoring.md#quoinqueuestalled
      - alert: QuoinRefusedJobs
        expr: max by (job, bucket, queue) (quoin_queue_oldest_refused_seconds unless on (job, node) quoin_ready == 0) > 600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: No worker has accepted a job of queue {{ $labels.queue }} in bucket {{ $labels.bucket }} for 15 minutes
          runbook: docs/operate/monitoring.md#quoinrefusedjobs
      - alert: QuoinQueuesUnwatched
        expr: max by (job) (quoin_queue_metrics_truncated unless on (job, node) quoin_ready == 0) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The number of queues exceeds a limit, so some with jobs may have no metrics and no alerts
          runbook: docs/operate/monitoring.md#quoinqueuesunwatched
