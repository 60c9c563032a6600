/** `quoin up`: runs a cluster on this machine, with one process for each node. */
import { type Command, Option } from 'commander';
import { QuoinError } from '../../base/errors.js';
import { integerOption } from '../connection.js';
import type { CliContext } from '../io.js';
import { DEFAULT_RESP_PORT } from '../start/secure-node.js';
import { runInBackground } from '../up/detach.js';
import { BASE_PORTS, completeOptions, DEFAULT_PRESET, type GivenOptions } from '../up/layout.js';
import { PRESET_HELP } from '../up/presets.js';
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
    .option('--tls', 'encrypt all connections and require a login; certificates are stored beside the data')
    .option('--ephemeral', 'keep the data in a temporary directory that is removed at the end')
    .option('--detach', 'return when all nodes serve and leave them running; see ps, logs and stop')
    .addOption(new Option('--remove-data').hideHelp())
    .option('--restart', 'restart a node when it dies')
    .option('--set <key=value...>', 'change a key of every node’s configuration')
    .option('--json', 'print one line of JSON when all nodes serve')
    .addHelpText('after', EXAMPLES)
    .action((given: GivenOptions & UpSwitches, command: Command) => {
      const options = completeOptions(given);
      if (options.ephemeral === true && command.getOptionValueSource('dir') !== 'default')
        throw new QuoinError('USAGE', '--ephemeral keeps no data: leave out --dir');
      return options.detach === true ? runInBackground(options, io) : runUp(options, io);
    });
}
