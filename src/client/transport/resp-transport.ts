/**
 * The RESP transport for arbitrary Redis commands: one pipelined connection per node and bucket.
 *
 * Invariant: a command is sent only to nodes of the intended cluster. A node may report an address, such as 127.0.0.1, at which
 * this machine finds another cluster.
 */
import { type HostAndPort, splitAddress } from '../../base/address.js';
import { QuoinError } from '../../base/errors.js';
import { type NodeAddress, NodeChoice, redisAddressOf } from '../discovery/node-choice.js';
import { askFacts } from '../discovery/seeds.js';
import { linkSignals, unlessAborted } from '../signals.js';
import type { Attempt } from './attempts.js';
import { NoAnswer } from './http-exchange.js';
import { type Login, logIn } from './login.js';
import { type RespArgument, RespClient } from './resp-client.js';
import { failureOf } from './resp-errors.js';
import { RespError, type RespValue } from './resp-reader.js';

/** Nodes that disagree on who leads may send a command round in circles. */
const MAX_REDIRECTIONS = 5;

/** A command with its arguments. */
export type Words = readonly RespArgument[];

export interface RedisTransportOptions {
  /** The RESP addresses of nodes, most likely first. */
  readonly places: readonly HostAndPort[];
  /** The expected cluster id. If it is undefined, the id is not checked. */
  readonly clusterId: string | undefined;
  /**
   * Whether to spread calls over all nodes. Otherwise the first node that responds gets all of them, since the addresses that
   * others report may be unreachable from here.
   */
  readonly goesRound: boolean;
  readonly login: Login;
  /** The timeout of a call, including all its attempts. */
  readonly timeoutMs: number;
  /** The timeout for opening a connection. */
  readonly attemptTimeoutMs: number;
}

/** Ignores error replies to handshake commands, which a starting node or an older version may reject. */
function tolerated(error: unknown): null {
  if (error instanceof RespError) return null;
  throw error;
}

/** Returns whether a failure to open a connection means that the node was reached, but rejected the client or its bucket. */
function isRefusal(error: unknown): boolean {
  if (error instanceof RespError) return true;
  return error instanceof QuoinError && error.code !== 'UNREACHABLE' && error.code !== 'OUTCOME_UNKNOWN';
}

/** Returns the node that a MOVED reply redirects to. */
function redirectionIn({ message }: RespError): NodeAddress | undefined {
  const [, moved] = /^MOVED \d+ (\S+)/.exec(message) ?? [];
  return moved === undefined ? undefined : redisAddressOf(splitAddress(moved));
}

function answersTo(client: RespClient, commands: readonly Words[]): Promise<readonly RespValue[]> {
  return new Promise((resolve, reject) => {
    const answers: RespValue[] = [];
    for (const words of commands)
      client.send(words, (error, value) => {
        if (error !== undefined) reject(error);
        else if (answers.push(value) === commands.length) resolve(answers);
      });
  });
}

function closeLater(connection: Promise<RespClient>): void {
  connection.then(
    (client) => client.close(),
    () => undefined,
  );
}

async function select(client: RespClient, bucket: string): Promise<void> {
  try {
    await client.command('SELECT', bucket);
  } catch (error) {
    // The only arguments that SELECT refuses are buckets that do not exist.
    if (error instanceof RespError && error.message.startsWith('ERR '))
      throw new QuoinError('UNKNOWN_BUCKET', `no such bucket '${bucket}'`, { cause: error });
    throw error;
  }
}

export class RedisTransport {
  readonly nodes: NodeChoice;
  readonly #options: RedisTransportOptions;
  readonly #connections = new Map<string, Promise<RespClient>>();

  constructor(options: RedisTransportOptions) {
    this.nodes = new NodeChoice(options.places.map(redisAddressOf), options.goesRound);
    this.#options = options;
  }

