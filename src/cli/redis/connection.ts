/**
 * The one way in which tools send raw commands to Redis or Quoin. It logs in, checks the server, selects the database, sends
 * pipelines, and reconnects to the next address when a server fails.
 *
 * Invariant: it serves one caller at a time, because the selected database belongs to the connection. Only while it is open may
 * several callers share it, for the database that it has selected.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { QuoinError } from '../../base/errors.js';
import { formatAddress } from '../../base/network/address.js';
import { isReachable } from '../../client/discovery/reachability.js';
import { checkClusterId, type Seed } from '../../client/discovery/seeds.js';
import { authenticateConnection } from '../../client/transport/login.js';
import type { CommandArgv } from '../../client/transport/resp-client.js';
import { RespClient } from '../../client/transport/resp-client.js';
import { parseErrorReply } from '../../client/transport/resp-errors.js';
import { RespError, type RespValue } from '../../client/transport/resp-reader.js';

export interface RetryPolicy {
  /** The timeout for a connection attempt, and for each reply. */
  readonly timeoutMs: number;
  /** Returns whether to try again after failing for this long. */
  mayRetry(failedForMs: number): boolean;
  /** Ends the work between two pipelines. A pipeline in flight is awaited, so that none of its writes arrives later. */
  readonly signal: AbortSignal;
}

export interface ServerAddresses {
  readonly seeds: readonly Seed[];
  /** These seeds may be unreachable from here, so they get only a moment to accept a connection. */
  readonly unproven?: readonly Seed[];
  readonly isQuoin: boolean;
  /** If it is defined, a server gets commands only after it has shown this id. */
  readonly clusterId?: string | undefined;
  /** Takes the place of the check of `clusterId`, and rejects if the server must get no command. */
  readonly checkServer?: (client: RespClient) => Promise<void>;
}

/** Stands for the database in commands that concern none. The user may lack the right to select database 0. */
export const ANY_DATABASE = '';

const RETRY_PAUSE_MS = 250;
/** A request is retried for this multiple of the timeout, which comes to a minute by default. */
const RETRIED_TIMEOUTS = 4;
const REDIS_REMEDIES = {
  login: 'Give the password in the URL, as in redis://user:password@host:6379, or in QUOIN_REDIS_PASSWORD.',
  address:
    'Check that Redis runs at that address. For TLS write rediss://, and name the certificates with --redis-ca, --redis-cert and --redis-key.',
  other: 'This is the reply of Redis: check its state and the rights of its user.',
};

/** Returns whether the same request may succeed later. */
export function isTransient(error: unknown): error is QuoinError {
  return error instanceof QuoinError && (error.retriable || error.code === 'OUTCOME_UNKNOWN');
}

export function ignoreTransient(error: unknown): undefined {
  if (!isTransient(error)) throw error;
  return undefined;
}

/** Converts an error reply of Redis or Valkey. */
export function toRedisError(address: string, { message }: RespError): QuoinError {
  const text = `${address}: ${message}`;
  if (/^(NOAUTH|WRONGPASS) /.test(message))
    return new QuoinError('NOT_AUTHENTICATED', text, { remedy: REDIS_REMEDIES.login });
  const isBusy =
    /^(LOADING|BUSY|TRYAGAIN|CLUSTERDOWN|MASTERDOWN|NOMASTERLINK|ERR max number of clients)\b/.test(message);
  const code = isBusy ? 'OVERLOADED' : message.startsWith('NOPERM ') ? 'NOT_PERMITTED' : 'NOT_SUPPORTED';
  return new QuoinError(code, text, { remedy: REDIS_REMEDIES.other });
}

export function unreachableRedis(message: string, cause?: unknown): QuoinError {
  return new QuoinError('UNREACHABLE', message, { cause, remedy: REDIS_REMEDIES.address });
}

export function authCommand({ username, password }: Seed): CommandArgv | undefined {
  if (password === '') return undefined;
  return username === '' ? ['AUTH', password] : ['AUTH', username, password];
}

