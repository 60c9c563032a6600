/** SINTERCARD numkeys key [key ...] [LIMIT limit] */
import { isKeyword, parseInteger, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { intersectSets } from '../../types/set-algebra.js';
import { defineCommand } from '../definition.js';
import { countedKeys, MOVING_KEYS } from '../shapes.js';

const NO_KEYS = ErrorReply.of('WRONG_ARGUMENTS', 'numkeys should be greater than 0');
const TOO_FEW_ARGS = ErrorReply.of('WRONG_ARGUMENTS', "Number of keys can't be greater than number of args");
const NEGATIVE_LIMIT = ErrorReply.of('WRONG_ARGUMENTS', "LIMIT can't be negative");

interface Request {
  readonly keys: readonly Buffer[];
  readonly limit: number;
}

function parse(args: readonly Buffer[]): Request | ErrorReply {
  const count = parseInteger(args[0]!);
  if (typeof count !== 'number' || count < 1) return NO_KEYS;
  if (count > args.length - 1) return TOO_FEW_ARGS;
  let limit = 0;
  for (let i = count + 1; i < args.length; i += 2) {
    const argument = args[i + 1];
    if (argument === undefined || !isKeyword(args[i]!, 'LIMIT')) return SYNTAX_ERROR;
    const wanted = parseInteger(argument);
    if (wanted === undefined || wanted < 0) return NEGATIVE_LIMIT;
    limit = Number(wanted);
  }
  return { keys: args.slice(1, count + 1), limit: limit === 0 ? Number.POSITIVE_INFINITY : limit };
}

export const sintercard = defineCommand({
  ...MOVING_KEYS,
  getKeyShape: countedKeys(1),
  name: 'sintercard',
  id: 255,
  arity: -3,
  flags: ['readonly'],
  category: 'set',
  since: '7.0.0',
  summary: 'Returns how many members several sets have in common.',
  syntax: 'numkeys key... [LIMIT limit]',
  complexity: 'O(N*M) for N members of the smallest of M sets',
  validate(args) {
    const request = parse(args);
    return request instanceof ErrorReply ? request : undefined;
  },
  estimateElements(sizes, args) {
    const request = parse(args);
    return request instanceof ErrorReply ? 0 : sizes.countCombined('intersection', request.keys);
  },
  estimateBytes(sizes, args) {
    const request = parse(args);
    return request instanceof ErrorReply ? 0 : sizes.measureCombined('intersection', request.keys);
  },
  execute({ keyspace }, args) {
    const request = parse(args);
    if (request instanceof ErrorReply) return request;
    let count = 0;
    for (const _member of intersectSets(keyspace, request.keys)) if (++count >= request.limit) break;
    return count;
  },
});
