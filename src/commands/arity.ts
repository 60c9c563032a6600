/** Checks the number of arguments against the definition of a command. */

import { hasCurrentArity } from '../base/legacy/entry-rules.js';
import { LOWEST_LEVEL } from '../base/levels.js';
import { wrongArgumentCount } from '../keyspace/arguments.js';
import type { ErrorReply } from '../keyspace/reply.js';
import type { CommandDefinition } from './definition.js';

/** Returns an error if the number of arguments is wrong. `argumentCount` does not include the command name. */
export function checkArity(
  definition: CommandDefinition,
  argumentCount: number,
  level = LOWEST_LEVEL,
): ErrorReply | undefined {
  const argc = argumentCount + 1;
  const arity = hasCurrentArity(level) ? definition.arity : (definition.firstLevelArity ?? definition.arity);
  const fits = arity >= 0 ? argc === arity : argc >= -arity;
  return fits ? undefined : wrongArgumentCount(definition.name);
}
