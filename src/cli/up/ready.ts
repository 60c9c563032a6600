/** Prints the output of `quoin up` when all nodes serve: the addresses, process and log of each node, and commands to try next. */
import { join } from 'node:path';
import { splitAddress } from '../../base/network/address.js';
import { type CliIo, printJson, printLine, quoteForShell, shortPath } from '../io.js';
import { ADMINISTRATOR } from '../start/secure-node.js';
import { formatTable } from '../table.js';
import type { LayoutOptions, LocalLayout } from './layout.js';
import { CLIENT_ENVIRONMENT } from './secured.js';

interface ReadyOptions extends LayoutOptions {
  readonly json?: boolean;
  readonly detach?: boolean;
}

/** The path for the shell command `.`, which searches PATH for names without a slash. */
function environmentPath(dir: string): string {
  const path = shortPath(join(dir, CLIENT_ENVIRONMENT));
  return path.includes('/') ? path : `./${path}`;
}

/** Returns ` --dir DIR` unless DIR is the default. */
function dirOption(dir: string): string {
  const path = shortPath(dir);
  return path === '.quoin' ? '' : ` --dir ${path}`;
}

/**
 * Returns how the user invokes the CLI. `npx quoin` is suggested only under npm, because outside a project that has Quoin it
 * would fetch whatever has that name in the public registry.
 */
export function describeProgram({ environment }: CliIo): string {
  return environment.npm_command === undefined ? 'quoin' : 'npx quoin';
}

function formatStopHint({ detach, ephemeral }: ReadyOptions, dir: string, program: string): string {
  const kept = ephemeral === true ? 'and removes its data' : 'and keeps its data';
  if (detach !== true) return `Ctrl-C stops the cluster ${kept}.`;
  const option = dirOption(dir);
  return `The cluster runs in the background: \`${program} ps${option}\` shows it, \`${program} stop${option}\` stops it ${kept}.`;
}

export function printReady(
  io: CliIo,
  options: ReadyOptions,
  layout: LocalLayout,
  getPid: (id: string) => number,
): void {
  const { nodes, proxy, dir } = layout;
  const ca = nodes[0]?.ca;
  if (options.json === true) {
    printJson(io, {
      ready: true,
      nodes: nodes.map(({ id, roles, resp, http, grpc, dir: dataDir, logPath }) => ({
        ...{ id, pid: getPid(id), roles, resp, http, grpc, dir: dataDir, log: logPath },
      })),
      ...(ca === undefined ? {} : { ca, environment: join(dir, CLIENT_ENVIRONMENT) }),
      ...(proxy === undefined ? {} : { proxy }),
    });
    return;
  }
  const port = (address = ''): number => splitAddress(address).port;
  const clientFacing = nodes.filter(({ roles }) => roles.includes('coordinator'));
  const [first, last] = [clientFacing[0], clientFacing.at(-1)];
  const count = nodes.length === 1 ? 'One node is' : `${nodes.length} nodes are`;
  const login = ca === undefined ? '' : ` --cacert ${quoteForShell(shortPath(ca))}`;
  const redis = `  redis-cli${ca === undefined ? '' : ` --tls${login} --user ${ADMINISTRATOR}`}`;
  const curl = `  curl${ca === undefined ? '' : `${login} -u ${ADMINISTRATOR}:$QUOIN_PASSWORD`}`;
  const scheme = ca === undefined ? 'http' : 'https';
  const url = options.basePort === 7001 || ca !== undefined ? '' : ` --url redis://${first?.resp}`;
  const examples = [
    ...(ca === undefined
      ? []
      : [`  . ${quoteForShell(environmentPath(dir))}    (this shell is the administrator from then on)`]),
    `${redis} -p ${port(first?.resp)} set greeting hello`,
    `${redis} -p ${port(last?.resp)} get greeting`,
    `${curl} ${scheme}://${last?.http}/v1/kv/default/greeting`,
    ...(proxy === undefined
      ? []
      : [`${curl} -L ${scheme}://${proxy}/get?key=greeting    (the proxy sends it to the next coordinator)`]),
    `  ${describeProgram(io)} cluster status${url}`,
  ];
  const table = formatTable(
    ['node', 'pid', 'roles', 'Redis clients', 'HTTP', 'peers', 'log'],
    nodes.map(({ id, roles, resp, http, grpc, logPath }) => [
      ...[id, getPid(id), roles.join(', '), resp, http, grpc, shortPath(logPath)],
    ]),
  );
  printLine(
    io.stdout,
    `${count} ready (${options.preset}; data in ${shortPath(dir)}).

${table}

Dashboard: ${scheme}://${first?.http}/

Try in another terminal:
${examples.join('\n')}

${formatStopHint(options, dir, describeProgram(io))}`,
  );
}
