/** `quoin recover DIR`: makes a new cluster of a stopped node's directory, after a majority of the nodes was lost. */
import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { QuoinError } from '../../base/errors.js';
import { KnownMap } from '../../cluster/known-map.js';
import type { ClusterMap } from '../../cluster/map.js';
import { openStores, type StoreOptions } from '../../engine/disk/open-stores.js';
import { EngineHost } from '../../engine/engine-host.js';
import { dataFilePath } from '../../engine/lmdb/data-file.js';
import { findDamage, readNotes } from '../../engine/lmdb/find-damage.js';
import { readKeptNote, rebuildStores } from '../../engine/repair/rebuild-stores.js';
import type { DiskStore } from '../../engine/types.js';
import type { Env } from '../../env/env.js';
import { realEnv } from '../../env/real/index.js';
import { checkPathAccess } from '../../env/real/permissions.js';
import { readOwner, requireReadable } from '../../node/directory/identity.js';
import { checkNoRecovery } from '../../node/directory/new-cluster/marker.js';
import { hasPendingEntries } from '../../node/directory/new-cluster/pending-entries.js';
import { ClusterRecovery } from '../../node/directory/new-cluster/recovery.js';
import type { RecoveredBucket, RecoveryReport } from '../../node/directory/new-cluster/report.js';
import { DAMAGED_STORE_FILE } from '../../recovery/damaged-store.js';
import { findLogGaps, type LogGaps } from '../../recovery/log-repair/uncut-log.js';
import { acceptLosses, hasUnrecordedDoubts, listUnknownLosses } from '../../recovery/lost-notes.js';
import { canPrompt, promptToConfirm } from '../confirmation.js';
import { type CliContext, type CliIo, printJson, printLine, quoteForShell } from '../io.js';
import { parseSkippedCommands } from '../start/skipped-commands.js';
import { formatTable } from '../table.js';

interface RecoverOptions {
  readonly acceptLoss?: boolean;
  readonly yes?: boolean;
  readonly dryRun?: boolean;
  readonly skipCommand?: readonly string[];
  readonly json?: boolean;
}

const HELP = `
Use it when a majority of the nodes is gone for good. Writes that had not reached this node are lost, and the other
members can never join the new cluster. Copy the directory first. An interrupted recovery continues when it is run again.
It also opens a directory that its cluster has given up, in any topology, so that its keys can be read or backed up.

With --accept-loss the node stays in its cluster. Use that when damage has left keys of a bucket's only copy in doubt,
or has destroyed a log entry of primary buckets that no other node has.

Examples:
  $ quoin recover /var/lib/quoin --dry-run
  $ quoin recover /var/lib/quoin
  $ quoin recover /var/lib/quoin --accept-loss
  $ quoin recover .quoin/n1 --yes --json`;

function checkDirectory(directory: string): void {
  checkPathAccess(dataFilePath(`${directory}/store`));
  if (!existsSync(`${directory}/node.json`))
    throw new QuoinError('FOREIGN_DIRECTORY', `${directory} is not the data directory of a node`, {
      remedy: 'Name the directory that has node.json: node.dataDir, or .quoin/n1 in a local cluster.',
    });
  if (!existsSync(dataFilePath(`${directory}/store`)))
    throw new QuoinError('FOREIGN_DIRECTORY', `${directory} has no store`, {
      remedy:
        'If the node has a mirror (storage.mirrorDir), start it once, which restores its data directory. Then stop it, and recover that directory.',
    });
}

function openWithoutWaiting(store: StoreOptions): DiskStore {
  const stores = openStores(store);
  // On a full disk the command fails with that reason, and can be run again.
  stores.stopWaiting?.();
  return stores;
}

function inspect(env: Env, directory: string, options: RecoverOptions): ClusterRecovery {
  const { disk, clock } = env;
  const skippedCommands = parseSkippedCommands(options.skipCommand);
  const store = { disk, clock, directory: `${directory}/store` };
  const isDamaged =
    existsSync(`${directory}/${DAMAGED_STORE_FILE}`) || findDamage(disk, store.directory).length > 0;
  return new ClusterRecovery({
    env,
    directory,
    readNote: (name) => readKeptNote(store, name),
    openDiskStore: () => openWithoutWaiting(store),
    rebuildDiskStore: isDamaged ? () => rebuildStores(store) : undefined,
    skippedCommands,
  });
}

