/**
 * The command line: one program, with one file for each command. `run` never throws and never ends the process. It returns the
 * exit code: 0 for success, 1 for failure, 2 for wrong usage.
 */
import { Command, CommanderError } from 'commander';
import { QuoinError } from '../base/errors.js';
import { VERSION } from '../base/version.js';
import { attachCommand } from './directory/option.js';
import { formatFailure, toExitCode } from './failure.js';
import { type CliContext, type CliIo, printLine } from './io.js';

type AddCommand = (program: Command, context: CliContext) => void;

type LoadCommand = () => Promise<AddCommand>;

/** The commands under their headings, in the order of the overview. */
const SECTIONS: Readonly<Record<string, Readonly<Record<string, LoadCommand>>>> = {
  'A cluster on this machine:': {
    up: async () => (await import('./commands/up.js')).addUpCommand,
    ps: async () => (await import('./commands/ps.js')).addPsCommand,
    logs: async () => (await import('./commands/logs.js')).addLogsCommand,
    restart: async () => (await import('./commands/restart.js')).addRestartCommand,
    stop: async () => (await import('./commands/stop.js')).addStopCommand,
  },
  'Keys:': {
    get: async () => (await import('./commands/keys/get.js')).addGetCommand,
    put: async () => (await import('./commands/keys/put.js')).addPutCommand,
    del: async () => (await import('./commands/keys/del.js')).addDelCommand,
    scan: async () => (await import('./commands/keys/scan.js')).addScanCommand,
    watch: async () => (await import('./commands/keys/watch.js')).addWatchCommand,
  },
  'Tables and queues:': {
    table: async () => (await import('./commands/structures/table.js')).addTableCommand,
    queue: async () => (await import('./commands/structures/queue.js')).addQueueCommand,
  },
  'A node in production:': {
    init: async () => (await import('./commands/init.js')).addInitCommand,
    start: async () => (await import('./commands/start.js')).addStartCommand,
    config: async () => (await import('./commands/config.js')).addConfigCommand,
    proxy: async () => (await import('./commands/proxy.js')).addProxyCommand,
  },
  'Administration:': {
    cluster: async () => (await import('./commands/cluster/index.js')).addClusterCommand,
    top: async () => (await import('./commands/top.js')).addTopCommand,
    dashboard: async () => (await import('./commands/dashboard.js')).addDashboardCommand,
    bucket: async () => (await import('./commands/bucket.js')).addBucketCommand,
    user: async () => (await import('./commands/user.js')).addUserCommand,
    compact: async () => (await import('./commands/compact.js')).addCompactCommand,
  },
  'Backups:': {
    backup: async () => (await import('./commands/backup.js')).addBackupCommand,
    archive: async () => (await import('./commands/archive.js')).addArchiveCommand,
    restore: async () => (await import('./commands/restore.js')).addRestoreCommand,
    verify: async () => (await import('./commands/verify.js')).addVerifyCommand,
    recover: async () => (await import('./commands/recover.js')).addRecoverCommand,
  },
  'From and to Redis:': {
    import: async () => (await import('./commands/import.js')).addImportCommand,
    export: async () => (await import('./commands/export.js')).addExportCommand,
  },
  'Testing and measuring:': {
    bench: async () => (await import('./commands/bench.js')).addBenchCommand,
    sim: async () => (await import('./commands/sim.js')).addSimCommand,
    faults: async () => (await import('./commands/faults.js')).addFaultsCommand,
    supervisor: async () => (await import('./commands/supervisor.js')).addSupervisorCommand,
  },
  'Shell:': {
    completion: async () => (await import('./commands/completion.js')).addCompletionCommand,
  },
};

const COMMANDS = Object.entries(SECTIONS).flatMap(([heading, commands]) =>
  Object.entries(commands).map(([name, load]) => ({ heading, name, load })),
);

/** Commands that have subcommands. */
const GROUPS: ReadonlySet<string> = new Set(['config', 'bucket', 'user', 'cluster', 'table', 'queue']);

/** Loads only the requested command. For the overview and for an unknown name, all commands are loaded. */
async function addCommands(program: Command, context: CliContext, argv: readonly string[]): Promise<void> {
  if (argv[0] === '--version' || argv[0] === '-V') return;
  const wanted = COMMANDS.find(({ name }) => name === argv[0]);
  const loaded = await Promise.all(
    (wanted === undefined ? COMMANDS : [wanted]).map(async ({ heading, load }) => ({
      heading,
      add: await load(),
    })),
  );
  for (const { heading, add } of loaded) add(program.commandsGroup(heading), context);
  // An explicit help command joins the last section; the implicit one would get a heading of its own.
  program.helpCommand(true);
}

