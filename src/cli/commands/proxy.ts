/** `quoin proxy`: runs the load-balancing proxy in the foreground. */
import type { Command } from 'commander';
import { QuoinError } from '../../base/errors.js';
import { formatAddress, parseAddress } from '../../base/network/address.js';
import type { Login } from '../../client/transport/login.js';
import { queryNode } from '../../client/transport/single-request.js';
import { readTlsFiles } from '../connection.js';
import { formatFailure } from '../failure.js';
import { readHttpAddress } from '../http-address.js';
import { type CliContext, type CliIo, printJson, printLine } from '../io.js';
import { textLogger } from '../logger.js';
import { openProxy, type ProxyCertificate } from '../open-proxy.js';

/** If no coordinator has answered after this time, the command says why. */
const NO_COORDINATOR_WARNING_MS = 2000;

interface ProxyCommandOptions {
  readonly listen: string;
  readonly nodes: readonly string[];
  readonly user?: string;
  readonly ca?: string;
  readonly listenCert?: string;
  readonly listenKey?: string;
  readonly json?: boolean;
}

const EXAMPLES = `
GET /v1/coordinator answers with a healthy coordinator's addresses, the next one each time; every other request is
redirected (307) to the next one. GET /v1/proxy lists the coordinators in the rotation.

Examples:
  $ quoin proxy --nodes 127.0.0.1:8001
  $ quoin proxy --listen 0.0.0.0:8000 --nodes 10.0.0.1:8001,10.0.0.2:8001
  $ curl -L 127.0.0.1:8000/v1/kv/default/greeting`;

/** Accepts `a:1,b:2`, and more addresses when the option is repeated. */
function listOption(text: string, before: readonly string[] = []): readonly string[] {
  const addresses = text.split(',').map((address) => address.trim());
  return [...before, ...addresses.filter((address) => address !== '')];
}

/**
 * Returns the addresses of the nodes and the TLS settings. A scheme or --ca decides whether TLS is used, or else the environment,
 * if it names TLS files.
 */
function parseSeeds({ nodes, ca }: ProxyCommandOptions, io: CliIo) {
  if (nodes.length === 0) throw new QuoinError('USAGE', '--nodes: must name at least one node');
  const typed = nodes.map((node) => readHttpAddress('--nodes', node));
  const schemes = new Set(typed.flatMap(({ scheme }) => scheme ?? []));
  if (schemes.size > 1)
    throw new QuoinError('USAGE', '--nodes: must all begin with https://, or none of them');
  const seeds = typed.map(({ address }) => address);
  if (schemes.has('http') && ca === undefined) return { seeds, tls: undefined };
  const files = readTlsFiles(ca === undefined ? {} : { ca }, io);
  return { seeds, tls: schemes.has('https') ? (files ?? {}) : files };
}

function toProxyCertificate(
  { listenCert: cert, listenKey: key = cert }: ProxyCommandOptions,
  io: CliIo,
): ProxyCertificate | undefined {
  if (cert !== undefined && key !== undefined)
    return { cert, key, isOptional: false, logger: textLogger('warn', io.stderr) };
  if (key !== undefined) throw new QuoinError('USAGE', '--listen-key: needs --listen-cert');
  return undefined;
}

/** Reports that no coordinator answers, with the reason if one of the nodes gives it. */
async function reportNoCoordinator(io: CliIo, seeds: readonly string[], login: Login): Promise<void> {
  printLine(io.stderr, `no coordinator answers yet; tried${seeds.join(', ')}`);
  const probes = seeds.map((seed) => queryNode(seed, '/v1/cluster', NO_COORDINATOR_WARNING_MS, { login }));
  await Promise.all(probes).catch((error: unknown) => printLine(io.stderr, formatFailure(error)));
}

export function addProxyCommand(program: Command, { io }: CliContext): void {
  program
    .command('proxy')
    .description('balance clients over the coordinators of a cluster')
    .option('--listen <address>', 'where to listen for HTTP, host:port', '127.0.0.1:8000')
    .requiredOption(
      '--nodes <addresses>',
      'HTTP addresses of one or more nodes, host:port, with commas; https://host:port where they speak TLS',
      listOption,
    )
    .option('--user <name>', 'user to log in to the nodes as, with the password in QUOIN_PASSWORD')
    .option(
      '--ca <file>',
      "CA certificate of the nodes, if they use TLS (or QUOIN_CA; default: the system's)",
    )
    .option(
      '--listen-cert <file>',
      'certificate with which the proxy speaks TLS itself (default: it speaks plain HTTP)',
    )
    .option('--listen-key <file>', 'its private key (default: in the file of --listen-cert)')
    .option('--json', 'print the ready line as JSON')
    .addHelpText('after', EXAMPLES)
    .action(async (options: ProxyCommandOptions) => {
      const { listen, user: username = '', json } = options;
      const listenAt = parseAddress(listen);
      if (listenAt === undefined)
        throw new QuoinError('USAGE', `--listen ${listen}: must be an address host:port`);
      const { seeds, tls } = parseSeeds(options, io);
      const login = { username, password: io.environment.QUOIN_PASSWORD ?? '', tls };
      const certificate = toProxyCertificate(options, io);
      let requestStop = (): void => undefined;
      const stopRequested = new Promise<boolean>((resolve) => {
        requestStop = () => resolve(false);
      });
      const forgetSignals = io.onStop(() => requestStop());
      try {
        const proxy = await openProxy({ listen: listenAt, seeds, login, certificate });
        try {
          const healthy = proxy.until((rotation) => rotation.healthy).then(() => true);
          const waiting = setTimeout(
            () => void reportNoCoordinator(io, seeds, login),
            NO_COORDINATOR_WARNING_MS,
          );
          const isHealthy = await Promise.race([healthy, stopRequested]);
          clearTimeout(waiting);
          if (!isHealthy) return;
          const http = formatAddress(listenAt.host, proxy.port);
          const coordinators = proxy.rotation.entries().map(({ id, state }) => ({ id, state }));
          if (json === true) printJson(io, { ready: true, pid: process.pid, http, coordinators });
          else printLine(io.stdout, `quoin proxy ready: http ${http}, ${coordinators.length} coordinators`);
          await stopRequested;
        } finally {
          await proxy.close();
        }
      } finally {
        forgetSignals();
      }
    });
}
