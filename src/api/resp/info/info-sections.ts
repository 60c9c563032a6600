/**
 * The sections of INFO: figures of this node under Redis's names, which clients and monitoring expect, and as `quoin_*` where
 * Redis has no name.
 */

import { arch, platform, release } from 'node:os';
import { findRight } from '../../../access/commands.js';
import type { Rights } from '../../../access/rights.js';
import { MEMORY_GUARD } from '../../../base/memory/guard.js';
import { splitAddress } from '../../../base/network/address.js';
import { ONE_KEY } from '../../../commands/shapes.js';
import { preparedScripts } from '../../../store/scripts/scripts.js';
import { COMPATIBLE_VERSION } from '../compatibility.js';
import type { ServerState } from '../server-state.js';
import { clusterNodeId, forwardsWrites } from './cluster-view.js';

const INFO_RIGHT = findRight('info')!;

type Row = readonly [string, string | number];

/** The parts of INFO that depend on its caller. */
interface InfoView {
  /** The rights are undefined when a script calls INFO. */
  readonly rights: Rights | undefined;
  /** Whether the node presents itself as part of a Redis Cluster. */
  readonly isCluster: boolean;
}

export interface InfoSection {
  readonly title: string;
  readonly rows: readonly Row[];
}

function formatBytes(bytes: number): string {
  if (bytes < 1024) return `${bytes}B`;
  const units = ['K', 'M', 'G', 'T'];
  let value = bytes / 1024;
  let unit = 0;
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${value.toFixed(2)}${units[unit]}`;
}

function aboutServer(server: ServerState, { isCluster }: InfoView): InfoSection {
  const { node } = server;
  const uptimeSeconds = Math.floor((performance.now() - server.startedAtMs) / 1000);
  const self = node.status.self();
  return {
    title: 'Server',
    rows: [
      ['redis_version', COMPATIBLE_VERSION],
      ['redis_mode', isCluster ? 'cluster' : 'standalone'],
      ['quoin_version', node.version],
      ['quoin_node_id', node.id],
      ['quoin_http_address', self.http],
      ['quoin_grpc_address', self.grpc],
      ['quoin_phase', node.status.state().phase],
      ['os', `${platform()} ${release()} ${arch()}`],
      ['arch_bits', 64],
      ['node_version', process.versions.node],
      ['process_id', process.pid],
      ['run_id', clusterNodeId(`${node.id}/${self.incarnation}`)],
      ['tcp_port', splitAddress(server.address).port],
      ['server_time_usec', Date.now() * 1000],
      ['uptime_in_seconds', uptimeSeconds],
      ['uptime_in_days', Math.floor(uptimeSeconds / 86_400)],
      ['executable', process.execPath],
      ['config_file', ''],
    ],
  };
}

function clients(server: ServerState): InfoSection {
  const all = [...server.sessions.values()];
  return {
    title: 'Clients',
    rows: [
      ['connected_clients', all.length],
      ['maxclients', server.limits.maxConnections],
      ['client_recent_max_output_buffer', Math.max(0, ...all.map((one) => one.link.unsentBytes))],
      ['blocked_clients', server.pause.postponed.size + all.filter((one) => one.wait?.isBlocked).length],
      ['clients_in_transactions', all.filter((one) => one.transaction !== undefined).length],
      ['tracking_clients', server.tracking.clientCount],
      ['clients_watching', all.filter((one) => one.watched.size > 0).length],
    ],
  };
}

function memory(server: ServerState): InfoSection {
  const { rss, heapUsed, heapTotal, arrayBuffers } = process.memoryUsage();
  const peak = process.resourceUsage().maxRSS * 1024;
  const { memoryBytes, dataBytes } = server.node.status.counters();
  return {
    title: 'Memory',
    rows: [
      ['used_memory', rss],
      ['used_memory_human', formatBytes(rss)],
      ['used_memory_rss', rss],
      ['used_memory_rss_human', formatBytes(rss)],
      ['used_memory_peak', peak],
      ['used_memory_peak_human', formatBytes(peak)],
      ['used_memory_dataset', dataBytes],
      ['quoin_memory_limit', MEMORY_GUARD.budgetBytes],
      ['quoin_memory_rejections', MEMORY_GUARD.rejectionCount],
      ['quoin_engine_bytes', memoryBytes],
      ['quoin_heap_used', heapUsed],
      ['quoin_heap_total', heapTotal],
      ['quoin_array_buffers', arrayBuffers],
      ['number_of_cached_scripts', preparedScripts()],
      ['maxmemory', 0],
      ['maxmemory_human', '0B'],
      ['maxmemory_policy', 'noeviction'],
    ],
  };
}

function persistence(server: ServerState): InfoSection {
  const { node } = server;
  const { checkpoints, logBytes, logSyncs, logSyncMs } = node.status.counters();
  return {
    title: 'Persistence',
    rows: [
      ['loading', node.status.state().phase === 'starting' ? 1 : 0],
      ['async_loading', 0],
      ['aof_enabled', 1],
      ['aof_current_size', logBytes],
      ['aof_last_write_status', node.status.state().phase === 'failed' ? 'err' : 'ok'],
      ['rdb_bgsave_in_progress', 0],
      ['rdb_last_bgsave_status', 'ok'],
      ['quoin_checkpoints', checkpoints],
      ['quoin_log_syncs', logSyncs],
      ['quoin_log_sync_ms', logSyncMs],
    ],
  };
}

function stats(server: ServerState): InfoSection {
  const counters = server.node.status.counters();
  const { expiredKeys, evictedKeys } = server.countRemovals(counters);
  const { subscriptions } = server.node.data.channels;
  return {
    title: 'Stats',
    rows: [
      ['total_connections_received', server.connectionsReceived],
      ['total_commands_processed', server.commandsProcessed],
      ['instantaneous_ops_per_sec', server.rate.perSecond(server.commandsProcessed)],
      ['total_net_input_bytes', server.bytesRead],
      ['total_net_output_bytes', server.bytesWritten],
      ['rejected_connections', server.connectionsRejected],
      ['expired_keys', expiredKeys],
      ['evicted_keys', evictedKeys],
      ['keyspace_hits', server.replies.hits],
      ['keyspace_misses', server.replies.misses],
      ['total_error_replies', server.replies.errorCount],
      ['pubsub_channels', subscriptions.countTopics('channel')],
      ['pubsub_patterns', subscriptions.countTopics('pattern')],
      ['pubsubshard_channels', subscriptions.countTopics('shard')],
      ['tracking_total_keys', server.tracking.keyCount],
      ['evicted_clients', MEMORY_GUARD.holders.evictionCount],
      ['client_output_buffer_limit_disconnections', server.slowSubscribers],
      ['quoin_commands', counters.commandsProcessed],
      ['quoin_commands_forwarded', counters.commandsForwarded],
      ['quoin_reads', counters.reads],
      ['quoin_writes', counters.writes],
      ['quoin_entries_applied', counters.entriesApplied],
      ['quoin_elections', counters.elections],
      ['quoin_frames_sent', counters.framesSent],
      ['quoin_frames_received', counters.framesReceived],
      ['quoin_peer_bytes_sent', counters.peerBytesSent],
      ['quoin_peer_bytes_received', counters.peerBytesReceived],
    ],
  };
}

function replication(server: ServerState): InfoSection {
  const { node } = server;
  const nodes = new Map((node.status.map()?.nodes ?? []).map((one) => [one.id, one]));
  const groups = node.status.groupStatus().filter((group) => group.local !== undefined);
  const led = groups.filter((group) => group.leader === node.id);
  const followed = groups.find((group) => group.leader !== undefined && group.leader !== node.id);
  const leader = followed?.leader === undefined ? undefined : nodes.get(followed.leader);
  const rows: Row[] = [];
  if (led.length === 0 && leader !== undefined && !forwardsWrites(node, server.settings)) {
    const { host, port } = splitAddress(leader.resp);
    rows.push(
      ['role', 'slave'],
      ['master_host', host],
      ['master_port', port],
      ['master_link_status', node.status.peerConnected(leader.id) ? 'up' : 'down'],
      ['slave_repl_offset', followed?.local?.appliedIndex ?? 0],
      ['slave_read_only', 1],
    );
  } else {
    const followers = new Set(led.flatMap((group) => group.members.filter((id) => id !== node.id)));
    rows.push(
      ['role', 'master'],
      ['connected_slaves', [...followers].filter((id) => node.status.peerConnected(id)).length],
    );
    let index = 0;
    for (const id of followers) {
      const one = nodes.get(id);
      if (one === undefined) continue;
      const offset = led.reduce((sum, group) => sum + (group.local?.matchIndexes[id] ?? 0), 0);
      const state = node.status.peerConnected(id) ? 'online' : 'wait';
      const { host, port } = splitAddress(one.resp);
      rows.push([`slave${index++}`, `ip=${host},port=${port},state=${state},offset=${offset},lag=0`]);
    }
  }
  rows.push(['master_repl_offset', led.reduce((sum, group) => sum + (group.local?.commitIndex ?? 0), 0)]);
  for (const group of groups) {
    const { local } = group;
    if (local === undefined) continue;
    rows.push([
      `quoin_group${group.group}`,
      `role=${local.role},leader=${group.leader ?? ''},term=${local.term},commit=${local.commitIndex},applied=${local.appliedIndex},last=${local.lastIndex},durable=${local.durableIndex},pending=${local.pendingRequests}`,
    ]);
  }
  return { title: 'Replication', rows };
}

function cpu(): InfoSection {
  const { user, system } = process.cpuUsage();
  return {
    title: 'CPU',
    rows: [
      ['used_cpu_sys', (system / 1e6).toFixed(6)],
      ['used_cpu_user', (user / 1e6).toFixed(6)],
    ],
  };
}

function commandstats(server: ServerState): InfoSection {
  const rows: Row[] = [];
  for (const entry of server.table.entries) {
    if (entry.calls + entry.rejectedCalls === 0) continue;
    const micros = Math.round(entry.totalMs * 1000);
    const each = (micros / Math.max(1, entry.calls)).toFixed(2);
    rows.push([
      `cmdstat_${entry.name}`,
      `calls=${entry.calls},usec=${micros},usec_per_call=${each},rejected_calls=${entry.rejectedCalls},failed_calls=${entry.failedCalls}`,
    ]);
  }
  return { title: 'Commandstats', rows };
}

function errorstats({ replies }: ServerState): InfoSection {
  const codes = [...replies.errors.keys()].sort();
  return {
    title: 'Errorstats',
    rows: codes.map((code) => [`errorstat_${code}`, `count=${replies.errors.get(code)}`]),
  };
}

function cluster(server: ServerState, { isCluster }: InfoView): InfoSection {
  const map = server.node.status.map();
  return {
    title: 'Cluster',
    rows: [
      ['cluster_enabled', isCluster ? 1 : 0],
      ['quoin_cluster_name', map?.clusterName ?? ''],
      ['quoin_cluster_id', map?.clusterId ?? ''],
      ['quoin_epoch', map?.epoch ?? 0],
    ],
  };
}

/** Lists buckets by the id that SELECT accepts. Keys are counted for the buckets that the user may use, and not for scripts. */
function keyspace(server: ServerState, { rights }: InfoView): InfoSection {
  const buckets = server.node.status.map()?.buckets ?? [];
  const rows: Row[] = [];
  for (const { id, name } of buckets) {
    const { keys = 0, expires = 0, averageTtlMs = 0 } = server.keyCounter.find(id) ?? {};
    const request = { right: INFO_RIGHT, bucket: name, shape: ONE_KEY, args: [] };
    if (keys > 0 && rights !== undefined && rights.denial(request) === undefined)
      rows.push([`db${id}`, `keys=${keys},expires=${expires},avg_ttl=${averageTtlMs}`]);
  }
  for (const { id, name, replication, engine, ttlMs, retention } of buckets) {
    const bounds =
      retention === undefined
        ? ''
        : `,max_idle=${retention.maxIdleMs},max_memory=${retention.maxMemoryBytes},eviction=${retention.eviction}`;
    rows.push([
      `quoin_bucket${id}`,
      `name=${name},replication=${replication},engine=${engine},ttl=${ttlMs}${bounds}`,
    ]);
  }
  return { title: 'Keyspace', rows };
}

type SectionWriter = (server: ServerState, view: InfoView) => InfoSection;

/** In the order in which INFO prints them. */
export const INFO_SECTIONS: ReadonlyMap<string, SectionWriter> = new Map<string, SectionWriter>([
  ['server', aboutServer],
  ['clients', clients],
  ['memory', memory],
  ['persistence', persistence],
  ['stats', stats],
  ['replication', replication],
  ['cpu', cpu],
  ['commandstats', commandstats],
  ['errorstats', errorstats],
  ['cluster', cluster],
  ['keyspace', keyspace],
]);

export const DEFAULT_SECTIONS: readonly string[] = [...INFO_SECTIONS.keys()].filter(
  (name) => name !== 'commandstats',
);
