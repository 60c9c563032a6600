/** `quoin compact`: returns the space of deleted keys to the file system. */
import { type Command, Option } from 'commander';
import { formatBytes } from '../../api/status/figures.js';
import { asList, asObject } from '../../base/encoding/json-values.js';
import { QuoinError } from '../../base/errors.js';
import type { CompactionResult } from '../../recovery/disk-space/compactor.js';
import type { ClusterClient } from '../clients/cluster-client.js';
import { compactNode } from '../compact/serving-node.js';
import { type NodeOptions, withCluster, withConnection } from '../connection.js';
import { formatFailure } from '../failure.js';
import { type CliContext, printJson, printLine } from '../io.js';

interface CompactOptions extends NodeOptions {
  readonly dir?: string;
  readonly json?: boolean;
}

const HELP = `
A node serves meanwhile, and needs free disk space for a copy of the data that it still has. If a node fails, the command
goes on with the next one and exits 1. The metric quoin_store_reclaimable_bytes estimates the gain.

Examples:
  $ quoin compact
  $ quoin compact n2
  $ quoin compact --dir /var/lib/quoin`;

function describeSizes(
  name: string,
  { beforeBytes, afterBytes, hasPendingDeletions }: CompactionResult,
): string {
  const more = hasPendingDeletions
    ? '; deleted collections are still being removed, so compact again after the node has served for a while to free more'
    : '';
  return `${name}: compacted from ${formatBytes(beforeBytes)} to ${formatBytes(afterBytes)}${more}`;
}

async function compactCluster(
  context: CliContext,
  cluster: ClusterClient,
  only: string | undefined,
  { json = false, timeout }: CompactOptions,
): Promise<void> {
  const { io } = context;
  const all = asList(cluster.map.nodes).map(asObject);
  const chosen = all.filter(({ id }) => only === undefined || id === only);
  if (all.length === 0) throw new QuoinError('STARTING', 'the cluster has not formed yet');
  if (chosen.length === 0)
    throw new QuoinError('USAGE', `the cluster has no node ${only}`, {
      remedy: `Name one of ${all.map(({ id }) => String(id)).join(', ')}, or a directory with --dir.`,
    });
  const nodes: object[] = [];
  for (const entry of chosen) {
    const node = String(entry.id);
    try {
      const sizes = await compactNode(cluster, entry, timeout);
      nodes.push({ node, state: 'done', ...sizes });
      if (!json) printLine(io.stdout, describeSizes(node, sizes));
    } catch (error) {
      if (!(error instanceof QuoinError)) throw error;
      const { code, message, remedy } = error;
      context.exitCode = 1;
      nodes.push({ node, state: 'failed', code, detail: message, remedy });
      if (!json) printLine(io.stderr, formatFailure(new QuoinError(code, `${node}: ${message}`, { remedy })));
    }
  }
  if (json) printJson(io, { nodes });
}

export function addCompactCommand(program: Command, context: CliContext): void {
  const { io } = context;
  withConnection(program.command('compact'))
    .description('shrink the data files after deletions, one node at a time')
    .argument('[node]', 'id of the node (default: all nodes)')
    .addOption(
      new Option('--dir <dir>', 'data directory of a stopped node (node.dataDir)').conflicts(['url', 'http']),
    )
    .option('--json', 'print a JSON object')
    .addHelpText('after', HELP)
    .action(async (node: string | undefined, options: CompactOptions) => {
      const { dir: directory } = options;
      if (directory === undefined) {
        await withCluster(options, io, (cluster) => compactCluster(context, cluster, node, options));
        return;
      }
      if (node !== undefined) throw new QuoinError('USAGE', 'give either a node or --dir');
      const { compactDirectory } = await import('../compact/stopped-node.js');
      const sizes = await compactDirectory(directory);
      if (options.json === true) printJson(io, { directory, ...sizes });
      else printLine(io.stdout, describeSizes(directory, sizes));
    });
}
