/**
 * Clients that write and read all the time while nodes come and go: ioredis, `quoin/client` and gRPC, each set up as the manual says. The test
 * repeats no call, except in `duringKill`. Every write has a key of its own, so each acknowledged one can be looked for at the end.
 */
import { join } from 'node:path';
import { promisify } from 'node:util';
import {
  credentials,
  Metadata,
  makeClientConstructor,
  type ServiceDefinition,
  type ServiceError,
  status,
} from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { Cluster, Redis } from 'ioredis';
import { expect } from 'vitest';
import { ROOT } from '../../../bench/support/checkout.js';
import type { Bucket, connect as Connect } from '../../../src/client/index.js';
import { ANONYMOUS_LOGIN, type Login, loginHeaders } from '../../../src/client/transport/login.js';
import { Loops } from '../drills/loops.js';
import { IS_CAMPAIGN } from '../effort.js';
import { portOf } from './fleet.js';

/** The mean pause of a client leaves the processors to the nodes, but lets calls meet each step of a handover. */
const PAUSE_MS = IS_CAMPAIGN ? 60 : 300;
const RECONNECT_MS = 60;
const COUNTER = 'counter';
const GRPC = 'grpc';

export interface Addresses {
  readonly resp: string;
  readonly http: string;
  readonly grpc: string;
}

export interface SteadyOptions {
  readonly nodes: readonly Addresses[];
  /** Buckets in which a read finds every acknowledged write. The first one must be `default`. */
  readonly buckets: readonly string[];
  /** `connect` of the package that the application has. */
  readonly connect: typeof Connect;
  readonly login?: Pick<Login, 'username' | 'password'>;
}

type Unary = (
  request: object,
  metadata: Metadata,
  done: (error: unknown, reply: { readonly value: Buffer }) => void,
) => void;

interface Client {
  /** The client uses these buckets in rotation. */
  readonly buckets: readonly string[];
  write(bucket: string, key: string, value: string): Promise<unknown>;
  read(bucket: string, key: string): Promise<string | null | undefined>;
}

/** The library, not a node, has ended the call, because its connection broke. */
const isConnectionLost = ({ code, metadata }: ServiceError): boolean =>
  code === status.UNAVAILABLE && metadata.get('quoin-code').length === 0;

const valueOfKey = (key: string): string => `value of ${key}`;

export class SteadyClients {
  readonly loops = new Loops(PAUSE_MS);
  readonly #options: SteadyOptions;
  readonly #client: ReturnType<typeof Connect>;
  readonly #closers: (() => void)[] = [];
  readonly #acknowledged = new Map<string, string[]>();
  #isKilling = false;

