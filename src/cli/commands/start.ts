/** `quoin start`: runs one node in the foreground, or one for each core, from a configuration file. */
import { type Command, Option } from 'commander';
import type { ServedNode } from '../../api/serve.js';
import { QuoinError } from '../../base/errors.js';
import { parseAddress } from '../../base/network/address.js';
import { type NodeConfiguration, type NodeSelection, readVariableOverrides } from '../../config/index.js';
import { toPeerAddress } from '../../embed/rejoin.js';
import { watchStopRequests } from '../../env/real/platform/process-control.js';
import type { NodeServer } from '../../node/types.js';
import { isRepairable } from '../../recovery/damaged-store.js';
import { formatFailure } from '../failure.js';
import { type CliContext, printJson, printLine } from '../io.js';
import { createLogger } from '../logger.js';
import { loadConfiguration } from '../start/configuration.js';
import { makeProcessesSecret, withOwnSecret } from '../start/own-secret.js';
import {
  checkNoProcessLeftOut,
  checkProcessSettings,
  deriveProcessConfiguration,
  parseProcessCount,
} from '../start/process-configuration.js';
import { runWithRejoin } from '../start/rejoin.js';
import { checkShardDirectory } from '../start/shard-directory.js';
import { parseSkippedCommands } from '../start/skipped-commands.js';
import { superviseNode } from '../start/supervise-node.js';
import { superviseProcesses } from '../start/supervise-processes.js';
import { withListeners } from '../up/listeners.js';

interface StartOptions {
  readonly config?: string;
  readonly configFile?: string;
  readonly shard?: string;
  readonly replica?: string | true;
  readonly httpAddress?: string;
  readonly dbLocation?: string;
  readonly dbType?: string;
  readonly acceptCopy?: boolean;
  readonly skipCommand?: readonly string[];
  readonly join?: string | undefined;
  readonly token?: string;
  readonly rejoin?: string;
  readonly spare?: boolean;
  readonly set?: readonly string[];
  readonly restart?: boolean;
  readonly processes?: string;
  /** Set by `--processes` for each of its child processes. */
  readonly processNumber?: string;
  readonly json?: boolean;
}

const EXAMPLES = `
Examples:
  $ quoin start                                      a single node, its data in .quoin/n1
  $ quoin start --config /etc/quoin.yaml
  $ quoin start --config /etc/quoin.yaml --processes 8    n1, n1+2, ... n1+8 on consecutive ports
  $ quoin start --config shards.yaml --shard shard0
  $ quoin start --config shards.yaml --shard shard0 --replica 127.0.0.22:8080
  $ quoin start --config n4.yaml --join 10.0.0.1:9001,10.0.0.2:9001
  $ quoin start --join 10.0.0.1:9001 --token TOKEN
  $ quoin start --config quoin.yaml --set log.level=debug storage.checkpointInterval=30s`;

const SERVING_POLL_MS = 20;
/**
 * A node that finds damage in its files restarts itself to repair them. This is the limit of such restarts, unless the node has
 * run for `REPAIR_COUNT_RESET_MS` in between.
 */
const MAX_REPAIRS = 10;
const REPAIR_COUNT_RESET_MS = 10 * 60_000;

/** Returns the addresses of `--join`. */
function parseJoinAddresses({ join }: StartOptions): readonly string[] | undefined {
  const addresses = join?.split(',').map((address) => address.trim());
  const wrong = addresses?.find((address) => parseAddress(address) === undefined);
  if (wrong !== undefined)
    throw new QuoinError(
      'USAGE',
      `--join ${wrong}: must be host:port, where a node of the cluster listens for its peers`,
    );
  return addresses;
}

/** Translates options into keys of the configuration. `--set` takes precedence for the same key. */
function toConfigOverrides(options: StartOptions): string[] {
  const { spare, dbLocation, set = [] } = options;
  const addresses = parseJoinAddresses(options);
  return [
    ...(addresses === undefined ? [] : [`cluster.join=${JSON.stringify(addresses)}`]),
    ...(spare === true ? ['node.spare=true'] : []),
    ...(dbLocation === undefined ? [] : [`node.dataDir=${JSON.stringify(dbLocation)}`]),
    ...set,
  ];
}

/** `--replica=true` is accepted as another form of `--replica` without an address. */
function toNodeChoice({ shard, replica, httpAddress, dbType: engine }: StartOptions): NodeSelection {
  const isSwitch = replica === 'true' || replica === 'false';
  return { shard, replica: isSwitch ? replica === 'true' || undefined : replica, httpAddress, engine };
}

