/** `quoin bucket list|create|update|describe|drop` */

import { type Command, InvalidArgumentError, Option } from 'commander';
import { asList, asObject, type JsonObject } from '../../base/encoding/json-values.js';
import { QuoinError } from '../../base/errors.js';
import { formatDuration, formatSize, parseSizeBytes } from '../../config/units.js';
import { DEFAULT_ENGINE, ENGINE_CHOICE } from '../../engine/engines.js';
import { REPLICATION_CHOICE } from '../../keyspace/replication-kinds/index.js';
import { canPrompt, promptToConfirm } from '../confirmation.js';
import {
  type ConnectionOptions,
  durationOption,
  integerOption,
  withCluster,
  withConnection,
} from '../connection.js';
import { type CliContext, type CliIo, printJson, printLine } from '../io.js';
import { formatTable } from '../table.js';

interface BucketOptions extends ConnectionOptions {
  readonly json?: boolean;
}

interface PropertyOptions extends BucketOptions {
  readonly replication?: string;
  readonly engine?: string;
  readonly keys?: string;
  readonly ttl?: number;
  readonly maxIdle?: number;
  readonly maxMemory?: number;
  readonly eviction?: string;
  readonly history?: number;
  readonly n?: number;
  readonly r?: number;
  readonly w?: number;
  readonly readRepair?: boolean;
  readonly hintedHandoff?: boolean;
  readonly antiEntropy?: boolean;
  readonly acks?: 0 | 1 | 'all';
  readonly firstFound?: boolean;
  readonly durable?: boolean;
  readonly yes?: boolean;
}

async function request(
  options: ConnectionOptions,
  io: CliIo,
  method: 'GET' | 'POST' | 'PATCH' | 'DELETE',
  path: string,
  body?: JsonObject,
): Promise<JsonObject> {
  return withCluster(options, io, (cluster) => cluster.request(method, path, body));
}

const toBucketPath = (name: string): string => `/v1/buckets/${encodeURIComponent(name)}`;

/** Returns the given properties with the names of the HTTP API. */
function toBucketProperties(options: PropertyOptions): JsonObject {
  const { replication, engine, keys, n, r, w, eviction, readRepair, hintedHandoff, antiEntropy, acks } =
    options;
  const { firstFound, durable } = options;
  const duration = (durationMs?: number) =>
    durationMs === undefined ? undefined : formatDuration(durationMs);
  const size = (sizeBytes?: number) => (sizeBytes === undefined ? undefined : formatSize(sizeBytes));
  const given = {
    replication,
    engine,
    keys,
    n,
    r,
    w,
    ttl: duration(options.ttl),
    maxIdle: duration(options.maxIdle),
    maxMemory: size(options.maxMemory),
    eviction,
    history: size(options.history),
    readRepair,
    hintedHandoff,
    antiEntropy,
    acks,
    firstFound,
    durable,
  };
  return Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined));
}

function sizeOption(text: string): number {
  const sizeBytes = parseSizeBytes(text);
  if (sizeBytes === undefined)
    throw new InvalidArgumentError('It must be a size such as 100b, 64kb, 128mb or 1gb.');
  return sizeBytes;
}

function acksOption(text: string): 0 | 1 | 'all' {
  if (text !== '0' && text !== '1' && text !== 'all')
    throw new InvalidArgumentError('It must be 0, 1 or all.');
  return text === 'all' ? text : text === '0' ? 0 : 1;
}

function switchOption(text: string): boolean {
  if (text !== 'on' && text !== 'off') throw new InvalidArgumentError('It must be on or off.');
  return text === 'on';
}

