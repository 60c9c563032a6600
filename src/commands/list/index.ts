/** The commands on lists; their ids are from 280 to 319. */
import type { CommandDefinition } from '../definition.js';
import { lindex } from './lindex.js';
import { linsert } from './linsert.js';
import { llen } from './llen.js';
import { lmove, rpoplpush } from './lmove.js';
import { lmpop } from './lmpop.js';
import { lpos } from './lpos.js';
import { lrange, ltrim } from './lrange.js';
import { lrem } from './lrem.js';
import { lset } from './lset.js';
import { lpop, rpop } from './pop.js';
import { lpush, lpushx, rpush, rpushx } from './push.js';

/** In the order of their ids. */
export const LIST_COMMANDS: readonly CommandDefinition[] = [
  lpush,
  rpush,
  lpushx,
  rpushx,
  lpop,
  rpop,
  llen,
  lindex,
  lset,
  lrange,
  ltrim,
  lrem,
  linsert,
  lpos,
  lmove,
  rpoplpush,
  lmpop,
];