const OVERVIEW = `
Examples:
  $ quoin up                        three nodes on this machine, until Ctrl-C
  $ quoin put greeting hello
  $ quoin get greeting
  $ quoin cluster status
  $ quoin top                       the cluster at a glance, refreshed

Client commands speak to --url or QUOIN_URL (default redis://127.0.0.1:7001).`;

/** Builds the program for a command line. Without arguments it has all commands. */
export async function createProgram(context: CliContext, argv: readonly string[]): Promise<Command> {
  const { io } = context;
  const program = new Command('quoin')
    .description('A distributed key-value store; each bucket has its own guarantee.')
    .version(VERSION, '-V, --version', 'print the version')
    .addHelpText('after', OVERVIEW)
    .exitOverride()
    // The options after the first argument of `bench compare` belong to that command.
    .enablePositionalOptions()
    .configureOutput({
      writeOut: (text) => io.stdout.write(text),
      // `quoin` alone shows the help. After a command, the error is a single line.
      writeErr: (text) => (argv.length === 0 ? io.stderr.write(text) : undefined),
      // The exception contains the message, which is printed once, in the same form as all errors.
      outputError: () => undefined,
    });
  await addCommands(program, context, argv);
  return program;
}

/**
 * Returns the arguments up to the first unknown command name, or all of them if there is none. Otherwise a later `--help` would
 * show the help of the parent command, as if the unknown command existed.
 */
function upToUnknownCommand(program: Command, argv: readonly string[]): readonly string[] {
  let command = program;
  for (const [index, arg] of argv.entries()) {
    if (arg.startsWith('-') || arg === 'help' || command.commands.length === 0) return argv;
    const next = command.commands.find((known) => known.name() === arg);
    if (next === undefined) return argv.slice(0, index + 1);
    command = next;
  }
  return argv;
}

/** With `--json` the output is for a program, so errors are JSON too. */
function wantsJson(argv: readonly string[]): boolean {
  const end = argv.indexOf('--');
  return argv.slice(0, end < 0 ? undefined : end).includes('--json');
}

function handleCommanderError(error: CommanderError, argv: readonly string[], io: CliIo): number {
  if (error.exitCode === 0) return 0;
  const message =
    error.code === 'commander.help' ? 'a command is missing' : error.message.replace(/^error: /, '');
  printLine(io.stderr, formatFailure(new QuoinError('USAGE', message), wantsJson(argv)));
  return 2;
}

/** Rewrites `help X` as `X --help`, also for subcommands, so that an unknown X gives the usual error. */
function withoutHelpCommand(argv: readonly string[]): readonly string[] {
  const [first = '', second] = argv;
  if (first === 'help') return [...argv.slice(1), '--help'];
  if (second === 'help' && GROUPS.has(first)) return [first, ...argv.slice(2), '--help'];
  return argv;
}

/** Commands that resemble those of other stores, which accept long options with one dash. These commands accept them too. */
const ONE_DASH_COMMANDS: ReadonlySet<string> = new Set(['start', 'bench']);

function withTwoDashes(argv: readonly string[]): readonly string[] {
  const [command = ''] = argv;
  if (!ONE_DASH_COMMANDS.has(command)) return argv;
  return argv.map((arg) => (/^-[a-z][a-z-]+(=|$)/.test(arg) ? `-${arg}` : arg));
}

/** Runs one command line, given without `node` and the script. */
export async function run(args: readonly string[], io: CliIo): Promise<number> {
  const argv = withTwoDashes(withoutHelpCommand(args));
  const context: CliContext = { io, exitCode: 0, wholeProgram: () => createProgram(context, []) };
  try {
    const program = await createProgram(context, argv);
    let attachment: Awaited<ReturnType<typeof attachCommand>>;
    program.hook('preAction', async (_, command) => {
      attachment = await attachCommand(command, io);
    });
    await program
      .parseAsync([...upToUnknownCommand(program, argv)], { from: 'user' })
      .finally(() => attachment?.close());
    return context.exitCode;
  } catch (error) {
    if (error instanceof CommanderError) return handleCommanderError(error, argv, io);
    printLine(io.stderr, formatFailure(error, wantsJson(argv)));
    if (io.environment.QUOIN_DEBUG !== undefined && error instanceof Error)
      printLine(io.stderr, error.stack ?? '');
    return toExitCode(error);
  }
}
