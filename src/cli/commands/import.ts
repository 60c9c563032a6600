/** `quoin import SOURCE`: copies the keys of Redis or Valkey into a running cluster, follows their changes, or compares both sides. */

import type { Command } from 'commander';
import { formatBytes } from '../../api/status/figures.js';
import { QuoinError } from '../../base/errors.js';
import { visibleLine } from '../../base/visible-text.js';
import { formatKeyCount } from '../backup/progress.js';
import { type NodeOptions, withConnection } from '../connection.js';
import { type CheckResult, checkFile, checkServer } from '../import/check.js';
import { importFile, importServer, withSnapshotFile } from '../import/copy.js';
import { Destinations } from '../import/destinations.js';
import { type FollowStatus, followSource } from '../import/follow.js';
import type { CopyResult, ImportJob } from '../import/job.js';
import { type CliContext, printJson, printLine } from '../io.js';
import { withConnections } from '../redis/connection.js';
import type { Difference } from '../redis/fingerprint.js';
import { quoteKey } from '../redis/key-reader.js';
import { createWarner } from '../redis/report.js';
import {
  findQuoin,
  parseRedisUrl,
  type RedisOptions,
  RedisServer,
  type RedisUrl,
  withRedis,
} from '../redis/servers.js';
import { type ProgressLine, startProgress } from '../up/progress.js';
import { collect } from './backup.js';

interface ImportOptions extends NodeOptions, RedisOptions {
  readonly bucket?: readonly string[];
  readonly follow?: boolean;
  readonly check?: boolean;
  readonly replace?: boolean;
  readonly overwrite?: boolean;
  readonly scan?: boolean;
  readonly skipUnsupported?: boolean;
  readonly json?: boolean;
}

const SHOWN_DIFFERENCES = 20;
const DIFFERENCES: Readonly<Record<Difference, string>> = {
  missing: 'is missing in Quoin',
  extra: 'is only in Quoin',
  type: 'has another type',
  value: 'has another value',
  ttl: 'has another TTL',
};

const HELP = `
Each database goes into the bucket with the same number; a URL that ends in /3 selects one database.
The password of Redis is in its URL or in QUOIN_REDIS_PASSWORD. One node of a Redis Cluster is enough.
An import stops at a key that differs from the source's, unless it has written that key itself.
When an import was interrupted, run it again.

Examples:
  $ quoin import dump.rdb
  $ quoin import redis://old-host:6379 --follow
  $ quoin import redis://old-host:6379 --check
  $ quoin import rediss://old-host:6380/3 --redis-ca ca.pem --bucket sessions`;

async function printCopy(job: ImportJob, result: CopyResult): Promise<void> {
  const { totalKeys: keys, expired, skipped } = result;
  const connection = job.connections.open(job.quoin);
  const buckets = [];
  for (const [database, count] of result.keys)
    buckets.push({ database, name: (await job.destinations.find(database, connection))?.name, keys: count });
  if (job.isQuiet) {
    printJson(job.io, { keys, expired, skipped, buckets });
    return;
  }
  const names = buckets.length === 0 ? '' : ` into ${buckets.map(({ name }) => name).join(', ')}`;
  const gone = expired === 0 ? '' : `; ${formatKeyCount(expired)} had expired`;
  printLine(
    job.io.stdout,
    `imported ${formatKeyCount(keys)}${names}${gone}${skipped === 0 ? '' : `; ${formatKeyCount(skipped)} left out`}`,
  );
}

/** Returns whether both sides are equal. */
function printCheck(
  { io, isQuiet }: ImportJob,
  { keyCount, differing, differingCount, busyCount }: CheckResult,
): boolean {
  const shown = differing.slice(0, SHOWN_DIFFERENCES);
  const isEqual = differingCount === 0;
  if (isQuiet) {
    const examples = shown.map(({ database, key, difference }) => ({
      database,
      key: key.toString(),
      difference,
    }));
    printJson(io, { equal: isEqual, keys: keyCount, differences: differingCount, busy: busyCount, examples });
    return isEqual;
  }
  for (const { database, key, difference } of shown)
    printLine(io.stdout, `database ${database}: ${quoteKey(key)} ${DIFFERENCES[difference]}`);
  const busy =
    busyCount === 0
      ? ''
      : `; ${formatKeyCount(busyCount)} kept changing on both sides and could not be compared`;
  const agreement = busyCount === 0 ? 'both sides are equal' : 'no differences';
  const verdict = isEqual
    ? agreement
    : `${formatKeyCount(differingCount)} ${differingCount === 1 ? 'differs' : 'differ'}`;
  printLine(io.stdout, `compared ${formatKeyCount(keyCount)}: ${verdict}${busy}`);
  return isEqual;
}

