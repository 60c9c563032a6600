/** Finds the servers on both sides of an import or export: the masters of Redis, and the nodes and buckets of Quoin. */
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import type { Command } from 'commander';
import { QuoinError } from '../../base/errors.js';
import { formatAddress, isLoopbackHost } from '../../base/network/address.js';
import { computeSlot, SLOT_COUNT } from '../../base/slots.js';
import type { Seed } from '../../client/discovery/seeds.js';
import { ENCODED_LOGIN, isLoginCut, withoutLogin } from '../../client/discovery/url-credentials.js';
import { parseUrlLogin } from '../../client/transport/login.js';
import { RespError, type RespValue } from '../../client/transport/resp-reader.js';
import { serverName } from '../../client/transport/tls.js';
import { findSeeds, type NodeOptions, readTlsFiles } from '../connection.js';
import type { CliIo } from '../io.js';
import {
  ANY_DATABASE,
  asArray,
  type Connection,
  type Connections,
  findInfoField,
  type ServerAddresses,
} from './connection.js';

const DEFAULT_REDIS_PORT = 6379;

export interface RedisOptions {
  readonly redisCa?: string;
  readonly redisCert?: string;
  readonly redisKey?: string;
}

export function withRedis(command: Command): Command {
  return command
    .option('--redis-ca <file>', 'CA certificate of Redis, for rediss://')
    .option('--redis-cert <file>', 'client certificate, if Redis asks for one')
    .option('--redis-key <file>', 'its private key (default: in the file of --redis-cert)');
}

export interface RedisUrl {
  readonly seed: Seed;
  /** The database that the path names. */
  readonly database: number | undefined;
}

