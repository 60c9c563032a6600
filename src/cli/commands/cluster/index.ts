/** `quoin cluster status`, and the other commands of `quoin cluster`. */

import type { Command } from 'commander';
import { getNodeState } from '../../../api/status/node-state.js';
import { describeLastLeaderChange } from '../../../api/status/phrases.js';
import type { ClusterStatus, GroupSummary, RingNodeStatus } from '../../../api/status/summary.js';
import { computeVerdict } from '../../../api/status/verdict.js';
import { listNodeWarnings } from '../../../api/status/warnings.js';
import { visibleLine } from '../../../base/visible-text.js';
import { type ConnectionOptions, withCluster, withConnection } from '../../connection.js';
import { type CliContext, printJson, printLine } from '../../io.js';
import { checkShutdownSafety } from '../../shutdown-safety.js';
import { listAdvice } from '../../status/advice.js';
import { fetchClusterStatus } from '../../status/collect.js';
import { formatTable } from '../../table.js';
import { addAddCommand } from './add.js';
import { addAdmitCommand } from './admit.js';
import { addDiscardCopyCommand } from './discard-copy.js';
import { addFailoverCommand } from './failover.js';
import { addMemberCommands } from './members.js';
import { addPlanCommand } from './plan.js';
import { addRaiseLevelCommand } from './raise-level.js';
import { addRebalanceCommand } from './rebalance.js';
import { addReshardCommand } from './reshard.js';
import { addSlotsCommand } from './slots.js';

interface StatusOptions extends ConnectionOptions {
  readonly json?: boolean;
  readonly check?: boolean;
  readonly without?: readonly string[];
}

function formatLag(lag: GroupSummary['lag']): string {
  if (lag === null) return '?';
  const behind = Object.entries(lag).filter(([, entries]) => entries > 0);
  return behind.length === 0 ? '0' : behind.map(([node, entries]) => `${node}:${entries}`).join(' ');
}

/** `n1 n2 l1(log) +n4 -n3`: l1 only keeps the log, n4 is joining, n3 is leaving. */
function formatMembers({ members, loggers = [], joining, departing }: GroupSummary): string {
  const name = (node: string): string => (loggers.includes(node) ? `${node}(log)` : node);
  const staying = [...members, ...loggers].filter((member) => !joining.includes(member));
  return [
    ...staying.map(name),
    ...joining.map((node) => `+${name(node)}`),
    ...departing.map((node) => `-${node}`),
  ].join(' ');
}

/** `n1 (primary: n2)`: n2 leads the log of the group's `primary` buckets. */
function formatLeader({ leader, logs = [] }: GroupSummary): string {
  const others = logs.filter((log) => log.leader !== leader);
  const text = others.map((log) => `${log.replication}: ${log.leader ?? '-'}`).join(', ');
  return text === '' ? (leader ?? '-') : `${leader ?? '-'} (${text})`;
}

function groupTable(groups: readonly GroupSummary[]): string {
  const dash = (value: number | null): string => (value === null ? '-' : String(value));
  const isSharded = groups.some(({ name }) => name !== undefined);
  return formatTable(
    [isSharded ? 'shard' : 'group', 'leader', 'members', 'slots', 'term', 'commit', 'lag'],
    groups.map((group) => [
      group.name ?? (group.id === 0 ? '0 (map)' : String(group.id)),
      formatLeader(group),
      formatMembers(group),
      String(group.slots),
      dash(group.term),
      dash(group.commitIndex),
      formatLag(group.lag),
    ]),
  );
}

/** The nodes of a ring without a master, in the order of the ring. */
function ringTable(ring: readonly RingNodeStatus[]): string {
  const percent = (share: number): string => `${(100 * share).toFixed(1)} %`;
  return formatTable(
    ['ring', 'from slot', 'before it', 'successors', 'fingers', 'links', 'slots', 'requests'],
    ring.map(({ id, slot, predecessor, successors, fingers, links, share, load }) => [
      id,
      String(slot),
      predecessor ?? '-',
      successors.join(' ') || '-',
      fingers.join(' ') || '-',
      String(links ?? '-'),
      percent(share),
      percent(load),
    ]),
  );
}

/** Formats the status as tables. */
function formatStatus(status: ClusterStatus): string {
  const dash = (value: string | number | null): string =>
    value === null || value === '' ? '-' : String(value);
  const nodes = formatTable(
    ['node', 'state', 'epoch', 'leads', 'roles', 'resp', 'http', 'grpc', 'version'],
    status.nodes.map((node) => [
      node.id,
      getNodeState(node, status),
      dash(node.epoch),
      dash(node.leads.join(' ')),
      dash(node.roles.join(' ')),
      node.resp,
      node.http,
      node.grpc,
      dash(node.version ?? null),
    ]),
  );
  const groups = status.ring === undefined ? groupTable(status.groups) : ringTable(status.ring);
  const leaderChange = describeLastLeaderChange(status, Date.now());
  const nodeWarnings = listNodeWarnings(status).map(({ node, text }) => `${node}: ${text}`);
  const warnings = [...nodeWarnings, ...listAdvice(status)].map(visibleLine).join('\n');
  return [
    `cluster ${dash(status.name)}, epoch ${dash(status.epoch)}, level ${dash(status.level ?? null)}`,
    nodes,
    groups,
    leaderChange === undefined ? '' : visibleLine(`last leader change: ${leaderChange}`),
    warnings,
  ]
    .filter((part) => part !== '')
    .join('\n\n');
}

export function addClusterCommand(program: Command, context: CliContext): void {
  const { io } = context;
  const cluster = program
    .command('cluster')
    .description('inspect the cluster and change its membership')
    .addHelpText(
      'after',
      '\nExamples:\n  $ quoin cluster status\n  $ quoin cluster add\n  $ quoin cluster plan --remove n4\n  $ quoin cluster remove n4',
    );

  withConnection(cluster.command('status'))
    .description('show nodes, versions, groups, leaders, epochs, lag and health')
    .option(
      '--check',
      'exit with 1 unless the cluster is healthy, or the nodes of --without can be stopped safely',
    )
    .option(
      '--without <nodes>',
      'report whether these nodes can be stopped safely: ids, separated by commas',
      (text: string, before: readonly string[] = []) => [...new Set([...before, ...text.split(',')])],
    )
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      '\nExamples:\n  $ quoin cluster status\n  $ quoin cluster status --json\n  $ quoin cluster status --check > /dev/null || echo trouble\n  $ quoin cluster status --check --without n2 && systemctl stop quoin@n2',
    )
    .action(async (options: StatusOptions) => {
      const { status, without } = await withCluster(options, io, async (client) => {
        const found = await fetchClusterStatus(client, options.timeout);
        return {
          status: found,
          without: options.without && (await checkShutdownSafety(client, found, options.without)),
        };
      });
      const verdict = computeVerdict(status);
      if (options.json === true) printJson(io, { ...status, verdict, without, advice: listAdvice(status) });
      else printLine(io.stdout, `${formatStatus(status)}\n\n${verdict.text}`);
      if (options.json !== true && without !== undefined) printLine(io.stdout, without.text);
      if (options.check === true && !(without?.isSafe ?? verdict.healthy)) context.exitCode = 1;
    });

  addPlanCommand(cluster, context);
  addAddCommand(cluster, context);
  addMemberCommands(cluster, context);
  addAdmitCommand(cluster, context);
  addDiscardCopyCommand(cluster, context);
  addSlotsCommand(cluster, context);
  addRebalanceCommand(cluster, context);
  addReshardCommand(cluster, context);
  addFailoverCommand(cluster, context);
  addRaiseLevelCommand(cluster, context);
}
