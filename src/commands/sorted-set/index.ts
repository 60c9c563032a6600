/** The commands on sorted sets; their ids are from 320 to 379. */
import type { CommandDefinition } from '../definition.js';
import { zdiff, zdiffstore, zinter, zintercard, zinterstore, zunion, zunionstore } from './combinations.js';
import { zcard, zmscore, zrank, zrem, zrevrank, zscore } from './members.js';
import { zadd, zincrby } from './zadd.js';
import { zcount, zlexcount, zremrangebylex, zremrangebyrank, zremrangebyscore } from './zcount.js';
import { zmpop, zpopmax, zpopmin } from './zpop.js';
import {
  zrange,
  zrangebylex,
  zrangebyscore,
  zrangestore,
  zrevrange,
  zrevrangebylex,
  zrevrangebyscore,
} from './zrange.js';
import { zrandmember, zscan } from './zscan.js';

/** In the order of their ids. */
export const SORTED_SET_COMMANDS: readonly CommandDefinition[] = [
  zadd,
  zincrby,
  zrem,
  zcard,
  zscore,
  zmscore,
  zrank,
  zrevrank,
  zcount,
  zlexcount,
  zrange,
  zrangestore,
  zrevrange,
  zrangebyscore,
  zrevrangebyscore,
  zrangebylex,
  zrevrangebylex,
  zremrangebyrank,
  zremrangebyscore,
  zremrangebylex,
  zpopmin,
  zpopmax,
  zmpop,
  zrandmember,
  zscan,
  zunion,
  zunionstore,
  zinter,
  zinterstore,
  zdiff,
  zdiffstore,
  zintercard,
];
