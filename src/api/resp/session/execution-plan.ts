/**
 * Carries out a transaction (MULTI/EXEC) as one request, with the queued commands of the store and the versions of the watched
 * keys. The group runs all of them or none. So all keys, watched ones included, must be in one slot. A command that its `validate` refuses,
 * or whose right the user has lost since MULTI, is not sent to the log: its error becomes its reply, as in Redis.
 *
 * Commands that need no store (PING, ECHO, TIME...) may be queued too. They run here when the store has replied, and their replies are
 * inserted in order. SCRIPT LOAD concerns all groups and runs before the store's part, so that EVALSHA finds the script.
 */

import { keyCount, keyIndex } from '../../../commands/command-keys.js';
import type { CommandDefinition } from '../../../commands/definition.js';
import { quoinRemoveAll } from '../../../commands/internal/buckets/quoin-remove-all.js';
import type { WatchedKey } from '../../../commands/internal/transaction.js';
import { flushdb } from '../../../commands/keys/flushdb.js';
import { EMPTY } from '../../../keyspace/arguments.js';
import { unpackOutermost } from '../../../keyspace/packed-replies.js';
import { ErrorReply, isArrayReply, type Reply } from '../../../keyspace/reply.js';
import {
  ConnectionCommandEntry,
  PipelinedReply,
  runConnectionCommand,
  type StoreCall,
  SUBMITTED,
} from '../commands/connection-command.js';
import type { ServerState } from '../server-state.js';
import { NOT_IN_TRANSACTION } from '../wire/messages.js';
import { checkQueuedAccess } from './rights.js';
import { ScriptMessages } from './script-messages.js';
import type { ClientSession } from './session.js';
import type { ClientTransaction, QueuedCall, ReplyTransform } from './transaction.js';
import { filterQueuedListing } from './visible-listings.js';

/** A key of the transaction's slot. */
function findSharedKey(calls: readonly QueuedCall[], watched: readonly WatchedKey[]): Buffer | undefined {
  for (const { entry, args } of calls) {
    const shape = entry.getKeyShape(args);
    if (keyCount(shape, args.length) > 0) return args[keyIndex(shape, 0)];
  }
  return watched[0]?.key;
}

function toNestedCall(
  definition: CommandDefinition,
  args: readonly Buffer[],
  server: ServerState,
): StoreCall {
  // FLUSHDB is queued only where keys live together, so any key leads to their slot.
  if (definition === flushdb) return { definition: quoinRemoveAll, args: [EMPTY] };
  return { definition, args: server.settings.argumentsFor(definition, args) };
}

export class ExecutionPlan implements ReplyTransform {
  readonly nested: StoreCall[] = [];
  /** The replies of the commands that run before the store's part. They never reject. */
  readonly preceding: Promise<Reply>[] = [];
  readonly #client: ClientSession;
  /** A SELECT may be pipelined behind EXEC. */
  readonly #bucketName: string;
  readonly #server: ServerState;
  readonly #queued: readonly QueuedCall[];
  readonly #messages: ScriptMessages;
  /** One step for each queued command. Undefined marks a command whose reply comes from the store. */
  readonly #steps: readonly (QueuedCall | ErrorReply | Promise<Reply> | undefined)[];

  constructor(
    client: ClientSession,
    server: ServerState,
    transaction: ClientTransaction,
    watched: readonly WatchedKey[],
  ) {
    const sharedKey = findSharedKey(transaction.queued, watched);
    this.#client = client;
    this.#bucketName = client.bucket.name;
    this.#server = server;
    this.#queued = transaction.queued;
    this.#messages = new ScriptMessages(server);
    this.#steps = transaction.queued.map((command) => {
      const { entry, args } = command;
      const definition = entry.data;
      const rejection = checkQueuedAccess(client, command, server.access) ?? definition?.validate?.(args);
      if (rejection !== undefined) return rejection;
      const own = entry instanceof ConnectionCommandEntry ? entry.command : undefined;
      if (own?.precedesTransaction?.(args) === true) {
        const reply = Promise.resolve(this.#runLocalCommand(command));
        this.preceding.push(reply);
        return reply;
      }
      const call =
        definition === undefined
          ? own?.toStore?.(client, args, sharedKey, server)
          : toNestedCall(definition, args, server);
      if (call === undefined) return command;
      if (call instanceof ErrorReply) return call;
      this.nested.push(call);
      return undefined;
    });
  }

  /** Combines the replies of the store and of the other commands in the order of the queue. */
  transform(outcome: Reply): Reply | Promise<Reply> {
    const reply = unpackOutermost(outcome);
    if (!isArrayReply(reply)) return reply;
    const replies: (Reply | Promise<Reply>)[] = [];
    let next = 0;
    for (const [index, step] of this.#steps.entries()) {
      if (step instanceof ErrorReply || step instanceof Promise) replies.push(step);
      else if (step === undefined) replies.push(this.#toClientReply(index, reply[next++] ?? null));
      else replies.push(this.#runLocalCommand(step));
    }
    this.#countReplies(replies);
    if (!replies.some((one) => one instanceof Promise)) return replies as Reply[];
    return Promise.all(replies.map((one) => Promise.resolve(one)));
  }

  #toClientReply(index: number, reply: Reply): Reply {
    const { data } = this.#queued[index]!.entry;
    return filterQueuedListing(this.#client, this.#bucketName, data, this.#messages.transform(reply));
  }

  #countReplies(replies: readonly (Reply | Promise<Reply>)[]): void {
    const statistics = this.#server.replies;
    for (const [index, { entry, args }] of this.#queued.entries()) {
      const reply = replies[index] ?? null;
      if (reply instanceof ErrorReply) statistics.countError(reply);
      else if (!(reply instanceof Promise)) statistics.countReply(entry, args.length, reply);
    }
  }

  #runLocalCommand(call: QueuedCall): Reply | Promise<Reply> {
    const { entry, args } = call;
    // The user may have changed while the store ran its part.
    const denial = checkQueuedAccess(this.#client, call, this.#server.access);
    if (denial !== undefined) return denial;
    const outcome = runConnectionCommand(entry, this.#client, args, this.#server);
    if (outcome === SUBMITTED) return NOT_IN_TRANSACTION;
    const reply = outcome instanceof PipelinedReply ? outcome.reply : outcome;
    return reply instanceof Promise ? reply.catch((error: unknown) => ErrorReply.from(error)) : reply;
  }
}