function describeCopy({ slots, incompleteSlots }: RecoveredBucket): string {
  if (incompleteSlots === 0) return 'all slots';
  return incompleteSlots === slots
    ? 'INCOMPLETE: no slot'
    : `INCOMPLETE: ${slots - incompleteSlots} of ${slots} slots`;
}

function printReport(
  io: CliIo,
  { node, formerMembers, wasShard, wasRing, lastEntryAt, buckets, warnings }: RecoveryReport,
): void {
  const lines = [
    formatTable(
      ['bucket', 'replication', `on ${node}`],
      buckets.map((bucket) => [bucket.name, bucket.replication, describeCopy(bucket)]),
    ),
  ];
  if (buckets.some(({ incompleteSlots }) => incompleteSlots > 0))
    lines.push('In an incomplete bucket, the keys of all other slots will be missing or outdated.');
  if (lastEntryAt !== null) lines.push(`The newest log entry is from ${lastEntryAt}.`);
  lines.push(
    `Acknowledged writes that had not reached ${node} will be missing. Writes that got no reply may take effect.`,
    ...warnings,
  );
  if (wasShard)
    lines.push(`${node} leaves its sharded store, and becomes a managed cluster with the keys of its shard.`);
  else if (wasRing)
    lines.push(`${node} leaves its ring, and becomes a managed cluster with the keys that it has.`);
  else if (formerMembers.length > 0)
    lines.push(
      `${formerMembers.join(', ')} can never join the new cluster with the old data, and must stay stopped.`,
    );
  printLine(io.stdout, lines.join('\n'));
}

function describeNextStep(
  directory: string,
  { node, clusterName, wasShard, wasRing }: RecoveryReport,
): string {
  if (!wasShard && !wasRing) return `Start ${node} as before, then add nodes with empty data directories.`;
  const settings = [`node.id=${node}`, `node.dataDir=${directory}`, `cluster.name=${clusterName}`];
  return `Start it with: quoin start --set ${settings.map(quoteForShell).join(' ')}`;
}

async function confirm(io: CliIo, prompt: string, options: RecoverOptions): Promise<boolean> {
  const { yes = false, dryRun = false, json = false } = options;
  if (!dryRun && !yes && !canPrompt(io, json))
    throw new QuoinError(
      'USAGE',
      'nothing was changed: without a terminal, and with --json, confirm with --yes',
    );
  return !dryRun && (yes || (await promptToConfirm(prompt)));
}

function describeLoss(buckets: readonly string[]): string {
  if (buckets.length === 0)
    return 'This node has no sole copy with keys in doubt. A bucket with other replicas is repaired from these.';
  return `These buckets have keys in doubt: ${buckets.join(', ')}.
Keys without a readable record will be absent. The others get their stored values, which may be outdated.`;
}

function printAcceptance(io: CliIo, { json }: RecoverOptions, accepted: boolean, details: object): void {
  if (json === true) printJson(io, { accepted, ...details });
  else
    printLine(
      io.stdout,
      accepted ? 'The loss is accepted. Start the node as before.' : 'nothing was changed',
    );
}

async function acceptLogCut(
  io: CliIo,
  directory: string,
  map: ClusterMap,
  { groups, uncutLog }: LogGaps,
  options: RecoverOptions,
): Promise<void> {
  const buckets = map.buckets.filter(({ replication }) => replication === 'primary').map(({ name }) => name);
  if (options.json !== true)
    printLine(
      io.stdout,
      `The log of these buckets is damaged: ${buckets.join(', ')} (group ${groups.join(', ')}).
The next start will cut it before the first entry that no running node has. All later writes in that group will be lost.
The uncut log will be kept in ${uncutLog.path}.`,
    );
  const isAccepted = await confirm(io, 'Accept the loss?', options);
  if (isAccepted) uncutLog.acceptLoss();
  printAcceptance(io, options, isAccepted, { directory, buckets, groups, uncutLog: uncutLog.path });
}

