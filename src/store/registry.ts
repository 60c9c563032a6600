/**
 * All commands of the state machine, by name and by id. A new command is a file in `commands/` and a line in this list, or in that of its type.
 *
 * Invariant: names and ids are unique; an id is part of logs and is never changed or reused (a golden test pins them).
 */

import { invariant } from '../base/errors.js';
import type { CommandDefinition } from './command.js';
import { append } from './commands/append.js';
import { bitcount } from './commands/bitcount.js';
import { bitfield } from './commands/bitfield.js';
import { bitfieldRo } from './commands/bitfield-ro.js';
import { bitop } from './commands/bitop.js';
import { bitpos } from './commands/bitpos.js';
import { copy } from './commands/copy.js';
import { dbsize } from './commands/dbsize.js';
import { decr } from './commands/decr.js';
import { decrby } from './commands/decrby.js';
import { del } from './commands/del.js';
import { dump } from './commands/dump.js';
import { exists } from './commands/exists.js';
import { expire, expireat, persist, pexpire, pexpireat } from './commands/expire.js';
import { flushall } from './commands/flushall.js';
import { flushdb } from './commands/flushdb.js';
import { GEO_COMMANDS } from './commands/geo/index.js';
import { get } from './commands/get.js';
import { getbit } from './commands/getbit.js';
import { getdel } from './commands/getdel.js';
import { getex } from './commands/getex.js';
import { getrange } from './commands/getrange.js';
import { getset } from './commands/getset.js';
import { HASH_COMMANDS } from './commands/hash/index.js';
import { pfadd, pfcount, pfmerge } from './commands/hyperloglog.js';
import { incr } from './commands/incr.js';
import { incrby } from './commands/incrby.js';
import { incrbyfloat } from './commands/incrbyfloat.js';
import { keys } from './commands/keys.js';
import { lcs } from './commands/lcs.js';
import { LIST_COMMANDS } from './commands/list/index.js';
import { mget } from './commands/mget.js';
import { mset } from './commands/mset.js';
import { msetnx } from './commands/msetnx.js';
import { object } from './commands/object.js';
import { CHUNK_COMMANDS } from './commands/pieces/index.js';
import { psetex } from './commands/psetex.js';
import { quoinCountKeys } from './commands/quoin-count-keys.js';
import { quoinDelete } from './commands/quoin-delete.js';
import { quoinDeny } from './commands/quoin-deny.js';
import { quoinDropBucket } from './commands/quoin-drop-bucket.js';
import { quoinEffects, quoinGuard } from './commands/quoin-effects.js';
import { quoinEval } from './commands/quoin-eval.js';
import { quoinEvalRo } from './commands/quoin-eval-ro.js';
import { quoinEvict } from './commands/quoin-evict.js';
import { quoinExec } from './commands/quoin-exec.js';
import { quoinExpire } from './commands/quoin-expire.js';
import { quoinFlushScripts } from './commands/quoin-flush-scripts.js';
import { quoinGet } from './commands/quoin-get.js';
import { quoinHasScripts } from './commands/quoin-has-scripts.js';
import { quoinList } from './commands/quoin-list.js';
import { quoinLoadScript } from './commands/quoin-load-script.js';
import { quoinLock } from './commands/quoin-lock.js';
import { quoinOpenBucket } from './commands/quoin-open-bucket.js';
import { quoinPlace } from './commands/quoin-place.js';
import { quoinPut } from './commands/quoin-put.js';
import { quoinRange } from './commands/quoin-range.js';
import { quoinRecount } from './commands/quoin-recount.js';
import { quoinRemoveAll } from './commands/quoin-remove-all.js';
import { quoinSize } from './commands/quoin-size.js';
import { quoinSlotCount } from './commands/quoin-slot-count.js';
import { quoinSlotKeys } from './commands/quoin-slot-keys.js';
import { quoinUnlock } from './commands/quoin-unlock.js';
import { quoinUpdateBucket } from './commands/quoin-update-bucket.js';
import { quoinVersion } from './commands/quoin-version.js';
import { quoinWatch } from './commands/quoin-watch.js';
import { randomkey } from './commands/randomkey.js';
import { rename } from './commands/rename.js';
import { renamenx } from './commands/renamenx.js';
import { restore } from './commands/restore.js';
import { scan } from './commands/scan.js';
import { SET_COMMANDS } from './commands/set/index.js';
import { set } from './commands/set.js';
import { setbit } from './commands/setbit.js';
import { setex } from './commands/setex.js';
import { setnx } from './commands/setnx.js';
import { setrange } from './commands/setrange.js';
import { sort, sortRo } from './commands/sort.js';
import { SORTED_SET_COMMANDS } from './commands/sorted-set/index.js';
import { STREAM_COMMANDS } from './commands/stream/index.js';
import { quoinStreamEnds } from './commands/stream/waiting.js';
import { quoinWokenRead } from './commands/stream/xreadgroup.js';
import { strlen } from './commands/strlen.js';
import { substr } from './commands/substr.js';
import { touch } from './commands/touch.js';
import { expiretime, pexpiretime, pttl, ttl } from './commands/ttl.js';
import { type } from './commands/type.js';
import { unlink } from './commands/unlink.js';
import { BLOCKING_POPS } from './commands/waiting-pops.js';

