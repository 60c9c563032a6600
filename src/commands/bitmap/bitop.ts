/** BITOP AND | OR | XOR | NOT destination source [source ...] */
import { LIMITS } from '../../base/limits.js';
import { EMPTY, isKeyword, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';

const ONE_SOURCE = ErrorReply.of('WRONG_ARGUMENTS', 'BITOP NOT must be called with a single source key.');

const TOO_MUCH = ErrorReply.of(
  'VALUE_TOO_LARGE',
  `the values to combine are larger than ${LIMITS.maxCombinedBytes} bytes together`,
);

const OPERATIONS = ['AND', 'OR', 'XOR', 'NOT'] as const;
type Operation = (typeof OPERATIONS)[number];

function parse(args: readonly Buffer[]): Operation | ErrorReply {
  const operation = OPERATIONS.find((name) => isKeyword(args[0]!, name));
  return operation === 'NOT' && args.length !== 3 ? ONE_SOURCE : (operation ?? SYNTAX_ERROR);
}

/** Each operation has its own loop: a function call for each byte would take ten times as long. */
function apply(operation: Operation, result: Buffer, source: Buffer): void {
  const { length } = source;
  switch (operation) {
    case 'AND':
      for (let at = 0; at < length; at++) result[at] = result[at]! & source[at]!;
      result.fill(0, length);
      return;
    case 'OR':
      for (let at = 0; at < length; at++) result[at] = result[at]! | source[at]!;
      return;
    case 'XOR':
      for (let at = 0; at < length; at++) result[at] = result[at]! ^ source[at]!;
      return;
    case 'NOT':
      for (let at = 0; at < length; at++) result[at] = ~source[at]!;
  }
}

/** Shorter values are padded with zeros. */
function combine(operation: Operation, sources: readonly Buffer[]): Buffer {
  const result = Buffer.alloc(sources.reduce((longest, { length }) => Math.max(longest, length), 0));
  sources[0]!.copy(result);
  for (const source of operation === 'NOT' ? sources : sources.slice(1)) apply(operation, result, source);
  return result;
}

export const bitop = defineCommand({
  firstKey: 2,
  lastKey: -1,
  keyStep: 1,
  scope: 'keys',
  name: 'bitop',
  id: 50,
  arity: -4,
  flags: ['write', 'denyoom'],
  category: 'bitmap',
  since: '2.6.0',
  summary: 'Combines values bit by bit and stores the result.',
  syntax: 'operation destkey key...',
  complexity: 'O(N) for N bytes of all values',
  keyAccess: ['write', 'read'],
  inEventualBuckets: 'read-modify-write',
  validate(args) {
    const operation = parse(args);
    return operation instanceof ErrorReply ? operation : undefined;
  },
  estimateBytes: (sizes, args) => sizes.store(args[1], sizes.measureCombined('union', args.slice(2))),
  execute(context, args) {
    const operation = parse(args);
    if (operation instanceof ErrorReply) return operation;
    const { keyspace } = context;
    const destination = args[1]!;
    const sources = args.slice(2).map((key) => keyspace.get(key)?.value ?? EMPTY);
    if (sources.reduce((sum, { length }) => sum + length, 0) > LIMITS.maxCombinedBytes) return TOO_MUCH;
    const result = combine(operation, sources);
    if (result.length === 0) keyspace.remove(destination);
    else keyspace.put(destination, result, keyspace.defaultExpiryMs());
    return result.length;
  },
});