/** The reply to AUTH is not shown, because some servers repeat the arguments of a command that they reject. */
export function toLoginError(address: string, reply: RespError): QuoinError {
  const reason = /without any password|no password is set/.test(reply.message)
    ? 'has no password, but one was given'
    : 'rejects the user name or the password';
  return new QuoinError('NOT_AUTHENTICATED', `${address} ${reason}`, { remedy: REDIS_REMEDIES.login });
}

function pipeline(client: RespClient, commands: readonly CommandArgv[]): Promise<RespValue[]> {
  return new Promise((resolve, reject) => {
    const replies: RespValue[] = [];
    const collect = (error: QuoinError | undefined, reply: RespValue): void => {
      if (error !== undefined) reject(error);
      else if (replies.push(reply) === commands.length) resolve(replies);
    };
    for (const argv of commands) client.send(argv, collect);
    if (commands.length === 0) resolve(replies);
  });
}

export class Connection {
  /** The number of times that the connection has been established. */
  connectCount = 0;
  readonly #server: ServerAddresses;
  readonly #policy: RetryPolicy;
  #failures = 0;
  #client: RespClient | undefined;
  #database = '0';

  constructor(server: ServerAddresses, policy: RetryPolicy) {
    this.#server = server;
    this.#policy = policy;
  }

  get #seed(): Seed {
    const { seeds } = this.#server;
    return seeds[this.#failures % seeds.length]!;
  }

