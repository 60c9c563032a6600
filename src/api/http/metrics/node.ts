/** Metrics of the node itself: its requests, log, links, disk and cluster membership. */
import { MEMORY_GUARD } from '../../../base/memory/guard.js';
import { countMigratingSlots } from '../../../cluster/slot-changes.js';
import type { NodeCounters } from '../../../node/types.js';
import type { MoveProgress } from '../../../services/rebalance/types.js';
import type { Metric, MetricDescription } from './metric.js';

function nodeMetric(
  type: MetricDescription['type'],
  name: string,
  help: string,
  value: (counters: NodeCounters) => number,
): Metric {
  return { name, type, help, read: ({ node }) => value(node.status.counters()) };
}

function migrationMetric(name: string, help: string, value: (progress: MoveProgress) => number): Metric {
  return { name, type: 'gauge', help, read: ({ node }) => value(node.admin.rebalancer.progress) };
}

export const READY_METRIC: Metric = {
  name: 'quoin_ready',
  type: 'gauge',
  help: '1 if the node can answer every request and has all its data, as in /readyz; it has a reason only while the node waits for admission',
  labels: ['reason'],
  read: ({ node }) => (node.status.ready() ? 1 : 0),
};

export const NODE_METRICS: readonly Metric[] = [
  nodeMetric(
    'counter',
    'quoin_commands_total',
    'Commands on keys that this node has received from its clients, including rejected ones',
    ({ commandsProcessed }) => commandsProcessed,
  ),
  nodeMetric(
    'counter',
    'quoin_commands_forwarded_total',
    'Commands forwarded to another node; each retry counts',
    ({ commandsForwarded }) => commandsForwarded,
  ),
  nodeMetric('counter', 'quoin_reads_total', 'The reads among quoin_commands_total', ({ reads }) => reads),
  nodeMetric(
    'counter',
    'quoin_writes_total',
    'The writes among quoin_commands_total',
    ({ writes }) => writes,
  ),
  nodeMetric(
    'counter',
    'quoin_entries_applied_total',
    'Log entries that the current data replicas of this node have applied',
    ({ entriesApplied }) => entriesApplied,
  ),
  nodeMetric(
    'counter',
    'quoin_slots_repaired_total',
    'Slots copied from another replica because their keys were damaged or wrong',
    ({ slotsRepaired }) => slotsRepaired,
  ),
  nodeMetric(
    'counter',
    'quoin_slots_wrong_total',
    'Slots whose keys differed from those of most replicas',
    ({ slotsWrong }) => slotsWrong,
  ),
  nodeMetric(
    'counter',
    'quoin_scrubbed_bytes_total',
    'Bytes of keys and values read in the background to find damage',
    ({ scrubbedBytes }) => scrubbedBytes,
  ),
  nodeMetric(
    'counter',
    'quoin_records_repaired_total',
    'Damaged records that were repaired from other replicas or from the log',
    ({ recordsRepaired }) => recordsRepaired,
  ),
  nodeMetric('counter', 'quoin_elections_total', 'Elections won by this node', ({ elections }) => elections),
  nodeMetric(
    'counter',
    'quoin_discarded_writes_total',
    'Acknowledged writes that this node has discarded, because a new primary lacked them',
    ({ discardedWrites }) => discardedWrites,
  ),
  nodeMetric(
    'counter',
    'quoin_peer_frames_sent_total',
    'Frames sent to peers',
    ({ framesSent }) => framesSent,
  ),
  nodeMetric(
    'counter',
    'quoin_peer_frames_received_total',
    'Frames received from peers',
    ({ framesReceived }) => framesReceived,
  ),
  nodeMetric(
    'counter',
    'quoin_peer_sent_bytes_total',
    'Bytes sent to peers',
    ({ peerBytesSent }) => peerBytesSent,
  ),
  nodeMetric(
    'counter',
    'quoin_peer_received_bytes_total',
    'Bytes received from peers',
    ({ peerBytesReceived }) => peerBytesReceived,
  ),
  nodeMetric(
    'counter',
    'quoin_log_written_bytes_total',
    'Bytes written to the log',
    ({ logWrittenBytes }) => logWrittenBytes,
  ),
  nodeMetric('counter', 'quoin_log_syncs_total', 'Syncs of the log', ({ logSyncs }) => logSyncs),
  nodeMetric(
    'counter',
    'quoin_log_sync_seconds_total',
    'Time spent in syncs of the log',
    ({ logTotalSyncMs }) => logTotalSyncMs / 1000,
  ),
  nodeMetric(
    'counter',
    'quoin_log_repaired_places_total',
    'Damaged parts of the log that were repaired when the node started',
    ({ logRepairedPlaces: logRepairedLocations }) => logRepairedLocations,
  ),
  nodeMetric(
    'gauge',
    'quoin_undecided_slots',
    'Slots whose keys differ between replicas without a majority',
    ({ slotsUndecided }) => slotsUndecided,
  ),
  nodeMetric(
    'gauge',
    'quoin_missing_slots',
    'Slots that this node waits to copy from another replica',
    ({ slotsMissing }) => slotsMissing,
  ),
  nodeMetric(
    'gauge',
    'quoin_log_copies',
    'Directories with a copy of the log; 1 with storage.mirrorDir means that one of them has failed',
    ({ logCopies }) => logCopies,
  ),
  nodeMetric(
    'gauge',
    'quoin_damaged_records',
    'Damaged records and ranges that are not repaired yet',
    ({ damagedParts }) => damagedParts,
  ),
  nodeMetric(
    'gauge',
    'quoin_lost_records',
    'Damaged records and ranges that no replica has',
    ({ lostParts }) => lostParts,
  ),
  nodeMetric('gauge', 'quoin_memory_bytes', 'Memory held by the engines', ({ memoryBytes }) => memoryBytes),
  nodeMetric(
    'gauge',
    'quoin_memory_limit_bytes',
    'The memory budget of the node',
    () => MEMORY_GUARD.budgetBytes,
  ),
  nodeMetric(
    'counter',
    'quoin_memory_rejections_total',
    'Requests rejected and replies dropped for lack of memory',
    () => MEMORY_GUARD.rejectionCount,
  ),
  nodeMetric(
    'counter',
    'quoin_clients_evicted_total',
    'Clients that were disconnected for the memory that they held',
    () => MEMORY_GUARD.holders.evictionCount,
  ),
  nodeMetric(
    'gauge',
    'quoin_data_bytes',
    'Bytes of keys and values that this node stores',
    ({ dataBytes }) => dataBytes,
  ),
  nodeMetric(
    'gauge',
    'quoin_start_time_seconds',
    'When the node started, seconds since 1970',
    ({ startedAtMs }) => startedAtMs / 1000,
  ),
  {
    name: 'quoin_certificate_expiry_time_seconds',
    type: 'gauge',
    help: 'Expiry of the TLS certificate, seconds since 1970; absent without TLS',
    read: ({ security }) => (security === undefined ? [] : security.expiresAtMs / 1000),
  },
  READY_METRIC,
  {
    name: 'quoin_disk_free_bytes',
    type: 'gauge',
    help: 'Free space on the disk of the data directory; NaN if unknown',
    read: ({ node }) => node.status.disk().freeBytes ?? Number.NaN,
  },
  {
    name: 'quoin_disk_full',
    type: 'gauge',
    help: '1 while the disk is full: the node accepts only deletions',
    read: ({ node }) => (node.status.disk().state === 'full' ? 1 : 0),
  },
  {
    name: 'quoin_store_file_bytes',
    type: 'gauge',
    help: 'Size of the data file of LMDB',
    read: ({ node }) => node.status.engines.storeFile?.usage.measureFileBytes() ?? 0,
  },
  {
    name: 'quoin_store_reclaimable_bytes',
    type: 'gauge',
    help: 'Estimate of the disk space that quoin compact would free, as of the last checkpoint',
    read: ({ node }) => node.status.engines.storeFile?.usage.estimateReclaimableBytes() ?? 0,
  },
  {
    name: 'quoin_node_role',
    type: 'gauge',
    help: '1 for each role of the node',
    labels: ['role'],
    read: ({ node }) => node.status.self().roles.map((role) => ({ labels: { role }, value: 1 })),
  },
  {
    name: 'quoin_member_reachable',
    type: 'gauge',
    help: '1 if the member is connected and not considered dead',
    labels: ['member'],
    read: ({ node }) =>
      node.status.membership
        .states()
        .map(({ id, reachable }) => ({ labels: { member: id }, value: reachable ? 1 : 0 })),
  },
  {
    name: 'quoin_peer_connected',
    type: 'gauge',
    help: '1 if the peer is connected',
    labels: ['peer'],
    read: ({ node }) =>
      (node.status.map()?.nodes ?? [])
        .filter(({ id }) => id !== node.id)
        .map(({ id }) => ({ labels: { peer: id }, value: node.status.peerConnected(id) ? 1 : 0 })),
  },
  {
    name: 'quoin_cluster_epoch',
    type: 'gauge',
    help: 'Epoch of the cluster map; 0 before there is one',
    read: ({ node }) => node.status.map()?.epoch ?? 0,
  },
  {
    name: 'quoin_moving_slots',
    type: 'gauge',
    help: 'Slots that are planned to move to another group',
    read: ({ node }) => countMigratingSlots(node.status.map()),
  },
  migrationMetric(
    'quoin_moved_slots',
    'Slots moved to another group since the current moves began',
    ({ movedSlots }) => movedSlots,
  ),
  migrationMetric(
    'quoin_moves_left_seconds',
    'Estimated time until all slots have moved; NaN if unknown',
    ({ movingSlots, secondsLeft }) => secondsLeft ?? (movingSlots === 0 ? 0 : Number.NaN),
  ),
  migrationMetric('quoin_moves_paused', '1 while moves of slots are paused', ({ paused }) =>
    paused ? 1 : 0,
  ),
];
