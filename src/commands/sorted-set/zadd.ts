/** ZADD key [NX|XX] [GT|LT] [CH] [INCR] score member [score member ...], and ZINCRBY key increment member */

import { isKeyword, NOT_A_FLOAT, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { DoubleReply, ErrorReply, type Reply } from '../../keyspace/reply.js';
import { checkNameLengths } from '../../types/collections/collection.js';
import { parseScore } from '../../types/scores.js';
import { SortedSet, type SortedSetMember } from '../../types/sorted-set.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { noteEvents } from '../noted-events.js';
import { ONE_KEY } from '../shapes.js';

const NX_AND_XX = ErrorReply.of('WRONG_ARGUMENTS', 'XX and NX options at the same time are not compatible');
const GT_LT_AND_NX = ErrorReply.of(
  'WRONG_ARGUMENTS',
  'GT, LT, and/or NX options at the same time are not compatible',
);
const SEVERAL_INCREMENTS = ErrorReply.of(
  'WRONG_ARGUMENTS',
  'INCR option supports a single increment-element pair',
);
const NOT_A_NUMBER = ErrorReply.of('WRONG_ARGUMENTS', 'resulting score is not a number (NaN)');
const OPTIONS = ['NX', 'XX', 'GT', 'LT', 'CH', 'INCR'] as const;

type Option = (typeof OPTIONS)[number];

interface Addition {
  readonly options: ReadonlySet<Option>;
  readonly members: readonly SortedSetMember[];
}

const NO_OPTIONS: ReadonlySet<Option> = new Set();

function parse(args: readonly Buffer[]): Addition | ErrorReply {
  const score = args.length === 3 ? parseScore(args[1]!) : undefined;
  return score === undefined
    ? parseWithOptions(args)
    : { options: NO_OPTIONS, members: [{ member: args[2]!, score }] };
}

function parseWithOptions(args: readonly Buffer[]): Addition | ErrorReply {
  const options = new Set<Option>();
  let at = 1;
  for (; at < args.length; at++) {
    const option = OPTIONS.find((arg) => isKeyword(args[at]!, arg));
    if (option === undefined) break;
    options.add(option);
  }
  const pairs = args.slice(at);
  if (pairs.length === 0 || pairs.length % 2 !== 0) return SYNTAX_ERROR;
  const [nx, xx, gt, lt] = OPTIONS.map((option) => options.has(option));
  if (nx && xx) return NX_AND_XX;
  if ((nx && (gt || lt)) || (gt && lt)) return GT_LT_AND_NX;
  if (options.has('INCR') && pairs.length > 2) return SEVERAL_INCREMENTS;
  const members: SortedSetMember[] = [];
  for (let i = 0; i < pairs.length; i += 2) {
    const score = parseScore(pairs[i]!);
    if (score === undefined) return NOT_A_FLOAT;
    members.push({ member: pairs[i + 1]!, score });
  }
  return { options, members };
}

/**
 * Returns the member's new score, or undefined if the options leave it unchanged. The result is NaN if opposite infinities were
 * added.
 */
function scoreFor(
  options: ReadonlySet<Option>,
  current: number | undefined,
  given: number,
): number | undefined {
  if (current === undefined) return options.has('XX') ? undefined : given;
  if (options.has('NX')) return undefined;
  const score = options.has('INCR') ? current + given : given;
  const isKept = (options.has('GT') && score <= current) || (options.has('LT') && score >= current);
  return isKept ? undefined : score;
}

function add(keyspace: KeySpace, key: Buffer, { options, members }: Addition): Reply {
  const isOnlyUpdate = options.has('XX');
  const set = isOnlyUpdate ? SortedSet.find(keyspace, key) : SortedSet.open(keyspace, key);
  let added = 0;
  let changed = 0;
  let last: number | undefined;
  set?.addMany(members.length, () => {
    for (const { member, score: given } of members) {
      const current = set.getScore(member);
      last = scoreFor(options, current, given);
      if (Number.isNaN(last)) return;
      if (last === undefined || last === current) continue;
      set.replace(member, current, last);
      if (current === undefined) added++;
      else changed++;
    }
  });
  if (Number.isNaN(last)) return NOT_A_NUMBER;
  if (added + changed > 0) set!.save();
  if (options.has('INCR')) return last === undefined ? null : new DoubleReply(last);
  return options.has('CH') ? added + changed : added;
}

function check(args: readonly Buffer[]): ErrorReply | undefined {
  const addition = parse(args);
  return addition instanceof ErrorReply
    ? addition
    : checkNameLengths(addition.members.map(({ member }) => member));
}

const ADDS: Pick<CommandDefinition, 'flags' | 'category'> = {
  flags: ['write', 'denyoom', 'fast'],
  category: 'sorted-set',
};

export const zadd = defineCommand({
  ...ONE_KEY,
  ...ADDS,
  name: 'zadd',
  id: 320,
  arity: -4,
  since: '1.2.0',
  summary: 'Adds members with scores to a sorted set, or changes their scores.',
  syntax: 'key [NX|XX] [GT|LT] [CH] [INCR] (score member)...',
  complexity: 'O(log N) for each member, in a set of N members',
  validate: check,
  execute(context, args) {
    const addition = parse(args);
    if (addition instanceof ErrorReply) return addition;
    if (addition.options.has('INCR')) noteEvents(context, 'zincr');
    return add(context.keyspace, args[0]!, addition);
  },
});

export const zincrby = defineCommand({
  ...ONE_KEY,
  ...ADDS,
  name: 'zincrby',
  id: 321,
  arity: 4,
  since: '1.2.0',
  summary: 'Adds a number to the score of a member.',
  keyAccess: ['both'],
  syntax: 'key increment member',
  complexity: 'O(log N) for N members',
  validate: check,
  execute({ keyspace }, args) {
    const addition = parse(args);
    if (addition instanceof ErrorReply) return addition;
    return add(keyspace, args[0]!, { ...addition, options: new Set(['INCR']) });
  },
});
