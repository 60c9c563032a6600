/** Checks the number of arguments against the definition of a command. */
import { FIRST_LEVEL } from '../base/levels.js';
import { wrongArgumentCount } from '../keyspace/arguments.js';
import type { ErrorReply } from '../keyspace/reply.js';
import type { CommandDefinition } from './definition.js';

/** Returns an error if the number of arguments is wrong. `argumentCount` does not include the command name. */
export function checkArity(
  definition: CommandDefinition,
  argumentCount: number,
  level?: number,
): ErrorReply | undefined {
  const argc = argumentCount + 1;
  const arity = level === FIRST_LEVEL ? (definition.firstLevelArity ?? definition.arity) : definition.arity;
  const fits = arity >= 0 ? argc === arity : argc >= -arity;
  return fits ? undefined : wrongArgumentCount(definition.name);
}
