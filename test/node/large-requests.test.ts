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
import { CLIENT_SESSION } from '../support/fakes/scripted-routes.js';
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
  /** The session of the requests that are submitted. */
  session: Request['session'];
  readonly history: Request[] = [];
  #sent: Request[] = [];

  send(request: Request): void {
    this.#sent.push(request);
    this.history.push(request);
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
      session: this.session,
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

  test('a few chunks are in flight at a time, and small requests of other clients pass them', () => {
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

  test('a chunk without a response fails its write definitely, and the large requests that have waited as long', () => {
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

describe('a write in chunks', () => {
  const VALUE = LONG.slice(0, 2 * KIB + 1);
  const INTERRUPTED = ErrorReply.of('WRITE_INTERRUPTED', 'the chunks are gone');
  const listNames = ({ history }: Way): string[] => history.map(({ definition }) => definition.name);

  function begin(session?: Request['session'], client: object = {}): Way {
    const way = new Way();
    way.session = session;
    way.submit(client, 'SET', 'a', VALUE);
    return way;
  }

  /** Answers the reservation and the chunks, so that the last request is in flight. */
  function sendChunks(way: Way): void {
    for (let round = 0; round < 2; round++) way.answer();
    way.env.clock.run();
  }

  test('has the session of its client in the last request alone, and its gate in all', () => {
    const client = {};
    const way = begin(CLIENT_SESSION, client);
    way.rounds();
    expect(way.history.map(({ session, caller, isPreparation }) => [session, caller, isPreparation])).toEqual(
      [
        ...Array(4).fill([undefined, client, true]),
        [CLIENT_SESSION, client, undefined],
        // An earlier attempt of the client may have succeeded, and left these chunks unused.
        [undefined, undefined, undefined],
      ],
    );
  });

  test('keeps the unknown outcome of its last request, also when the node stops meanwhile', () => {
    const way = begin();
    sendChunks(way);
    way.large.stop();
    way.answer(ErrorReply.of('OUTCOME_UNKNOWN', 'no reply'));
    expect(way.answers).toEqual(['-UNKNOWN no reply']);
  });

  test('is not failed for certain while its last request is in flight, when others time out', () => {
    const way = begin();
    sendChunks(way);
    way.submit({}, 'SET', 'b', MEDIUM);
    way.submit({}, 'SET', 'c', VALUE);
    way.env.clock.run();
    way.env.clock.advance(LIMITS.requestTimeoutMs);
    const other = way.history.find(({ definition }) => definition.name === 'set')!;
    other.completion.complete(ErrorReply.of('OUTCOME_UNKNOWN', 'no reply'));
    way.env.clock.run();
    expect(way.answers).toEqual(['-UNKNOWN no reply']);
  });

  test('waits behind slow writes for as long as these get replies', () => {
    const way = begin();
    way.submit({}, 'SET', 'b', LONG);
    for (let count = 0; count < 5; count++) way.submit({}, 'SET', 'c', MEDIUM);
    do way.env.clock.advance(LIMITS.requestTimeoutMs);
    while (way.answer().length > 0);
    expect(way.answers).toEqual(Array(7).fill('+OK'));
  });

  test('names its chunks for removal if its last request fails', () => {
    const way = begin();
    sendChunks(way);
    way.answer(ErrorReply.of('WRONG_TYPE', 'not a string'));
    way.rounds();
    expect(way.history.at(-1)?.args).toEqual(way.history[1]?.args.slice(0, 2));
  });

  test('ends with the error of a chunk, and does not run', () => {
    const way = begin();
    way.answer();
    way.answer(ErrorReply.of('NO_LEADER', 'no leader'));
    expect([way.rounds(), way.answers]).toEqual([[['quoin.drop-pieces a']], ['-CLUSTERDOWN no leader']]);
  });

  test('asks the log whether an earlier attempt has run, if the bucket is full', () => {
    const way = begin(CLIENT_SESSION);
    way.answer(ErrorReply.of('OUT_OF_MEMORY', 'full'));
    expect([way.rounds(), way.answers]).toEqual([[['quoin.deny a']], ['+OK']]);
    expect(way.history.at(-1)?.session).toBe(CLIENT_SESSION);
  });

  test.each([
    [3, undefined],
    [1, CLIENT_SESSION],
  ])('whose chunks vanish makes %i attempts with the session %j', (attempts, session) => {
    const way = begin(session);
    for (let attempt = 0; attempt < attempts; attempt++) {
      expect(way.answers).toEqual([]);
      sendChunks(way);
      way.answer(INTERRUPTED);
    }
    expect([way.rounds(), way.answers]).toEqual([[['quoin.drop-pieces a']], [plain(INTERRUPTED)]]);
  });

  test.each([
    ['no gate', {}, false],
    ['a gate that decides', { gate: { stopsLateWrites: true } }, true],
  ])('goes on after a stall that outlasts its timeout only with a gate: %s', (_, client, goesOn) => {
    const way = begin(undefined, client);
    for (const name of ['INCR', 'GET']) way.submit(client, name, 'a');
    way.answer();
    const { clock } = way.env;
    clock.running.planTick(clock.nowMs);
    clock.advance(2 * LIMITS.requestTimeoutMs);
    way.rounds();
    const sent = ['quoin.with-pieces', 'incr', 'get'].map((name) => listNames(way).includes(name));
    expect([sent, way.answers.length]).toEqual([[goesOn, goesOn, true], 3]);
  });

  test('is not cancelled for a stall before it, and frees its share of the queue', () => {
    onTestFinished(changeLimits({ maxWaitingRequestBytes: 3 * KIB }));
    const way = new Way();
    way.env.clock.running.planTick(way.env.clock.nowMs);
    way.env.clock.advance(2 * LIMITS.requestTimeoutMs);
    for (let count = 0; count < 2; count++) {
      way.submit({}, 'SET', 'a', VALUE);
      way.rounds();
    }
    expect(way.answers).toEqual(['+OK', '+OK']);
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

  test('a write happens once when its leader dies between chunks, and when the client sends it again', async () => {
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

  test('a chunked write does not overtake an earlier write of its client that the leader has not received', async () => {
    const world = new NodeWorld('lost frame', 3);
    const nodes = await world.startAll();
    await world.pass(3000);
    const { leader } = nodes[0]!.data.locate(nodes[0]!.data.bucketByName('default')!.slot!);
    const follower = nodes.find(({ id }) => id !== leader)!;
    const client = {};
    const { faults } = world.fabric;
    world.fabric.faults = { ...faults, dropRate: 1 };
    const earlier = world.submit(follower, ['SET', 'a', 'earlier'], { client });
    await world.pass(1);
    world.fabric.faults = faults;
    expect(await world.run(follower, ['SET', 'a', LONG], { client })).toBe('+OK');
    await world.until('the earlier write is answered', () => earlier.length > 0);
    expect(await world.run(follower, ['STRLEN', 'a'])).toBe(LONG.length);
  });

  test('chunks count against maxMemory, and a value that cannot fit evicts nothing', async () => {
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
