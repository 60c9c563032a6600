/**
 * The blocking pops. Each runs its non-blocking counterpart, and declares what it waits for (`blocking.ts`).
 *
 *   BLPOP, BRPOP, BZPOPMIN, BZPOPMAX   key [key ...] timeout
 *   BLMOVE, BRPOPLPUSH                 the arguments of LMOVE and RPOPLPUSH, then the timeout
 *   BLMPOP, BZMPOP                     the timeout, then the arguments of LMPOP and ZMPOP
 */
import { clampToSafe, encodeInteger, parseCount, parseInteger } from '../keyspace/arguments.js';
import type { KeySpace } from '../keyspace/key-space.js';
import { isArrayReply, NULL_ARRAY } from '../keyspace/reply.js';
import { findCollection } from '../types/collections/collection.js';
import { checkTimeout, toBlockingRequest } from './blocking.js';
import { type CommandDefinition, type Demand, defineCommand } from './definition.js';
import { lmove, rpoplpush } from './list/lmove.js';
import { lmpop } from './list/lmpop.js';
import { lpop, rpop } from './list/pop.js';
import { countedKeys } from './shapes.js';
import { zmpop, zpopmax, zpopmin } from './sorted-set/zpop.js';

type Details = Pick<CommandDefinition, 'name' | 'id' | 'since'>;

const ONE = encodeInteger(1);

class PopDemand implements Demand {
  readonly key: Buffer;
  readonly waitQueue: 'list' | 'zset';
  readonly maxCount: number;
  readonly args: readonly Buffer[];

  constructor(pop: CommandDefinition, key: Buffer, args: readonly Buffer[], maxCount = 1) {
    this.key = key;
    this.waitQueue = pop.category === 'list' ? 'list' : 'zset';
    this.maxCount = maxCount;
    this.args = args;
  }

  countAvailable(keyspace: KeySpace): number {
    const collection = findCollection(keyspace, this.key, this.waitQueue);
    // A count that is too high would wake clients again and again for nothing.
    return collection === undefined ? 0 : Math.min(collection.count, collection.countElements());
  }
}

function defineBlockingPop(pop: CommandDefinition, details: Details, what: string): CommandDefinition {
  return defineCommand({
    ...details,
    arity: -3,
    firstKey: 1,
    lastKey: -2,
    keyStep: 1,
    scope: 'keys',
    flags: pop.category === 'list' ? ['write', 'blocking'] : ['write', 'blocking', 'fast'],
    category: pop.category,
    keyAccess: ['both'],
    summary: `Removes and returns ${what} that has any. Waits until there is one.`,
    syntax: 'key... timeout',
    complexity: 'O(N) for N keys',
    validate: (args) => checkTimeout(args.at(-1)!),
    getBlockingRequest(args) {
      const timeout = args.at(-1)!;
      const demands = args.slice(0, -1).map((key) => new PopDemand(pop, key, [key, timeout]));
      return toBlockingRequest(timeout, demands);
    },
    execute(context, args) {
      const error = checkTimeout(args.at(-1)!);
      if (error !== undefined) return error;
      for (const key of args.slice(0, -1)) {
        const reply = pop.execute(context, [key]);
        const popped = isArrayReply(reply) ? reply : [reply];
        if ((popped[0] ?? null) !== null) return [key, ...popped];
      }
      return NULL_ARRAY;
    },
  });
}

function defineBlockingMove(move: CommandDefinition, details: Details): CommandDefinition {
  const validate = (args: readonly Buffer[]) =>
    move.validate?.(args.slice(0, -1)) ?? checkTimeout(args.at(-1)!);
  return defineCommand({
    ...move,
    ...details,
    arity: move.arity + 1,
    flags: [...move.flags, 'blocking'],
    summary: `${move.summary} Waits until there is one.`,
    syntax: `${move.syntax} timeout`,
    validate,
    getBlockingRequest: (args) => toBlockingRequest(args.at(-1)!, [new PopDemand(move, args[0]!, args)]),
    execute: (context, args) => validate(args) ?? move.execute(context, args.slice(0, -1)),
  });
}

function defineBlockingMultiPop(pop: CommandDefinition, details: Details): CommandDefinition {
  const validate = (args: readonly Buffer[]) => pop.validate?.(args.slice(1)) ?? checkTimeout(args[0]!);
  return defineCommand({
    ...pop,
    ...details,
    arity: pop.arity - 1,
    getKeyShape: countedKeys(2),
    flags: ['write', 'blocking'],
    keyAccess: ['both'],
    summary: `${pop.summary} Waits until there are some.`,
    syntax: `timeout ${pop.syntax}`,
    validate,
    getBlockingRequest(args) {
      if (validate(args) !== undefined) return undefined;
      const timeout = args[0]!;
      const keysEnd = 2 + parseCount(args[1])!;
      const options = args.slice(keysEnd);
      const count = options[2] === undefined ? 1 : clampToSafe(parseInteger(options[2])!);
      const demands = args
        .slice(2, keysEnd)
        .map((key) => new PopDemand(pop, key, [timeout, ONE, key, ...options], count));
      return toBlockingRequest(timeout, demands);
    },
    estimateElements: (sizes, args) => pop.estimateElements?.(sizes, args.slice(1)) ?? 0,
    estimateBytes: (sizes, args, count) => pop.estimateBytes?.(sizes, args.slice(1), count) ?? 0,
    execute: (context, args) => validate(args) ?? pop.execute(context, args.slice(1)),
  });
}

/** In the order of their ids, which are from 430 to 449. */
export const BLOCKING_POPS: readonly CommandDefinition[] = [
  defineBlockingPop(lpop, { name: 'blpop', id: 430, since: '2.0.0' }, 'the first element of the first list'),
  defineBlockingPop(rpop, { name: 'brpop', id: 431, since: '2.0.0' }, 'the last element of the first list'),
  defineBlockingMove(lmove, { name: 'blmove', id: 432, since: '6.2.0' }),
  defineBlockingMove(rpoplpush, { name: 'brpoplpush', id: 433, since: '2.2.0' }),
  defineBlockingMultiPop(lmpop, { name: 'blmpop', id: 434, since: '7.0.0' }),
  defineBlockingPop(
    zpopmin,
    { name: 'bzpopmin', id: 435, since: '5.0.0' },
    'the member with the lowest score of the first sorted set',
  ),
  defineBlockingPop(
    zpopmax,
    { name: 'bzpopmax', id: 436, since: '5.0.0' },
    'the member with the highest score of the first sorted set',
  ),
  defineBlockingMultiPop(zmpop, { name: 'bzmpop', id: 437, since: '7.0.0' }),
];
