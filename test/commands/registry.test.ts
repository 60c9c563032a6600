import { describe, expect, test } from 'vitest';
import { ALL_COMMANDS, commandById, commandByName } from '../../src/commands/registry.js';

/** The command ids stored in logs. Lines are added, never changed. */
const IDS = `1 get, 2 set, 3 del, 4 incr, 5 setnx, 6 setex, 7 psetex, 8 getset, 9 getdel, 10 getex, 11 mget, 12 mset,
13 msetnx, 14 append, 15 strlen, 16 getrange, 17 substr, 18 setrange, 19 decr, 20 incrby, 21 decrby, 22 incrbyfloat,
23 unlink, 24 exists, 25 expire, 26 pexpire, 27 expireat, 28 pexpireat, 29 ttl, 30 pttl, 31 expiretime, 32 pexpiretime,
33 persist, 34 type, 35 scan, 36 keys, 37 randomkey, 38 rename, 39 renamenx, 40 copy, 41 touch, 42 dbsize, 43 flushdb,
44 flushall, 45 object, 46 setbit, 47 getbit, 48 bitcount, 49 bitpos, 50 bitop, 51 bitfield, 52 bitfield_ro, 53 lcs, 54 dump, 55 restore,
56 pfadd, 57 pfcount, 58 pfmerge, 100 quoin.get, 101 quoin.put, 102 quoin.delete, 103 quoin.list, 104 quoin.version,
105 quoin.expire, 106 quoin.exec, 107 quoin.open-bucket, 108 quoin.update-bucket, 109 quoin.drop-bucket,
110 quoin.slot-count, 111 quoin.slot-keys, 112 quoin.evict,
113 quoin.deny, 114 quoin.watch, 115 quoin.size, 116 quoin.range, 117 quoin.eval, 118 quoin.eval-ro,
119 quoin.load-script, 120 quoin.has-scripts, 121 quoin.flush-scripts, 122 quoin.lock, 123 quoin.unlock,
124 quoin.place, 125 quoin.atomic, 140 quoin.recount,
150 quoin.reserve, 151 quoin.piece, 152 quoin.with-pieces, 153 quoin.drop-pieces, 160 quoin.guard, 161 quoin.effects,
170 quoin.remove-all, 171 quoin.count-keys, 180 quoin.raiseversion, 181 quoin.digest,
182 quoin.restorerun, 183 quoin.restoreset, 184 quoin.restorewrite, 190 quoin.check-range,
191 quoin.exec-ro, 195 quoin.read-index, 196 quoin.count-rows, 197 quoin.read-rows, 198 quoin.merge-index,
200 hset, 201 hmset, 202 hsetnx, 203 hget, 204 hmget, 205 hdel, 206 hlen, 207 hstrlen, 208 hexists, 209 hkeys,
210 hvals, 211 hgetall, 212 hincrby, 213 hincrbyfloat, 214 hrandfield, 215 hscan, 216 hexpire, 217 hpexpire,
218 hexpireat, 219 hpexpireat, 220 httl, 221 hpttl, 222 hexpiretime, 223 hpexpiretime, 224 hpersist,
225 hgetdel, 226 hgetex, 227 hsetex,
240 sadd, 241 srem, 242 smembers, 243 sismember, 244 smismember, 245 scard, 246 spop, 247 srandmember, 248 smove,
249 sinter, 250 sinterstore, 251 sunion, 252 sunionstore, 253 sdiff, 254 sdiffstore, 255 sintercard, 256 sscan,
280 lpush, 281 rpush, 282 lpushx, 283 rpushx, 284 lpop, 285 rpop, 286 llen, 287 lindex, 288 lset, 289 lrange, 290 ltrim,
291 lrem, 292 linsert, 293 lpos, 294 lmove, 295 rpoplpush, 296 lmpop,
320 zadd, 321 zincrby, 322 zrem, 323 zcard, 324 zscore, 325 zmscore, 326 zrank, 327 zrevrank, 328 zcount, 329 zlexcount,
330 zrange, 331 zrangestore, 332 zrevrange, 333 zrangebyscore, 334 zrevrangebyscore, 335 zrangebylex, 336 zrevrangebylex,
337 zremrangebyrank, 338 zremrangebyscore, 339 zremrangebylex, 340 zpopmin, 341 zpopmax, 342 zmpop, 343 zrandmember,
344 zscan, 345 zunion, 346 zunionstore, 347 zinter, 348 zinterstore, 349 zdiff, 350 zdiffstore, 351 zintercard,
380 xadd, 381 xtrim, 382 xlen, 383 xrange, 384 xrevrange, 385 xdel, 386 xread, 387 xreadgroup, 388 xgroup, 389 xack,
390 xpending, 391 xclaim, 392 xautoclaim, 393 xinfo, 394 xsetid, 420 sort, 421 sort_ro,
430 blpop, 431 brpop, 432 blmove, 433 brpoplpush, 434 blmpop, 435 bzpopmin, 436 bzpopmax, 437 bzmpop,
438 quoin.stream-ends, 439 quoin.woken-read, 440 quoin.take-jobs,
450 geoadd, 451 geopos, 452 geohash, 453 geodist, 454 geosearch, 455 geosearchstore, 456 georadius, 457 georadius_ro,
458 georadiusbymember, 459 georadiusbymember_ro`;

describe('the command registry', () => {
  test('keeps the command ids that logs store', () => {
    const present = ALL_COMMANDS.map(({ id, name }) => `${id} ${name}`);
    expect(present).toEqual(IDS.split(/,\s+/));
  });

  test('finds each command by name and by id, and nothing else', () => {
    for (const definition of ALL_COMMANDS) {
      expect(commandByName(definition.name)).toBe(definition);
      expect(commandById(definition.id)).toBe(definition);
    }
    expect(commandByName('GET')).toBeUndefined();
    expect(commandByName('nonsense')).toBeUndefined();
    expect(commandById(0)).toBeUndefined();
    expect(commandById(99)).toBeUndefined();
  });

  test('gives each command the key positions, cursor or merge function that its scope needs', () => {
    for (const definition of ALL_COMMANDS) {
      const { name, scope, internal } = definition;
      if (scope === 'keys')
        expect(definition.firstKey > 0 || definition.getKeyShape !== undefined, name).toBe(true);
      if (scope === 'cursor') expect(definition.cursorKeyHash, name).toBeDefined();
      // The node itself puts its control commands into one group's log.
      if (scope === 'all-groups' && !internal) expect(definition.merge, name).toBeDefined();
      expect(definition.isWrite, name).toBe(definition.flags.includes('write'));
    }
  });
});
