/**
 * quoin.atomic key -> OK
 *
 * As the first command of a transaction, it makes `quoin.exec` roll back when a later command fails. It is a command and not a
 * flag, so that the check of command levels keeps such a transaction away from replicas that would apply a part of it.
 */
import { OK } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const quoinAtomic = defineCommand({
  ...ONE_KEY,
  name: 'quoin.atomic',
  id: 125,
  level: 3,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'transactions',
  summary: 'Makes its transaction roll back when a command fails.',
  inEventualBuckets: 'read',
  execute() {
    return OK;
  },
});