  get address(): string {
    return formatAddress(this.#seed.host, this.#seed.port);
  }

  get isOpen(): boolean {
    return this.#client?.usable === true;
  }

  toError(reply: RespError): QuoinError {
    return this.#server.isQuoin ? parseErrorReply(reply) : toRedisError(this.address, reply);
  }

  /** Sends a pipeline once. Error replies are returned; if the call rejects, the commands may have run. */
  async send(database: string, commands: readonly CommandArgv[]): Promise<RespValue[]> {
    this.#policy.signal.throwIfAborted();
    try {
      const client = this.#client?.usable === true ? this.#client : await this.#connect();
      if (database !== ANY_DATABASE && database !== this.#database) {
        // The reply is awaited, because after a rejected SELECT the commands would run in another database.
        const [reply] = await pipeline(client, [['SELECT', database]]);
        // After a rejected SELECT, Quoin has no database selected. Other servers keep theirs, and may reject every SELECT.
        if (this.#server.isQuoin) this.#database = ANY_DATABASE;
        if (reply instanceof RespError) throw this.#toSelectError(database, reply);
        this.#database = database;
      }
      return await pipeline(client, commands);
    } catch (error) {
      const isBroken =
        error instanceof QuoinError &&
        ['UNREACHABLE', 'OUTCOME_UNKNOWN', 'PROTOCOL_ERROR'].includes(error.code);
      if (isBroken || isTransient(error)) this.#failOver();
      throw isBroken && !this.#server.isQuoin ? unreachableRedis(error.message, error) : error;
    }
  }

  /** Sends an idempotent pipeline, and retries until none of its replies is a transient error. Other error replies are returned. */
  async retry(
    database: string,
    commands: readonly CommandArgv[],
    returnsOverload = false,
  ): Promise<RespValue[]> {
    let failingSinceMs: number | undefined;
    for (;;) {
      try {
        const replies = await this.send(database, commands);
        const busy = replies.find(
          (reply) =>
            reply instanceof RespError &&
            isTransient(this.toError(reply)) &&
            !(returnsOverload && this.isOverload(reply)),
        );
        if (!(busy instanceof RespError)) return replies;
        const error = this.toError(busy);
        this.#failOver();
        throw error;
      } catch (error) {
        failingSinceMs ??= performance.now();
        if (!isTransient(error) || !this.#policy.mayRetry(performance.now() - failingSinceMs)) throw error;
        await delay(RETRY_PAUSE_MS);
      }
    }
  }

  isOverload(reply: RespValue): boolean {
    return reply instanceof RespError && this.toError(reply).code === 'OVERLOADED';
  }

  /** Runs one idempotent command with retries, and rejects if its reply is an error. */
  async call(database: string, ...argv: CommandArgv): Promise<RespValue> {
    const [reply = null] = await this.retry(database, [argv]);
    if (reply instanceof RespError) throw this.toError(reply);
    return reply;
  }

  close(): void {
    this.#client?.close();
  }

  #toSelectError(database: string, reply: RespError): QuoinError {
    const error = this.toError(reply);
    // Quoin gives the prefix ERR only to a SELECT of a bucket that does not exist. For a number it has the code and words of Redis.
    if (!this.#server.isQuoin || !reply.message.startsWith('ERR ') || error.code === 'UNKNOWN_BUCKET')
      return error;
    return new QuoinError('UNKNOWN_BUCKET', `no such bucket '${database}': ${error.message}`, {
      cause: reply,
    });
  }

  #failOver(): void {
    this.close();
    this.#failures++;
  }

  async #connect(): Promise<RespClient> {
    const { clusterId, checkServer, unproven = [] } = this.#server;
    while (unproven.includes(this.#seed) && !(await isReachable(this.#seed))) this.#failures++;
    const seed = this.#seed;
    const client = await RespClient.connect({ ...seed, timeoutMs: this.#policy.timeoutMs });
    this.#client = client;
    this.connectCount++;
    // Quoin selects the bucket of a user who has only one, so the selected database is not known.
    this.#database = this.#server.isQuoin ? ANY_DATABASE : '0';
    try {
      await this.#authenticate(client, seed);
      if (checkServer !== undefined) await checkServer(client);
      else if (clusterId !== undefined) await checkClusterId(client, this.address, clusterId);
      if (this.#server.isQuoin) await pipeline(client, [['CLIENT', 'ERRORS', 'CODES']]);
      return client;
    } catch (error) {
      client.close();
      throw error;
    }
  }

  async #authenticate(client: RespClient, seed: Seed): Promise<void> {
    const { seeds, clusterId, isQuoin } = this.#server;
    if (isQuoin)
      return await authenticateConnection(client, seed).catch((cause: unknown) => {
        // Another cluster has other users, which must not keep the command from trying the next address.
        const mayBeForeign = clusterId !== undefined && seed !== seeds[0];
        if (mayBeForeign && cause instanceof QuoinError && cause.code === 'NOT_AUTHENTICATED')
          throw new QuoinError('UNREACHABLE', `${this.address}: ${cause.message}`, { cause });
        throw cause;
      });
    const auth = authCommand(seed);
    const [reply] = await pipeline(client, auth === undefined ? [] : [auth]);
    if (!(reply instanceof RespError)) return;
    const error = this.toError(reply);
    throw isTransient(error) ? error : toLoginError(this.address, reply);
  }
}

/** Opens connections with one policy, and closes them together. */
export class Connections {
  readonly policy: RetryPolicy;
  readonly #opened: Connection[] = [];

  constructor(policy: RetryPolicy) {
    this.policy = policy;
  }

  open(server: ServerAddresses): Connection {
    const connection = new Connection(server, this.policy);
    this.#opened.push(connection);
    return connection;
  }

  close(): void {
    for (const connection of this.#opened.splice(0)) connection.close();
  }
}

export function asArray(reply: RespValue | undefined): readonly RespValue[] {
  return Array.isArray(reply) ? reply : [];
}

/** Returns a field of the reply to INFO. */
export function findInfoField(info: RespValue | undefined, name: string): string | undefined {
  return new RegExp(`^${name}:(.*?)\\r?$`, 'm').exec(String(info))?.[1];
}

/** Runs `use` with connections that outlast a failover, and closes them afterwards. */
export async function withConnections<Result>(
  timeoutMs: number,
  use: (connections: Connections) => Promise<Result>,
): Promise<Result> {
  const connections = new Connections({
    timeoutMs,
    mayRetry: (failedForMs) => failedForMs < RETRIED_TIMEOUTS * timeoutMs,
    signal: new AbortController().signal,
  });
  return await use(connections).finally(() => connections.close());
}
