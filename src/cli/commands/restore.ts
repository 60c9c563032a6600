/** `quoin restore FILE`: writes the keys of a backup into a running cluster or a directory. */
import type { Command } from 'commander';
import { QuoinError } from '../../base/errors.js';
import { splitAddress } from '../../base/network/address.js';
import { toRedisAddress } from '../../client/discovery/node-selector.js';
import { guessRedisAddress, type SeedResponse } from '../../client/discovery/seeds.js';
import { abandonRestore } from '../backup/abandon.js';
import { formatKeyCount, formatUtcTime } from '../backup/progress.js';
import { restoreFile } from '../backup/restoring.js';
import { momentOption } from '../backup/time.js';
import type { ClusterClient } from '../clients/cluster-client.js';
import { Commands } from '../clients/resp-commands.js';
import { type NodeOptions, withCluster, withConnection } from '../connection.js';
import { type CliContext, type CliIo, printJson, printLine } from '../io.js';
import { collect } from './backup.js';

interface RestoreOptions extends NodeOptions {
  readonly bucket?: readonly string[];
  readonly at?: number;
  readonly nearest?: boolean;
  readonly replace?: boolean;
  readonly overwrite?: boolean;
  readonly keep?: boolean;
  readonly abandon?: boolean;
  readonly acceptLoss?: boolean;
  readonly json?: boolean;
}

/** Makes a client for the Redis protocol that knows all nodes. The one that the user named comes first. */
function commandsFor(client: ClusterClient, response: SeedResponse, timeoutMs: number): Commands {
  const { login, isBehindTunnel } = client;
  const isTyped = response.found === undefined;
  const first = isTyped ? response.seed : { ...login, ...guessRedisAddress(client, isBehindTunnel) };
  if (typeof client.map.id !== 'string') throw new QuoinError('STARTING', 'the cluster has not formed yet');
  const isForwarded = response.sharedPort === 'forwarded';
  const commands = new Commands({
    seeds: [first],
    clusterId: client.map.id,
    isBehindTunnel,
    isForwarded,
    timeoutMs,
  });
  for (const address of client.listAddresses('resp'))
    commands.addLearned(toRedisAddress(splitAddress(address)));
  return commands;
}

const ABANDON_OUTCOMES = {
  emptied: 'the restore is abandoned, and the bucket is empty',
  kept: 'the restore is abandoned, and the bucket keeps its keys',
  none: 'there is no unfinished restore; nothing was changed',
};

async function abandon(file: string | undefined, options: RestoreOptions, io: CliIo): Promise<void> {
  const {
    bucket: names = [],
    at,
    nearest,
    replace,
    overwrite,
    keep = false,
    acceptLoss = false,
    json,
  } = options;
  if (names.length === 0 || (file ?? at ?? nearest ?? replace ?? overwrite) !== undefined)
    throw new QuoinError(
      'USAGE',
      '--abandon needs --bucket NAME, and takes no file, --at, --nearest, --overwrite or --replace',
    );
  if (keep && acceptLoss) throw new QuoinError('USAGE', '--keep and --accept-loss exclude each other');
  await withCluster(options, io, async (client, response) => {
    const commands = commandsFor(client, response, options.timeout);
    try {
      const buckets = [];
      for (const name of names) {
        const outcome = await abandonRestore(commands.in(name), name, {
          keeps: keep,
          acceptsLoss: acceptLoss,
        });
        buckets.push({ name, outcome });
        if (json !== true) printLine(io.stdout, `${name}: ${ABANDON_OUTCOMES[outcome]}`);
      }
      if (json === true) printJson(io, { buckets });
    } finally {
      commands.close();
    }
  });
}

export function addRestoreCommand(program: Command, { io }: CliContext): void {
  withConnection(program.command('restore'))
    .description('write the keys of a backup into a running cluster or a directory')
    .argument('[file]', 'a backup, or the folder of an archive; - is standard input')
    .option(
      '--bucket <name>',
      'only this bucket, or OLD=NEW to rename it; can be given several times',
      collect,
    )
    .option(
      '--at <time>',
      'for an archive: the time to restore, in UTC unless it has an offset (default: the latest)',
      momentOption,
    )
    .option('--nearest', 'with --at: use the nearest restore point if the archive does not cover that time')
    .option('--overwrite', 'replace the keys that differ from the backup, and delete none')
    .option('--replace', 'flush the target buckets first')
    .option('--abandon', 'give up an interrupted restore into --bucket')
    .option('--keep', 'with --abandon: leave the keys of the bucket as they are')
    .option(
      '--accept-loss',
      'with --abandon: empty the bucket, including what was written since the restore began',
    )
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      '\nMissing buckets are created, and so is the store of a directory.\nKeys whose time to live has passed since the backup are left out.\nRun an interrupted restore again to resume it. It stops at a key that was changed since.\nUntil it ends, tables and queues reject writes.\n\nExamples:\n  $ quoin restore monday.quoin\n  $ quoin restore monday.quoin --url ./data\n  $ quoin restore monday.quoin --bucket orders=orders-monday\n  $ quoin restore monday.quoin --bucket orders --replace\n  $ quoin restore --abandon --bucket orders --keep\n  $ quoin restore /backups/archive --at "2026-12-20 14:03:07"',
    )
    .action(async (file: string | undefined, options: RestoreOptions) => {
      if (options.abandon === true) return await abandon(file, options, io);
      if (options.acceptLoss === true) throw new QuoinError('USAGE', '--accept-loss needs --abandon');
      if (options.keep === true) throw new QuoinError('USAGE', '--keep needs --abandon');
      if (options.overwrite === true && options.replace === true)
        throw new QuoinError('USAGE', '--overwrite deletes no key and --replace deletes all: choose one');
      if (file === undefined) throw new QuoinError('USAGE', "missing required argument 'file'");
      const { json = false, replace: replaces = false, nearest: takesNearest = false } = options;
      if (takesNearest && options.at === undefined)
        throw new QuoinError('USAGE', '--nearest: --at must say to which moment');
      const restored = await withCluster(options, io, async (client, response) => {
        const commands = commandsFor(client, response, options.timeout);
        try {
          return await restoreFile(file, io, {
            client,
            commands,
            buckets: options.bucket,
            replaces,
            overwrites: options.overwrite === true,
            isQuiet: json,
            atMs: options.at,
            takesNearest,
            warn: (text) => printLine(io.stderr, `warning: ${text}`),
          });
        } finally {
          commands.close();
        }
      });
      const { atMs, buckets, expired, skipped } = restored;
      const keys = buckets.reduce((sum, bucket) => sum + bucket.keys, 0);
      if (json) {
        printJson(io, { file, at: new Date(atMs).toISOString(), keys, expired, skipped, buckets });
        return;
      }
      const left = expired === 0 ? '' : `; ${formatKeyCount(expired)} had expired`;
      const unusable = skipped === 0 ? '' : `; ${formatKeyCount(skipped)} left out`;
      const names = buckets.map(({ name }) => name).join(', ');
      printLine(
        io.stdout,
        `restored ${formatKeyCount(keys)} as of ${formatUtcTime(atMs)} into ${names}${left}${unusable}`,
      );
    });
}
