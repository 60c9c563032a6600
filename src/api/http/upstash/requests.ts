/** Parses the bodies of Upstash's REST API: a command is a JSON list of strings, numbers and booleans. */
import { QuoinError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { MEMORY_GUARD, MEMORY_SHORT_MESSAGE } from '../../../base/memory/guard.js';
import { jsonList } from '../json.js';

const [QUOTE, BACKSLASH, COMMA, BRACKET, BRACE] = Buffer.from('"\\,[{');
/** Each argument becomes a parsed value and a buffer, which take about this much beside their content. */
const ARGUMENT_HEAP_BYTES = 200;
/** These commands would end the transaction of `/multi-exec` early, or begin one across the callers that share a pipeline. */
const TRANSACTION_COMMANDS = /^(multi|exec|discard)$/i;

/** Counts the values that are nested in a JSON text, without creating them. */
function countNestedValues(body: Buffer): number {
  let count = 0;
  let isInString = false;
  for (let at = 0; at < body.length; at++) {
    const byte = body[at];
    if (byte === BACKSLASH) at++;
    else if (byte === QUOTE) isInString = !isInString;
    else if (!isInString && (byte === COMMA || byte === BRACKET || byte === BRACE)) count++;
  }
  return count;
}

/** `JSON.parse` cannot be stopped, and a body of short values takes many times its size, so a long body is measured first. */
function parseWithinBudget(body: Buffer | undefined): readonly unknown[] {
  if (body === undefined || body.length <= LIMITS.maxSmallRequestBytes) return jsonList(body);
  const count = countNestedValues(body);
  if (count > LIMITS.maxArguments)
    throw new QuoinError(
      'REQUEST_TOO_LARGE',
      `a request has at most ${LIMITS.maxArguments} commands and arguments`,
    );
  // The heap holds the text and its strings. The buffers hold the arguments and their RESP form.
  const bufferBytes = 2 * body.length;
  const heapBytes = 2 * body.length + count * ARGUMENT_HEAP_BYTES;
  if (MEMORY_GUARD.admits({ heapBytes, bufferBytes, heldBytes: body.length })) return jsonList(body);
  const code = MEMORY_GUARD.isTooLarge(heapBytes + bufferBytes) ? 'REQUEST_TOO_LARGE' : 'OVERLOADED';
  throw new QuoinError(code, MEMORY_SHORT_MESSAGE);
}

/** `path` is the position of the command in the body, for error messages. */
function toArgv(command: unknown, path: string): Buffer[] {
  if (!Array.isArray(command)) throw new QuoinError('WRONG_ARGUMENTS', `${path}: must be a list`);
  const name: unknown = command[0];
  if (typeof name === 'string' && TRANSACTION_COMMANDS.test(name))
    throw new QuoinError(
      'NOT_SUPPORTED',
      `'${name}' is not supported: post only the commands of the transaction to /multi-exec`,
    );
  return command.map((arg: unknown, index) => {
    if (typeof arg === 'string' || typeof arg === 'number' || typeof arg === 'boolean')
      return Buffer.from(String(arg));
    throw new QuoinError('WRONG_ARGUMENTS', `${path}[${index}]: must be a string, a number or a boolean`);
  });
}

export function parseUpstashCommand(body: Buffer | undefined): Buffer[] {
  return toArgv(parseWithinBudget(body), '');
}

export function parseUpstashBatch(body: Buffer | undefined): Buffer[][] {
  return parseWithinBudget(body).map((command, index) => toArgv(command, `[${index}]`));
}
