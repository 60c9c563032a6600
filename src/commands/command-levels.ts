/** Rejects commands of a higher level than the cluster uses, because older nodes could not execute them. */
import { getLevel } from '../base/levels.js';
import { ErrorReply } from '../keyspace/reply.js';
import type { CommandDefinition } from './definition.js';
import { quoinExec } from './internal/scripts/quoin-exec.js';
import { parseTransaction } from './internal/transaction.js';
import { commandById } from './registry.js';

export function levelTooLow(definition: CommandDefinition, level: number): ErrorReply {
  return ErrorReply.of(
    'LEVEL_TOO_LOW',
    `command '${definition.name}' needs level ${getLevel(definition)}, and the cluster is at level ${level} until its update is complete`,
  );
}

/** Returns an error if the command, or any command in a transaction, needs a level above `level`. */
export function checkCommandLevel(
  definition: CommandDefinition,
  args: readonly Buffer[],
  level: number,
): ErrorReply | undefined {
  if (getLevel(definition) > level) return levelTooLow(definition, level);
  const transaction =
    definition === quoinExec && args[1] !== undefined ? parseTransaction(args[1]) : undefined;
  if (transaction === undefined || transaction instanceof ErrorReply) return undefined;
  for (const { commandId } of transaction.commands) {
    const nested = commandById(commandId);
    if (nested !== undefined && getLevel(nested) > level) return levelTooLow(nested, level);
  }
  return undefined;
}
