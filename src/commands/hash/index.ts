/** The commands on hashes; their ids are from 200 to 239. */

import type { CommandDefinition } from '../definition.js';
import { hdel } from './hdel.js';
import { hexists } from './hexists.js';
import { hexpire, hexpireat, hpersist, hpexpire, hpexpireat } from './hexpire.js';
import { hget } from './hget.js';
import { hgetall } from './hgetall.js';
import { hgetdel } from './hgetdel.js';
import { hgetex } from './hgetex.js';
import { hincrby } from './hincrby.js';
import { hincrbyfloat } from './hincrbyfloat.js';
import { hkeys } from './hkeys.js';
import { hlen } from './hlen.js';
import { hmget } from './hmget.js';
import { hmset } from './hmset.js';
import { hrandfield } from './hrandfield.js';
import { hscan } from './hscan.js';
import { hset } from './hset.js';
import { hsetex } from './hsetex.js';
import { hsetnx } from './hsetnx.js';
import { hstrlen } from './hstrlen.js';
import { hexpiretime, hpexpiretime, hpttl, httl } from './httl.js';
import { hvals } from './hvals.js';

/** In the order of their ids. */
export const HASH_COMMANDS: readonly CommandDefinition[] = [
  hset,
  hmset,
  hsetnx,
  hget,
  hmget,
  hdel,
  hlen,
  hstrlen,
  hexists,
  hkeys,
  hvals,
  hgetall,
  hincrby,
  hincrbyfloat,
  hrandfield,
  hscan,
  hexpire,
  hpexpire,
  hexpireat,
  hpexpireat,
  httl,
  hpttl,
  hexpiretime,
  hpexpiretime,
  hpersist,
  hgetdel,
  hgetex,
  hsetex,
];
