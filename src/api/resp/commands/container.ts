/**
 * Commands with subcommands (CLIENT, CONFIG, CLUSTER...): finds the subcommand, checks its arity, and answers HELP.
 */
import { ErrorReply, type Reply, SimpleString } from '../../../keyspace/reply.js';
import type { ServerState } from '../server-state.js';
import type { ClientSession } from '../session/session.js';
import { lower } from '../wire/args.js';
import { NOT_IN_TRANSACTION, unknownSubcommand, wrongArity } from '../wire/messages.js';
import type { InTransaction, Subcommand } from './command-entry.js';
import type { CommandOutcome, ConnectionCommand } from './connection-command.js';

export interface RunnableSubcommand extends Subcommand {
  /** `run` answers with a Promise, so the subcommand cannot be part of a transaction. */
  readonly isAsync?: boolean;
  /** As in `ConnectionCommand`. */
  readonly precedesTransaction?: boolean;
  /** `args` holds the arguments after the subcommand. */
  run(client: ClientSession, args: readonly Buffer[], server: ServerState): CommandOutcome;
}

interface ContainerOptions {
  readonly name: string;
  readonly category: string;
  readonly since: string;
  readonly summary: string;
  readonly flags: ConnectionCommand['flags'];
  readonly inTransaction: InTransaction;
  readonly followsWrites?: boolean;
  readonly subcommands: readonly RunnableSubcommand[];
  /** What the command does without a subcommand. If this is absent, a subcommand is required. */
  readonly bare?: (client: ClientSession, server: ServerState) => Reply;
}

function helpLines(options: ContainerOptions): Reply {
  const { name, subcommands } = options;
  const lines = [`${name.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`];
  for (const one of subcommands) {
    lines.push(one.usage === undefined ? one.name.toUpperCase() : `${one.name.toUpperCase()} ${one.usage}`);
    lines.push(`    ${one.summary}`);
  }
  lines.push('HELP', '    Print this help.');
  return lines.map((line) => new SimpleString(line));
}

export function container(options: ContainerOptions): ConnectionCommand {
  const { name, bare } = options;
  const byName = new Map(options.subcommands.map((one) => [one.name, one]));
  /** Returns the subcommand or an error. Returns undefined for HELP, and when there are no arguments. */
  const find = (args: readonly Buffer[]): RunnableSubcommand | ErrorReply | undefined => {
    const arg = args[0];
    if (arg === undefined) return bare === undefined ? wrongArity(name) : undefined;
    const subcommandName = lower(arg);
    if (subcommandName === 'help' && args.length === 1) return undefined;
    const subcommand = byName.get(subcommandName);
    if (subcommand === undefined) return unknownSubcommand(name, arg);
    const argCount = args.length + 1;
    const { arity } = subcommand;
    const isWrong = arity >= 0 ? argCount !== arity : argCount < -arity;
    return isWrong ? wrongArity(`${name}|${subcommandName}`) : subcommand;
  };
  return {
    name,
    arity: bare === undefined ? -2 : -1,
    flags: options.flags,
    firstKey: 0,
    lastKey: 0,
    keyStep: 0,
    category: options.category,
    since: options.since,
    summary: options.summary,
    inTransaction: options.inTransaction,
    followsWrites: options.followsWrites === true,
    subcommands: options.subcommands,
    checkSubcommand(args) {
      const found = find(args);
      if (found instanceof ErrorReply) return found;
      return found?.isAsync === true ? NOT_IN_TRANSACTION : undefined;
    },
    precedesTransaction: (args) => byName.get(lower(args[0]))?.precedesTransaction === true,
    run(client, args, server) {
      const found = find(args);
      if (found instanceof ErrorReply) return found;
      if (found !== undefined) return found.run(client, args.slice(1), server);
      return args.length === 0 && bare !== undefined ? bare(client, server) : helpLines(options);
    },
  };
}
