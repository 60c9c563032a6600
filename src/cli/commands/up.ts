/** `quoin up`: runs a cluster on this machine, with one process for each node. */

import { existsSync } from 'node:fs';
import { type Command, Option } from 'commander';
import { QuoinError } from '../../base/errors.js';
import { parseEngine } from '../../config/index.js';
import { integerOption } from '../connection.js';
import type { CliContext } from '../io.js';
import { DEFAULT_RESP_PORT } from '../start/secure-node.js';
import { runInBackground } from '../up/detach.js';
import {
  BASE_PORTS,
  completeOptions,
  DEFAULT_PRESET,
  type GivenOptions,
  type LayoutOptions,
} from '../up/layout.js';
import { getPreset, PRESET_HELP } from '../up/presets.js';
import { restoreSet, rosterPath } from '../up/roster.js';
import { runUp, type UpSwitches } from '../up/supervise.js';

const EXAMPLES = `
Node i (from 1) listens for Redis clients on port 7000+i, for HTTP on 8000+i and for its peers on 9000+i. Nodes that
only coordinate are called c1, c2, ..., log-only nodes l1, l2, ...; they take the ports after the others'. The proxy
of the preset memory listens on 8000. A directory remembers the options that it was created with, so they need not be repeated.

Examples:
  $ quoin up
  $ quoin up --detach
  $ quoin up --nodes 5 --dir /tmp/five --base-port 17001
  $ quoin up --nodes 2 --log-nodes 1
  $ quoin up --tls
  $ quoin up --preset redis
  $ quoin up --preset simple
  $ quoin up --preset memory --coordinators 4
  $ quoin up --ephemeral --base-port 17001 --json
  $ quoin up --set cluster.electionTimeout=500ms`;

/** Turns `--db-type` into a value of `--set`, which the directory remembers. */
function withEngine<Options extends LayoutOptions>(options: Options, dbType: string | undefined): Options {
  if (dbType === undefined) return options;
  if (getPreset(options.preset).isSharded !== true)
    throw new QuoinError(
      'USAGE',
      '--db-type needs --preset simple; other presets take quoin bucket create --engine',
    );
  const engine = parseEngine(dbType);
  const buckets = `buckets=[{ name: default, replication: primary, acks: 0, keys: spread, engine: ${engine} }]`;
  const { set = [], dir, ephemeral } = options;
  if (set.includes(buckets)) return options;
  if (ephemeral !== true && existsSync(rosterPath(dir)))
    throw new QuoinError(
      'USAGE',
      `the store in ${dir} keeps its engine: leave out --db-type, or choose another --dir`,
    );
  if (set.some((assignment) => assignment.startsWith('buckets')))
    throw new QuoinError('USAGE', '--set lists the buckets: name the engine there, and leave out --db-type');
  return { ...options, set: [...set, buckets] };
}

export function addUpCommand(program: Command, { io }: CliContext): void {
  program
    .command('up')
    .description('run a local cluster, until Ctrl-C or in the background')
    .option(
      '--nodes <count>',
      'number of nodes that store and coordinate (default: 3; with the preset simple 4, which are two shards)',
      integerOption(1, 32),
    )
    .option('--dir <dir>', 'where the data is kept', '.quoin')
    .option('--preset <name>', `${PRESET_HELP} (default: ${DEFAULT_PRESET})`)
    .option(
      '--coordinators <count>',
      'additional nodes that only coordinate (default: from the preset)',
      integerOption(0, 32),
    )
    .option(
      '--log-nodes <count>',
      'additional log-only nodes, which vote but hold no data: two data nodes and one log node survive the loss of any one',
      integerOption(0, 32),
    )
    .option(
      '--base-port <port>',
      `Redis port of the first node (default: ${DEFAULT_RESP_PORT})`,
      integerOption(BASE_PORTS.min, BASE_PORTS.max),
    )
    .option(
      '--db-type <engine>',
      'with the preset simple: the engine of the bucket default, such as lmdb or rocksdb',
    )
    .option('--tls', 'encrypt all connections and require a login; certificates are stored beside the data')
    .option('--ephemeral', 'keep the data in a temporary directory that is removed at the end')
    .option('--detach', 'return when all nodes serve and leave them running; see ps, logs and stop')
    .addOption(new Option('--remove-data').hideHelp())
    .option('--restart', 'restart a node when it dies')
    .option('--set <key=value...>', 'change a key of every node’s configuration')
    .option('--json', 'print one line of JSON when all nodes serve')
    .addHelpText('after', EXAMPLES)
    .action(
      async ({ dbType, ...given }: GivenOptions & UpSwitches & { dbType?: string }, command: Command) => {
        const options = withEngine(completeOptions(given), dbType);
        if (options.ephemeral === true && command.getOptionValueSource('dir') !== 'default')
          throw new QuoinError('USAGE', '--ephemeral keeps no data: leave out --dir');
        const { set: remembered } = completeOptions({ ...given, set: [] });
        const existed = options.ephemeral !== true && existsSync(rosterPath(options.dir));
        try {
          await (options.detach === true ? runInBackground(options, io) : runUp(options, io));
        } catch (error) {
          // A rejected setting would fail each later start, also the one that the remedy needs.
          const isRejected = error instanceof QuoinError && error.code === 'CONFIG_INVALID';
          if (isRejected && existed && given.set !== undefined) await restoreSet(options.dir, remembered);
          throw error;
        }
      },
    );
}
