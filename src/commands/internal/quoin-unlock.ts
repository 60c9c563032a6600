/** quoin.unlock queue token -> 1, or 0 when the lease of the token had ended (see `locks.ts`) */
import { parseCount } from '../../keyspace/arguments.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { Locks } from './locks.js';

export const quoinUnlock = defineCommand({
  ...ONE_KEY,
  name: 'quoin.unlock',
  id: 123,
  arity: 3,
  flags: ['write', 'fast'],
  category: 'generic',
  summary: 'Leaves the queue of a lock, or releases the lock.',
  inEventualBuckets: 'read-modify-write',
  execute(context, args) {
    return new Locks(context).leave(args[0]!, parseCount(args[1]) ?? 0) ? 1 : 0;
  },
});
