/** Commands that read ranges of stored collections, whose records may come from the cache of ranges. */
import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { ByteSpan } from '../../src/base/encoding/byte-span.js';
import { toElementsBucketId } from '../../src/base/key-mapping.js';
import { slotToFirstKeyHash } from '../../src/base/slots.js';
import { SECTION_AT } from '../../src/keyspace/element-keys.js';
import type { DoubleReply, PairsReply } from '../../src/keyspace/reply.js';
import { encodeReply } from '../../src/keyspace/reply-codec.js';
import { decodeSortableScore, encodeSortableScore } from '../../src/types/scores.js';
import {
  encodeStreamId,
  formatEncodedId,
  formatStreamId,
  streamId,
} from '../../src/types/stream/stream-id.js';
import { loseElements } from '../support/elements.js';
import { plain, type Word } from '../support/nodes/test-machine.js';
import { evalWords, TrialMachine } from '../support/nodes/trial-machine.js';

type Words = readonly [string, ...Word[]];

const NAMES = Array.from({ length: 100 }, (_, number) => `element ${number}`.padEnd(20, '.'));
const READS: readonly (readonly [read: Words, fills: readonly Words[]])[] = [
  [['lrange', 'k', 0, -1], [['rpush', 'k', ...NAMES]]],
  [['hgetall', 'k'], [['hset', 'k', ...NAMES.flatMap((name) => [name, name])]]],
  [['smembers', 'k'], [['sadd', 'k', ...NAMES]]],
  [['zrange', 'k', 0, -1, 'WITHSCORES'], [['zadd', 'k', ...NAMES.flatMap((name, n) => [n + 1, name])]]],
  [['xrange', 'k', '-', '+'], NAMES.map((name, n) => ['xadd', 'k', `7-${n}`, 'field', name])],
];

function createStore(fills: readonly Words[]) {
  const store = new TrialMachine();
  for (const words of fills) store.run(...words);
  return { store, engine: store.engines.engines.get(toElementsBucketId(0))! };
}

function evaluate(store: TrialMachine, source: string): unknown {
  return plain(store.try([store.queue(evalWords(source, 'k'))]).logged[0]!.evaluation!.reply);
}

describe.each(READS)('%j', (read, fills) => {
  test('looks up no element when it is repeated, also in a script', () => {
    const { store, engine } = createStore(fills);
    const first = encodeReply(store.run(...read));
    const get = vi.spyOn(engine, 'get');
    expect(encodeReply(store.run(...read))).toEqual(first);
    const source = `return #redis.call(${read.map((word) => `'${String(word)}'`).join()})`;
    expect(evaluate(store, source)).toBeGreaterThanOrEqual(NAMES.length);
    const [, ...args] = evalWords(source, 'k');
    expect(store.run('quoin.eval-ro', ...args)).toBeGreaterThanOrEqual(NAMES.length);
    expect(get).toHaveBeenCalledTimes(0);
  });

  test('needs no earlier write at the level of the cluster, which a restarted node lacks', () => {
    const store = new TrialMachine();
    for (const words of fills) store.run(...words);
    store.apply(store.builder.take(store.nowMs, 3));
    const first = encodeReply(store.run(...read));
    const get = vi.spyOn(store.engines.engines.get(toElementsBucketId(0))!, 'get');
    expect(encodeReply(store.run(...read))).toEqual(first);
    expect(get).toHaveBeenCalledTimes(0);
  });

  test('is left to another replica once its slot is known to be damaged', () => {
    const { store, engine } = createStore(fills);
    store.run(...read);
    engine.damage.addRange(slotToFirstKeyHash(5), slotToFirstKeyHash(5) + 4);
    expect(store.run(...read)).toMatchObject({ code: 'NOT_LEADER' });
  });
});

test('a script reads its own writes of a cached range, and no other command does', () => {
  const { store } = createStore([['rpush', 'k', ...NAMES]]);
  const first = "redis.call('lrange', 'k', 0, -1)[1]";
  const source = `local before = ${first} redis.call('lset', 'k', 0, 'new') return {before, ${first}}`;
  expect(evaluate(store, source)).toEqual([NAMES[0], 'new']);
  expect(plain(store.run('lrange', 'k', 0, -1))).toEqual(NAMES);
});

test('a cached hash hides a field as soon as it has expired', () => {
  const { store } = createStore([['hset', 'k', ...NAMES.flatMap((name) => [name, 1])]]);
  store.run('hpexpire', 'k', 50, 'FIELDS', 1, NAMES[3]!);
  expect(store.run('hvals', 'k')).toHaveLength(100);
  store.nowMs += 100;
  expect(store.run('hvals', 'k')).toHaveLength(99);
});

test('ZRANGE keeps the sign of a zero, and reports lost scores', () => {
  const scores = ['-inf', -2.5, '-0', 0, 1e-300, 'inf'];
  const { store } = createStore([['zadd', 'k', ...NAMES.flatMap((name, n) => [scores[n] ?? 'inf', name])]]);
  const { pairs } = store.run('zrange', 'k', 0, 5, 'WITHSCORES') as PairsReply;
  const values = pairs.map(([, score]) => (score as DoubleReply).value);
  expect(values).toEqual([-Infinity, -2.5, -0, 0, 1e-300, Infinity]);
  loseElements(store, (key) => key[SECTION_AT] === 1 && key.includes(NAMES[1]!));
  expect(store.run('zrange', 'k', 0, 5, 'WITHSCORES')).toMatchObject({ code: 'VALUE_DAMAGED' });
});

test('a score is read back from its sortable bytes', async () => {
  await fc.assert(
    fc.property(fc.double({ noNaN: true }), (score) => {
      const bytes = Buffer.concat([Buffer.of(1), encodeSortableScore(score)]);
      return decodeSortableScore(new ByteSpan(bytes, 1)) === score;
    }),
  );
});

test('a stream id has the same text, whether it is decoded first or not', async () => {
  const half = fc.oneof(...[4n, 41n, 48n, 49n, 64n].map((bits) => fc.bigInt(0n, 2n ** bits - 1n)));
  await fc.assert(
    fc.property(half, half, (ms, sequence) => {
      const id = streamId(ms, sequence);
      const bytes = Buffer.concat([Buffer.of(1), encodeStreamId(id)]);
      return formatEncodedId(new ByteSpan(bytes, 1)).toBuffer().equals(formatStreamId(id));
    }),
  );
});

test('a script gets the right ids from each of many ranges of a stream', () => {
  const ids = NAMES.map((_name, n) => `${1_700_000_000_000 + n}-${n}`);
  const { store } = createStore(ids.map((id) => ['xadd', 'k', id, 'field', id]));
  const source = `local ids = {}
    for round = 1, 6 do
      for _, entry in ipairs(redis.call('xrange', 'k', '-', '+')) do ids[#ids + 1] = entry[1] end
    end
    return ids`;
  expect(evaluate(store, source)).toEqual(Array.from({ length: 6 }, () => ids).flat());
});