  /**
   * Sends a command to a node and follows redirects. `bucket` is the argument for SELECT, or undefined for the default bucket.
   * Rejects with `QuoinError` for an error reply, and with `NoAnswer` if there is no reply.
   */
  async send(command: Words, bucket: string | undefined, attempt: Attempt): Promise<RespValue> {
    let { node } = attempt;
    for (let redirections = 0; ; redirections++) {
      const [answer = null] = await this.#sendTo(node, [command], bucket, attempt);
      if (!(answer instanceof RespError)) return answer;
      const moved = redirectionIn(answer);
      if (moved === undefined || redirections === MAX_REDIRECTIONS) throw failureOf(answer);
      node = moved;
    }
  }

  /** Like `send`, for many pipelined commands. Resolves when all have succeeded. */
  async sendAll(commands: readonly Words[], bucket: string | undefined, attempt: Attempt): Promise<void> {
    const answers = await this.#sendTo(attempt.node, commands, bucket, attempt);
    for (const [index, answer] of answers.entries()) {
      if (!(answer instanceof RespError)) continue;
      if (redirectionIn(answer) === undefined) throw failureOf(answer);
      await this.send(commands[index]!, bucket, attempt);
    }
  }

  close(): void {
    for (const [place, connection] of this.#connections) this.#disconnect(place, connection);
  }

  /** Returns the replies, some of which may be errors. Rejects if the node does not respond or rejects the client. */
  async #sendTo(
    node: NodeAddress,
    commands: readonly Words[],
    bucket: string | undefined,
    { silenceMs, signal }: Attempt,
  ): Promise<readonly RespValue[]> {
    const place = `${node.url}/${bucket ?? ''}`;
    const connection = this.#connections.get(place) ?? this.#connect(place, node, bucket);
    const isBrief = silenceMs < this.#options.timeoutMs;
    const limit = new AbortController();
    const unlink = linkSignals(limit, [signal, isBrief ? AbortSignal.timeout(silenceMs) : undefined]);
    const ending = limit.signal;
    let isSent = false;
    try {
      const client = await unlessAborted(connection, ending);
      if (!client.usable) throw new QuoinError('UNREACHABLE', 'the connection was closed');
      isSent = true;
      return await unlessAborted(answersTo(client, commands), ending);
    } catch (error) {
      this.#disconnect(place, connection);
      if (!isSent && !ending.aborted && isRefusal(error))
        throw error instanceof RespError ? failureOf(error) : error;
      const reason = error instanceof QuoinError ? error.message : 'silent for too long';
      throw new NoAnswer(reason, isSent, error);
    } finally {
      unlink();
    }
  }

  #connect(place: string, node: NodeAddress, bucket: string | undefined): Promise<RespClient> {
    const opening = this.#open(node, bucket);
    const connection = unlessAborted(opening, AbortSignal.timeout(this.#options.attemptTimeoutMs));
    connection.catch(() => closeLater(opening));
    this.#connections.set(place, connection);
    return connection;
  }

  /** Closes a connection, but keeps any newer one that other calls have opened to the node since. */
  #disconnect(place: string, connection: Promise<RespClient>): void {
    if (this.#connections.get(place) === connection) this.#connections.delete(place);
    closeLater(connection);
  }

  /** Opens a connection, logs in, verifies the cluster and selects the bucket. */
  async #open({ host, port, url }: NodeAddress, bucket: string | undefined): Promise<RespClient> {
    const { clusterId, login, timeoutMs } = this.#options;
    const client = await RespClient.connect({ host, port, tls: login.tls, timeoutMs });
    try {
      await logIn(client, login);
      const [, facts] = await Promise.all([
        client.command('CLIENT', 'ERRORS', 'CODES').catch(tolerated),
        askFacts(client).catch(tolerated),
      ]);
      const found = facts?.clusterId;
      if (clusterId !== undefined && found !== undefined && found !== clusterId)
        throw new QuoinError('UNREACHABLE', `${url} belongs to another cluster`);
      if (bucket !== undefined) await select(client, bucket);
      return client;
    } catch (error) {
      client.close();
      throw error;
    }
  }
}
