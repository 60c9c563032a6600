/** HSET key field value [field value ...] -> how many fields are new */
import { wrongArgumentCount } from '../../keyspace/arguments.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import type { ErrorReply } from '../../keyspace/reply.js';
import { checkNameLengths } from '../../types/collections/collection.js';
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

/** Rejects a field without a value. */
export function checkPairs(args: readonly Buffer[], commandName: string): ErrorReply | undefined {
  return args.length % 2 === 0 ? wrongArgumentCount(commandName) : undefined;
}

/** Like `checkPairs`, and also rejects a field that is too long. */
export function checkFieldPairs(args: readonly Buffer[], commandName: string): ErrorReply | undefined {
  const fields = args.filter((_, position) => position % 2 === 1);
  return checkPairs(args, commandName) ?? checkNameLengths(fields);
}

/** Returns how many fields are new. */
export function setFields(keyspace: KeySpace, args: readonly Buffer[]): number {
  const hash = Hash.open(keyspace, args[0]!);
  let added = 0;
  hash.addMany(args.length / 2, () => {
    for (let i = 1; i < args.length; i += 2) if (hash.set(args[i]!, args[i + 1]!)) added++;
  });
  hash.save();
  return added;
}

export const hset = defineCommand({
  ...ONE_KEY,
  name: 'hset',
  id: 200,
  arity: -4,
  flags: ['write', 'denyoom', 'fast'],
  category: 'hash',
  since: '2.0.0',
  summary: 'Sets fields of a hash, and returns how many are new.',
  syntax: 'key (field value)...',
  complexity: 'O(N) for N fields',
  validate: (args) => checkFieldPairs(args, 'hset'),
  execute: ({ keyspace }, args) => checkPairs(args, 'hset') ?? setFields(keyspace, args),
});