async function acceptLoss(io: CliIo, env: Env, directory: string, options: RecoverOptions): Promise<void> {
  const { disk, clock } = env;
  const store = { disk, clock, directory: `${directory}/store` };
  checkNoRecovery(disk, directory);
  const notes = readNotes(disk, store.directory);
  const map = new KnownMap(disk, directory).stored()?.newest;
  const owner = readOwner(disk, directory) ?? '';
  const self = map?.nodes.find(({ id }) => id === owner);
  // The log comes first, because the steps below need a node that can start.
  const gaps = map && self && findLogGaps({ disk, directory }, map, self, notes.note);
  if (map !== undefined && gaps !== undefined) return acceptLogCut(io, directory, map, gaps, options);
  if (existsSync(`${directory}/${DAMAGED_STORE_FILE}`) || !notes.isIntact || hasUnrecordedDoubts(notes))
    throw new QuoinError('CHECKPOINT_DAMAGED', 'nothing was changed: the store has not been rebuilt yet', {
      remedy: 'Start the node, which finds out what is lost. Then stop it, and run this command again.',
    });
  const lost = map === undefined ? [] : listUnknownLosses(notes, map, owner);
  const buckets = lost.map(({ name }) => name);
  // Without the doubts, a replay would apply the writes that they have rejected. Eventual buckets log no rejected write.
  const changesReplay = options.dryRun !== true && lost.some(({ quorum }) => quorum === undefined);
  if (changesReplay && map !== undefined && hasPendingEntries(disk, directory, map, notes.note))
    throw new QuoinError(
      'NOT_SUPPORTED',
      'nothing was changed: the log has entries after the last checkpoint',
      {
        remedy: 'Start the node, stop it cleanly while no client writes, and run this command again.',
      },
    );
  if (options.json !== true) printLine(io.stdout, describeLoss(buckets));
  const isAccepted = lost.length > 0 && (await confirm(io, 'Accept the loss?', options));
  if (isAccepted) {
    const engines = new EngineHost({ openDiskStore: () => openWithoutWaiting(store), clock });
    try {
      await engines.recover();
      await acceptLosses(engines, lost);
    } finally {
      await engines.close();
    }
  }
  printAcceptance(io, options, isAccepted, { directory, buckets });
}

async function recover(io: CliIo, env: Env, directory: string, options: RecoverOptions): Promise<void> {
  const { json = false } = options;
  const recovery = inspect(env, directory, options);
  const { report } = recovery;
  if (!json) printReport(io, report);
  const isConfirmed = await confirm(io, `Make ${report.node} the only member of a new cluster?`, options);
  const clusterId = isConfirmed ? await recovery.run() : null;
  if (json) printJson(io, { recovered: isConfirmed, directory, clusterId, ...report });
  else if (isConfirmed)
    printLine(io.stdout, `${directory} is a new cluster of one node. ${describeNextStep(directory, report)}`);
  else printLine(io.stdout, 'nothing was changed');
}

export function addRecoverCommand(program: Command, { io }: CliContext): void {
  program
    .command('recover')
    .description("make a new cluster of a stopped node's data; for when a majority is gone for good")
    .argument('<dir>', 'data directory of the surviving node (node.dataDir)')
    .option('--yes', 'skip the confirmation; required without a terminal, and with --json')
    .option('--dry-run', 'only print what the directory holds and what may be missing')
    .option(
      '--skip-command <position...>',
      'do not apply a logged command that fails; the error names its position',
    )
    .option('--accept-loss', 'make no new cluster; give up the keys or log entries that damage has destroyed')
    .option('--json', 'print a JSON object')
    .addHelpText('after', HELP)
    .action(async (directory: string, options: RecoverOptions) => {
      const env = realEnv();
      checkDirectory(directory);
      requireReadable(env.disk, directory);
      const lock = env.disk.lock(directory, 'tool');
      // The timers of the stores do not keep the process alive.
      const keepAlive = setInterval(() => {}, 60_000);
      try {
        await (options.acceptLoss === true ? acceptLoss : recover)(io, env, directory, options);
      } finally {
        clearInterval(keepAlive);
        lock.release();
      }
    });
}
