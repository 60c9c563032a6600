/** The commands on streams; their ids are from 380 to 399. */
import type { CommandDefinition } from '../definition.js';
import { xadd, xtrim } from './xadd.js';
import { xautoclaim, xclaim } from './xclaim.js';
import { xdel } from './xdel.js';
import { xgroup } from './xgroup.js';
import { xinfo } from './xinfo.js';
import { xack, xpending } from './xpending.js';
import { xlen, xrange, xrevrange } from './xrange.js';
import { xread } from './xread.js';
import { xreadgroup } from './xreadgroup.js';
import { xsetid } from './xsetid.js';

/** In the order of their ids. */
export const STREAM_COMMANDS: readonly CommandDefinition[] = [
  xadd,
  xtrim,
  xlen,
  xrange,
  xrevrange,
  xdel,
  xread,
  xreadgroup,
  xgroup,
  xack,
  xpending,
  xclaim,
  xautoclaim,
  xinfo,
  xsetid,
];
