/** `quoin backup FILE`: makes a backup of a running cluster, or summarizes an existing one. */

import type { Command } from 'commander';
import { formatBytes } from '../../api/status/figures.js';
import { QuoinError } from '../../base/errors.js';
import { checkNoRecordsLacking, ReplacedBackup } from '../../embed/backup-file.js';
import { OutputFile } from '../backup/output-file.js';
import { formatKeyCount, formatUtcTime } from '../backup/progress.js';
import {
  type BackupSummary,
  checkBackup,
  describeUnverified,
  listUnverifiedInUse,
} from '../backup/reading.js';
import { writeBackup } from '../backup/writing.js';
import { type NodeOptions, withCluster, withConnection } from '../connection.js';
import { type CliContext, type CliIo, printLine } from '../io.js';
import { formatTable } from '../table.js';

interface BackupOptions extends NodeOptions {
  readonly bucket?: readonly string[];
  readonly check?: boolean;
  readonly json?: boolean;
}

/** Number of attempts. If the node that makes the backup fails, the next attempt can use another node. */
const MAX_ATTEMPTS = 3;

export function collect(text: string, before: readonly string[] = []): string[] {
  return [...before, text];
}

function toSummaryJson(
  file: string,
  { metadata, keys, totalKeys, dataBytes, unverified }: BackupSummary,
): object {
  return {
    file,
    id: metadata.id,
    cluster: metadata.cluster,
    at: new Date(metadata.atMs).toISOString(),
    keys: totalKeys,
    dataBytes,
    buckets: metadata.buckets.map(({ id, name, replication }) => ({
      name,
      replication,
      keys: keys.get(id) ?? 0,
    })),
    unverified,
  };
}

function formatSummaryTable({ metadata, keys }: BackupSummary): string {
  const rows = metadata.buckets.map(({ id, name, replication }) => [
    name,
    replication,
    String(keys.get(id) ?? 0),
  ]);
  return formatTable(['bucket', 'replication', 'keys'], rows);
}

async function runBackup(file: OutputFile, options: BackupOptions, io: CliIo): Promise<BackupSummary> {
  const { bucket: buckets = [], json: isQuiet = false } = options;
  const stopped = new QuoinError('BACKUP_FAILED', 'the backup was stopped; there is no file');
  for (let attempt = 1; ; attempt++)
    try {
      return await file.create(stopped, async (sink) => {
        const replaced = file.kind === 'file' ? new ReplacedBackup(file.path) : undefined;
        const summary = await withCluster(options, io, ({ address, login }) =>
          writeBackup({ address, login, buckets }, sink, io, isQuiet, (chunk) => replaced?.observe(chunk)),
        );
        const warning = await replaced?.prepareReplacement(sink.signal!);
        if (warning !== undefined) printLine(io.stderr, `warning: ${warning}`);
        return summary;
      });
    } catch (error) {
      const canRetry = error instanceof QuoinError && error.retriable && file.kind === 'file';
      if (!canRetry || attempt === MAX_ATTEMPTS || error === stopped) throw error;
      if (!isQuiet) printLine(io.stderr, `${error.message}; beginning again`);
    }
}

export function addBackupCommand(program: Command, { io }: CliContext): void {
  withConnection(program.command('backup'))
    .description('write a backup of a running cluster to a file, or check one')
    .argument('<file>', 'output file; - is standard output')
    .option('--bucket <name>', 'only this bucket; can be given several times', collect)
    .option('--check', 'verify the file and list its contents instead')
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      '\nLinearizable buckets are copied as of one moment, eventual ones with every write that was acknowledged before the start.\nClients can keep reading and writing during the backup.\n\nExamples:\n  $ quoin backup monday.quoin\n  $ quoin backup - --bucket default | ssh archive "cat > monday.quoin"\n  $ quoin backup --check monday.quoin',
    )
    .action(async (file: string, options: BackupOptions) => {
      const target = options.check === true ? undefined : new OutputFile(file, io);
      const summary = await (target ? runBackup(target, options, io) : checkBackup({ file }, io));
      const output = target?.summaryOutput ?? io.stdout;
      const unverified = listUnverifiedInUse(summary);
      for (const bucket of unverified) printLine(io.stderr, `warning: ${describeUnverified(bucket)}`);
      if (target !== undefined) checkNoRecordsLacking(file === '-' ? 'the backup' : file, unverified);
      if (options.json === true) {
        printLine(output, JSON.stringify(toSummaryJson(file, summary)));
        return;
      }
      const { metadata, totalKeys, dataBytes } = summary;
      const caveat =
        unverified.length === 0 ? '' : `; not verified: ${unverified.map(({ name }) => name).join(', ')}`;
      const holds = `${formatKeyCount(totalKeys)}, ${formatBytes(dataBytes)}, as of ${formatUtcTime(metadata.atMs)}${caveat}`;
      if (options.check === true) printLine(output, formatSummaryTable(summary));
      printLine(output, options.check === true ? `${file} is whole: ${holds}` : `wrote ${file}: ${holds}`);
    });
}
