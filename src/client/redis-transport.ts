/**
 * The Redis protocol as a way to nodes, for any of its commands: one connection for each node and bucket, on which commands are pipelined.
 *
 * Invariant: a command is sent only to nodes of the cluster that is meant. A node may report an address, such as 127.0.0.1, at which this machine
 * finds another cluster.
 */
import { type HostAndPort, splitAddress } from '../base/address.js';
import { QuoinError } from '../base/errors.js';
import type { Attempt } from './attempts.js';
import { askFacts } from './discovery.js';
import { NoAnswer } from './exchange.js';
import { type Login, logIn } from './login.js';
import { type NodeAddress, NodeChoice, redisAddressOf } from './node-choice.js';
import { type RespArgument, RespClient } from './resp-client.js';
import { failureOf } from './resp-failure.js';
import { RespError, type RespValue } from './resp-reader.js';
import { linkSignals, unlessAborted } from './signals.js';

/** Nodes that disagree on who leads may send a command round in circles. */
const MAX_REDIRECTIONS = 5;

/** A command with its arguments. */
export type Words = readonly RespArgument[];

export interface RedisTransportOptions {
  /** Where nodes speak it, the likeliest first. */
  readonly places: readonly HostAndPort[];
  /** Undefined: not known, and not checked. */
  readonly clusterId: string | undefined;
  /** All nodes share the work; else the first one that answers does it, since what others report may lead nowhere from here. */
  readonly goesRound: boolean;
  readonly login: Login;
  /** For a call with all its attempts. */
  readonly timeoutMs: number;
  /** For a connection. */
  readonly attemptTimeoutMs: number;
}

/** A node that is starting, or of an earlier version, may refuse what a connection begins with. */
function tolerated(error: unknown): null {
  if (error instanceof RespError) return null;
  throw error;
}

/** A node that could be reached has not let the client in, or not to the bucket. `error`: of a connection that was not made. */
function isRefusal(error: unknown): boolean {
  if (error instanceof RespError) return true;
  return error instanceof QuoinError && error.code !== 'UNREACHABLE' && error.code !== 'OUTCOME_UNKNOWN';
}

/** The node that an answer names instead of the one that was asked. */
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
   * Sends a command to a node, or to the one that it names instead. `bucket`: as SELECT takes it; undefined: the default one. Rejects with the
   * refusal as `QuoinError`, and with `NoAnswer` when there is none.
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

  /** The same for many commands, which are sent at once. Resolves when all have succeeded. */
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

  /** The answers, of which some may be errors. Rejects when there is a node that does not answer, or does not let the client in. */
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

  /** Other calls may have made a new connection to the node since: that one stays. */
  #disconnect(place: string, connection: Promise<RespClient>): void {
    if (this.#connections.get(place) === connection) this.#connections.delete(place);
    closeLater(connection);
  }

  /** A connection of the right user, to the right bucket of the right cluster. */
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