  constructor(options: SteadyOptions) {
    this.#options = options;
    this.#client = options.connect({
      nodes: options.nodes.map(({ http }) => `http://${http}`),
      ...options.login,
    });
    for (const bucket of options.buckets) this.#acknowledged.set(bucket, []);
    const clients = { ...this.#ioredis(), 'quoin/client': this.#quoin(), [GRPC]: this.#grpc() };
    for (const [name, client] of Object.entries(clients))
      this.loops.repeat(name, (round) => this.#writeAndRead(client, `${name}:${round}`, round));
  }

  /** Returns a bucket of `quoin/client`. */
  bucket(name: string): Bucket {
    return this.#client.bucket(name);
  }

  /** Also counts in a linearizable bucket, where a write that happens twice shows. */
  count(bucket: string): void {
    this.loops.repeat(COUNTER, async (round) => {
      const count = await this.#client.bucket(bucket).increment(COUNTER);
      if (count !== round) throw new Error(`increment ${round} answered ${count}`);
    });
  }

  #ioredis(): Record<string, Client> {
    const { nodes, login } = this.#options;
    const seeds = nodes.map(({ resp }) => ({ host: '127.0.0.1', port: portOf(resp) }));
    const clientOf = (redis: Redis | Cluster): Client => {
      // A connection that breaks is not a failure. A call that fails rejects.
      redis.on('error', () => undefined);
      this.#closers.push(() => redis.disconnect());
      return {
        buckets: ['default'],
        write: (_bucket, key, value) => redis.set(key, value),
        read: (_bucket, key) => redis.get(key),
      };
    };
    return {
      // This client has one node, and waits for it however slowly a busy machine starts it.
      ioredis: clientOf(
        new Redis({ ...seeds[0]!, ...login, maxRetriesPerRequest: null, retryStrategy: () => RECONNECT_MS }),
      ),
      'ioredis-cluster': clientOf(new Cluster(seeds, { redisOptions: { ...login } })),
    };
  }

  #quoin(): Client {
    return {
      buckets: this.#options.buckets,
      write: (bucket, key, value) => this.#client.bucket(bucket).set(key, value),
      read: (bucket, key) => this.#client.bucket(bucket).getText(key),
    };
  }

  #grpc(): Client {
    const { nodes, buckets, login = ANONYMOUS_LOGIN } = this.#options;
    const metadata = Metadata.fromHttp2Headers(loginHeaders(login));
    const definition = loadSync('quoin/v1/kv.proto', { includeDirs: [join(ROOT, 'proto')] });
    const Kv = makeClientConstructor(definition['quoin.v1.KV'] as ServiceDefinition, 'KV');
    const target = `ipv4:${nodes.map(({ grpc }) => grpc).join(',')}`;
    const kv = new Kv(target, credentials.createInsecure());
    this.#closers.push(() => kv.close());
    const call = (method: string, request: object): Promise<{ readonly value: Buffer }> => {
      const send = promisify(kv[method]!.bind(kv) as Unary);
      return send(request, metadata).catch((error: ServiceError) => {
        if (this.#isKilling && isConnectionLost(error)) return send(request, metadata);
        throw error;
      });
    };
    return {
      buckets,
      write: (bucket, key, value) =>
        call('Insert', { bucket, key: Buffer.from(key), value: Buffer.from(value) }),
      read: async (bucket, key) => (await call('Get', { bucket, key: Buffer.from(key) })).value.toString(),
    };
  }

  async #writeAndRead(client: Client, key: string, round: number): Promise<void> {
    const bucket = client.buckets[round % client.buckets.length]!;
    await client.write(bucket, key, valueOfKey(key));
    this.noteWrite(bucket, key);
    const found = await client.read(bucket, key);
    if (found !== valueOfKey(key)) throw new Error(`${key} was read as ${found}`);
  }

  /** Records an acknowledged write of `valueOfKey(key)`. */
  noteWrite(bucket: string, key: string): void {
    this.#acknowledged.get(bucket)!.push(key);
  }

  /**
   * Runs `kill`, and meanwhile repeats a gRPC call that loses its connection, as an application must. A retry policy is not enough:
   * the library does not repeat a call once it has the headers of the response, and a node can die before it sends the trailers.
   */
  async duringKill(kill: () => Promise<void>): Promise<void> {
    this.#isKilling = true;
    await kill();
    await this.untilAllWork(GRPC);
    this.#isKilling = false;
  }

  /** Resolves when every client, or the one of this name, has used each bucket from now on. Rejects if a call has failed. */
  untilAllWork(only?: string): Promise<void> {
    return this.loops.untilAllWork(this.#options.buckets.length + 1, only);
  }

  /** Ends the load. Rejects unless all calls have succeeded and all acknowledged writes are there. */
  async check(): Promise<void> {
    await this.untilAllWork();
    await this.loops.stop();
    for (const [bucket, keys] of this.#acknowledged) {
      const values = await this.#client.bucket(bucket).getMany(keys);
      expect(keys.filter((key, index) => values[index]?.toString() !== valueOfKey(key))).toEqual([]);
    }
  }

  close(): void {
    this.loops.abort();
    this.#client.close();
    for (const close of this.#closers) close();
  }
}
