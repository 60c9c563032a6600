import { DecodeError } from '../../base/bytes.js';
import type { CommandDefinition } from '../command.js';
import { quoinWithChunks } from '../commands/pieces/index.js';
import { quoinEval } from '../commands/quoin-eval.js';
import { quoinEvalRo } from '../commands/quoin-eval-ro.js';
import { quoinExec } from '../commands/quoin-exec.js';
import { decodeChunkedCall } from '../pieces/pieced-call.js';
import { ErrorReply } from '../reply.js';
import { parseTransaction } from '../transaction.js';

/** From this level on the leader runs a script once, and the log carries its effects. */
export const EFFECTS_LEVEL = 2;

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
