/**
 * The escape hatch for a logged command that crashes every replica, again at each start: the error names the command's location,
 * and an operator starts the nodes with `--skip-command PLACE`. The location has the form `log:index:position`.
 */
import { asError, QuoinError } from '../../base/errors.js';
import type { CommandDefinition } from '../../commands/definition.js';
import { ErrorReply } from '../../keyspace/reply.js';

export const COMMAND_SKIPPED = ErrorReply.of(
  'NOT_SUPPORTED',
  'an operator has skipped this command because it could not be applied',
);

export function formatCommandLocation(logNumber: number, index: number, position: number): string {
  return `${logNumber}:${index}:${position}`;
}

export function isCommandLocation(text: string): boolean {
  return /^(0|[1-9]\d{0,15}):(0|[1-9]\d{0,15}):(0|[1-9]\d{0,15})$/.test(text);
}

/**
 * Adds the command's location to its error. An error with a code has a cause outside the command, such as the disk, and is
 * returned unchanged.
 */
export function describeFailure(error: unknown, { name }: CommandDefinition, location: string): unknown {
  if (error instanceof QuoinError) return error;
  return new Error(
    `the command ${name} at ${location} cannot be applied: ${asError(error).message}. If it stops every node, start each of them with --skip-command ${location}`,
    { cause: error },
  );
}