/** In the order of their ids. */
export const ALL_COMMANDS: readonly CommandDefinition[] = [
  get,
  set,
  del,
  incr,
  setnx,
  setex,
  psetex,
  getset,
  getdel,
  getex,
  mget,
  mset,
  msetnx,
  append,
  strlen,
  getrange,
  substr,
  setrange,
  decr,
  incrby,
  decrby,
  incrbyfloat,
  unlink,
  exists,
  expire,
  pexpire,
  expireat,
  pexpireat,
  ttl,
  pttl,
  expiretime,
  pexpiretime,
  persist,
  type,
  scan,
  keys,
  randomkey,
  rename,
  renamenx,
  copy,
  touch,
  dbsize,
  flushdb,
  flushall,
  object,
  setbit,
  getbit,
  bitcount,
  bitpos,
  bitop,
  bitfield,
  bitfieldRo,
  lcs,
  dump,
  restore,
  pfadd,
  pfcount,
  pfmerge,
  quoinGet,
  quoinPut,
  quoinDelete,
  quoinList,
  quoinVersion,
  quoinExpire,
  quoinExec,
  quoinOpenBucket,
  quoinUpdateBucket,
  quoinDropBucket,
  quoinSlotCount,
  quoinSlotKeys,
  quoinEvict,
  quoinDeny,
  quoinWatch,
  quoinSize,
  quoinRange,
  quoinEval,
  quoinEvalRo,
  quoinLoadScript,
  quoinHasScripts,
  quoinFlushScripts,
  quoinLock,
  quoinUnlock,
  quoinPlace,
  quoinRecount,
  ...CHUNK_COMMANDS,
  quoinGuard,
  quoinEffects,
  quoinRemoveAll,
  quoinCountKeys,
  ...HASH_COMMANDS,
  ...SET_COMMANDS,
  ...LIST_COMMANDS,
  ...SORTED_SET_COMMANDS,
  ...STREAM_COMMANDS,
  sort,
  sortRo,
  ...BLOCKING_POPS,
  quoinStreamEnds,
  quoinWokenRead,
  ...GEO_COMMANDS,
];

const byName = new Map<string, CommandDefinition>();
const byId: (CommandDefinition | undefined)[] = [];
for (const definition of ALL_COMMANDS) {
  invariant(!byName.has(definition.name), `command name ${definition.name} is used twice`);
  invariant(byId[definition.id] === undefined, `command id ${definition.id} is used twice`);
  byName.set(definition.name, definition);
  byId[definition.id] = definition;
}

/** The command with this lower-case name. */
export function commandByName(lowerCaseName: string): CommandDefinition | undefined {
  return byName.get(lowerCaseName);
}

/** A command that the code itself refers to by name. */
export function registeredCommand(lowerCaseName: string): CommandDefinition {
  const definition = byName.get(lowerCaseName);
  invariant(definition !== undefined, `command ${lowerCaseName} is not registered`);
  return definition;
}

/** The command with this id in the log. */
export function commandById(id: number): CommandDefinition | undefined {
  return byId[id];
}
