/**
 * How client commands reach a cluster: by `--url redis://[user:password@]host:port[/bucket]` or `http://host:port` (with TLS
 * `rediss://` and `https://`), given several times or with commas, else by `QUOIN_URL`, else at the addresses of `quoin up`. One
 * node that answers is enough: it reports the other nodes and the address of its HTTP server, which the commands use. When
 * no HTTP server can be reached, commands on keys use the Redis protocol.
 *
 * `quoin get` tries the Redis protocol first. The HTTP client is loaded only when a command needs it, because loading it takes
 * longer than the request.
 */

import { type Command, InvalidArgumentError, Option } from 'commander';
import { asList, asObject } from '../base/encoding/json-values.js';
import { asError, QuoinError } from '../base/errors.js';
import { formatAddress, splitAddress } from '../base/network/address.js';
import { SOCKET_ADDRESS } from '../base/network/socket-address.js';
import { readNodeUrls, type TypedNode } from '../client/discovery/node-urls.js';
import {
  findHttpServer,
  guessRedisAddress,
  querySeeds,
  type SeedResponse,
  type TypedSeed,
} from '../client/discovery/seeds.js';
import { detectTunnelQuickly } from '../client/discovery/tunnels.js';
import { builtinModule } from '../client/platform.js';
import type { LocateSocket } from '../client/transport/local-socket.js';
import type { TlsOptions } from '../client/transport/tls.js';
import { formatDuration, parseDurationMs } from '../config/units.js';
import { readWholeFile } from '../env/real/platform/busy-files.js';
import type { ClusterClient } from './clients/cluster-client.js';
import type { Commands, CommandsOptions } from './clients/resp-commands.js';
import type { CliIo } from './io.js';
import type { KeyStore } from './key-store.js';

const DEFAULT_PORT = 7001;
const DEFAULT_URL = `redis://127.0.0.1:${DEFAULT_PORT}`;
/** `quoin up` starts three nodes on consecutive ports. */
const DEFAULT_ADDRESSES = [0, 1, 2].map((index) => `127.0.0.1:${DEFAULT_PORT + index}`).join(',');
const MAX_SEEDS = 64;
/** How long commands on keys search for an HTTP server. A firewall may drop the packets, so that the connection attempt never fails. */
const HTTP_SEARCH_MS = 1000;

const NEEDS_HTTP =
  'The node answers at its Redis port, but this command needs its HTTP port: make that reachable, or name it with --url http://HOST:PORT.';

export interface ConnectionOptions {
  readonly url?: string;
  readonly bucket?: string;
  readonly user?: string;
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly timeout: number;
  /** It is set if `--url` names a directory (`directory/option.ts`). */
  readonly locateSocket?: LocateSocket;
}

/** Options of commands that do not concern a particular bucket. */
export type NodeOptions = Omit<ConnectionOptions, 'bucket'>;

/** Parses the value of `--timeout`, `--ttl` and similar options. */
export function durationOption(text: string): number {
  const durationMs = parseDurationMs(text);
  if (durationMs === undefined)
    throw new InvalidArgumentError('It must be a duration such as 500ms, 10s or 30m.');
  return durationMs;
}

/** Makes an option whose default appears in the help as the user would type it. */
export function durationWithDefault(flags: string, description: string, defaultMs: number): Option {
  return new Option(flags, description)
    .argParser(durationOption)
    .default(defaultMs, formatDuration(defaultMs));
}

/** Parses the value of an option that is a count. */
export function integerOption(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = /^\d{1,9}$/.test(text) ? Number(text) : Number.NaN;
    if (!(value >= min && value <= max))
      throw new InvalidArgumentError(`It must be a whole number from ${min} to ${max}.`);
    return value;
  };
}

function rejectHttpOption(): never {
  throw new QuoinError('USAGE', 'the option --http no longer exists', {
    remedy: 'Use --url http://HOST:PORT.',
  });
}

/** Adds the options of every command that talks to a cluster. */
export function withConnection(command: Command): Command {
  return command
    .addOption(
      new Option(
        '--url <urls>',
        `nodes to connect to, redis://host:port or http://host:port, separated by commas, or a directory such as ./data (or QUOIN_URL; default ${DEFAULT_URL} and the next two ports)`,
      ).argParser((text: string, before?: string) => (before === undefined ? text : `${before},${text}`)),
    )
    .option(
      '--user <name>',
      'user to log in as, with the password in QUOIN_PASSWORD (default: the one of the URL)',
    )
    .option('--ca <file>', 'CA certificate of the nodes, for rediss:// (or QUOIN_CA)')
    .option('--cert <file>', "the client's certificate, for nodes that require one (or QUOIN_CERT)")
    .option('--key <file>', 'its private key (or QUOIN_KEY; default: in the file of --cert)')
    .addOption(new Option('--http <address>').hideHelp().argParser(rejectHttpOption))
    .addOption(durationWithDefault('--timeout <duration>', 'how long to wait for a response', 15_000));
}

export function withBucket(command: Command): Command {
  return withConnection(command).option('--bucket <name>', 'bucket to use');
}

