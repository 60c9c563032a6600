/** `quoin supervisor`: runs nodes and load on its machine for others, in the foreground. */

import { resolve } from 'node:path';
import type { Command } from 'commander';
import { decodeText } from '../../base/encoding/text.js';
import { asError, QuoinError } from '../../base/errors.js';
import { formatAddress, isLoopbackHost, parseAddress } from '../../base/network/address.js';
import { parseConfiguration } from '../../config/index.js';
import { readWholeFile } from '../../env/real/platform/busy-files.js';
import { type CliContext, type CliIo, printJson, printLine } from '../io.js';

const EXAMPLES = `
It serves quoin.v1.Supervisor (gRPC), which 'quoin bench --on' uses. A client that may call it runs programs on this
machine. So beyond loopback it needs TLS and users: security.tls and security.users of --config, which may be the configuration of
a node. The right is +quoin.supervisor.

Examples:
  $ quoin supervisor
  $ quoin supervisor --listen 10.0.0.1:9500 --config supervisor.yaml
  $ quoin bench --on 10.0.0.1:9500,10.0.0.2:9500 --ycsb a --duration 60s --user bench --ca ca.crt`;

interface SupervisorOptions {
  readonly listen: string;
  readonly dir: string;
  readonly config?: string;
  readonly json?: boolean;
}

function readConfiguration(path: string) {
  try {
    return parseConfiguration(decodeText(readWholeFile(path), path), path);
  } catch (cause) {
    if (cause instanceof QuoinError) throw cause;
    throw new QuoinError('USAGE', `--config: cannot read ${path}: ${asError(cause).message}`, { cause });
  }
}

async function serve(options: SupervisorOptions, io: CliIo): Promise<void> {
  const listen = parseAddress(options.listen);
  if (listen === undefined)
    throw new QuoinError('USAGE', `--listen ${options.listen}: must be an address host:port`);
  const configuration = options.config === undefined ? undefined : readConfiguration(options.config);
  const { tls, users = [], trustedNetwork } = configuration?.security ?? {};
  if (!isLoopbackHost(listen.host) && (tls === undefined || users.length === 0))
    throw new QuoinError(
      'CONFIG_INVALID',
      `--listen ${formatAddress(listen.host, listen.port)}: other machines could run programs here`,
      { remedy: 'Name a --config with security.tls and security.users, or listen on 127.0.0.1.' },
    );
  const [
    { AccessControl },
    { configuredUsers },
    { readCredentials },
    { startSupervisorServer },
    { Supervisor },
  ] = await Promise.all([
    import('../../api/auth/access-control.js'),
    import('../../api/auth/configured-users.js'),
    import('../../security/credentials.js'),
    import('../supervisor/server.js'),
    import('../supervisor/supervisor.js'),
  ]);
  const known =
    configuration === undefined || users.length === 0 ? undefined : await configuredUsers(configuration);
  const access = new AccessControl(() => known, { trustsNetwork: trustedNetwork });
  const supervisor = new Supervisor(resolve(options.dir), (line) => printLine(io.stderr, line));
  let requestStop = (): void => undefined;
  const stopRequested = new Promise<void>((resolveStop) => {
    requestStop = resolveStop;
  });
  const forgetSignals = io.onStop((again) => {
    requestStop();
    if (again) supervisor.killAll();
  });
  try {
    const credentials = tls === undefined ? undefined : readCredentials(tls, Date.now());
    const server = await startSupervisorServer({ listen, supervisor, access, credentials });
    try {
      if (options.json === true) printJson(io, { ready: true, pid: process.pid, grpc: server.address });
      else printLine(io.stdout, `quoin supervisor ready: grpc ${server.address}`);
      await stopRequested;
    } finally {
      server.close();
      await supervisor.close();
    }
  } finally {
    forgetSignals();
  }
}

export function addSupervisorCommand(program: Command, { io }: CliContext): void {
  program
    .command('supervisor')
    .description('run nodes and load generators on this machine for remote clients')
    .option('--listen <address>', 'where to listen for gRPC, host:port', '127.0.0.1:9500')
    .option('--dir <dir>', "where the nodes' data is kept", '.quoin-supervisor')
    .option('--config <file>', 'a configuration whose security.tls and security.users apply here')
    .option('--json', 'print the ready line as JSON')
    .addHelpText('after', EXAMPLES)
    .action((options: SupervisorOptions) => serve(options, io));
}