/** Adds the options for properties that can be changed while data is in the bucket. */
function withMutableOptions(command: Command): Command {
  return command
    .option(
      '--n <count>',
      'replicas of each key (quorum; default 3, fewer while the cluster has fewer nodes)',
      integerOption(1, 16),
    )
    .option(
      '--r <count>',
      'replicas that must answer a read (quorum; default a majority)',
      integerOption(1, 16),
    )
    .option(
      '--w <count>',
      'replicas that must acknowledge a write (quorum; default a majority)',
      integerOption(1, 16),
    )
    .option('--ttl <duration>', 'time to live of keys written without one; 0 for none', durationOption)
    .option(
      '--max-idle <duration>',
      'keys not used for this long are removed; 0 for never (memory)',
      durationOption,
    )
    .option('--max-memory <size>', 'memory on each node; 0 for no limit (memory)', sizeOption)
    .option('--eviction <policy>', 'eviction policy at that limit: noeviction, lru or lfu (memory)')
    .option(
      '--history <size>',
      'change history kept on disk, so that watchers can resume after a long time; 0 for none',
      sizeOption,
    )
    .option('--read-repair <on|off>', 'repair replicas that a read finds stale (quorum)', switchOption)
    .option(
      '--first-found <on|off>',
      'read from all replicas and return the first value found (quorum)',
      switchOption,
    )
    .option(
      '--durable <on|off>',
      'with w = 1, acknowledge a write once it is on a disk (quorum)',
      switchOption,
    )
    .option('--hinted-handoff <on|off>', 'store writes for a node while it is down (quorum)', switchOption)
    .option('--anti-entropy <on|off>', 'compare and repair replicas in the background (quorum)', switchOption)
    .option(
      '--acks <0|1|all>',
      'replicas besides the primary that must acknowledge a write (primary; default 1)',
      acksOption,
    );
}

/** Adds the options for properties that are fixed when the bucket is created. `update` accepts them only to explain this. */
function withImmutableOptions(command: Command, shown: boolean): Command {
  const options = [
    new Option('--replication <kind>', `${REPLICATION_CHOICE} (default raft)`),
    new Option('--engine <kind>', `${ENGINE_CHOICE} (default ${DEFAULT_ENGINE})`),
    new Option(
      '--keys <spread|together>',
      'together in one group, for atomic commands over any keys, or spread over all groups, for their throughput and capacity (default together; spread for quorum)',
    ),
  ];
  for (const option of options) command.addOption(option.hideHelp(!shown));
  return command;
}

/** Formats the limits of a bucket for one cell of a table: `1h idle, 1gb lru`. */
function formatLimits(bucket: JsonObject): string {
  const bounds: string[] = [];
  if (Number(bucket.maxIdleMs ?? 0) > 0) bounds.push(`${String(bucket.maxIdle)} idle`);
  if (Number(bucket.maxMemoryBytes ?? 0) > 0)
    bounds.push(`${String(bucket.maxMemory)} ${String(bucket.eviction)}`);
  if (Number(bucket.historyBytes ?? 0) > 0) bounds.push(`${String(bucket.history)} history`);
  return bounds.length === 0 ? '-' : bounds.join(', ');
}

function toBucketRow(bucket: JsonObject): string[] {
  const { name, replication, engine, keys, n, r, w, ttl, ttlMs } = bucket;
  const quorum = n === undefined ? '-' : [n, r, w].join('/');
  return [name, replication, engine, quorum, ttlMs === 0 ? '-' : ttl, formatLimits(bucket), keys].map(String);
}

/** Returns the properties of a bucket as lines for users. Values that only programs need are left out. */
function formatBucketLines(description: JsonObject): string[] {
  const shown = Object.entries(description).filter(
    ([key]) => !(/(Ms|Bytes)$/.test(key) && Object.hasOwn(description, key.replace(/(Ms|Bytes)$/, ''))),
  );
  const isNone = (key: string): boolean => description[`${key}Ms`] === 0 || description[`${key}Bytes`] === 0;
  const formatValue = (key: string, value: unknown): string => {
    if (typeof value === 'boolean') return value ? 'on' : 'off';
    return isNone(key) ? 'none' : String(value);
  };
  return shown.map(([key, value]) => `${key}: ${formatValue(key, value)}`);
}

function printBucket(io: CliIo, options: BucketOptions, bucket: unknown, done: string): void {
  if (options.json === true) printJson(io, bucket);
  else printLine(io.stdout, done);
}

