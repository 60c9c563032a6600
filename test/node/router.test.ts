import { describe, expect, test } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { computeSlot, SLOT_COUNT } from '../../src/base/slots.js';
import type { Timer } from '../../src/env/env.js';
import { ErrorReply, OK, type Reply } from '../../src/keyspace/reply.js';
import type { Request, Route } from '../../src/replication/request.js';
import { SLOT_MOVED } from '../../src/store/machine/roles.js';
import { routerOf } from '../support/fakes/router.js';
import { bucketOf, bytes, command, plain, type Word } from '../support/nodes/test-machine.js';

/** A route that records its requests, for the test to complete. */
class HeldRoute implements Route {
  readonly requests: Request[] = [];

  submit(request: Request): void {
    this.requests.push(request);
  }
}

/** Slots are owned by three groups in turn: slot modulo 3, plus 1. */
class Fixture {
  readonly routes = new Map<number, HeldRoute>();
  readonly replies: unknown[] = [];
  readonly postponed: (() => void)[] = [];
  readonly beginnings: { readonly resolve: () => void; readonly reject: (error: Error) => void }[] = [];
  owners: Uint16Array | undefined = Uint16Array.from({ length: SLOT_COUNT }, (_, slot) => (slot % 3) + 1);
  readonly router = routerOf({
    routes: this.routes,
    owners: () => this.owners,
    clock: { setTimer: (_delayMs, callback) => this.#postpone(callback) },
    beginLogs: () => new Promise((resolve, reject) => this.beginnings.push({ resolve, reject })),
  });

  constructor() {
    for (const group of [1, 2, 3]) this.routes.set(group, new HeldRoute());
  }

  #postpone(callback: () => void): Timer {
    this.postponed.push(callback);
    return { cancel: () => {} };
  }

  submit(...words: Word[]): void {
    this.router.submit({
      definition: command(String(words[0])),
      bucket: bucketOf(0),
      args: words.slice(1).map(bytes),
      completion: { complete: (reply) => this.replies.push(plain(reply)) },
      consistency: 'linearizable',
      ordered: false,
      session: { session: 'aaaaaaaaaaaaaaaa', sequence: 1, acknowledgedBelow: 1 },
    });
  }

  /** What went to which group. */
  held(): { group: number; request: Request }[] {
    return [...this.routes].flatMap(([group, { requests }]) =>
      requests.map((request) => ({ group, request })),
    );
  }

  answer(reply: (request: Request, group: number) => Reply): void {
    for (const { group, request } of this.held()) request.completion.complete(reply(request, group));
  }
}

const groupOf = (key: string): number => (computeSlot(Buffer.from(key)) % 3) + 1;
const firstKey = (request: Request): string => request.args[0]!.toString();

