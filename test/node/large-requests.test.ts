/** Large requests beside small ones: in the router, and through whole nodes. */
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { LIMITS } from '../../src/base/limits.js';
import { computeSlot } from '../../src/base/slots.js';
import { ErrorReply, OK, type Reply } from '../../src/keyspace/reply.js';
import { LargeRequests } from '../../src/node/routing/large-requests.js';
import type { Request } from '../../src/replication/request.js';
import { testCaughtBugs } from '../support/caught-bugs.js';
import { manualEnv } from '../support/fakes/manual-env.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import { bucketOf, bytes, command, plain, type Word } from '../support/nodes/test-machine.js';

const KIB = 1024;
const LONG = '0123456789abcdefghi'.repeat(KIB);
/** Large, but not long enough to be split into chunks. */
const MEDIUM = LONG.slice(0, 1500);

beforeAll(() =>
  changeLimits({
    maxSmallRequestBytes: KIB,
    maxWholeValueBytes: 2 * KIB,
    valueChunkBytes: KIB,
    maxLargeBytesInFlight: 3 * KIB,
    maxWaitingRequestBytes: 2000 * KIB,
  }),
);

/** A fake route to one group, which replies when the test tells it to. */
class Way {
  readonly env = manualEnv('large');
  readonly large = new LargeRequests({ clock: this.env.clock, env: this.env }, this);
  readonly answers: unknown[] = [];
  #sent: Request[] = [];

  send(request: Request): void {
    this.#sent.push(request);
  }

  getGroup(): number {
    return 1;
  }

  submit(client: object | undefined, name: string, ...words: Word[]): void {
    const request: Request = {
      definition: command(name),
      bucket: bucketOf(0),
      args: words.map(bytes),
      completion: { complete: (reply) => this.answers.push(plain(reply)) },
      consistency: 'linearizable',
      ordered: false,
      session: undefined,
      client,
    };
    if (!this.large.holds(request, 0)) this.send(request);
  }

  /** Answers what has been sent, and returns the names and keys of these requests. */
  answer(reply: Reply = OK): string[] {
    this.env.clock.run();
    const sent = this.#sent.splice(0);
    for (const { completion } of sent) completion.complete(reply);
    return sent.map(({ definition, args }) => `${definition.name} ${String(args[0])}`);
  }

  /** Answers until nothing is sent any more, and returns what was in flight together. */
  rounds(): string[][] {
    const rounds: string[][] = [];
    for (let round = this.answer(); round.length > 0; round = this.answer()) rounds.push(round);
    return rounds;
  }
}

describe('on the way to a group', () => {
  const [one, other] = [{}, {}];

  test('a few pieces are in flight at a time, and small requests of other clients pass them', () => {
    const way = new Way();
    way.submit(one, 'SET', 'a', LONG);
    way.submit(other, 'SET', 'a', '1');
    way.submit(undefined, 'GET', 'a');
    way.submit(undefined, 'SET', 'b', '1');
    const [first, ...later] = way.rounds();
    expect(first).toEqual(['set a', 'get a', 'set b', 'quoin.reserve a']);
    expect(later.map(({ length }) => length)).toEqual([3, 3, 3, 3, 3, 3, 1, 1]);
    expect(later.at(-1)).toEqual(['quoin.with-pieces a']);
  });

  test.each([
    ['what a client sends', one],
    ['a write to the same key from an unknown client', undefined],
  ])('%s behind a large write stays behind it', (_what, client) => {
    const way = new Way();
    way.submit(client, 'SET', 'a', LONG);
    way.submit(client, 'APPEND', 'a', MEDIUM);
    way.submit(client, 'DEL', 'a');
    expect(way.rounds().slice(-2)).toEqual([['quoin.with-pieces a'], ['append a', 'del a']]);
  });

  test('clients with large requests take turns', () => {
    const way = new Way();
    for (let n = 0; n < 6; n++) way.submit(one, 'SET', 'many', MEDIUM);
    way.submit(other, 'SET', 'single', MEDIUM);
    expect(way.answer()).toEqual(['set many', 'set single', 'set many']);
  });

  test('large requests are refused when too many wait, and small ones behind them are not', () => {
    const way = new Way();
    const fitting = Math.floor(LIMITS.maxWaitingRequestBytes / (LONG.length + 9));
    for (let n = 0; n <= fitting; n++) way.submit(one, 'SET', 'a', LONG);
    way.submit(one, 'GET', 'a');
    expect(way.answers).toEqual(['-OVERLOADED too many large requests are waiting']);
    expect(way.rounds().at(-1)).toEqual(['get a']);
  });

  test('a piece without an answer fails the write for certain, with the large requests that have waited as long', () => {
    const way = new Way();
    way.submit(one, 'SET', 'a', LONG);
    way.submit(one, 'SET', 'b', LONG);
    way.answer();
    way.env.clock.advance(LIMITS.requestTimeoutMs);
    way.answer(ErrorReply.of('OUTCOME_UNKNOWN', 'no answer in time'));
    expect(way.rounds()).toEqual([['quoin.drop-pieces a']]);
    expect(way.answers).toEqual(Array(2).fill('-TRYAGAIN no answer in time; nothing was written'));
  });

  test('waiting requests are answered when the node stops', () => {
    const way = new Way();
    way.submit(one, 'SET', 'a', LONG);
    way.submit(one, 'GET', 'a');
    way.answer();
    way.large.stop();
    expect(way.rounds()).toEqual([]);
    expect(way.answers).toEqual(Array(2).fill('-TRYAGAIN the node is stopping'));
  });
});