export function addBucketCommand(program: Command, { io }: CliContext): void {
  const bucket = program
    .command('bucket')
    .description('list, create, change and drop buckets')
    .addHelpText(
      'after',
      '\nExamples:\n  $ quoin bucket list\n  $ quoin bucket create sessions --engine memory --ttl 30m',
    );

  withConnection(bucket.command('list'))
    .description('list all buckets')
    .option('--json', 'print a JSON list')
    .addHelpText('after', '\nExamples:\n  $ quoin bucket list\n  $ quoin bucket list --json')
    .action(async (options: BucketOptions) => {
      const buckets = asList((await request(options, io, 'GET', '/v1/buckets')).buckets);
      if (options.json === true) {
        printJson(io, buckets);
        return;
      }
      const rows = buckets.map(asObject).map(toBucketRow);
      printLine(
        io.stdout,
        formatTable(['name', 'replication', 'engine', 'n/r/w', 'ttl', 'bounds', 'keys'], rows),
      );
    });

  withConnection(bucket.command('describe'))
    .description('show one bucket')
    .argument('<name>')
    .option('--json', 'print a JSON object')
    .addHelpText('after', '\nExamples:\n  $ quoin bucket describe sessions')
    .action(async (name: string, options: BucketOptions) => {
      const description = await request(options, io, 'GET', toBucketPath(name));
      if (options.json === true) printJson(io, description);
      else for (const line of formatBucketLines(description)) printLine(io.stdout, line);
    });

  withMutableOptions(withImmutableOptions(withConnection(bucket.command('create')), true))
    .description('create a bucket')
    .argument('<name>')
    .option('--json', 'print the bucket')
    .addHelpText(
      'after',
      '\nExamples:\n  $ quoin bucket create ledger --replication raft --engine lmdb\n  $ quoin bucket create sessions --replication quorum --engine memory --n 3 --r 2 --w 2 --ttl 30m\n  $ quoin bucket create cache --engine memory --max-memory 1gb --eviction lru',
    )
    .action(async (name: string, options: PropertyOptions) => {
      const created = await request(options, io, 'POST', '/v1/buckets', {
        name,
        // A node of 0.9 would spread the keys of every bucket that does not name them.
        keys: options.replication === 'quorum' ? 'spread' : 'together',
        ...toBucketProperties(options),
      });
      printBucket(io, options, created, `created ${name}`);
    });

  withMutableOptions(withImmutableOptions(withConnection(bucket.command('update')), false))
    .description('change the settings of an existing bucket')
    .argument('<name>')
    .option('--json', 'print the bucket')
    .addHelpText(
      'after',
      '\nExamples:\n  $ quoin bucket update sessions --ttl 1h\n  $ quoin bucket update sessions --n 3\n  $ quoin bucket update sessions --r 1 --w 1 --hinted-handoff off',
    )
    .action(async (name: string, options: PropertyOptions) => {
      const changes = toBucketProperties(options);
      if (Object.keys(changes).length === 0)
        throw new QuoinError('USAGE', 'nothing to change: give an option such as --ttl 1h');
      const updated = await request(options, io, 'PATCH', toBucketPath(name), changes);
      printBucket(io, options, updated, `updated ${name}`);
    });

  withConnection(bucket.command('drop'))
    .description('drop a bucket and all its data')
    .argument('<name>')
    .option('--yes', 'skip the confirmation; required without a terminal, and with --json')
    .option('--json', 'print {"dropped"}')
    .addHelpText('after', '\nExamples:\n  $ quoin bucket drop sessions --yes')
    .action(async (name: string, options: PropertyOptions) => {
      if (options.yes !== true) {
        if (!canPrompt(io, options.json))
          throw new QuoinError('USAGE', 'nothing was dropped: without a terminal, confirm with --yes');
        if (!(await promptToConfirm(`Drop bucket '${name}' and all its data?`))) {
          printLine(io.stdout, 'not dropped');
          return;
        }
      }
      await request(options, io, 'DELETE', toBucketPath(name));
      printBucket(io, options, { dropped: name }, `dropped ${name}`);
    });
}
