import { DecodeError } from '../../../base/encoding/bytes.js';
import type { CommandDefinition } from '../../../commands/definition.js';
import { quoinWithChunks } from '../../../commands/internal/chunks.js';
import { quoinEval } from '../../../commands/internal/scripts/quoin-eval.js';
import { quoinEvalRo } from '../../../commands/internal/scripts/quoin-eval-ro.js';
import { quoinExec } from '../../../commands/internal/scripts/quoin-exec.js';
import { parseTransaction } from '../../../commands/internal/transaction.js';
import { ErrorReply } from '../../../keyspace/reply.js';
import { decodeChunkedCall } from '../../../types/large-strings/chunked-call.js';

function isEval(commandId: number): boolean {
  return commandId === quoinEval.id || commandId === quoinEvalRo.id;
}

/**
 * Returns whether a command may run a script. The commands of a chunked transaction cannot be inspected, so it is assumed to run
 * one.
 */
export function mayRunScript(definition: CommandDefinition, args: readonly Buffer[]): boolean {
  if (definition === quoinExec) {
    const transaction = parseTransaction(args[1]!);
    return (
      !(transaction instanceof ErrorReply) && transaction.commands.some(({ commandId }) => isEval(commandId))
    );
  }
  if (definition !== quoinWithChunks) return isEval(definition.id);
  try {
    const { commandId } = decodeChunkedCall(args[1]!);
    return isEval(commandId) || commandId === quoinExec.id;
  } catch (error) {
    if (error instanceof DecodeError) return false;
    throw error;
  }
}
