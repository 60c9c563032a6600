/**
 * All commands of the state machine, by name and by id. A new command is a file in `commands/` and a line in this list, or in that
 * of its type.
 *
 * Invariant: names and ids are unique; an id is part of logs and is never changed or reused (a golden test pins them).
 */

import { invariant } from '../base/errors.js';
import { bitcount } from './bitmap/bitcount.js';
import { bitfield } from './bitmap/bitfield.js';
import { bitfieldRo } from './bitmap/bitfield-ro.js';
import { bitop } from './bitmap/bitop.js';
import { bitpos } from './bitmap/bitpos.js';
import { getbit } from './bitmap/getbit.js';
import { setbit } from './bitmap/setbit.js';
import { BLOCKING_POPS } from './blocking-pops.js';
import type { CommandDefinition } from './definition.js';
import { GEO_COMMANDS } from './geo/index.js';
import { HASH_COMMANDS } from './hash/index.js';
import { quoinDeny } from './internal/buckets/quoin-deny.js';
import { quoinDigest } from './internal/buckets/quoin-digest.js';
import { quoinDropBucket } from './internal/buckets/quoin-drop-bucket.js';
import { quoinEvict } from './internal/buckets/quoin-evict.js';
import { quoinExpire } from './internal/buckets/quoin-expire.js';
import { quoinOpenBucket } from './internal/buckets/quoin-open-bucket.js';
import { quoinRaiseVersion } from './internal/buckets/quoin-raise-version.js';
import { quoinRecount } from './internal/buckets/quoin-recount.js';
import { quoinRemoveAll } from './internal/buckets/quoin-remove-all.js';
import { quoinUpdateBucket } from './internal/buckets/quoin-update-bucket.js';
import { CHUNK_COMMANDS } from './internal/chunks.js';
import { quoinAtomic } from './internal/quoin-atomic.js';
import { quoinCheckRange } from './internal/quoin-check-range.js';
import { quoinCountKeys } from './internal/quoin-count-keys.js';
import { quoinCountRows } from './internal/quoin-count-rows.js';
import { quoinDelete } from './internal/quoin-delete.js';
import { quoinGet } from './internal/quoin-get.js';
import { quoinList } from './internal/quoin-list.js';
import { quoinLock } from './internal/quoin-lock.js';
import { quoinMergeIndex } from './internal/quoin-merge-index.js';
import { quoinPlace } from './internal/quoin-place.js';
import { quoinPut } from './internal/quoin-put.js';
import { quoinRange } from './internal/quoin-range.js';
import { quoinReadIndex } from './internal/quoin-read-index.js';
import { quoinReadRows } from './internal/quoin-read-rows.js';
import { quoinSize } from './internal/quoin-size.js';
import { quoinSlotCount } from './internal/quoin-slot-count.js';
import { quoinSlotKeys } from './internal/quoin-slot-keys.js';
import { quoinUnlock } from './internal/quoin-unlock.js';
import { quoinVersion } from './internal/quoin-version.js';
import { quoinWatch } from './internal/quoin-watch.js';
import { quoinRestoreRun } from './internal/restore/quoin-restore-run.js';
import { quoinRestoreSet } from './internal/restore/quoin-restore-set.js';
import { quoinRestoreWrite } from './internal/restore/quoin-restore-write.js';
import { quoinEffects, quoinGuard } from './internal/scripts/quoin-effects.js';
import { quoinEval } from './internal/scripts/quoin-eval.js';
import { quoinEvalRo } from './internal/scripts/quoin-eval-ro.js';
import { quoinExec } from './internal/scripts/quoin-exec.js';
import { quoinExecRo } from './internal/scripts/quoin-exec-ro.js';
import { quoinFlushScripts } from './internal/scripts/quoin-flush-scripts.js';
import { quoinHasScripts } from './internal/scripts/quoin-has-scripts.js';
import { quoinLoadScript } from './internal/scripts/quoin-load-script.js';
import { copy } from './keys/copy.js';
import { dbsize } from './keys/dbsize.js';
import { del } from './keys/del.js';
import { dump } from './keys/dump.js';
import { exists } from './keys/exists.js';
import { expire, expireat, persist, pexpire, pexpireat } from './keys/expire.js';
import { flushall } from './keys/flushall.js';
import { flushdb } from './keys/flushdb.js';
import { keys } from './keys/keys.js';
import { object } from './keys/object.js';
import { randomkey } from './keys/randomkey.js';
import { rename } from './keys/rename.js';
import { renamenx } from './keys/renamenx.js';
import { restore } from './keys/restore.js';
import { scan } from './keys/scan.js';
import { sort, sortRo } from './keys/sort.js';
import { touch } from './keys/touch.js';
import { expiretime, pexpiretime, pttl, ttl } from './keys/ttl.js';
import { type } from './keys/type.js';
import { unlink } from './keys/unlink.js';
import { LIST_COMMANDS } from './list/index.js';
import { SET_COMMANDS } from './set/index.js';
import { SORTED_SET_COMMANDS } from './sorted-set/index.js';
import { quoinStreamEnds } from './stream/blocking-reads.js';
import { STREAM_COMMANDS } from './stream/index.js';
import { quoinTakeJobs } from './stream/quoin-take-jobs.js';
import { quoinWokenRead } from './stream/xreadgroup.js';
import { append } from './string/append.js';
import { decr } from './string/decr.js';
import { decrby } from './string/decrby.js';
import { get } from './string/get.js';
import { getdel } from './string/getdel.js';
import { getex } from './string/getex.js';
import { getrange } from './string/getrange.js';
import { getset } from './string/getset.js';
import { pfadd, pfcount, pfmerge } from './string/hyperloglog.js';
import { incr } from './string/incr.js';
import { incrby } from './string/incrby.js';
import { incrbyfloat } from './string/incrbyfloat.js';
import { lcs } from './string/lcs.js';
import { mget } from './string/mget.js';
import { mset } from './string/mset.js';
import { msetnx } from './string/msetnx.js';
import { psetex } from './string/psetex.js';
import { set } from './string/set.js';
import { setex } from './string/setex.js';
import { setnx } from './string/setnx.js';
import { setrange } from './string/setrange.js';
import { strlen } from './string/strlen.js';
import { substr } from './string/substr.js';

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
  quoinAtomic,
  quoinRecount,
  ...CHUNK_COMMANDS,
  quoinGuard,
  quoinEffects,
  quoinRemoveAll,
  quoinCountKeys,
  quoinRaiseVersion,
  quoinDigest,
  quoinRestoreRun,
  quoinRestoreSet,
  quoinRestoreWrite,
  quoinCheckRange,
  quoinExecRo,
  quoinReadIndex,
  quoinCountRows,
  quoinReadRows,
  quoinMergeIndex,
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
  quoinTakeJobs,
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