describe('a command over keys', () => {
  test('is rejected without a key, except for its HELP', () => {
    const fixture = new Fixture();
    fixture.submit('MGET');
    fixture.submit('OBJECT', 'HELP');
    expect(fixture.held()).toEqual([]);
    expect(fixture.replies[0]).toBe('-ERR the command names no key');
    expect(fixture.replies[1]).toContain('+ENCODING <key>');
  });

  test('goes to the group that owns their slot, as it is', () => {
    const fixture = new Fixture();
    for (const key of ['a', 'b', 'c', '{a}z']) fixture.submit('SET', key, 'v');
    for (const { group, request } of fixture.held()) {
      expect(group).toBe(groupOf(firstKey(request)));
      expect(request.session?.sequence).toBe(1);
    }
    expect(fixture.held()).toHaveLength(4);
    fixture.answer(() => OK);
    expect(fixture.replies).toEqual(['+OK', '+OK', '+OK', '+OK']);
  });

  test('stays whole where its keys share a slot', () => {
    const fixture = new Fixture();
    fixture.submit('DEL', '{t}1', '{t}2', '{t}3');
    expect(fixture.held().map(({ request }) => request.args.length)).toEqual([3]);
  });

  test('is refused with CROSSSLOT where its keys lie in several slots and it cannot be split', () => {
    const fixture = new Fixture();
    fixture.submit('RENAME', 'a', 'b');
    fixture.submit('MSETNX', 'a', '1', 'b', '2');
    expect(fixture.held()).toEqual([]);
    expect(fixture.replies).toEqual([
      "-CROSSSLOT Keys in request don't hash to the same slot",
      "-CROSSSLOT Keys in request don't hash to the same slot",
    ]);
  });

  test('is split key by key where its definition allows it, under the session of the node', () => {
    const fixture = new Fixture();
    fixture.submit('MSET', 'a', '1', 'b', '2', 'c', '3');
    const parts = fixture.held();
    expect(parts.map(({ request }) => request.args.map(String).join('=')).sort()).toEqual([
      'a=1',
      'b=2',
      'c=3',
    ]);
    for (const { group, request } of parts) {
      expect(group).toBe(groupOf(firstKey(request)));
      expect(request.session).toBeUndefined();
    }
  });

  test('is answered in the order of its keys, whatever the order of the parts', () => {
    const fixture = new Fixture();
    fixture.submit('MGET', 'a', 'b', 'c', 'd');
    for (const { request } of fixture.held().reverse())
      request.completion.complete([Buffer.from(`value of ${firstKey(request)}`)]);
    expect(fixture.replies).toEqual([['value of a', 'value of b', 'value of c', 'value of d']]);
  });

  test('reads a key once, however often it is named', () => {
    const fixture = new Fixture();
    fixture.submit('MGET', 'a', 'b', 'a', 'a');
    expect(fixture.held()).toHaveLength(2);
    for (const { request } of fixture.held())
      request.completion.complete([Buffer.from(`value of ${firstKey(request)}`)]);
    fixture.submit('EXISTS', 'a', 'b', 'a');
    for (const { request } of fixture.held().filter(({ request }) => request.definition.name === 'exists'))
      request.completion.complete(1);
    expect(fixture.replies).toEqual([['value of a', 'value of b', 'value of a', 'value of a'], 3]);
  });

  test('adds up what its parts count', () => {
    const fixture = new Fixture();
    fixture.submit('DEL', 'a', 'b', 'c');
    fixture.answer((request) => (firstKey(request) === 'b' ? 0 : 1));
    expect(fixture.replies).toEqual([2]);
  });

  test('waits for all of its parts before an error is told', () => {
    const fixture = new Fixture();
    fixture.submit('MGET', 'a', 'b');
    const [first, second] = fixture.held();
    first!.request.completion.complete(ErrorReply.of('TIMEOUT', 'late'));
    expect(fixture.replies).toEqual([]);
    second!.request.completion.complete(null);
    expect(fixture.replies).toEqual(['-TRYAGAIN late']);
  });

  test('has an unknown outcome when one part of a write was done and another was not', () => {
    const fixture = new Fixture();
    fixture.submit('DEL', 'a', 'b');
    fixture.answer((request) =>
      firstKey(request) === 'a' ? 1 : ErrorReply.of('NO_LEADER', 'no node leads'),
    );
    expect(fixture.replies).toEqual([expect.stringMatching(/^-UNKNOWN .*no node leads/)]);
  });

  test('fails definitely when all its parts were rejected', () => {
    const fixture = new Fixture();
    fixture.submit('DEL', 'a', 'b');
    fixture.answer(() => ErrorReply.of('NO_LEADER', 'no node leads'));
    expect(fixture.replies).toEqual(['-CLUSTERDOWN no node leads']);
  });

  test('needs a cluster', () => {
    const fixture = new Fixture();
    fixture.owners = undefined;
    fixture.submit('GET', 'a');
    expect(fixture.replies).toEqual([expect.stringMatching(/^-LOADING/)]);
  });
});

