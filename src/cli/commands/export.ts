/** `quoin export TARGET`: copies the keys of a running cluster to an RDB file, or to Redis or Valkey. */
import type { Command } from 'commander';
import { QuoinError } from '../../base/errors.js';
import { withoutLogin } from '../../client/discovery/url-credentials.js';
import { formatKeyCount } from '../backup/progress.js';
import { type NodeOptions, withConnection } from '../connection.js';
import { chooseBuckets, exportToFile, exportToServer } from '../export/export.js';
import { type CliContext, printJson, printLine } from '../io.js';
import { withConnections } from '../redis/connection.js';
import { createWarner } from '../redis/report.js';
import { findQuoin, parseRedisUrl, type RedisOptions, RedisServer, withRedis } from '../redis/servers.js';
import { collect } from './backup.js';

interface ExportOptions extends NodeOptions, RedisOptions {
  readonly bucket?: readonly string[];
  readonly replace?: boolean;
  readonly fieldTtls: boolean;
  readonly json?: boolean;
}

const HELP = `
Each bucket goes into the database with the same number. The password of Redis is in its URL or in QUOIN_REDIS_PASSWORD.
Keys are read one after the other, so stop the writers first if the copy must be exact.

Examples:
  $ quoin export dump.rdb
  $ quoin export redis://other-host:6379 --replace
  $ quoin export sessions.rdb --bucket sessions=0`;

export function addExportCommand(program: Command, { io }: CliContext): void {
  withRedis(withConnection(program.command('export')))
    .description('copy the keys of a running cluster to an RDB file, or to Redis or Valkey')
    .argument('<target>', 'an RDB file, or a server as redis://[user:password@]host:port or rediss://')
    .option(
      '--bucket <name>',
      'only this bucket, or NAME=DATABASE to choose its database; can be given several times',
      collect,
    )
    .option('--replace', 'flush the target databases first')
    .option('--no-field-ttls', 'drop the TTLs of hash fields, which Redis has only from 7.4 on')
    .option('--json', 'print a JSON object')
    .addHelpText('after', HELP)
    .action(async (text: string, options: ExportOptions) => {
      const url = parseRedisUrl(text, options, io);
      // Rejects an address without a scheme, which would otherwise be taken for a file name.
      if (url === undefined && (text === '-' || /:\d+(\/\d*)?$/.test(text)))
        throw new QuoinError(
          'USAGE',
          `'${withoutLogin(text)}' is neither the name of a file nor a URL that begins with redis://`,
        );
      const isQuiet = options.json === true;
      const { target, buckets } = await withConnections(options.timeout, async (connections) => {
        const quoin = await findQuoin(options, io, connections);
        const job = {
          io,
          quoin,
          connections,
          isQuiet,
          keepsFieldTtls: options.fieldTtls,
          warn: createWarner(io),
        };
        const server = url && (await RedisServer.find(url.seed, quoin, connections));
        const chosen = await chooseBuckets(job, options.bucket ?? [], url?.database);
        if (server === undefined) await exportToFile(job, chosen, text);
        else await exportToServer(job, chosen, server, options.replace === true);
        return { target: server?.address ?? text, buckets: chosen };
      });
      const keys = buckets.reduce((sum, bucket) => sum + bucket.keys, 0);
      const names = buckets.length === 0 ? '' : ` of ${buckets.map(({ name }) => name).join(', ')}`;
      if (isQuiet) printJson(io, { target, keys, buckets });
      else printLine(io.stdout, `exported ${formatKeyCount(keys)}${names} to ${target}`);
    });
}
