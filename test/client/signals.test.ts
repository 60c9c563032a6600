/** Every call takes a signal and rejects with its reason, over every transport. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { waitFor } from '../../bench/support/wait.js';
import type { Bucket, JsonBucket } from '../../src/client/bucket/bucket.js';
import type { ConsumerGroup, StreamHandle } from '../../src/client/collections/stream-types.js';
import type {
  HashHandle,
  ListHandle,
  SetHandle,
  SortedSetHandle,
} from '../../src/client/collections/types.js';
import { linkSignals } from '../../src/client/signals.js';
import { type OpenWay, openWay } from '../support/bucket-ways.js';
import { MachineStore } from '../support/nodes/machine-store.js';

const DEADLINE_MS = 120_000;
const REASON = new Error('the user has left');

/** These members make no call. `once` returns at once, and has a test of its own. */
type NoCall = symbol | 'name' | 'bucket' | 'bytes' | 'json' | 'group' | 'once' | 'outside';
type Handles = 'hash' | 'list' | 'setOf' | 'sortedSet' | 'stream' | 'table' | 'queue' | 'snapshot';
/** The arguments before the options. The compiler demands a line for each method. */
type Arguments<Handle> = Record<Exclude<keyof Handle, NoCall | Handles>, readonly unknown[]>;

const ON_VALUES = {
  ...{ get: ['k'], getEntry: ['k'], getMany: [['k']], set: ['k', '1'], setMany: [[['k', '1']]] },
  ...{ compareAndSet: ['k', 'absent', '1'], getOrSet: ['new', () => '1'], entries: [], watch: [] },
  ...{ has: ['k'], delete: ['k'], transaction: [() => new Promise(() => {})] },
} satisfies Arguments<JsonBucket<string>>;
const BUCKET = {
  ...ON_VALUES,
  ...{ getText: ['k'], increment: ['k', 1], touch: ['k', Number.POSITIVE_INFINITY], getAndDelete: ['k'] },
  ...{ scan: [], scanBytes: [], lock: ['l', () => 1], elect: ['e', () => 1] },
} satisfies Arguments<Bucket>;
const HASH = {
  ...{
    size: [],
    get: ['f'],
    getMany: [['f']],
    has: ['f'],
    set: ['f', '1'],
    setMany: [{ f: '1' }],
    clear: [],
  },
  ...{
    setIfAbsent: ['f', '1'],
    increment: ['f', 1],
    touch: ['f', Number.POSITIVE_INFINITY],
    delete: ['f'],
    deleteMany: [['f']],
  },
  ...{ toObject: [], keys: [], values: [], entries: [] },
} satisfies Arguments<HashHandle>;
const LIST = {
  ...{ length: [], push: ['v'], pushMany: [['v']], unshift: ['v'], unshiftMany: [['v']], pop: [], shift: [] },
  ...{ at: [0], set: [0, 'v'], slice: [0, 1], trim: [0, 1], indexOf: ['v'], includes: ['v'], remove: ['v'] },
  ...{ values: [], clear: [] },
} satisfies Arguments<ListHandle>;
const SET = {
  ...{ size: [], has: ['m'], add: ['m'], addMany: [['m']], delete: ['m'], deleteMany: [['m']], pop: [] },
  ...{ toArray: [], values: [], clear: [] },
} satisfies Arguments<SetHandle>;
const SORTED_SET = {
  ...{ size: [], has: ['m'], score: ['m'], rank: ['m'], add: ['m', 1], addMany: [[['m', 1]]], clear: [] },
  ...{ increment: ['m', 1], delete: ['m'], deleteMany: [['m']], deleteRange: [], count: [], pop: [] },
  ...{ shift: [], slice: [0, 1], entries: [] },
} satisfies Arguments<SortedSetHandle>;
const STREAM = {
  ...{ length: [], add: [{ f: '1' }], get: ['1-0'], lastId: [], delete: ['1-0'], deleteMany: [['1-0']] },
  ...{ trim: [], clear: [], entries: [], follow: [] },
} satisfies Arguments<StreamHandle>;
const GROUP = {
  ...{ create: [], read: ['c'], acknowledge: ['1-0'], acknowledgeMany: [['1-0']], claim: ['c'] },
  ...{ pendingCount: [], destroy: [] },
} satisfies Arguments<ConsumerGroup>;
const REQUIRED_OPTIONS: Readonly<Record<string, object>> = {
  'sortedSet.deleteRange': { min: 0 },
  'stream.trim': { maxLength: 1 },
  'group.claim': { minIdleMs: 0 },
};

const first = (items: AsyncIterable<unknown>): Promise<unknown> => items[Symbol.asyncIterator]().next();