function describeStatus(status: FollowStatus): string {
  if ('passMs' in status)
    return `following by SCAN: the last pass took ${status.passMs} ms and changed ${formatKeyCount(status.changedKeys)}`;
  const lag = status.lagBytes === undefined ? 'unknown' : formatBytes(status.lagBytes);
  return `following: lag ${lag}, commands applied: ${status.commands.toLocaleString('en-US')}`;
}

async function followAndPrint(job: ImportJob, { seed }: RedisUrl): Promise<void> {
  const { io, isQuiet } = job;
  let progress: ProgressLine | undefined;
  let lastReason: string | undefined;
  const endProgress = (): void => {
    progress?.end();
    progress = undefined;
  };
  await followSource(job, seed, {
    copied(result) {
      lastReason = undefined;
      return printCopy(job, result);
    },
    status(status) {
      progress ??= startProgress({ ...io, stdout: io.stderr }, isQuiet);
      progress.update(describeStatus(status));
      if (isQuiet)
        printJson(io, 'passMs' in status ? status : { ...status, lagBytes: status.lagBytes ?? null });
    },
    restarted(reason) {
      endProgress();
      if (reason !== lastReason) printLine(io.stderr, `${visibleLine(reason)}; copying all keys again`);
      lastReason = reason;
    },
  }).finally(endProgress);
  if (isQuiet) printJson(io, { stopped: true });
  else printLine(io.stdout, 'stopped: Quoin has all writes of the source up to now');
}

/** Returns false if a check has found differences. */
async function runImport(
  job: ImportJob,
  source: string | RedisUrl,
  options: ImportOptions,
): Promise<boolean> {
  const { check: checks = false, follow: follows = false } = options;
  if (typeof source === 'string')
    return await withSnapshotFile(source, job.io, async (snapshot, sourceId) => {
      if (checks) return printCheck(job, await checkFile(job, snapshot));
      await printCopy(job, await importFile(job, snapshot, sourceId));
      return true;
    });
  const findServer = (): Promise<RedisServer> => RedisServer.find(source.seed, job.quoin, job.connections);
  if (follows) await followAndPrint(job, source);
  if (checks) return printCheck(job, await checkServer(job, await findServer()));
  if (!follows) await printCopy(job, await importServer(job, await findServer()));
  return true;
}

export function addImportCommand(program: Command, context: CliContext): void {
  const { io } = context;
  withRedis(withConnection(program.command('import')))
    .description('copy the keys of Redis or Valkey into a running cluster')
    .argument(
      '<source>',
      'a server as redis://[user:password@]host:port or rediss://, an RDB file, or - for standard input',
    )
    .option('--follow', 'keep applying the writes of the server; Ctrl-C catches up and ends')
    .option('--check', 'compare both sides instead, or after --follow; exit 1 if they differ')
    .option('--bucket <database=name>', 'another bucket for a database; can be given several times', collect)
    .option('--overwrite', "replace the keys that differ from the source's, and delete none")
    .option('--replace', 'flush the target buckets first')
    .option('--skip-unsupported', 'leave out the keys that Quoin cannot take, instead of stopping')
    .option('--scan', 'copy by SCAN and DUMP, without asking the server for a snapshot')
    .option('--json', 'print JSON objects')
    .addHelpText('after', HELP)
    .action(async (text: string, options: ImportOptions) => {
      const url = parseRedisUrl(text, options, io);
      if (url === undefined && (options.follow === true || options.scan === true))
        throw new QuoinError(
          'USAGE',
          '--follow and --scan need a server, such as redis://127.0.0.1:6379, and not a file',
        );
      for (const option of ['replace', 'overwrite'] as const)
        if (options.check === true && options.follow !== true && options[option] === true)
          throw new QuoinError('USAGE', `--check writes nothing, so it cannot be combined with --${option}`);
      const isEqual = await withConnections(options.timeout, async (connections) => {
        const quoin = await findQuoin(options, io, connections);
        const job: ImportJob = {
          io,
          quoin,
          connections,
          destinations: new Destinations(quoin, options.bucket ?? [], url?.database),
          isQuiet: options.json === true,
          replaces: options.replace === true,
          overwrites: options.overwrite === true,
          follows: options.follow === true,
          scans: options.scan === true,
          skipsUnsupported: options.skipUnsupported === true,
          warn: createWarner(io),
        };
        return await runImport(job, url ?? text, options);
      });
      if (!isEqual) context.exitCode = 1;
    });
}
