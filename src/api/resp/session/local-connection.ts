/**
 * A connection to the Redis-protocol server from within the process, for the dashboard's console.
 *
 * It is a `ClientConnection` like any other, so rights, the audit log, CLIENT PAUSE, statistics and the slow log apply without a second
 * implementation. Only the socket is replaced: requests are fed from memory, and replies are handed over instead of being encoded.
 */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { QuoinError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { Reply } from '../../../keyspace/reply.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import type { Account } from '../../auth/access-control.js';
import type { ConnectionEnds } from '../../connection-limiter.js';
import type { ServerState } from '../server-state.js';
import { lower } from '../wire/args.js';
import type { IoLoop } from '../wire/io-loop.js';
import { ReplyWriter } from '../wire/writer.js';
import { ClientConnection } from './connection.js';

/** These commands change the user, need a connection that lasts, or do not have exactly one reply. */
const UNSUPPORTED =
  /^(auth|hello|reset|quit|shutdown|select|watch|monitor|quoin\.hold|[ps]?(un)?subscribe|client\|(reply|tracking))$/;

export interface LocalRequest {
  /** The user who has logged in over the other protocol. */
  readonly account: Account;
  /** The addresses of that user's connection, which logs and CLIENT LIST show. */
  readonly ends: ConnectionEnds;
  readonly bucket: BucketDescription;
  /** Each command is its name followed by its arguments. */
  readonly commands: readonly (readonly Buffer[])[];
  /** Called once for each command, in order. */
  readonly onReply: (reply: Reply) => void;
  /** Closes the connection when it is aborted. */
  readonly signal: AbortSignal;
}

class ReplyReceiver extends ReplyWriter {
  onReply: (reply: Reply) => void = () => undefined;

  override writeInSteps(reply: Reply): Iterable<void> {
    this.onReply(reply);
    return [];
  }

  override write(reply: Reply): void {
    this.onReply(reply);
  }
}

class LocalConnection extends ClientConnection {
  readonly receiver = new ReplyReceiver();

  override flush(_shared: ReplyWriter, nowMs: number): void {
    super.flush(this.receiver, nowMs);
  }
}

function checkCommands({ table }: ServerState, commands: LocalRequest['commands']): void {
  let isInTransaction = false;
  for (const [first, subcommand] of commands) {
    if (first === undefined) throw new QuoinError('WRONG_ARGUMENTS', 'a command is empty');
    const name = table.byName(first)?.name ?? '';
    const unsupported = [name, `${name}|${lower(subcommand)}`].find((one) => UNSUPPORTED.test(one));
    if (unsupported !== undefined)
      throw new QuoinError('NOT_SUPPORTED', `'${unsupported}' needs a connection of its own`, {
        remedy: 'Send it with a Redis client.',
      });
    if (name === 'multi') isInTransaction = true;
    else if (name === 'exec' || name === 'discard') isInTransaction = false;
  }
  if (isInTransaction) throw new QuoinError('WRONG_ARGUMENTS', 'MULTI needs its EXEC in the same request');
}

function encodeCommands(commands: LocalRequest['commands']): Buffer {
  return Buffer.concat(
    commands.flatMap((argv) => [
      Buffer.from(`*${argv.length}\r\n`),
      ...argv.flatMap((arg) => [Buffer.from(`$${arg.length}\r\n`), arg, Buffer.from('\r\n')]),
    ]),
  );
}

/** Runs the commands on a new connection, and closes it. Rejects with OUTCOME_UNKNOWN when it closes before the last reply. */
export async function runLocally(
  server: ServerState,
  loop: IoLoop,
  id: number,
  { account, ends, bucket, commands, onReply, signal }: LocalRequest,
): Promise<void> {
  checkCommands(server, commands);
  if (commands.length === 0) return;
  const { remoteAddress, remotePort, localAddress, localPort } = ends;
  const stream = new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done(), signal });
  // A connection uses only the stream methods and the addresses of its socket.
  const socket = Object.assign(stream, { remoteAddress, remotePort, localAddress, localPort }) as Socket;
  const connection = new LocalConnection(server, loop, socket, id);
  const { session } = connection;
  session.logIn(account);
  session.bucket = bucket;
  session.name = 'console';
  session.isConsole = true;
  server.sessions.set(id, session);

  let missing = commands.length;
  connection.receiver.onReply = (reply) => {
    onReply(reply);
    if (--missing === 0) stream.destroy();
  };
  // A blocked command ends as if it had timed out, because closing the connection could lose an element that it is popping.
  const unblocking = setInterval(() => session.wait?.unblock(false), LIMITS.maxConsoleBlockMs);
  stream.push(encodeCommands(commands));
  await new Promise((resolve) => stream.once('close', resolve));
  clearInterval(unblocking);
  if (missing > 0) throw new QuoinError('OUTCOME_UNKNOWN', 'the connection closed before the last reply');
}
