/** `quoin init`: makes the files of a secure cluster, and tokens with which further machines can join. */
import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { digestPassword, hashPassword } from '../../api/auth/passwords.js';
import { QuoinError } from '../../base/errors.js';
import {
  formatAddress,
  isDialableHost,
  isLoopbackHost,
  normalizeHost,
  splitAddress,
} from '../../base/network/address.js';
import { formatDuration, parseConfiguration } from '../../config/index.js';
import { makeOwnedDirectory, writeDurableFile } from '../../env/real/permissions.js';
import { Authority } from '../../security/authority.js';
import { checkNameForCertificates } from '../../security/node-names.js';
import { listShardNodes } from '../../topology/static/shards.js';
import { durationWithDefault, integerOption } from '../connection.js';
import { type CliContext, type CliIo, printJson, printLine, quoteForShell, shortPath } from '../io.js';
import { ShardedStoreFile } from '../shards/store-file.js';
import {
  ADMINISTRATOR,
  AUTHORITY_DIRECTORY,
  AUTHORITY_FILE,
  CONFIGURATION_FILE,
  chooseDataDirectory,
  computeListenAddresses,
  configurationText,
  DEFAULT_RESP_PORT,
  GRPC_OFFSET,
  newCertificate,
  type SecureNode,
  writeNodeFiles,
} from '../start/secure-node.js';

const DEFAULT_DIRECTORY = 'quoin-cluster';
const PASSWORD_BYTES = 24;
const ONE_DAY_MS = 24 * 3_600_000;

interface JoinTokenOptions {
  readonly dir: string;
  readonly validFor: number;
  readonly node?: string;
  readonly json?: boolean;
}

interface InitOptions extends Omit<JoinTokenOptions, 'node'> {
  readonly hosts: string;
  readonly name: string;
  readonly basePort: number;
  readonly shards?: string;
}

function parseHosts(text: string): readonly string[] {
  return text.split(',').map((part) => {
    const host = normalizeHost(part.trim());
    if (host !== undefined && !isDialableHost(host))
      throw new QuoinError('USAGE', `--hosts: '${host}' must be a host by which others reach the node`);
    if (host !== undefined) return host;
    throw new QuoinError('USAGE', `--hosts: '${part.trim()}' must be a host name or address, without a port`);
  });
}

/** Returns one node for each host. Nodes on the same host have consecutive ports, as with `quoin up`. */
function planHostNodes(
  { hosts, name, basePort, dir }: InitOptions,
  passwordHash: string,
): readonly SecureNode[] {
  const all = parseHosts(hosts);
  const endpoints = all.map((host, index) => ({
    host,
    port: basePort + all.slice(0, index).filter((other) => other === host).length,
  }));
  const addresses = endpoints.map(({ host, port }) => formatAddress(host, port + GRPC_OFFSET));
  return endpoints.map(({ host, port }, index) => {
    const id = `n${index + 1}`;
    return {
      id,
      host,
      listen: computeListenAddresses(host, port),
      dataDir: chooseDataDirectory(id, host, join(dir, id)),
      clusterName: name,
      join: addresses,
      hasAuthority: index === 0,
      passwordHash,
    };
  });
}

/** Returns the nodes of a sharded store with the addresses of its file. */
function planShardNodes(
  { name, dir }: InitOptions,
  file: string,
  passwordHash: string,
): readonly SecureNode[] {
  const { shards } = new ShardedStoreFile(file);
  const nodes = listShardNodes(shards);
  return nodes.map(({ id, resp, http, grpc }, index) => {
    const { host } = splitAddress(http);
    return {
      ...{ id, host, listen: { resp, http, grpc }, clusterName: name, shards, passwordHash },
      dataDir: chooseDataDirectory(id, host, join(dir, id)),
      join: nodes.map((node) => node.grpc),
      hasAuthority: index === 0,
    };
  });
}

/** Throws if the directory already contains files. */
function makeDirectory(dir: string): void {
  if (existsSync(dir) && readdirSync(dir).length > 0)
    throw new QuoinError('FOREIGN_DIRECTORY', `--dir ${dir} holds files already, and none is overwritten`, {
      remedy: 'Name another directory with --dir, or move this one aside.',
    });
  makeOwnedDirectory(dir, 0o700);
}

