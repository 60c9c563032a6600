/**
 * `quoin cluster reshard`: doubles or halves the number of shards in a store that is described by a file. The store moves the keys
 * by itself. For more shards the command makes the new nodes or waits for them, and writes the new file; `shrink-shards.ts` has the
 * other direction.
 *
 * A draft of the file is written before the store learns about the new shards, and replaces the file afterwards. An interrupted
 * command can be repeated: it finds the new shards in the store and continues from there.
 */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { type Command, InvalidArgumentError } from 'commander';
import { counted } from '../../../api/status/progress.js';
import { QuoinError } from '../../../base/errors.js';
import { formatAddress, parseAddress } from '../../../base/network/address.js';
import { formatShardFile } from '../../../config/index.js';
import { differenceBetween, listShardNodes, type ShardDescription } from '../../../topology/static/shards.js';
import type { ClusterClient } from '../../clients/cluster-client.js';
import { type ConnectionOptions, integerOption, withConnection } from '../../connection.js';
import { type CliContext, type CliIo, printJson, printLine, quoteForShell, shortPath } from '../../io.js';
import { Drafts } from '../../shards/drafts.js';
import { type CurrentShards, ShardedStore } from '../../shards/sharded-store.js';
import { LocalShards, NamedShards, shrinkShards } from '../../shards/shrink-shards.js';
import { ShardedStoreFile } from '../../shards/store-file.js';
import { readLocalLayout } from '../../up/layout.js';
import { localClusterAt } from '../../up/listeners.js';
import { withLocalCluster } from '../../up/local-connection.js';
import { isLocalCluster } from '../../up/local-identity.js';
import { checkFree } from '../../up/ports.js';
import { doubleLayout, shortenLayout } from '../../up/shard-changes.js';
import { findSupervisor } from '../../up/state.js';

interface ReshardOptions extends ConnectionOptions {
  readonly shards?: number;
  readonly add?: readonly (readonly string[])[];
  readonly config: string;
  readonly dir?: string;
  readonly wait: boolean;
  readonly json?: boolean;
}

/** `10.0.0.3:8080,10.0.0.4:8080`: the primary of a shard, followed by its replicas. */
function shardAddresses(
  text: string,
  before: readonly (readonly string[])[] = [],
): readonly (readonly string[])[] {
  const addresses = text.split(',').map((part) => {
    const parsed = parseAddress(part.trim());
    if (parsed === undefined)
      throw new InvalidArgumentError(
        'It must be the HTTP addresses of a shard, host:port, its primary first.',
      );
    return formatAddress(parsed.host, parsed.port);
  });
  return [...before, addresses];
}

/** `shard2` follows `shard0` and `shard1`. */
function nextNames(shards: readonly ShardDescription[]): readonly string[] {
  const [, stem = 'shard'] = /^(.*?)\d+$/.exec(shards.at(-1)?.name ?? '') ?? [];
  const taken = new Set(shards.map(({ name }) => name));
  return shards.map((_, index) => {
    const name = `${stem}${shards.length + index}`;
    return taken.has(name) ? `${name}b` : name;
  });
}

/** Returns whether the second half of the shards has these addresses, which means that an earlier command has added them. */
function hasAdded(shards: readonly ShardDescription[], added: readonly (readonly string[])[]): boolean {
  return (
    shards.length === 2 * added.length &&
    added.every((addresses, index) => {
      const { address, replicas } = shards[added.length + index]!;
      return [address, ...replicas].join() === addresses.join();
    })
  );
}

function withShards(
  shards: readonly ShardDescription[],
  added: readonly (readonly string[])[],
): readonly ShardDescription[] {
  if (hasAdded(shards, added)) return shards;
  if (added.length !== shards.length)
    throw new QuoinError(
      'USAGE',
      `the store has ${counted(shards.length, 'shard')}, and their number can only double: give the addresses of ${counted(shards.length, 'new shard')}, not of ${added.length}`,
    );
  const names = nextNames(shards);
  return [
    ...shards,
    ...added.map(([address = '', ...replicas], index) => ({ name: names[index]!, address, replicas })),
  ];
}

