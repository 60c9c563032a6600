/** An implicit read is an EVAL or EXEC that is sent as a read. It has as much memory as in the log, on every node that it passes. */
import type { CommandDefinition } from '../../definition.js';
import { quoinEvalRo } from './quoin-eval-ro.js';
import { quoinExecRo } from './quoin-exec-ro.js';
import { isCallImplicitRead } from './script-call.js';

export function mayUseReserve(definition: CommandDefinition, args: readonly Buffer[]): boolean {
  if (definition === quoinEvalRo) return isCallImplicitRead(args);
  return definition.isWrite || definition === quoinExecRo;
}
