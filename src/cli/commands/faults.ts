/** `quoin faults`: runs proxies that behave like a bad network, in the foreground. */
import { type Command, InvalidArgumentError } from 'commander';
import { QuoinError } from '../../base/errors.js';
import {
  formatAddress,
  type HostAndPort,
  isLoopbackHost,
  isWildcardHost,
  parseAddress,
} from '../../base/network/address.js';
import { parseSizeBytes } from '../../config/units.js';
import { durationOption } from '../connection.js';
import { FaultProxy } from '../faults/fault-proxy.js';
import type { Faults } from '../faults/faults.js';
import { type CliContext, type CliIo, printJson, printLine } from '../io.js';

const EXAMPLES = `
Faults apply to each connection, in both directions: 50 ms of latency make a round trip 100 ms longer. Without any fault
the proxy passes everything on as it comes. Give --to and --listen again for more proxies.

Examples:
  $ quoin faults --listen 127.0.0.1:7101 --to 127.0.0.1:7001 --latency 50ms --jitter 10ms
  $ quoin faults --to 127.0.0.1:7001 --bandwidth 100kb
  $ quoin faults --listen 7101 --to 127.0.0.1:7001 --timeout 0     a black hole`;

interface FaultsCommandOptions {
  readonly listen?: readonly HostAndPort[];
  readonly to: readonly HostAndPort[];
  readonly latency?: number;
  readonly jitter?: number;
  readonly bandwidth?: number;
  readonly slicer?: number;
  readonly slicerDelay?: number;
  readonly resetPeer?: number;
  readonly timeout?: number;
  readonly json?: boolean;
}

function sizeOption(text: string): number {
  const bytes = parseSizeBytes(text);
  if (bytes === undefined || bytes === 0)
    throw new InvalidArgumentError('It must be a size such as 100b, 64kb or 1mb.');
  return bytes;
}

/** Accepts `a:1,b:2`, and more addresses when the option is repeated. */
function addressesOption(read: (text: string) => HostAndPort | undefined, form: string) {
  return (text: string, before: readonly HostAndPort[] = []): readonly HostAndPort[] => {
    const addresses = text.split(',').map((part) => {
      const address = read(part.trim());
      if (address === undefined) throw new InvalidArgumentError(`It must be ${form}.`);
      return address;
    });
    return [...before, ...addresses];
  };
}

const listenOption = addressesOption(
  (text) => parseAddress(/^\d+$/.test(text) ? `127.0.0.1:${text}` : text),
  'an address host:port, or a port of 127.0.0.1',
);
const toOption = addressesOption((text) => {
  const address = parseAddress(text);
  return address?.port === 0 ? undefined : address;
}, 'an address host:port');

const isLocalHost = (host: string): boolean => isLoopbackHost(host) || isWildcardHost(host);
const hasSeveralAddresses = (host: string): boolean => host === 'localhost' || isWildcardHost(host);

/** Returns whether a proxy that listens there would connect to itself. */
function isSameEndpoint(listen: HostAndPort, to: HostAndPort): boolean {
  if (listen.port !== to.port) return false;
  if (listen.host === to.host) return true;
  return (
    isLocalHost(listen.host) &&
    isLocalHost(to.host) &&
    (hasSeveralAddresses(listen.host) || hasSeveralAddresses(to.host))
  );
}

/** Pairs the addresses on which the proxies listen with those that they connect to. */
function toRoutes({
  listen = [],
  to,
}: FaultsCommandOptions): readonly { listen: HostAndPort; to: HostAndPort }[] {
  if (listen.length > 0 && listen.length !== to.length)
    throw new QuoinError('USAGE', `--listen: names ${listen.length} addresses for ${to.length} of --to`);
  for (const target of to)
    if (listen.some((address) => isSameEndpoint(address, target)))
      throw new QuoinError(
        'USAGE',
        `--to ${formatAddress(target.host, target.port)}: a proxy itself listens there`,
      );
  return to.map((target, index) => ({ listen: listen[index] ?? { host: '127.0.0.1', port: 0 }, to: target }));
}

function toFaults(options: FaultsCommandOptions): Faults {
  const { latency, jitter, bandwidth, slicer, slicerDelay, resetPeer, timeout } = options;
  if (slicerDelay !== undefined && slicer === undefined)
    throw new QuoinError('USAGE', '--slicer-delay: needs --slicer');
  return {
    latencyMs: latency,
    jitterMs: jitter,
    bytesPerSecond: bandwidth,
    sliceBytes: slicer,
    sliceDelayMs: slicerDelay,
    resetAfterMs: resetPeer,
    timeoutMs: timeout,
  };
}

async function serve(options: FaultsCommandOptions, io: CliIo, stopRequested: Promise<void>): Promise<void> {
  const faults = toFaults(options);
  const proxies: FaultProxy[] = [];
  try {
    const routes = [];
    for (const { listen, to } of toRoutes(options)) {
      const target = formatAddress(to.host, to.port);
      const onReachable = (problem: Error | undefined): void =>
        printLine(
          io.stderr,
          `${target}: ${problem === undefined ? 'takes connections again' : problem.message}`,
        );
      const proxy = await FaultProxy.open({ listen, to, faults, onReachable });
      proxies.push(proxy);
      routes.push({ listen: proxy.address, to: target });
      if (!isLoopbackHost(listen.host))
        printLine(io.stderr, `warning: other machines reach ${target} through ${proxy.address}`);
    }
    if (options.json === true) printJson(io, { ready: true, pid: process.pid, proxies: routes });
    else
      for (const { listen, to } of routes)
        printLine(io.stdout, `quoin faults ready: ${listen} leads to ${to}`);
    await stopRequested;
  } finally {
    await Promise.all(proxies.map((proxy) => proxy.close()));
  }
}

export function addFaultsCommand(program: Command, { io }: CliContext): void {
  program
    .command('faults')
    .description('run a proxy that injects network faults: latency, fragmentation or outages')
    .option(
      '--listen <address>',
      'where to listen, host:port or a port of 127.0.0.1 (default: a free one)',
      listenOption,
    )
    .requiredOption('--to <address>', 'the upstream server, host:port', toOption)
    .option('--latency <time>', 'delay of all data', durationOption)
    .option('--jitter <time>', 'how much the latency varies, up and down', durationOption)
    .option('--bandwidth <size>', 'bytes a second', sizeOption)
    .option('--slicer <size>', 'split data into chunks of this average size', sizeOption)
    .option('--slicer-delay <time>', 'delay after each chunk', durationOption)
    .option('--reset-peer <time>', 'reset each connection after this time', durationOption)
    .option(
      '--timeout <time>',
      'drop all data, and close each connection after this time; 0: never',
      durationOption,
    )
    .option('--json', 'print the ready line as JSON')
    .addHelpText('after', EXAMPLES)
    .action(async (options: FaultsCommandOptions) => {
      let stop = (): void => undefined;
      const stopRequested = new Promise<void>((resolve) => {
        stop = resolve;
      });
      const forgetSignals = io.onStop(() => stop());
      try {
        await serve(options, io, stopRequested);
      } finally {
        forgetSignals();
      }
    });
}
