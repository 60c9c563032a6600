/** HGETDEL key FIELDS count field [field ...] */

import { ErrorReply } from '../../keyspace/reply.js';
import { Hash } from '../../types/hash.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { parseFields } from './field-expiry.js';

const NO_COUNT = ErrorReply.of('WRONG_ARGUMENTS', 'Number of fields must be a positive integer');

export const hgetdel = defineCommand({
  ...ONE_KEY,
  name: 'hgetdel',
  id: 225,
  level: 2,
  arity: -5,
  flags: ['write', 'fast'],
  category: 'hash',
  since: '8.0.0',
  summary: 'Returns the values of fields and removes them.',
  syntax: 'key FIELDS numfields field...',
  complexity: 'O(N) for N fields',
  keyAccess: ['both'],
  validate(args) {
    const fields = parseFields(args, 1, NO_COUNT);
    return fields instanceof ErrorReply ? fields : undefined;
  },
  execute({ keyspace }, args) {
    const fields = parseFields(args, 1, NO_COUNT);
    if (fields instanceof ErrorReply) return fields;
    const hash = Hash.find(keyspace, args[0]!);
    const values = fields.map((field) => {
      const value = hash?.get(field)?.value ?? null;
      if (value !== null) hash?.remove(field);
      return value;
    });
    if (values.some((value) => value !== null)) hash?.save();
    return values;
  },
});
