/** The limits that the servers apply to a client's command before it reaches the store. From level 2 on scripts obey them too. */
import { LIMITS } from '../../base/limits.js';
import { keyCount, keyIndex, resolveKeyShape } from '../../commands/command-keys.js';
import type { CommandDefinition } from '../../commands/definition.js';
import { ErrorReply } from '../../keyspace/reply.js';
import type { SizeLimits } from './script-node.js';

/** A script has far fewer arguments on its stack than `LIMITS.maxArguments`, so only their sizes need a check. */
export function checkArgumentSizes(
  args: readonly Buffer[],
  { maxValueBytes }: SizeLimits,
): ErrorReply | undefined {
  let requestBytes = 0;
  for (const { length } of args) {
    if (length > maxValueBytes)
      return ErrorReply.of(
        'VALUE_TOO_LARGE',
        `argument of ${length} bytes is over the limit of ${maxValueBytes}`,
      );
    requestBytes += length;
  }
  if (requestBytes <= LIMITS.maxRequestBytes) return undefined;
  return ErrorReply.of('REQUEST_TOO_LARGE', `request is over the limit of ${LIMITS.maxRequestBytes} bytes`);
}

export function checkKeySizes(
  definition: CommandDefinition,
  args: readonly Buffer[],
  limits: SizeLimits,
): ErrorReply | undefined {
  const shape = resolveKeyShape(definition, args);
  for (let n = 0; n < keyCount(shape, args.length); n++) {
    const error = checkNameSize('key', args[keyIndex(shape, n)]!, limits);
    if (error !== undefined) return error;
  }
  return undefined;
}

export function checkNameSize(
  kind: 'key' | 'channel',
  { length }: Buffer,
  { maxKeyBytes }: SizeLimits,
): ErrorReply | undefined {
  if (length <= maxKeyBytes) return undefined;
  return ErrorReply.of('KEY_TOO_LARGE', `${kind} of ${length} bytes is over the limit of ${maxKeyBytes}`);
}