/** Makes the missing files if there is a join token. Returns the options with which the node then starts. */
async function applyJoinToken(options: StartOptions): Promise<StartOptions> {
  const { config, configFile = config, token: joinToken, set: overrides = [] } = options;
  if (joinToken === undefined) return options;
  const contacts = parseJoinAddresses(options);
  if (contacts === undefined)
    throw new QuoinError('USAGE', '--token: --join must say where a node of the cluster listens');
  const { joinCluster, joinsOnlyForCertificate } = await import('../start/joining.js');
  const file = await joinCluster({ file: configFile, contacts, joinToken, overrides });
  return {
    ...options,
    configFile: file,
    join: joinsOnlyForCertificate(file, overrides) ? undefined : options.join,
  };
}

/** Rejects a `--join` with the node's own address, because the node would start a cluster of its own. */
function checkJoin(configuration: NodeConfiguration): void {
  const own = toPeerAddress(configuration);
  if (configuration.cluster.join.includes(own))
    throw new QuoinError(
      'USAGE',
      `--join: ${own} is this node's own address; name other nodes, or give this one another listen.grpc`,
    );
}

/**
 * Waits until the node has left the starting phase or has ended. A joining node may have to wait until the cluster admits it; its
 * log shows the reason.
 */
async function waitUntilServing(node: Pick<NodeServer, 'status'>, ending: Promise<unknown>): Promise<void> {
  let hasEnded = false;
  const ended = ending.then(() => {
    hasEnded = true;
  });
  while (!hasEnded && node.status.state().phase === 'starting')
    await Promise.race([ended, new Promise((resolve) => setTimeout(resolve, SERVING_POLL_MS))]);
}

/** Tells the parent of `--processes` that the start has succeeded. Sending fails only if the parent is gone, which stops the node. */
function reportServing(): void {
  process.send?.('serving', () => undefined);
}

