/** Makes random arguments for all commands except those that only a trial produces. Commands of Redis 7.0 get theirs from `test/commands/differential`. */
import { createHash } from 'node:crypto';
import { slotPrefix } from '../../src/base/key-mapping.js';
import { encodeCall } from '../../src/commands/internal/scripts/script-call.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { encodeBucket } from '../../src/keyspace/bucket-codec.js';
import { newCollectionId, toChunksId } from '../../src/keyspace/element-keys.js';
import { encodeChunksMetadata } from '../../src/types/collections/stored-value.js';
import { encodeChunkedCall } from '../../src/types/large-strings/chunked-call.js';
import {
  HASH_MAKERS,
  LIST_MAKERS,
  SET_MAKERS,
  SORTED_SET_MAKERS,
} from '../commands/differential/collections.js';
import { GEO_MAKERS } from '../commands/differential/geo.js';
import { HYPERLOGLOG_MAKERS } from '../commands/differential/hyperloglog.js';
import { SORT_MAKERS } from '../commands/differential/sort.js';
import { STREAM_MAKERS } from '../commands/differential/streams.js';
import { STRING_MAKERS } from '../commands/differential/strings.js';
import { WAITING_MAKERS } from '../commands/differential/waiting.js';
import { key, type Makers, one, oneKey, type Pick, several, VALUES } from '../commands/differential/words.js';
import { bucketOf, bytes, command, type TestMachine, type Word } from '../support/nodes/test-machine.js';
import { TOGETHER_SLOT } from './recorded-run.js';

/** Returns the name and the arguments of a random command that a client can send. */
type CommandSource = (pick: Pick) => readonly [string, ...Word[]];

export const FAMILIES = [
  STRING_MAKERS,
  HASH_MAKERS,
  SET_MAKERS,
  LIST_MAKERS,
  SORTED_SET_MAKERS,
  STREAM_MAKERS,
  SORT_MAKERS,
  GEO_MAKERS,
  WAITING_MAKERS,
];

const SCRIPTS = [
  'return redis.call(unpack(ARGV))',
  'return {redis.pcall(unpack(ARGV))}',
  'redis.setresp(3) return redis.call(unpack(ARGV))',
  "redis.call('incr', 'counter') local reply = redis.call(unpack(ARGV)) redis.call('publish', 'c', 'm') return reply",
  "redis.call('set', KEYS[1], cjson.encode({math.random(1000), ARGV[1]})) return redis.call('time')",
  "return {redis.pcall('select', 0), redis.pcall('select', 1)}",
  '#!lua flags=allow-key-locking script_name=call\nreturn redis.call(unpack(ARGV))',
].map(bytes);

const sha1 = (source: Buffer): string => createHash('sha1').update(source).digest('hex');

function hashFieldMakers(test: TestMachine): Makers {
  const fields = (pick: Pick): Word[] => {
    const [hash = '', ...names] = HASH_MAKERS.hdel!(pick);
    return [hash, 'FIELDS', names.length, ...names];
  };
  const expiring = (time: (ms: number) => number) => (pick: Pick) => {
    const [hash = '', ...rest] = fields(pick);
    const condition = one(pick, [[], [], ['NX'], ['XX'], ['GT'], ['LT']]);
    return [hash, Math.floor(time(one(pick, [0, 1000, 5000, 600_000]))), ...condition, ...rest];
  };
  return {
    hexpire: expiring((ms) => ms / 1000),
    hpexpire: expiring((ms) => ms),
    hexpireat: expiring((ms) => (test.nowMs + ms) / 1000),
    hpexpireat: expiring((ms) => test.nowMs + ms),
    httl: fields,
    hpttl: fields,
    hexpiretime: fields,
    hpexpiretime: fields,
    hpersist: fields,
    hgetdel: fields,
    hgetex: (pick) => [...fields(pick), ...one(pick, [[], ['PERSIST'], ['PX', 0], ['EX', 5]])],
    hsetex: (pick) => {
      const [hash = '', ...pairs] = HASH_MAKERS.hset!(pick);
      const options = one(pick, [[], ['FNX'], ['FXX', 'KEEPTTL'], ['PX', 0], ['EX', 5]]);
      return [hash, ...options, 'FIELDS', Math.floor(pairs.length / 2), ...pairs];
    },
  };
}

function scriptMakers(nextCommand: CommandSource): Makers {
  const call = (pick: Pick): Word[] => {
    const [source, routingKey] = [one(pick, SCRIPTS), bytes(key(pick))];
    return encodeCall({
      routingKey,
      hash: sha1(source),
      source: pick(3) === 0 ? undefined : source,
      keys: [routingKey],
      args: nextCommand(pick).map(bytes),
      rights: Buffer.alloc(0),
    });
  };
  return {
    'quoin.eval': call,
    'quoin.eval-ro': call,
    'quoin.load-script': (pick) => [one(pick, SCRIPTS)],
    'quoin.has-scripts': (pick) => several(pick, () => sha1(one(pick, SCRIPTS))),
    'quoin.flush-scripts': () => [],
  };
}

function largeStringMakers(): Makers {
  const [length, chunkBytes] = [12, 8];
  const metadata = (pick: Pick): Buffer =>
    encodeChunksMetadata({ id: toChunksId(newCollectionId(1, 0, pick(3))), length, chunkBytes });
  const call = { commandId: command('set').id, aheadMs: 0, maxWholeBytes: 8, chunkBytes, isPacked: false };
  return {
    'quoin.reserve': (pick) => [key(pick), length],
    'quoin.piece': (pick) => [
      key(pick),
      metadata(pick),
      ...one(pick, [
        [0, 600_000, 'abcdefgh'],
        [8, 600_000, 'ijkl'],
      ]),
    ],
    'quoin.with-pieces': (pick) => {
      const target = key(pick);
      return [target, encodeChunkedCall({ ...call, keyNumbers: [0] }), target, metadata(pick)];
    },
    'quoin.drop-pieces': (pick) => [key(pick), metadata(pick)],
  };
}