interface Target extends TypedSeed {
  readonly bucket: string | undefined;
}

/** Reads the files of `--ca`, `--cert` and `--key`, or of the environment. Returns undefined when none is given. */
export function readTlsFiles(
  options: Pick<NodeOptions, 'ca' | 'cert' | 'key'>,
  { environment }: CliIo,
  optionPrefix = '--',
): TlsOptions | undefined {
  const { ca = environment.QUOIN_CA, cert = environment.QUOIN_CERT } = options;
  const { key = environment.QUOIN_KEY ?? cert } = options;
  const paths = Object.entries({ ca, cert, key }).filter(([, path]) => path !== undefined && path !== '');
  if (paths.length === 0) return undefined;
  const files: TlsOptions = Object.fromEntries(
    paths.map(([name, path = '']) => {
      try {
        return [name, readWholeFile(path)];
      } catch (cause) {
        throw new QuoinError(
          'USAGE',
          `${optionPrefix}${name}: cannot read ${path}: ${asError(cause).message}`,
          { cause },
        );
      }
    }),
  );
  checkClientCertificate(files, optionPrefix);
  return files;
}

function checkClientCertificate({ cert, key }: TlsOptions, prefix: string): void {
  if (cert === undefined || key === undefined) return;
  if (!key.includes('PRIVATE KEY-----'))
    throw new QuoinError(
      'USAGE',
      `${prefix}cert needs its private key: name a PEM file that has it with ${prefix}key`,
    );
  try {
    builtinModule('node:tls')?.createSecureContext({ cert, key });
  } catch (cause) {
    throw new QuoinError(
      'USAGE',
      `${prefix}cert and ${prefix}key must be a certificate and its unencrypted key, in PEM format: ${asError(cause).message}`,
      { cause },
    );
  }
}

function parseNodeUrlsOption(text: string, isSecure: boolean): readonly TypedNode[] {
  try {
    return readNodeUrls(text, isSecure);
  } catch (cause) {
    throw new QuoinError('USAGE', asError(cause).message, { cause });
  }
}

function parseTargets(options: NodeOptions, io: CliIo): readonly Target[] {
  const { locateSocket, user = '' } = options;
  if (locateSocket !== undefined) {
    // Access to the directory is the login, so a password in the environment counts only for a named user.
    const password = user === '' ? '' : (io.environment.QUOIN_PASSWORD ?? '');
    if (user !== '' && password === '') throw new QuoinError('USAGE', '--user needs QUOIN_PASSWORD');
    return [{ ...splitAddress(SOCKET_ADDRESS), username: user, password, bucket: undefined, locateSocket }];
  }
  const files = readTlsFiles(options, io);
  const nodes = parseNodeUrlsOption(
    options.url ?? io.environment.QUOIN_URL ?? DEFAULT_ADDRESSES,
    files !== undefined,
  );
  if (nodes.length === 0 || nodes.length > MAX_SEEDS)
    throw new QuoinError('USAGE', `give 1 to ${MAX_SEEDS} addresses such as ${DEFAULT_URL}`);
  const { QUOIN_PASSWORD: known = '' } = io.environment;
  return nodes.map(({ isSecure, ...node }) => {
    const { user: username = node.username } = options;
    // The password in the environment may belong to another user than the one in the URL.
    const isTyped = node.password !== '' && (username === node.username || known === '');
    const tls = isSecure ? (files ?? {}) : undefined;
    return { ...node, username, password: isTyped ? node.password : known, tls };
  });
}

type RedisLocation = Omit<CommandsOptions, 'timeoutMs'>;

/** Returns the Redis addresses: that of the node that has responded, followed by those that the user typed. */
async function locateRedisPorts(response: SeedResponse, targets: readonly Target[]): Promise<RedisLocation> {
  const { seed, found, clusterId, sharedPort } = response;
  // Without an id, nothing would show where a guessed address leads.
  if (found !== undefined && clusterId === undefined)
    throw new QuoinError('STARTING', 'the cluster has not formed yet');
  const isBehindTunnel = await detectTunnelQuickly(
    response,
    seed,
    found ?? { address: formatAddress(seed.host, seed.port), sharedPort },
  );
  const first = found === undefined ? seed : { ...seed, ...guessRedisAddress(found, isBehindTunnel) };
  const others = targets.filter((target) => target.isHttp !== true && target !== seed);
  return { seeds: [first, ...others], clusterId, isBehindTunnel, isForwarded: sharedPort === 'forwarded' };
}

/** Runs `action` with a Redis protocol client for the cluster, and always closes its connections afterwards. */
async function useCommands<Result>(
  location: CommandsOptions,
  action: (commands: Commands) => Promise<Result>,
): Promise<Result> {
  const { Commands: Opened } = await import('./clients/resp-commands.js');
  const commands = new Opened(location);
  try {
    await commands.findNodes();
    return await action(commands);
  } finally {
    commands.close();
  }
}

