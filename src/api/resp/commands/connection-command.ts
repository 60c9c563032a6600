/**
 * Commands that the server runs itself, on the client's session or the node, and not on keys through the log. Each is one file in
 * `commands/` that exports a `ConnectionCommand`, and `index.ts` lists them.
 */

import type { KeyShape } from '../../../commands/command-keys.js';
import type { CommandDefinition } from '../../../commands/definition.js';
import { ErrorReply, type Reply } from '../../../keyspace/reply.js';
import type { ServerState } from '../server-state.js';
import type { ClientSession } from '../session/session.js';
import { CommandEntry, type CommandShape, type InTransaction, type Subcommand } from './command-entry.js';

/** Returned by a `run` that has submitted a request to the store, whose reply becomes the reply of the command. */
export const SUBMITTED: unique symbol = Symbol('answered');

/** A deferred reply that does not block the connection's later commands. */
export class PipelinedReply {
  readonly reply: Promise<Reply>;
  constructor(reply: Promise<Reply>) {
    this.reply = reply;
  }
}

export type CommandOutcome = Reply | Promise<Reply> | PipelinedReply | typeof SUBMITTED;

/** A command of the store with its arguments. */
export interface StoreCall {
  readonly definition: CommandDefinition;
  readonly args: readonly Buffer[];
}

export interface ConnectionCommand extends CommandShape {
  readonly inTransaction: InTransaction;
  readonly subcommands?: readonly Subcommand[];
  /** As in `CommandEntry`. */
  readonly followsWrites?: boolean;
  /** As in `CommandDefinition`. */
  readonly checkSubcommand?: CommandDefinition['checkSubcommand'];
  /** Returns whether EXEC runs this call before the commands of the store, instead of after them. */
  precedesTransaction?(args: readonly Buffer[]): boolean;
  /** Returns the key positions, for a command in which they depend on the arguments. */
  getKeyShape?(args: readonly Buffer[]): KeyShape;
  /**
   * Translates the call to the store command that does the work. In a transaction it runs with the other commands; `sharedKey` is
   * one of their keys, if they have any.
   */
  toStore?(
    client: ClientSession,
    args: readonly Buffer[],
    sharedKey: Buffer | undefined,
    server: ServerState,
  ): StoreCall | ErrorReply;
  /**
   * Returns the reply, or a Promise of it, in which case the connection reads nothing more until the Promise settles. `args`
   * holds the arguments after the name.
   */
  run(client: ClientSession, args: readonly Buffer[], server: ServerState): CommandOutcome;
}

/** The common shape of commands without keys. */
export const KEYLESS = { firstKey: 0, lastKey: 0, keyStep: 0 } as const;

export class ConnectionCommandEntry extends CommandEntry {
  readonly command: ConnectionCommand;

  constructor(command: ConnectionCommand) {
    const { inTransaction, subcommands, checkSubcommand, followsWrites } = command;
    const getKeyShape = command.getKeyShape?.bind(command);
    super({ shape: command, inTransaction, subcommands, checkSubcommand, followsWrites, getKeyShape });
    this.command = command;
  }
}

/** Runs a command that is not the store's. Never throws. */
export function runConnectionCommand(
  entry: CommandEntry,
  client: ClientSession,
  args: readonly Buffer[],
  server: ServerState,
): CommandOutcome {
  if (!(entry instanceof ConnectionCommandEntry)) return null;
  try {
    return entry.command.run(client, args, server);
  } catch (error) {
    return ErrorReply.from(error);
  }
}