export function addStartCommand(program: Command, context: CliContext): void {
  const { io } = context;
  program
    .command('start')
    .description('run one node in the foreground, or several with --processes')
    .option(
      '--config <file>',
      'configuration file (YAML), or the file of a sharded store; without one, the defaults',
    )
    .addOption(new Option('--config-file <file>', 'the same as --config').conflicts('config'))
    .option('--shard <name>', 'the shard that this node keeps, by its name in the file')
    .option('--replica [address]', 'be a replica of the shard: the one with this HTTP address in the file')
    .option(
      '--http-address <address>',
      'where to serve HTTP, host:port; in a sharded store as the file has it',
    )
    .option('--db-location <dir>', 'data directory (node.dataDir)')
    .option(
      '--db-type <engine>',
      'engine of the buckets that the file does not describe: memory, lmdb (also for bolt and boltdb) or rocksdb (also for badger and badgerdb)',
    )
    .option(
      '--join <addresses>',
      'add this node to the running cluster of these nodes: host:port where they listen for their peers',
      (text: string, before?: string) => (before === undefined ? text : `${before},${text}`),
    )
    .option(
      '--token <token>',
      'with --join: join as a new machine, or replace an expired certificate, with a token from quoin init; writes quoin.yaml unless --config names a file',
    )
    .option(
      '--rejoin <instance>',
      'if the node was removed while it ran as another instance, such as a pod with another UID: move its data aside and join as a new node (default: QUOIN_REJOIN)',
    )
    .option(
      '--spare',
      'start as a spare, which stores nothing until it replaces a node (quoin cluster replace)',
    )
    .option(
      '--accept-copy',
      'take over a copy of the data directory of another node; the keys of this node come from there as they are now',
    )
    .option(
      '--skip-command <position...>',
      'do not apply a logged command that stops every node; give all nodes the position from their error message',
    )
    .option('--set <key=value...>', 'change a key of the configuration')
    .option('--restart', 'run the node in a child process with server settings, and restart it after a crash')
    .addOption(
      new Option(
        '--processes <count>',
        'run this many nodes, on consecutive ports and with this machine as their zone, and restart those that die',
      ).conflicts('acceptCopy'),
    )
    .addOption(new Option('--process-number <number>').hideHelp())
    .option('--json', 'print the ready line as JSON')
    .addHelpText('after', EXAMPLES)
    .action(async (given: StartOptions) => {
      const skippedCommands = parseSkippedCommands(given.skipCommand);
      const count = parseProcessCount(given.processes ?? '1');
      const options = await applyJoinToken(given);
      const file = options.configFile ?? options.config;
      const { configuration: loaded, warnings } = loadConfiguration(
        file,
        [...readVariableOverrides(io.environment), ...toConfigOverrides(options)],
        toNodeChoice(options),
      );
      const configured = withOwnSecret(loaded, file);
      const isChild = options.processNumber !== undefined;
      const configuration = isChild
        ? deriveProcessConfiguration(configured, Number(options.processNumber), count)
        : configured;
      if (options.join !== undefined) checkJoin(configuration);
      checkShardDirectory(configuration);
      const logger = await createLogger(configuration, io.stderr, isChild);
      const { memoryBytes } = configured.limits;
      if (!isChild) checkNoProcessLeftOut(configured, count);
      if (!isChild && options.processes !== undefined) {
        checkProcessSettings(configured, count);
        // The processes share one certificate, and only the first has the authority.
        if (configured.security?.tls !== undefined) {
          const { reissueExpiredCertificate } = await import('../../security/expired-certificate.js');
          reissueExpiredCertificate(configured.security.tls, configured.cluster.name, logger);
        }
        const nodes = Array.from(
          { length: count },
          (_, index) => deriveProcessConfiguration(configured, index + 1, count).node,
        );
        context.exitCode = await superviseProcesses({
          io,
          logger,
          nodes,
          memoryBytes,
          args: process.argv.slice(2),
          variables: makeProcessesSecret(configured, count),
        });
        return;
      }
      if (!isChild && options.restart === true) {
        const args = process.argv.slice(2).filter((arg) => arg !== '--restart');
        const { dataDir: dataDirectory } = configuration.node;
        const warn = (message: string): void => logger.warn({}, message);
        context.exitCode = await superviseNode({ io, dataDirectory, args, memoryBytes, warn });
        return;
      }
      for (const warning of warnings) logger.warn({}, warning);
      let requestStop = (): void => undefined;
      const stopRequested = new Promise<undefined>((resolve) => {
        requestStop = () => resolve(undefined);
      });
      const forgetSignals = io.onStop((again) => {
        requestStop();
        // After the first signal the node finishes open requests. A second signal ends the process at once. `process.exit` would
        // wait for the thread that writes to LMDB, which may in turn wait for this one.
        // A child of `--processes` leaves that to its parent, because a service manager may signal both of them.
        if (again && !isChild) process.kill(process.pid, 'SIGKILL');
      });
      const forgetStopRequests = watchStopRequests(configuration.node.dataDir, requestStop);
      let service: ServedNode | undefined;
      // `service` changes when the node restarts for a repair, so the listener reads the variable each time. The listener is
      // installed even without certificates, because a reload signal must not stop the process.
      const forgetHangUps = io.onHangUp(() => service?.reloadCertificates?.());
      const run = async (current: NodeConfiguration): Promise<void> => {
        const { serveNode } = await import('../../api/serve.js');
        const serve = async (acceptsCopy = false): Promise<ServedNode | undefined> => {
          const starting = serveNode(current, logger, {
            acceptsCopy,
            waitsForFreeSpace: true,
            skippedCommands,
          });
          const started = await Promise.race([starting, stopRequested]);
          // When the command is asked to stop during the start, the node is stopped as soon as it has started, if the process
          // still exists then.
          if (started === undefined) starting.then((late) => late.stop()).catch(() => undefined);
          return started;
        };
        service = await serve(options.acceptCopy === true);
        if (service === undefined) return;
        const awaitsCluster = options.join !== undefined || isChild;
        if (awaitsCluster) await waitUntilServing(service.node, Promise.race([service.ended, stopRequested]));
        const { id, dataDir } = configuration.node;
        const { resp, http, grpc } = service.addresses;
        if (!awaitsCluster || service.node.status.state().phase === 'serving') {
          if (isChild) reportServing();
          if (options.json === true)
            printJson(io, { ready: true, id, pid: process.pid, resp, http, grpc, dir: dataDir });
          else
            printLine(
              io.stdout,
              `quoin ${id} ready: resp ${resp}, http ${http}, grpc ${grpc}, data in ${dataDir}`,
            );
        }
        let failure = await Promise.race([service.ended, stopRequested]);
        await service.stop();
        for (let repairs = 0; isRepairable(failure) && repairs < MAX_REPAIRS; repairs++) {
          logger.warn(
            { reason: failure?.message },
            'the node starts again to repair its files: check the disk for faults',
          );
          const startedAtMs = performance.now();
          service = await serve();
          if (service === undefined) return;
          if (isChild) reportServing();
          failure = await Promise.race([service.ended, stopRequested]);
          await service.stop();
          if (performance.now() - startedAtMs > REPAIR_COUNT_RESET_MS) repairs = 0;
        }
        if (failure !== undefined) throw failure;
      };
      try {
        const instance = options.rejoin ?? io.environment.QUOIN_REJOIN ?? '';
        const isReady = (): boolean => service?.node.status.ready() === true;
        if (instance === '') await run(configuration);
        else await runWithRejoin({ instance, configuration, logger, run, isReady });
      } catch (error) {
        // The node has left the cluster as intended, perhaps while it was stopped. The exit code is 0, so that service managers do not restart it.
        if (error instanceof QuoinError && error.code === 'NODE_REMOVED')
          printLine(io.stderr, formatFailure(error, options.json));
        else
          throw withListeners(error, [
            ...Object.values(configuration.listen),
            configuration.slack?.listen ?? '',
          ]);
      } finally {
        forgetSignals();
        forgetHangUps();
        forgetStopRequests();
      }
    });
}