/** Returns undefined if the text is not a URL, and so names a file. No message repeats the password. */
export function parseRedisUrl(text: string, options: RedisOptions, io: CliIo): RedisUrl | undefined {
  if (!/^[a-z][a-z0-9+.-]*:\/\//i.test(text)) return undefined;
  if (isLoginCut(text)) throw new QuoinError('USAGE', ENCODED_LOGIN);
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (
    url === undefined ||
    !/^(redis|valkey)s?:$/.test(url.protocol) ||
    !/^(\/\d{0,9})?$/.test(url.pathname) ||
    url.search !== ''
  ) {
    const shown = withoutLogin(text).replace(/\?.*/s, '?...');
    throw new QuoinError(
      'USAGE',
      `'${shown}' must have the form redis://user:password@host:port/database, or begin with rediss://`,
    );
  }
  const typed = parseUrlLogin(url);
  // REDISCLI_AUTH is not used, because the client.env of a secure cluster puts the password of Quoin there.
  const password = typed.password || (io.environment.QUOIN_REDIS_PASSWORD ?? '');
  // As in redis-cli, a login without a colon before the @ is the password.
  const login = password === '' ? { username: '', password: typed.username } : { ...typed, password };
  const { redisCa: ca = '', redisCert: cert = '', redisKey: key = cert } = options;
  const files = readTlsFiles({ ca, cert, key }, io, '--redis-');
  const isSecure = /^(redis|valkey)s:$/.test(url.protocol);
  if (files !== undefined && !isSecure)
    throw new QuoinError(
      'USAGE',
      '--redis-ca, --redis-cert and --redis-key need a URL that begins with rediss://',
    );
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1') || '127.0.0.1';
  return {
    seed: {
      host,
      port: Number(url.port || DEFAULT_REDIS_PORT),
      ...login,
      tls: isSecure ? (files ?? {}) : undefined,
    },
    database: url.pathname.length > 1 ? Number(url.pathname.slice(1)) : undefined,
  };
}

/**
 * Returns the address of a node in the reply to CLUSTER SLOTS. Clusters report IP addresses, and their certificates often have only
 * names. So a certificate for the name that the user typed is accepted too, and one for the hostname that the node announces.
 */
function toNodeSeed(node: RespValue | undefined, seed: Seed): Seed {
  const [address, port, , metadata] = asArray(node);
  // A node that does not know its own address reports none.
  const host = Buffer.isBuffer(address) && !['', '?'].includes(String(address)) ? String(address) : seed.host;
  const fields = asArray(metadata).map(String);
  const hostname = fields.find((_, at) => at % 2 === 1 && fields[at - 1] === 'hostname') || seed.host;
  const tls = seed.tls && {
    ...seed.tls,
    ...serverName(hostname),
    checkServerIdentity: (_: string, certificate: PeerCertificate) =>
      checkServerIdentity(host, certificate) &&
      checkServerIdentity(hostname, certificate) &&
      checkServerIdentity(seed.host, certificate),
  };
  return { ...seed, host, port: Number(port), tls };
}

/** Reads the reply to CLUSTER SLOTS, in the order of the slots. */
function listRanges(
  slots: RespValue | undefined,
  seed: Seed,
): { master: Seed; first: number; last: number }[] {
  const ranges = asArray(slots).map((range) => {
    const [first, last, node] = asArray(range);
    return { master: toNodeSeed(node, seed), first: Number(first), last: Number(last) };
  });
  return ranges.sort((left, right) => left.first - right.first);
}

/** One server, or the masters of a Redis Cluster. */
export class RedisServer {
  readonly masters: readonly Seed[];
  readonly isCluster: boolean;
  /** Whether it is another Quoin cluster. */
  readonly isQuoin: boolean;
  /** The index of the master of each slot. */
  readonly #owners = new Uint16Array(SLOT_COUNT);
  readonly #seed: Seed;
  readonly #layout: string;

  private constructor(seed: Seed, slots: RespValue | undefined, isQuoin: boolean) {
    this.isQuoin = isQuoin;
    const ranges = listRanges(slots, seed);
    const masters: Seed[] = [];
    for (const { master, first, last } of ranges) {
      const index = masters.findIndex(({ host, port }) => host === master.host && port === master.port);
      this.#owners.fill(index < 0 ? masters.push(master) - 1 : index, first, last + 1);
    }
    this.isCluster = masters.length > 0;
    this.masters = this.isCluster ? masters : [seed];
    this.#seed = seed;
    this.#layout = RedisServer.#describeLayout(slots, seed);
  }

  static #describeLayout(slots: RespValue | undefined, seed: Seed): string {
    return listRanges(slots, seed)
      .map(({ master, first, last }) => `${master.host}:${master.port} ${first}-${last}`)
      .join();
  }

  /** Tries each address once, so that a wrong one is reported at once. `others` are further nodes of the same cluster. */
  static async find(
    seed: Seed,
    quoin: QuoinCluster,
    connections: Connections,
    others: readonly Seed[] = [],
  ): Promise<RedisServer> {
    const connection = connections.open({ seeds: [seed, ...others], isQuoin: false });
    const request = (): Promise<RespValue[]> =>
      connection.send('0', [['PING'], ['INFO'], ['CLUSTER', 'SLOTS'], ['QUOIN.HAS']]);
    let attempt = request();
    for (const _ of others) attempt = attempt.catch(request);
    const [pong, info, slots, probe] = await attempt.finally(() => connection.close());
    // A server that cannot save rejects PING, but still serves reads.
    if (pong instanceof RespError && !/^(NOPERM|MISCONF) /.test(pong.message)) throw connection.toError(pong);
    const clusterId = findInfoField(info, 'quoin_cluster_id');
    const isSame = quoin.seeds.some(({ host, port }) => host === seed.host && port === seed.port);
    if (isSame || (clusterId !== undefined && clusterId === quoin.clusterId))
      throw new QuoinError(
        'USAGE',
        `${connection.address} is on both sides: the argument names Redis, and --url names Quoin`,
      );
    const mode = findInfoField(info, '(?:redis|server)_mode');
    if (mode === 'sentinel')
      throw new QuoinError('USAGE', `${connection.address} is a Sentinel: name the master that it reports`);
    // Every node of another Quoin cluster answers for all keys. Its own command gives it away where INFO is denied.
    if (
      clusterId !== undefined ||
      (probe instanceof RespError && /wrong number of arguments/.test(probe.message))
    )
      return new RedisServer(seed, undefined, true);
    if (mode === 'cluster' && slots instanceof RespError) throw connection.toError(slots);
    if (mode === 'cluster' && asArray(slots).length === 0)
      throw new QuoinError(
        'NOT_SUPPORTED',
        `${connection.address} knows no slots, as if it had lost its cluster configuration`,
        {
          remedy: 'Repair the cluster, or name another of its nodes.',
        },
      );
    return new RedisServer(seed, slots, false);
  }

  get address(): string {
    return formatAddress(this.#seed.host, this.#seed.port);
  }

  /** Opens a connection to each master, in the order of `masters`. */
  connect(connections: Connections): Connection[] {
    return this.masters.map((seed) => connections.open({ seeds: [seed], isQuoin: this.isQuoin }));
  }

  /** Returns the index of the master that has a key. */
  findMaster(key: Buffer): number {
    return this.isCluster ? this.#owners[computeSlot(key)]! : 0;
  }

  /** Returns the slots of a master as ranges. A single server has all slots. */
  listSlots(master: number): [first: number, last: number][] {
    const ranges: [number, number][] = [];
    for (const [slot, owner] of this.#owners.entries()) {
      if (owner !== master) continue;
      const previous = ranges.at(-1);
      if (previous?.[1] === slot - 1) previous[1] = slot;
      else ranges.push([slot, slot]);
    }
    return ranges;
  }

  /** Compares a reply to CLUSTER SLOTS with the slots that the masters had when they were found. */
  hasLayout(slots: RespValue | undefined): boolean {
    return RedisServer.#describeLayout(slots, this.#seed) === this.#layout;
  }
}

/** A bucket as INFO describes it. A limit of 0 is none. */
export interface ListedBucket {
  readonly name: string;
  readonly ttlMs: number;
  readonly maxIdleMs: number;
  readonly maxMemoryBytes: number;
  readonly evicts: boolean;
}

/** Returns the buckets in a reply to INFO, by the number that SELECT takes. */
export function parseBuckets(info: string): Map<number, ListedBucket> {
  const buckets = new Map<number, ListedBucket>();
  for (const [, id, line = ''] of info.matchAll(/^quoin_bucket(\d+):(.*)/gm)) {
    const fields = new Map([...line.matchAll(/(\w+)=([^,]*)/g)].map(([, name, value]) => [name, value]));
    const maxMemoryBytes = Number(fields.get('max_memory') ?? 0);
    buckets.set(Number(id), {
      name: fields.get('name') ?? '',
      ttlMs: Number(fields.get('ttl') ?? 0),
      maxIdleMs: Number(fields.get('max_idle') ?? 0),
      maxMemoryBytes,
      evicts: maxMemoryBytes > 0 && fields.get('eviction') !== 'noeviction',
    });
  }
  return buckets;
}

export interface QuoinCluster extends ServerAddresses {
  readonly clusterId: string | undefined;
  /** The buckets by the number that SELECT takes. Empty if the user may not run INFO. */
  readonly buckets: ReadonlyMap<number, ListedBucket>;
  /** The bucket that the path of `--url` names. */
  readonly typedBucket: string | undefined;
}

export async function findQuoin(
  options: NodeOptions,
  io: CliIo,
  connections: Connections,
): Promise<QuoinCluster> {
  const { seeds, clusterId, isBehindTunnel, isForwarded, bucket: typedBucket } = await findSeeds(options, io);
  const connection = connections.open({ seeds, isQuoin: true, clusterId });
  const [info, nodes] = await connection.retry(ANY_DATABASE, [
    ['INFO', 'keyspace'],
    ['CLUSTER', 'SLOTS'],
  ]);
  connection.close();
  const others = asArray(nodes)
    .flatMap((range) => asArray(range).slice(2))
    .map((node) => toNodeSeed(node, seeds[0]))
    .filter(({ host }) => clusterId !== undefined && !(isBehindTunnel === true && isLoopbackHost(host)));
  const byAddress = new Map([...seeds, ...others].map((seed) => [formatAddress(seed.host, seed.port), seed]));
  const buckets = parseBuckets(String(info));
  const unproven = isForwarded === true ? [...byAddress.values()].slice(seeds.length) : [];
  return { seeds: [...byAddress.values()], unproven, isQuoin: true, clusterId, buckets, typedBucket };
}