/** Calls every method. Resolves to the names of those that did not reject with the reason. */
async function callAll(bucket: Bucket, signal: AbortSignal): Promise<string[]> {
  const handles: Readonly<Record<string, readonly [object, Readonly<Record<string, readonly unknown[]>>]>> = {
    bucket: [bucket, BUCKET],
    json: [bucket.json(), ON_VALUES],
    hash: [bucket.hash('h'), HASH],
    list: [bucket.list('l'), LIST],
    set: [bucket.setOf('s'), SET],
    sortedSet: [bucket.sortedSet('z'), SORTED_SET],
    stream: [bucket.stream('x'), STREAM],
    group: [bucket.stream('x').group('g'), GROUP],
  };
  const outcomes = Object.entries(handles).flatMap(([kind, [handle, methods]]) =>
    Object.entries(methods).map(async ([method, args]) => {
      const name = `${kind}.${method}`;
      const options = { ...REQUIRED_OPTIONS[name], signal };
      const call = Reflect.get(handle, method) as (
        ...all: unknown[]
      ) => Promise<unknown> | AsyncIterable<unknown>;
      const result = call.call(handle, ...args, options);
      const outcome = await (result instanceof Promise ? result : first(result)).catch(
        (error: unknown) => error,
      );
      return outcome === REASON ? [] : [`${name}: ${String(outcome)}`];
    }),
  );
  return (await Promise.all(outcomes)).flat();
}

describe.each(['HTTP', 'the Redis protocol', 'an embedded node'] as const)('a signal over %s', (way) => {
  let open: OpenWay;
  let bucket: Bucket;

  beforeAll(async () => {
    open = await openWay(way, { timeoutMs: DEADLINE_MS }, new MachineStore());
    bucket = open.bucket();
  });
  afterAll(() => open.close());

  test('that is already aborted rejects every call, also cached reads and empty batches', async () => {
    const options = { signal: AbortSignal.abort(REASON) };
    expect(await callAll(bucket, options.signal)).toEqual([]);
    expect(await callAll(open.bucket('default', { nearCache: {} }), options.signal)).toEqual([]);
    const empty = await Promise.allSettled([
      bucket.getMany([], options),
      bucket.setMany([], options),
      bucket.hash('h').getMany([], options),
      bucket.setOf('s').addMany([], options),
      bucket.stream('x').group('g').acknowledgeMany([], options),
    ]);
    for (const outcome of empty) expect(outcome).toEqual({ status: 'rejected', reason: REASON });
    expect(bucket.once('job', '* * * * *', () => undefined, options).next).toBeUndefined();
  });

  test('aborts an iterator in the middle of a page', async () => {
    await bucket.setMany([
      ['{page}1', '1'],
      ['{page}2', '2'],
    ]);
    await bucket.list('page').pushMany(['1', '2']);
    const loops = [
      (signal: AbortSignal) => bucket.scan({ prefix: '{page}', signal }),
      (signal: AbortSignal) => bucket.entries({ prefix: '{page}', signal }),
      (signal: AbortSignal) => bucket.list('page').values({ signal }),
    ];
    for (const loop of loops) {
      const controller = new AbortController();
      const items = loop(controller.signal)[Symbol.asyncIterator]();
      await items.next();
      controller.abort(REASON);
      await expect(items.next()).rejects.toBe(REASON);
    }
  });

  test('rejects calls that wait for a lock or a change', async () => {
    const controller = new AbortController();
    const { signal } = controller;
    const requests = (): number =>
      open.nodes.flatMap((node) => node.requests).filter(({ definition }) => definition.name === 'quoin.lock')
        .length;
    const work = async (): Promise<void> => {
      for (const node of open.nodes) node.recording = true;
      const before = requests();
      const changes = bucket.watch({ prefix: 'nothing', signal });
      await changes.ready();
      const options = { signal, ttlMs: 600_000 };
      const waits = [
        bucket.lock('held', () => 1, options),
        bucket.elect('held', () => 1, options),
        changes.next(),
      ];
      const outcomes = Promise.allSettled(waits);
      // Each of the two has joined the queue, and has then asked to wait.
      await waitFor('the requests that wait', DEADLINE_MS, () => requests() >= before + 4 || undefined);
      controller.abort(REASON);
      for (const outcome of await outcomes) expect(outcome).toEqual({ status: 'rejected', reason: REASON });
    };
    await bucket.lock('held', work, { ttlMs: 600_000 });
  });

  test('rejects every call that is still waiting for its reply', async () => {
    const controller = new AbortController();
    for (const node of open.nodes) node.holding = true;
    const wrong = callAll(bucket, controller.signal);
    await waitFor(
      'calls at the nodes',
      DEADLINE_MS,
      () => open.nodes.some(({ held }) => held.length > 5) || undefined,
    );
    controller.abort(REASON);
    expect(await wrong).toEqual([]);
    for (const node of open.nodes) {
      node.holding = false;
      for (const { request, reply } of node.held.splice(0)) request.completion.complete(reply);
    }
  });
});

test('a linked timeout signal survives garbage collection, and fires', async () => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  const controller = new AbortController();
  linkSignals(controller, [new AbortController().signal, AbortSignal.timeout(100)]);
  await new Promise((resolve) => setImmediate(resolve));
  collect();
  await waitFor('the timeout', DEADLINE_MS, () => controller.signal.aborted || undefined);
  expect(controller.signal.reason).toMatchObject({ name: 'TimeoutError' });
});
