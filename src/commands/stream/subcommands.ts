/** What XGROUP and XINFO share: a table of subcommands, each of which takes a key after its name, and HELP. */
import { quoteArg, wrongArgumentCount } from '../../keyspace/arguments.js';
import { ErrorReply, type Reply, SimpleString } from '../../keyspace/reply.js';
import type { CommandDefinition, ExecutionContext } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { invalid, toValidationError } from './replies.js';

export interface StreamSubcommand {
  /** Lower case. */
  readonly name: string;
  /** The number of arguments, including the names of the command and the subcommand. A negative arity means at least that many. */
  readonly arity: number;
  /** The arguments after its name, for HELP. */
  readonly usage: string;
  readonly summary: string;
  /** `args` begins with the name of the subcommand. */
  readonly execute: (context: ExecutionContext, args: readonly Buffer[]) => Reply;
}

type Container = Pick<
  CommandDefinition,
  | 'name'
  | 'arity'
  | 'firstKey'
  | 'lastKey'
  | 'keyStep'
  | 'scope'
  | 'subcommands'
  | 'checkSubcommand'
  | 'withoutKey'
  | 'execute'
> & { readonly validate: (args: readonly Buffer[]) => ErrorReply | undefined };

/** Returns the error for options that a subcommand does not know. */
export function wrongOptions(command: string, args: readonly Buffer[]): ErrorReply {
  return invalid(
    `unknown subcommand or wrong number of arguments for '${quoteArg(args[0]!)}'. Try ${command} HELP.`,
  );
}

export function withSubcommands(name: string, subcommands: readonly StreamSubcommand[]): Container {
  const title = name.toUpperCase();
  const help = [
    `${title} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`,
    ...subcommands.flatMap((each) => [`${each.name.toUpperCase()} ${each.usage}`, `    ${each.summary}`]),
    'HELP',
    '    Print this help.',
  ].map((line) => new SimpleString(line));
  const all = [...subcommands, { name: 'help', arity: 2, execute: () => help }];
  const find = (args: readonly Buffer[]): Pick<StreamSubcommand, 'execute'> | ErrorReply => {
    const arg = quoteArg(args[0]!);
    const found = all.find((each) => each.name.length === args[0]!.length && each.name === arg.toLowerCase());
    if (found === undefined)
      return ErrorReply.of('UNKNOWN_COMMAND', `unknown subcommand '${arg}'. Try ${title} HELP.`);
    const fits = found.arity < 0 ? args.length + 1 >= -found.arity : args.length + 1 === found.arity;
    return fits ? found : wrongArgumentCount(`${name}|${found.name}`);
  };
  const check = (args: readonly Buffer[]): ErrorReply | undefined => toValidationError(find(args));
  return {
    ...ONE_KEY,
    firstKey: 2,
    lastKey: 2,
    name,
    arity: -2,
    subcommands: subcommands.map((each) => each.name),
    validate: check,
    checkSubcommand: check,
    withoutKey: () => help,
    execute(context, args) {
      const subcommand = find(args);
      return subcommand instanceof ErrorReply ? subcommand : subcommand.execute(context, args);
    },
  };
}