/** Reads the store's current file, or returns undefined if there is none. Throws if the file belongs to another store. */
function readCurrentFile(path: string, shards: readonly ShardDescription[]): ShardedStoreFile | undefined {
  if (!existsSync(path)) return undefined;
  const file = new ShardedStoreFile(path);
  const difference = differenceBetween(shards, file.shards);
  if (difference === undefined) return file;
  throw new QuoinError('CONFIG_INVALID', `${path} is not the file of this store: ${difference}`, {
    remedy: 'Name the file of this store, or a new one, with --config.',
  });
}

async function reshardNamed(
  store: ShardedStore,
  path: string,
  before: readonly ShardDescription[],
  shards: readonly ShardDescription[],
): Promise<void> {
  const drafts = new Drafts();
  const current = readCurrentFile(path, shards);
  if (current === undefined) drafts.add(path, formatShardFile(shards));
  else
    for (const file of [current, ...current.others]) {
      const added = shards.slice(file.shards.length);
      if (added.length > 0) drafts.add(file.path, file.textWith(added));
    }
  await drafts.commitAfter(async () => {
    if (shards !== before) await store.reshard(shards);
  });
}

async function reshardLocal(
  store: ShardedStore,
  dir: string,
  before: CurrentShards,
): Promise<readonly ShardDescription[]> {
  const { shards = [], nodes } = readLocalLayout(dir);
  const isAhead = shards.length > before.shards.length;
  // An earlier command removed shards from the store, but was interrupted before it removed them from the layout.
  if (isAhead && nodes.length < listShardNodes(shards).length) await shortenLayout(dir, before.shards.length);
  // An earlier command added these shards, but was interrupted before the keys had moved.
  else if (isAhead || (before.isResharding && shards.length === before.shards.length)) return shards;
  return await doubleLayout(
    dir,
    async (added) => await checkFree(added.flatMap(({ resp, http, grpc }) => [resp, http, grpc])),
    async (doubled) => await store.reshard(doubled),
  );
}

/** Returns the directory of the `quoin up` that runs the store, or undefined if the operator runs its nodes. */
async function localDirectory(client: ClusterClient, options: ReshardOptions): Promise<string | undefined> {
  const dir = options.dir ?? localClusterAt(client.address);
  if (
    dir !== undefined &&
    findSupervisor(dir) !== undefined &&
    (await isLocalCluster(client, readLocalLayout(dir)))
  )
    return resolve(dir);
  if (options.dir === undefined) return undefined;
  throw new QuoinError('NOT_FOUND', `no quoin up runs the store in ${shortPath(options.dir)}`);
}

/** Validates the requested number of shards. The current number is accepted, so that an interrupted command can be repeated. */
function checkCount(current: number, { shards: wanted, add }: ReshardOptions): void {
  if (wanted === undefined || wanted === current || wanted === 2 * current) return;
  if (add !== undefined && 2 * wanted === current)
    throw new QuoinError(
      'USAGE',
      `--add names new shards, and with --shards ${wanted} the store gives some up`,
    );
  if (2 * wanted === current) return;
  const possible = [...(current % 2 === 0 ? [current / 2] : []), 2 * current];
  throw new QuoinError(
    'USAGE',
    `--shards ${wanted}: the store has ${counted(current, 'shard')}, and can get ${possible.join(' or ')}`,
  );
}

/** Returns the commands that start the nodes of the new shards. In a store with certificates, each node gets its own files. */
function listStartCommands(
  path: string,
  shards: readonly ShardDescription[],
  count: number,
): readonly string[] {
  const added = shards.slice(-count);
  const ids = listShardNodes(shards)
    .filter(({ shard }) => shard >= shards.length - count)
    .map(({ id }) => id);
  const file = new ShardedStoreFile(path);
  const made = file.makeNodes(shards, ids);
  if (made.size > 0)
    return [...made.values()].map((one) => `quoin start --config ${quoteForShell(shortPath(one))}`);
  if (file.node !== undefined)
    return ids.map(
      (id) =>
        `quoin start --config ${id}.yaml    # as ${path}, with its own node.id, node.dataDir and certificate`,
    );
  return added.flatMap(({ name, replicas }) =>
    ['', ...replicas.map((replica) => ` --replica ${replica}`)].map(
      (option) => `quoin start --config ${quoteForShell(path)} --shard ${name}${option}`,
    ),
  );
}