/** Like `withCluster`, for requests that nodes answer only over the Redis protocol. */
export async function withCommands<Result>(
  options: NodeOptions,
  io: CliIo,
  action: (commands: Commands) => Promise<Result>,
): Promise<Result> {
  const { timeout: timeoutMs } = options;
  const targets = parseTargets(options, io);
  const response = await querySeeds(targets, timeoutMs);
  return await useCommands({ ...(await locateRedisPorts(response, targets)), timeoutMs }, action);
}

/** Returns the addresses of the Redis protocol, for commands that open connections of their own, and the bucket of the URL. */
export async function findSeeds(
  options: NodeOptions,
  io: CliIo,
): Promise<RedisLocation & { readonly bucket: string | undefined }> {
  const targets = parseTargets(options, io);
  const response = await querySeeds(targets, options.timeout);
  const bucket = targets.find((target) => target.bucket !== undefined)?.bucket;
  return { ...(await locateRedisPorts(response, targets)), bucket };
}

/** Runs `action` with a connected client, and always closes the client afterwards. */
export async function withCluster<Result>(
  options: NodeOptions,
  io: CliIo,
  action: (cluster: ClusterClient, seed: SeedResponse) => Promise<Result>,
): Promise<Result> {
  const { timeout: timeoutMs } = options;
  const typed = parseTargets(options, io);
  const seed = await querySeeds(typed, timeoutMs);
  const found = await findHttpServer(seed, timeoutMs).catch((error: unknown) => {
    if (!(error instanceof QuoinError) || error.code !== 'UNREACHABLE' || seed.sharedPort !== undefined)
      throw error;
    throw new QuoinError(error.code, error.message, { cause: error, remedy: NEEDS_HTTP });
  });
  const { ClusterClient: Cluster } = await import('./clients/cluster-client.js');
  const cluster = await Cluster.open({ ...found, login: seed.seed, typed, timeoutMs });
  try {
    return await action(cluster, seed);
  } finally {
    cluster.close();
  }
}

const isNumber = (text: string): boolean => /^\d+$/.test(text);

/** Resolves `text`, which is a bucket name or the number that SELECT takes, to a bucket name. */
async function resolveBucketName(text: string, cluster: ClusterClient): Promise<string> {
  if (!isNumber(text)) return text;
  const buckets = asList((await cluster.request('GET', '/v1/buckets')).buckets).map(asObject);
  const name = buckets.find(({ id }) => id === Number(text))?.name;
  return typeof name === 'string' ? name : text;
}

function findBucketOption({ bucket }: ConnectionOptions, targets: readonly Target[]): string | undefined {
  return bucket ?? targets.find((target) => target.bucket !== undefined)?.bucket;
}

/** Returns the name of the bucket of `--bucket` or of the URL. */
export function findBucketName(
  options: ConnectionOptions,
  io: CliIo,
  cluster: ClusterClient,
): Promise<string> {
  return resolveBucketName(findBucketOption(options, parseTargets(options, io)) ?? 'default', cluster);
}

/** Runs `action` with the bucket of `--bucket` or of the URL, which is given by name or by the number that SELECT takes. */
export async function withKeyStore<Result>(
  options: ConnectionOptions,
  io: CliIo,
  action: (keys: KeyStore) => Promise<Result>,
): Promise<Result> {
  const timeoutMs = options.timeout;
  const targets = parseTargets(options, io);
  const bucket = findBucketOption(options, targets);
  const seed = await querySeeds(targets, timeoutMs);
  const [{ ClusterClient: Cluster }, { createKeyStore }] = await Promise.all([
    import('./clients/cluster-client.js'),
    import('./key-store.js'),
  ]);
  const found = await findHttpServer(seed, Math.min(timeoutMs, HTTP_SEARCH_MS)).catch(() => undefined);
  const overHttp = found && (await Cluster.open({ ...found, login: seed.seed, typed: targets, timeoutMs }));
  if (overHttp !== undefined)
    try {
      return await action(
        createKeyStore(overHttp.bucket(await resolveBucketName(bucket ?? 'default', overHttp))),
      );
    } finally {
      overHttp.close();
    }
  const { RespBucket } = await import('./clients/resp-bucket.js');
  return await useCommands({ ...(await locateRedisPorts(seed, targets)), timeoutMs }, (commands) =>
    action(new RespBucket(commands.in(bucket))),
  );
}

/**
 * Returns the value of a key, or undefined when the key does not exist. Long values, buckets that are given by number, and reads
 * that fail are left to `withKeyStore`, as for all other commands on keys.
 */
export async function fetchValue(
  options: ConnectionOptions,
  io: CliIo,
  key: Buffer,
): Promise<Buffer | undefined> {
  const targets = parseTargets(options, io);
  const bucket = findBucketOption(options, targets) ?? 'default';
  // The Redis shortcut is skipped if the user typed an HTTP address: from this machine, the Redis address that the node reports
  // may lead to another cluster.
  if (!isNumber(bucket) && targets.every(({ isHttp }) => isHttp !== true)) {
    const { reply } = await querySeeds(targets, options.timeout, ['QUOIN.READ', bucket, key]);
    if (reply === null) return undefined;
    if (Buffer.isBuffer(reply)) return reply;
  }
  return await withKeyStore(options, io, (keys) => keys.get(key));
}
