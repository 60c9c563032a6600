/** SINTERCARD numkeys key [key ...] [LIMIT limit] */
import { isWord, parseInteger, SYNTAX_ERROR } from '../../arguments.js';
import { intersectionOf } from '../../collections/set-algebra.js';
import { defineCommand } from '../../command.js';
import { ErrorReply } from '../../reply.js';
import { countedKeys, MOVING_KEYS } from '../../shapes.js';

const NO_KEYS = ErrorReply.of('WRONG_ARGUMENTS', 'numkeys should be greater than 0');
const TOO_FEW_WORDS = ErrorReply.of('WRONG_ARGUMENTS', "Number of keys can't be greater than number of args");
const NEGATIVE_LIMIT = ErrorReply.of('WRONG_ARGUMENTS', "LIMIT can't be negative");

interface Question {
  readonly keys: readonly Buffer[];
  readonly limit: number;
}

function parse(args: readonly Buffer[]): Question | ErrorReply {
  const count = parseInteger(args[0]!);
  if (typeof count !== 'number' || count < 1) return NO_KEYS;
  if (count > args.length - 1) return TOO_FEW_WORDS;
  let limit = 0;
  for (let i = count + 1; i < args.length; i += 2) {
    const argument = args[i + 1];
    if (argument === undefined || !isWord(args[i]!, 'LIMIT')) return SYNTAX_ERROR;
    const wanted = parseInteger(argument);
    if (wanted === undefined || wanted < 0) return NEGATIVE_LIMIT;
    limit = Number(wanted);
  }
  return { keys: args.slice(1, count + 1), limit: limit === 0 ? Number.POSITIVE_INFINITY : limit };
}

export const sintercard = defineCommand({
  ...MOVING_KEYS,
  keysOf: countedKeys(1),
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
    const question = parse(args);
    return question instanceof ErrorReply ? question : undefined;
  },
  estimateElements(sizes, args) {
    const question = parse(args);
    return question instanceof ErrorReply ? 0 : sizes.countCombined('intersection', question.keys);
  },
  execute({ keyspace }, args) {
    const question = parse(args);
    if (question instanceof ErrorReply) return question;
    let count = 0;
    for (const _member of intersectionOf(keyspace, question.keys)) if (++count >= question.limit) break;
    return count;
  },
});
