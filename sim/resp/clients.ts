/** Gives each simulated client a Redis connection to one bucket, and connects again when it breaks. */
import type { ErrorCode } from '../../src/base/errors.js';
import type { CommandArgv } from '../../src/client/transport/resp-client.js';
import { parseErrorReply } from '../../src/client/transport/resp-errors.js';
import { RespError, type RespValue } from '../../src/client/transport/resp-reader.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedClient } from '../client.js';
import type { SimulatedCluster } from '../cluster.js';
import { SimulatedConnection } from './connection.js';

/** A reply with text in place of bytes. */
export type TextReply = null | number | string | RespError | readonly TextReply[];

const RECONNECT_MS = 100;
/** Probability that a client changes its node before a pipeline. */
const CHANGE_RATE = 0.05;
/** Probability that a connection reads from its node's own replica. */
const READONLY_RATE = 0.3;

/** Workloads send only valid commands, so no fault explains these errors. */
const IMPOSSIBLE: ReadonlySet<ErrorCode> = new Set([
  'INTERNAL',
  'PROTOCOL_ERROR',
  'UNKNOWN_COMMAND',
  'WRONG_ARGUMENTS',
  'WRONG_TYPE',
  'CROSS_SLOT',
  'KEY_TOO_LARGE',
  'VALUE_TOO_LARGE',
]);

function toTextReply(reply: RespValue): TextReply {
  if (Array.isArray(reply)) return reply.map(toTextReply);
  if (Buffer.isBuffer(reply)) return reply.toString('latin1');
  // EXECABORT only repeats that an earlier command was rejected.
  if (
    reply instanceof RespError &&
    !reply.message.startsWith('EXECABORT') &&
    IMPOSSIBLE.has(parseErrorReply(reply).code)
  )
    throw new SimulationViolation('connections', `a valid command got ${reply.message}`);
  return typeof reply === 'bigint' ? Number(reply) : reply;
}

/** Returns whether a reply has arrived and is no error. */
export function isSuccess(reply: TextReply | undefined): reply is Exclude<TextReply, RespError> {
  return reply !== undefined && !(reply instanceof RespError);
}

/** Returns the items of an array, or any other reply as the only item. */
export function toItems(reply: TextReply): readonly TextReply[] {
  return [reply].flat();
}

/** Formats commands or replies for a message, with long strings shortened. */
export function formatBriefly(value: unknown): string {
  return JSON.stringify(value, (_name, item: unknown) => {
    if (item instanceof RespError) return item.message;
    return typeof item === 'string' && item.length > 60
      ? `${item.slice(0, 30)}... (${item.length} bytes)`
      : item;
  });
}

export class RespClients {
  readonly #cluster: SimulatedCluster;
  readonly #bucket: string;
  readonly #connections = new Map<SimulatedClient, SimulatedConnection>();

  constructor(cluster: SimulatedCluster, bucket: string) {
    this.#cluster = cluster;
    this.#bucket = bucket;
  }

  /** Sends a pipeline once. Commands without a reply have an unknown outcome. */
  send(
    client: SimulatedClient,
    commands: readonly CommandArgv[],
    done: (replies: readonly TextReply[]) => void,
  ): void {
    this.#connect(client, (connection) => {
      if (connection === undefined) return client.later(RECONNECT_MS, () => done([]));
      connection.send(commands, (replies) => {
        const texts = replies.map(toTextReply);
        client.acknowledged += texts.filter(isSuccess).length;
        const failed = commands.findIndex((_, index) => !isSuccess(texts[index]));
        if (failed >= 0)
          client.lastFailedRead = formatBriefly([this.#bucket, commands[failed]?.map(String), texts[failed]]);
        done(texts);
      });
    });
  }

  #connect(client: SimulatedClient, done: (connection: SimulatedConnection | undefined) => void): void {
    const { random } = client;
    const current = this.#connections.get(client);
    const nodes = this.#cluster.running();
    if (nodes.length === 0) done(undefined);
    else if (current?.isOpen === true && !random.chance(CHANGE_RATE)) done(current);
    else {
      current?.close();
      const connection = new SimulatedConnection(this.#cluster, random.pick(nodes), random);
      this.#connections.set(client, connection);
      const handshake = [
        ['CLIENT', 'ERRORS', 'CODES'],
        ['SELECT', this.#bucket],
        ...(random.chance(READONLY_RATE) ? [['READONLY']] : []),
      ];
      connection.send(handshake, (replies) => {
        if (replies.some((reply) => reply !== 'OK')) connection.close();
        done(connection.isOpen ? connection : undefined);
      });
    }
  }
}