async function initialize(options: InitOptions, io: CliIo): Promise<void> {
  const { dir, name, validFor, json, shards: shardFile } = options;
  const password = randomBytes(PASSWORD_BYTES).toString('hex');
  const passwordHash = await hashPassword(digestPassword(password));
  const nodes =
    shardFile === undefined
      ? planHostNodes(options, passwordHash)
      : planShardNodes(options, shardFile, passwordHash);
  // Mistakes in the options are reported before any file is written.
  for (const node of nodes) parseConfiguration(configurationText(node), CONFIGURATION_FILE);
  checkNameForCertificates(name);
  makeDirectory(dir);
  const [first] = nodes;
  const authority = Authority.create(join(dir, first!.id, AUTHORITY_DIRECTORY), name);
  for (const node of nodes) {
    const file = join(dir, node.id, CONFIGURATION_FILE);
    const certificate = newCertificate(authority, node.id, node.host);
    writeNodeFiles(file, configurationText(node), certificate, authority.certificate);
  }
  const ca = join(dir, AUTHORITY_FILE);
  writeDurableFile(ca, authority.certificate);
  const url = `rediss://${ADMINISTRATOR}@${formatAddress(first!.host, splitAddress(first!.listen.resp).port)}`;
  // The file of a sharded store determines its nodes, so there is no token for further ones.
  const joinInfo =
    shardFile === undefined
      ? { token: authority.createJoinToken(validFor), join: first!.join[0] }
      : undefined;
  if (json === true) {
    const made = nodes.map(({ id, host }) => ({
      ...{ id, host, configuration: resolve(dir, id, CONFIGURATION_FILE) },
    }));
    printJson(io, { dir: resolve(dir), ca: resolve(ca), nodes: made, url, password, ...joinInfo });
    return;
  }
  const starts = nodes.map(({ id, host }) => {
    const file = isLoopbackHost(host) ? join(shortPath(dir), id, CONFIGURATION_FILE) : CONFIGURATION_FILE;
    const copy = isLoopbackHost(host) ? '' : `    # on ${host}, in a copy of ${join(shortPath(dir), id)}`;
    return `  quoin start --config ${quoteForShell(file)}${copy}`;
  });
  printLine(
    io.stdout,
    `The files of ${nodes.length} nodes are in ${shortPath(dir)}. Start each:
${starts.join('\n')}

The administrator's password is shown this once. Clients also need ${shortPath(ca)}:
  export QUOIN_URL=${quoteForShell(url)} QUOIN_PASSWORD=${password} QUOIN_CA=${quoteForShell(resolve(ca))}
  quoin cluster status

${
  joinInfo === undefined
    ? `For more shards:
  quoin cluster reshard --config ${quoteForShell(join(shortPath(dir), first!.id, CONFIGURATION_FILE))} --add ADDRESSES`
    : `Another machine can join with this command, once and within ${formatDuration(validFor)}:
  quoin start --join ${joinInfo.join} --token ${joinInfo.token}`
}

${join(shortPath(dir), first!.id, AUTHORITY_DIRECTORY)} signs all certificates: keep a copy where no other user can read it.`,
  );
}

/** Finds the certificate authority. `dir` may be the output of `quoin init`, a node's directory, or the authority's own directory. */
function findAuthority(dir: string): Authority {
  const candidates = [dir, join(dir, AUTHORITY_DIRECTORY), join(dir, 'n1', AUTHORITY_DIRECTORY)];
  // A node's machine has only a copy of the node's folder, and the command is run in it.
  if (dir === DEFAULT_DIRECTORY) candidates.push(AUTHORITY_DIRECTORY);
  const found = candidates.find((one) => existsSync(join(one, 'ca.key')));
  if (found !== undefined) return new Authority(found);
  throw new QuoinError('NOT_FOUND', `--dir ${dir}: no authority of a cluster is there`, {
    remedy: 'Name the directory of the node whose configuration has security.tls.authority.',
  });
}

function printJoinToken({ dir, validFor, node, json }: JoinTokenOptions, io: CliIo): void {
  const joinToken = findAuthority(dir).createJoinToken(validFor, node);
  if (json === true)
    printJson(io, { token: joinToken, expiresAt: new Date(Date.now() + validFor).toISOString() });
  else printLine(io.stdout, joinToken);
}

export function addInitCommand(program: Command, { io }: CliContext): void {
  const init = program
    .command('init')
    .description(
      'generate the files of a secure cluster: certificates, configuration, an administrator, a join token',
    )
    .option('--dir <folder>', 'output folder', DEFAULT_DIRECTORY)
    .option('--hosts <hosts>', 'host of each node, with commas', '127.0.0.1,127.0.0.1,127.0.0.1')
    .addOption(
      new Option('--shards <file>', 'generate them for the sharded store that this file describes').conflicts(
        ['hosts', 'basePort'],
      ),
    )
    .option('--name <name>', 'name of the cluster', 'quoin')
    .option(
      '--base-port <port>',
      'Redis port of the first node on a host',
      integerOption(1024, 63_000),
      DEFAULT_RESP_PORT,
    )
    .addOption(durationWithDefault('--valid-for <duration>', 'how long the join token is valid', ONE_DAY_MS))
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      '\nExamples:\n  $ quoin init                                    three nodes on this machine\n  $ quoin init --hosts 10.0.0.1,10.0.0.2,10.0.0.3\n  $ quoin init --shards shards.yaml               a sharded store\n  $ quoin init token',
    )
    .action((options: InitOptions) => initialize(options, io));
  init
    .command('token')
    .description('create a join token for one machine')
    .option(
      '--dir <folder>',
      'output folder of quoin init, or the folder of the node with the CA',
      DEFAULT_DIRECTORY,
    )
    .addOption(durationWithDefault('--valid-for <duration>', 'how long the token is valid', ONE_DAY_MS))
    .option('--node <id>', 'only for this node, which may have been in the cluster before')
    .option('--json', 'print {"token", "expiresAt"}')
    .addHelpText('after', '\nExamples:\n  $ quoin init token --valid-for 1h\n  $ quoin init token --node n2')
    .action((options: JoinTokenOptions) => printJoinToken(options, io));
}
