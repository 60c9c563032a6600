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

/** A double keeps 15 digits, and exponents up to about 300. */
const MAY_BE_ROUNDED = /^(?=.{16}|[^e]*e[+-]?\d{3})-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/i;
const NUMBER_BYTES: ReadonlySet<number | undefined> = new Set(Buffer.from('+-.0123456789Ee'));

/** Returns the position of the quote that ends the string, or the end of the body. */
function findStringEnd(body: Buffer, start: number): number {
  for (let at = body.indexOf(QUOTE!, start + 1); at >= 0; at = body.indexOf(QUOTE!, at + 1)) {
    let backslashes = 0;
    while (body[at - backslashes - 1] === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return at;
  }
  return body.length;
}

/** Puts quotes around the numbers that `JSON.parse` could round. A reviver would get their text too, but is called for every value. */
function quoteLongNumbers(body: Buffer): Buffer {
  const positions: number[] = [];
  for (let at = 0; at < body.length; at++) {
    if (body[at] === QUOTE) at = findStringEnd(body, at);
    else if (NUMBER_BYTES.has(body[at])) {
      const start = at;
      while (NUMBER_BYTES.has(body[at + 1])) at++;
      if (MAY_BE_ROUNDED.test(body.toString('latin1', start, at + 1))) positions.push(start, at + 1);
      // Valid JSON has no other number before the next comma, and only the commas have been counted.
      at = body.indexOf(COMMA!, at);
      if (at < 0) break;
    }
  }
  if (positions.length === 0) return body;
  const quoted = Buffer.alloc(body.length + positions.length, '"');
  for (const [index, start] of [0, ...positions].entries())
    body.copy(quoted, start + index, start, positions[index]);
  return quoted;
}

/** `JSON.parse` cannot be stopped, and a body of short values takes many times its size, so a long body is measured first. */
function parseWithinBudget(body: Buffer | undefined): readonly unknown[] {
  if (body === undefined || body.length <= LIMITS.maxSmallRequestBytes)
    return jsonList(body && quoteLongNumbers(body));
  const count = countNestedValues(body);
  if (count > LIMITS.maxArguments)
    throw new QuoinError(
      'REQUEST_TOO_LARGE',
      `a request has at most ${LIMITS.maxArguments} commands and arguments`,
    );
  // The heap holds the text and its strings. The buffers hold the arguments and their RESP form.
  const bufferBytes = 2 * body.length;
  const heapBytes = 2 * body.length + count * ARGUMENT_HEAP_BYTES;
  if (MEMORY_GUARD.admits({ heapBytes, bufferBytes, heldBytes: body.length }))
    return jsonList(quoteLongNumbers(body));
  const code = MEMORY_GUARD.isTooLarge(heapBytes + bufferBytes) ? 'REQUEST_TOO_LARGE' : 'OVERLOADED';
  throw new QuoinError(code, MEMORY_SHORT_MESSAGE);
}

type ParsedCommand = Buffer[] | { readonly problem: string };

/** `path` is the position of the command in the body, for error messages. */
function toArgv(command: unknown, path: string): ParsedCommand {
  if (!Array.isArray(command)) throw new QuoinError('WRONG_ARGUMENTS', `${path}: must be a list`);
  const name: unknown = command[0];
  if (typeof name === 'string' && TRANSACTION_COMMANDS.test(name))
    throw new QuoinError(
      'NOT_SUPPORTED',
      `'${name}' is not supported: post only the commands of the transaction to /multi-exec`,
    );
  if (command.length === 0) return { problem: 'a command is empty' };
  const index = command.findIndex((arg) => typeof arg === 'object');
  if (index >= 0) return { problem: `${path}[${index}]: must be a string, a number or a boolean` };
  return command.map((arg) => Buffer.from(String(arg)));
}

function requireArgv(command: ParsedCommand): Buffer[] {
  if (Array.isArray(command)) return command;
  throw new QuoinError('WRONG_ARGUMENTS', command.problem);
}

export function parseUpstashCommand(body: Buffer | undefined): Buffer[] {
  return requireArgv(toArgv(parseWithinBudget(body), ''));
}

/** Clients put the calls of unrelated callers into one pipeline, so an invalid argument fails only its own command. */
export function parseUpstashPipeline(body: Buffer | undefined): ParsedCommand[] {
  return parseWithinBudget(body).map((command, index) => toArgv(command, `[${index}]`));
}

export function parseUpstashTransaction(body: Buffer | undefined): Buffer[][] {
  return parseUpstashPipeline(body).map(requireArgv);
}