describe('in a cluster', () => {
  test('a pipeline with long values is carried out in its order, and watchers get them whole', async () => {
    const world = new NodeWorld('pipeline', 3, { keys: 'spread' });
    const nodes = await world.startAll({ buckets: [SPREAD_BUCKET, EVENTUAL_BUCKET] });
    const values: string[] = [];
    const take = (): void => {
      for (const { changes } of watch.take())
        values.push(...changes.map(({ value }) => value.toString()), '');
    };
    const watch = nodes[2]!.data.watch(nodes[2]!.data.bucketByName('default')!, bytes('a'), undefined, () =>
      queueMicrotask(take),
    );
    await world.until('the watch begins', () => values.length > 0);
    const client = {};
    const replies = [
      ['SET', 'a', '1'],
      ['GETSET', 'a', LONG],
      ['APPEND', 'a', '!'],
      ['MSET', 'b', LONG, 'c', MEDIUM, 'b', '2'],
      ['MGET', 'a', 'b', 'c'],
      ['DBSIZE'],
    ].map((words) => world.submit(nodes[1]!, words, { client }));
    await world.until('all are answered', () => replies.every(({ length }) => length > 0));
    expect(plain(replies.flat())).toEqual(['+OK', '1', LONG.length + 1, '+OK', [`${LONG}!`, '2', MEDIUM], 3]);
    await world.until('the watcher has the last value', () => values.includes(`${LONG}!`));
    expect(values.filter((value) => value !== '')).toEqual(['1', LONG, `${LONG}!`]);
    expect(await world.run(nodes[0]!, ['SET', 'a', LONG], { bucket: 'eventual' })).toBe('+OK');
    expect(await world.run(nodes[1]!, ['GET', 'a'], { bucket: 'eventual' })).toBe(LONG);
  });

  test('a write happens once when its leader dies among the pieces, and when the client sends it again', async () => {
    const world = new NodeWorld('failover', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    await world.run(nodes[0]!, ['SET', 'a', '>']);
    const { leader } = nodes[0]!.data.locate(computeSlot(bytes('a')));
    const at = nodes.findIndex(({ id }) => id === leader);
    const [first, second] = nodes.filter((_, number) => number !== at);
    const session = { session: '00000000000000aa', sequence: 1, acknowledgedBelow: 1 };
    const replies = world.submit(first!, ['APPEND', 'a', LONG], { session });
    await world.run(second!, ['SET', '{a}small', '1']);
    await world.run(second!, ['SET', '{a}small', '2']);
    expect(replies).toEqual([]);
    world.crash(at);
    await world.until('the write is answered', () => replies.length > 0);
    expect(replies).toEqual([LONG.length + 1]);
    expect(await world.run(second!, ['APPEND', 'a', LONG], { session })).toBe(LONG.length + 1);
    expect(await world.run(second!, ['GET', 'a'])).toBe(`>${LONG}`);
  });

  test('pieces count against maxMemory, and a value that cannot fit evicts nothing', async () => {
    const world = new NodeWorld('bounded', 1, { keys: 'spread' });
    const retention = { maxIdleMs: 0, maxMemoryBytes: 1000 * KIB, eviction: 'lru' } as const;
    onTestFinished(changeLimits({ valueChunkBytes: 40 * KIB }));
    const [node] = await world.startAll({ replicas: 1, buckets: [{ ...SPREAD_BUCKET, retention }] });
    const value = LONG.repeat(8);
    for (let n = 0; n < 12; n++) expect(await world.run(node!, ['SET', `key ${n}`, value])).toBe('+OK');
    const kept = Number(await world.run(node!, ['DBSIZE']));
    expect(kept).toBeGreaterThan(2);
    expect(kept * value.length).toBeLessThan(retention.maxMemoryBytes);
    expect(await world.run(node!, ['SET', 'huge', LONG.repeat(60)])).toMatch(/^-OOM /);
    expect(await world.run(node!, ['SETRANGE', 'key 11', 1100 * KIB, 'x'])).toMatch(/^-OOM /);
    expect(await world.run(node!, ['DBSIZE'])).toBe(kept);
    expect(await world.run(node!, ['GET', 'key 11'])).toBe(value);
  });
});

testCaughtBugs({ 'large-write-without-session': 'a write happens once' });
