/** `quoin backup FILE`: makes a backup of a running cluster, or summarizes an existing one. */
import type { Command } from 'commander';
import { QuoinError } from '../../base/errors.js';
import { keysText, momentText, sizeText } from '../backup/amounts.js';
import { type BackupSummary, checkBackup } from '../backup/reading.js';
import { writeBackup } from '../backup/writing.js';
import { type NodeOptions, withCluster, withHttp } from '../connection.js';
import { type CliContext, type CliIo, printLine } from '../io.js';
import { formatTable } from '../table.js';

interface BackupOptions extends NodeOptions {
  readonly bucket?: readonly string[];
  readonly check?: boolean;
  readonly json?: boolean;
}

/** Number of attempts. If the node that makes the backup fails, the next attempt can use another node. */
const TRIES = 3;

export function collect(text: string, before: readonly string[] = []): string[] {
  return [...before, text];
}

function jsonOf(file: string, { head, keys, totalKeys, dataBytes }: BackupSummary): object {
  return {
    file,
    id: head.id,
    cluster: head.cluster,
    at: new Date(head.atMs).toISOString(),
    keys: totalKeys,
    dataBytes,
    buckets: head.buckets.map(({ id, name, replication }) => ({
      name,
      replication,
      keys: keys.get(id) ?? 0,
    })),
  };
}

function tableOf({ head, keys }: BackupSummary): string {
  const rows = head.buckets.map(({ id, name, replication }) => [
    name,
    replication,
    String(keys.get(id) ?? 0),
  ]);
  return formatTable(['bucket', 'replication', 'keys'], rows);
}

async function make(file: string, options: BackupOptions, io: CliIo): Promise<BackupSummary> {
  const { bucket: buckets = [], json: isQuiet = false } = options;
  for (let tries = 1; ; tries++)
    try {
      return await withCluster(options, io, ({ address, login }) =>
        writeBackup({ address, login, buckets, file, isQuiet }, io),
      );
    } catch (error) {
      const mayHelp = error instanceof QuoinError && error.retriable && file !== '-';
      if (!mayHelp || tries === TRIES || error.message.includes('was stopped')) throw error;
      if (!isQuiet) printLine(io.stderr, `${error.message}; beginning again`);
    }
}

export function addBackupCommand(program: Command, { io }: CliContext): void {
  withHttp(program.command('backup'))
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
      const summary =
        options.check === true ? await checkBackup({ file }, io) : await make(file, options, io);
      const output = file === '-' && options.check !== true ? io.stderr : io.stdout;
      if (options.json === true) {
        printLine(output, JSON.stringify(jsonOf(file, summary)));
        return;
      }
      const { head, totalKeys, dataBytes } = summary;
      const holds = `${keysText(totalKeys)}, ${sizeText(dataBytes)}, as of ${momentText(head.atMs)}`;
      if (options.check === true) printLine(output, tableOf(summary));
      printLine(output, options.check === true ? `${file} is whole: ${holds}` : `wrote ${file}: ${holds}`);
    });
}
