/**
 * A connection to the Redis-protocol server from within the process, for the dashboard's console and Upstash's REST API.
 *
 * It is a `ClientConnection` like any other, so rights, the audit log, CLIENT PAUSE, statistics and the slow log apply without a second
 * implementation. Only the socket is replaced: requests are fed from memory, and replies are handed over instead of being encoded.
 *
 * Invariant: the commands behind a rejected MULTI do not run. A Redis connection would run them one by one.
 */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { QuoinError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { ErrorReply, type Reply } from '../../../keyspace/reply.js';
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
  /** The client name that CLIENT LIST and the slow log show. */
  readonly name: string;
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

/** A request has the form of an array reply. */
const REQUEST_WRITER = new ReplyWriter();

/** Runs the commands on a new connection, and closes it. Rejects with OUTCOME_UNKNOWN when it closes before the last reply. */
export async function runLocally(
  server: ServerState,
  loop: IoLoop,
  id: number,
  { name, account, ends, bucket, commands, onReply, signal }: LocalRequest,
): Promise<void> {
  checkCommands(server, commands);
  if (commands.length === 0) return;
  // The user has logged in before the body was read. Its removal closes only connections that exist.
  server.access.follow();
  if (account.isRemoved) throw new QuoinError('NOT_AUTHENTICATED', `user '${account.name}' was removed`);
  if (signal.aborted) throw new QuoinError('CLOSED', 'the client has disconnected');
  const { remoteAddress, remotePort, localAddress, localPort } = ends;
  const stream = new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done(), signal });
  // A connection uses only the stream methods and the addresses of its socket.
  const socket = Object.assign(stream, { remoteAddress, remotePort, localAddress, localPort }) as Socket;
  const connection = new LocalConnection(server, loop, socket, id);
  const { session } = connection;
  session.logIn(account);
  session.bucket = bucket;
  session.name = name;
  session.isConsole = true;
  server.sessions.set(id, session);

  let sentCount = 0;
  let repliedCount = 0;
  /** Sends the commands up to and including the next MULTI, whose reply decides about the rest. */
  const sendThroughMulti = (): void => {
    while (sentCount < commands.length) {
      const argv = commands[sentCount++]!;
      REQUEST_WRITER.write(argv, 2);
      if (server.table.byName(argv[0]!)?.name === 'multi') break;
    }
    stream.push(REQUEST_WRITER.take());
  };
  connection.receiver.onReply = (reply) => {
    onReply(reply);
    if (++repliedCount < sentCount) return;
    if (reply instanceof ErrorReply) for (; repliedCount < commands.length; repliedCount++) onReply(reply);
    if (repliedCount === commands.length) stream.destroy();
    // The connection is writing its replies, and must not read meanwhile.
    else queueMicrotask(sendThroughMulti);
  };
  // A blocked command ends as if it had timed out, because closing the connection could lose an element that it is popping.
  const unblocking = setInterval(() => session.wait?.unblock(false), LIMITS.maxConsoleBlockMs);
  sendThroughMulti();
  await new Promise((resolve) => stream.once('close', resolve));
  clearInterval(unblocking);
  if (repliedCount < commands.length)
    throw new QuoinError('OUTCOME_UNKNOWN', 'the connection closed before the last reply');
}
