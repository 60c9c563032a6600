/** `quoin export TARGET`: copies the keys of a running cluster to an RDB file, or to Redis or Valkey. */

import type { Command } from 'commander';
import { QuoinError } from '../../base/errors.js';
import { withoutLogin } from '../../client/discovery/url-credentials.js';
import { OutputFile } from '../backup/output-file.js';
import { formatKeyCount } from '../backup/progress.js';
import { type NodeOptions, withConnection } from '../connection.js';
import { chooseBuckets, type ExportedBucket, type ExportJob, exportToFile } from '../export/export.js';
import { exportToServer } from '../export/to-server.js';
import { type CliContext, type CliIo, printJson, printLine } from '../io.js';
import { withConnections } from '../redis/connection.js';
import { createWarner } from '../redis/report.js';
import {
  findQuoin,
  parseRedisUrl,
  type RedisOptions,
  RedisServer,
  type RedisUrl,
  withRedis,
} from '../redis/servers.js';
import { collect } from './backup.js';

interface ExportOptions extends NodeOptions, RedisOptions {
  readonly bucket?: readonly string[];
  readonly replace?: boolean;
  readonly overwrite?: boolean;
  readonly fieldTtls: boolean;
  readonly streamCounters: boolean;
  readonly json?: boolean;
}

const HELP = `
Each bucket goes into the database with the same number. The password of Redis is in its URL or in QUOIN_REDIS_PASSWORD.
Keys are read one after the other, so stop the writers first if the copy must be exact.
An export to a server stops before it writes if the server has one of the keys with other content.

Examples:
  $ quoin export dump.rdb
  $ quoin export redis://other-host:6379 --replace
  $ quoin export sessions.rdb --bucket sessions=0`;

function withJob<Result>(
  options: ExportOptions,
  io: CliIo,
  use: (job: ExportJob) => Promise<Result>,
): Promise<Result> {
  return withConnections(options.timeout, async (connections) =>
    use({
      io,
      quoin: await findQuoin(options, io, connections),
      connections,
      isQuiet: options.json === true,
      keepsFieldTtls: options.fieldTtls,
      keepsStreamCounters: options.streamCounters,
      warn: createWarner(io),
    }),
  );
}

function printExport(
  io: CliIo,
  target: string,
  chosen: readonly ExportedBucket[],
  { json }: ExportOptions,
): void {
  const buckets = chosen
    .filter(({ isImplied }) => !isImplied)
    .map(({ name, database, keys, isVerified }) => ({ name, database, keys, verified: isVerified }));
  const keys = buckets.reduce((sum, bucket) => sum + bucket.keys, 0);
  const names = buckets.length === 0 ? '' : ` of ${buckets.map(({ name }) => name).join(', ')}`;
  if (json === true) printJson(io, { target, keys, buckets });
  else printLine(io.stdout, `exported ${formatKeyCount(keys)}${names} to ${target}`);
}

function runServerExport(url: RedisUrl, options: ExportOptions, io: CliIo): Promise<void> {
  return withJob(options, io, async (job) => {
    const server = await RedisServer.find(url.seed, job.quoin, job.connections);
    const buckets = await chooseBuckets(job, options.bucket ?? [], url.database);
    await exportToServer(job, buckets, server, {
      replaces: options.replace === true,
      overwrites: options.overwrite === true,
    });
    printExport(io, server.address, buckets, options);
  });
}

async function runFileExport(path: string, options: ExportOptions, io: CliIo): Promise<void> {
  // Rejects an address without a scheme, which would otherwise be taken for a file name.
  if (/:\d+(\/\d*)?$/.test(path))
    throw new QuoinError(
      'USAGE',
      `'${withoutLogin(path)}' is neither the name of a file nor a URL that begins with redis://`,
    );
  const file = new OutputFile(path, io);
  if (file.kind === 'stdout' && io.interactive)
    throw new QuoinError('USAGE', 'an RDB file is binary: redirect the output, or name a file');
  const stopped = new QuoinError('CLOSED', 'the export was stopped; there is no file', {
    remedy: 'Run it again.',
  });
  const buckets = await file.create(stopped, (sink) =>
    withJob(options, io, async (job) => {
      const chosen = await chooseBuckets(job, options.bucket ?? [], undefined);
      await exportToFile(job, chosen, sink);
      return chosen;
    }),
  );
  printExport({ ...io, stdout: file.summaryOutput }, path, buckets, options);
}

export function addExportCommand(program: Command, { io }: CliContext): void {
  withRedis(withConnection(program.command('export')))
    .description('copy the keys of a running cluster to an RDB file, or to Redis or Valkey')
    .argument(
      '<target>',
      'an RDB file, - for standard output, or a server as redis://[user:password@]host:port or rediss://',
    )
    .option(
      '--bucket <name>',
      'only this bucket, or NAME=DATABASE to choose its database; can be given several times',
      collect,
    )
    .option('--overwrite', "replace the server's keys that differ from Quoin's, and delete none")
    .option('--replace', 'flush the target databases first')
    .option('--no-field-ttls', 'drop the TTLs of hash fields, which Redis has only from 7.4 on')
    .option(
      '--no-stream-counters',
      "write a file's streams for Redis 5.0 to 6.2, without the counters that give a group's lag",
    )
    .option('--json', 'print a JSON object')
    .addHelpText('after', HELP)
    .action(async (text: string, options: ExportOptions) => {
      const url = parseRedisUrl(text, options, io);
      await (url === undefined ? runFileExport(text, options, io) : runServerExport(url, options, io));
    });
}