export function addReshardCommand(cluster: Command, context: CliContext): void {
  const { io } = context;
  withConnection(cluster.command('reshard'))
    .description('double or halve the number of shards of a store that one file describes')
    .option(
      '--shards <count>',
      'new number of shards: twice or half the current one (default: twice)',
      integerOption(1, 1_000_000),
    )
    .option(
      '--add <addresses>',
      'HTTP addresses of the nodes of a new shard, its primary first; once for each new shard (default: new nodes of the local quoin up)',
      shardAddresses,
    )
    .option(
      '--config <file>',
      'the file of the store, or the configuration of a node, which gets or loses the shards',
      'shards.yaml',
    )
    .option(
      '--dir <dir>',
      'directory of the local store that quoin up runs (default: that of the responding node)',
    )
    .option('--no-wait', 'do not wait for completion')
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      '\nKeys can be read and written meanwhile. Ctrl-C stops only this command; the migration continues. Repeat the command to resume it.\n\nExamples:\n  $ quoin cluster reshard\n  $ quoin cluster reshard --shards 2\n  $ quoin cluster reshard --config shards.yaml --add 10.0.0.5:8080,10.0.0.6:8080 --add 10.0.0.7:8080,10.0.0.8:8080',
    )
    .action(async (options: ReshardOptions, command: Command) => {
      await withLocalCluster(options, io, async (client) => {
        const store = new ShardedStore(client);
        const before = await store.fetchShards();
        checkCount(before.shards.length, options);
        const { shards: count, add, wait, json = false } = options;
        let isDone: boolean | undefined;
        if (count !== undefined && count <= before.shards.length && add === undefined) {
          const isNamed = command.getOptionValueSource('config') !== 'default';
          const dir = isNamed ? undefined : await localDirectory(client, options);
          const list = dir === undefined ? new NamedShards(options.config) : new LocalShards(dir);
          // A command that was to double the shards may have ended before it added them to the layout.
          if (dir === undefined || list.shards.length >= before.shards.length)
            isDone = await shrinkShards(store, before, count, list, { io, wait, json });
        }
        isDone ??= await double(store, before, options, io);
        if (wait && !isDone) context.exitCode = 1;
      });
    });
}

async function double(
  store: ShardedStore,
  before: CurrentShards,
  options: ReshardOptions,
  io: CliIo,
): Promise<boolean> {
  const { add, wait, json = false } = options;
  if (before.leaving.length > 0)
    throw new QuoinError(
      'MOVES_REFUSED',
      `the store still gives up ${before.leaving.map(({ name }) => name).join(', ')}`,
      { remedy: `Let \`quoin cluster reshard --shards ${before.shards.length}\` go on with that first.` },
    );
  let shards: readonly ShardDescription[];
  let path = options.config;
  if (add === undefined) {
    const dir = await localDirectory(store.client, options);
    if (dir === undefined)
      throw new QuoinError('NOT_FOUND', 'no quoin up runs this store', {
        remedy: 'Name the nodes of the new shards with --add.',
      });
    shards = await reshardLocal(store, dir, before);
    path = shortPath(`${dir}/shards.yaml`);
  } else {
    shards = withShards(before.shards, add);
    await reshardNamed(store, path, before.shards, shards);
    const starts = listStartCommands(path, shards, add.length);
    if (!json) {
      printLine(io.stdout, `${path} has the new shards. Start their nodes:`);
      for (const start of starts) printLine(io.stdout, `  ${start}`);
    }
  }
  const isDone = wait && (await store.waitUntilResharded(io, json, shards.length));
  if (json) printJson(io, { shards, file: path, done: isDone });
  else if (isDone) printLine(io.stdout, `The store has ${shards.length} shards, as ${path} says.`);
  else
    printLine(
      io.stdout,
      'Keys are moving to the new shards in the background: `quoin cluster status` shows the progress.',
    );
  return isDone;
}