describe('a command over all groups', () => {
  test('goes to every group, and the answers become one', () => {
    const fixture = new Fixture();
    fixture.submit('DBSIZE');
    expect(fixture.held().map(({ group }) => group)).toEqual([1, 2, 3]);
    fixture.answer((_request, group) => group * 10);
    expect(fixture.replies).toEqual([60]);
  });

  test('is answered with nothing where no group has anything', () => {
    const fixture = new Fixture();
    fixture.submit('RANDOMKEY');
    fixture.answer(() => null);
    expect(fixture.replies).toEqual([null]);
  });

  test('has an unknown outcome when it was done in some groups only', () => {
    const fixture = new Fixture();
    fixture.submit('FLUSHDB');
    fixture.answer((_request, group) => (group === 2 ? ErrorReply.of('TIMEOUT', 'late') : OK));
    expect(fixture.replies).toEqual([expect.stringMatching(/^-UNKNOWN/)]);
  });

  test.each([
    ['FLUSHDB', ErrorReply.of('NO_LEADER', 'no leader'), /^-UNKNOWN .*in part.*no leader/],
    ['FLUSHDB', ErrorReply.of('OVERLOADED', 'busy'), /^-UNKNOWN .*in part.*busy/],
    ['FLUSHDB', OK, /^\+OK/],
    ['DBSIZE', ErrorReply.of('NO_LEADER', 'no leader'), /^-CLUSTERDOWN/],
  ])('%s is repeated after a slot migration, and then gets %j from every group', (name, reply, expected) => {
    const fixture = new Fixture();
    fixture.submit(name);
    fixture.answer((_request, group) => (group === 2 ? SLOT_MOVED : OK));
    for (const { requests } of fixture.routes.values()) requests.length = 0;
    fixture.postponed[0]!();
    fixture.answer(() => reply);
    expect(fixture.replies).toEqual([expect.stringMatching(expected)]);
  });

  test('names the current slots of each group, under the session of the node', () => {
    const fixture = new Fixture();
    fixture.submit('FLUSHDB');
    fixture.owners = fixture.owners!.slice().fill(2, 0, 1);
    fixture.submit('FLUSHDB');
    const tags = fixture.held().map(({ request }) => request.slotsTag);
    // Only group 3 has kept its slots.
    expect([new Set(tags).size, tags[4] === tags[5], tags.includes(undefined)]).toEqual([5, true, false]);
    expect(fixture.held().filter(({ request }) => request.session !== undefined)).toEqual([]);
  });

  test('fails definitely if every group rejects its first attempt', () => {
    const fixture = new Fixture();
    fixture.submit('FLUSHDB');
    fixture.answer(() => ErrorReply.of('NO_LEADER', 'no leader'));
    expect(fixture.replies).toEqual(['-CLUSTERDOWN no leader']);
  });

  test('ends if its slots never stop moving', () => {
    const fixture = new Fixture();
    fixture.submit('DBSIZE');
    for (let attempts = 0; attempts < 1000; attempts++) {
      for (const { requests } of fixture.routes.values()) requests.pop()?.completion.complete(SLOT_MOVED);
      fixture.postponed.pop()?.();
    }
    expect(fixture.replies).toEqual([plain(SLOT_MOVED)]);
  });

  test('needs a map', () => {
    const fixture = new Fixture();
    fixture.routes.clear();
    fixture.owners = undefined;
    fixture.submit('DBSIZE');
    expect(fixture.replies).toEqual([expect.stringMatching(/^-LOADING/)]);
  });
});

describe('where a replication has no logs yet', () => {
  function withoutLogs() {
    const fixture = new Fixture();
    const missing = [...fixture.routes];
    fixture.routes.clear();
    const begin = async (): Promise<void> => {
      for (const [group, route] of missing) fixture.routes.set(group, route);
      // A request that arrives before the waiting ones resume must not overtake them.
      fixture.submit('SET', 'a', '3');
      fixture.beginnings[0]!.resolve();
      await Promise.resolve();
      await Promise.resolve();
    };
    return { fixture, begin };
  }

  test('requests start the logs once, and then run in order', async () => {
    const { fixture, begin } = withoutLogs();
    fixture.submit('SET', 'a', '1');
    fixture.submit('FLUSHDB');
    fixture.submit('SET', 'a', '2');
    expect(fixture.beginnings).toHaveLength(1);
    await begin();
    const ofKey = fixture.routes.get(groupOf('a'))!.requests;
    expect(ofKey.map(({ definition, args }) => [definition.name, ...args.slice(1)].join(' '))).toEqual([
      'set 1',
      'flushdb',
      'set 2',
      'set 3',
    ]);
  });

  test('requests fail with the error that kept the logs from starting', async () => {
    const { fixture } = withoutLogs();
    fixture.submit('GET', 'a');
    fixture.beginnings[0]!.reject(new QuoinError('NO_LEADER', 'no leader decides'));
    await Promise.resolve();
    await Promise.resolve();
    expect(fixture.replies).toEqual([expect.stringMatching(/^-CLUSTERDOWN .*no leader decides/)]);
  });
});

describe('a command with a cursor', () => {
  test('starts in the group of the first slot, and is answered even for the largest cursor', () => {
    const fixture = new Fixture();
    fixture.submit('SCAN', '0');
    fixture.submit('SCAN', '18446744073709551615');
    for (const { request } of fixture.held()) request.completion.complete(OK);
    expect(fixture.replies).toHaveLength(2);
    expect(fixture.held()[0]!.group).toBe(1);
  });
});