/** `listNames` returns the commands from which scripts and transactions pick theirs. */
export function createMakers(test: TestMachine, listNames: () => readonly string[]): Makers {
  const nextCommand: CommandSource = (pick) => {
    const name = one(
      pick,
      listNames().filter((each) => !each.startsWith('quoin.')),
    );
    return [name, ...makers[name]!(pick)];
  };
  const findVersion = (target: Word): number =>
    Number(test.machine.read(command('quoin.version'), 0, [bytes(target)], 0));
  const keyAndVersion = (pick: Pick): Word[] => {
    const target = key(pick);
    return [target, findVersion(target) + pick(2)];
  };
  const condition = (pick: Pick, target: Word): Word =>
    one(pick, ['any', 'absent', 'present', findVersion(target)]);
  const otherBucket = (pick: Pick): Word[] => [encodeBucket(bucketOf(2, pick(2) * 3000))];
  const makers: Makers = {
    ...Object.fromEntries(FAMILIES.flatMap((family) => Object.entries(family))),
    ...HYPERLOGLOG_MAKERS,
    ...hashFieldMakers(test),
    ...scriptMakers(nextCommand),
    ...largeStringMakers(),
    'quoin.get': oneKey,
    'quoin.put': (pick) => {
      const target = key(pick);
      return [target, one(pick, VALUES), one(pick, [-1, 0, 2000]), condition(pick, target)];
    },
    'quoin.delete': (pick) => {
      const target = key(pick);
      return [target, condition(pick, target)];
    },
    'quoin.list': (pick) => [0, one(pick, ['', 'a', '{']), 1 + pick(20)],
    'quoin.version': oneKey,
    'quoin.expire': keyAndVersion,
    'quoin.evict': keyAndVersion,
    'quoin.exec': (pick) => {
      const target = bytes(key(pick));
      const watched =
        pick(2) === 0 ? [] : [{ bucketId: 0, key: target, version: findVersion(target) + pick(2) }];
      const commands = several(pick, () => {
        const [name, ...words] =
          pick(4) === 0 ? (['quoin.eval', ...makers['quoin.eval']!(pick)] as const) : nextCommand(pick);
        return { bucketId: 0, definition: command(name), args: words.map(bytes) };
      });
      if (pick(3) === 0)
        commands.unshift({ bucketId: 0, definition: command('quoin.atomic'), args: [target] });
      return encodeTransaction(target, watched, commands);
    },
    'quoin.exec-ro': (pick) => {
      const args = [bytes(key(pick))];
      const commands = ['get', 'pttl', 'llen'].map((name) => ({
        bucketId: 0,
        definition: command(name),
        args,
      }));
      return encodeTransaction(args[0]!, [], commands);
    },
    'quoin.open-bucket': otherBucket,
    'quoin.update-bucket': otherBucket,
    'quoin.drop-bucket': otherBucket,
    'quoin.slot-count': () => [TOGETHER_SLOT],
    'quoin.slot-keys': (pick) => [TOGETHER_SLOT, pick(20)],
    'quoin.count-keys': () => [],
    'quoin.digest': () => [],
    'quoin.read-index': () => ['table:t:index:i:sa#'],
    'quoin.merge-index': () => ['table:t:index:i:', 'up', '1', 'table:t:index:i:sa#', '', ''],
    'quoin.count-rows': () => ['table:t:row:', '', ''],
    'quoin.read-rows': () => ['table:t:row:', 'latest', '', ''],
    'quoin.check-range': (pick) => [key(pick), key(pick), '0'],
    'quoin.raiseversion': (pick) => [findVersion(key(pick)) + pick(100_000)],
    'quoin.restorerun': (pick) => one(pick, [[], [pick(3)]]),
    'quoin.restoreset': (pick) => [key(pick), 'restored', pick(4), one(pick, ['KEEP', 'OVERWRITE']), 0],
    'quoin.restorewrite': (pick) => [key(pick), pick(4), 'KEEP', 0, 'END'],
    'quoin.remove-all': oneKey,
    'quoin.recount': oneKey,
    'quoin.deny': oneKey,
    'quoin.watch': oneKey,
    'quoin.size': oneKey,
    'quoin.range': (pick) => [
      0,
      key(pick),
      '',
      one(pick, ['up', 'down']),
      1 + pick(9),
      one(pick, ['keys', 'values']),
    ],
    'quoin.lock': (pick) => [one(pick, ['lock', 'lock', key(pick)]), 0, 3000],
    'quoin.unlock': (pick) => ['lock', pick(2) * findVersion('lock')],
    'quoin.atomic': (pick) => [key(pick)],
    'quoin.place': (pick) => {
      const element = Buffer.concat([newCollectionId(2, 0, 0), slotPrefix(256 + pick(3))]);
      return [key(pick), one(pick, ['', element]), ...one(pick, [[], ['placed', 0]])];
    },
    'quoin.take-jobs': (pick) => ['queue:q:ready', pick(3), 1 + pick(3)],
    'quoin.stream-ends': STREAM_MAKERS.xread!,
    'quoin.woken-read': STREAM_MAKERS.xreadgroup!,
  };
  return makers;
}
