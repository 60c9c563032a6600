/** Which replica gets an attempt of a request, in which order, and what the attempt carries. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../../../sim/limits.js';
import { computeSlot } from '../../../../src/base/slots.js';
import { quoinDeny } from '../../../../src/commands/internal/buckets/quoin-deny.js';
import { OK, type Reply } from '../../../../src/keyspace/reply.js';
import { ForwardGate } from '../../../../src/replication/log/routing/forward-gate.js';
import type { ReadConsistency, SendVerdict } from '../../../../src/replication/request.js';
import { CLIENT_SESSION, createRequest, ScriptedRoutes } from '../../../support/fakes/scripted-routes.js';
import { bucketOf, bytes, command, TestMachine } from '../../../support/nodes/test-machine.js';

const SLOT_A = computeSlot(bytes('a'));
const SCRIPT = 'quoin.eval a source';

describe('a forwarded request', () => {
  test('carries its session, its slots and the clock of its client, and wakes the loop', () => {
    const routes = new ScriptedRoutes();
    routes.submit('set a 1', { session: CLIENT_SESSION, slotsTag: 5, bucket: bucketOf(4) });
    expect(routes.takeAttempts()).toMatchObject([
      { session: CLIENT_SESSION, slotsTag: 5, clientBehindMs: 250, bucketId: 4, throughLog: true },
    ]);
    expect([routes.wakeUps, routes.groups.requestsForwarded]).toEqual([1, 1]);
  });

  test('names the term of its follower, if it is a read outside the log', () => {
    const routes = new ScriptedRoutes();
    routes.hasReplica = true;
    routes.submit('get a');
    routes.submit('get a', { ordered: true });
    expect(routes.takeAttempts()).toMatchObject([
      { throughLog: false, followedTerm: 9 },
      { throughLog: true, followedTerm: undefined },
    ]);
  });

  test('follows the previous request of its client and slot in the log', () => {
    const routes = new ScriptedRoutes();
    const client = {};
    for (const line of ['set a 1', 'set b 1', 'get a', 'set a 2']) routes.submit(line, { client });
    routes.submit('get a', { client, ordered: true });
    routes.submit('set a 3', { client: {} });
    const predecessors = routes.takeAttempts().map(({ predecessor }) => predecessor);
    expect(predecessors).toEqual([undefined, undefined, undefined, 1, 4, undefined]);
  });

  test('does not name a predecessor that is answered, which a new leader would never receive', () => {
    const routes = new ScriptedRoutes();
    const client = {};
    for (const line of ['set b 1', 'set a 1']) routes.submit(line, { client });
    routes.route.replied('n2', 2, undefined, OK);
    routes.submit('set a 2', { client });
    expect(routes.takeAttempts().at(-1)).toMatchObject({ line: 'set a 2', predecessor: undefined });
  });

  test.each([
    ['small', 1000],
    ['large', 1],
  ])(
    'that is %s waits while the queue of the link is full, and has not run meanwhile',
    (_, maxFrameBytes) => {
      onTestFinished(changeLimits({ maxFrameBytes }));
      const routes = new ScriptedRoutes();
      routes.link.isFull = true;
      const first = routes.submit('set a 1');
      routes.measureWait(first);
      routes.submit('set a 2');
      routes.link.isFull = false;
      routes.submit('set a 3');
      routes.tick();
      expect([first, routes.takeLines()]).toEqual([['TIMEOUT'], ['n2: set a 2', 'n2: set a 3']]);
    },
  );

  test('is sent again when its leader has a later term, and not for a repeated notice', () => {
    const routes = new ScriptedRoutes();
    routes.submit('set a 1');
    routes.route.noteLeader('n2', 1);
    expect(routes.takeLines()).toHaveLength(1);
    routes.route.noteLeader('n2', 2);
    expect(routes.takeLines()).toHaveLength(1);
  });

  test('keeps later requests behind it while it backs off', () => {
    onTestFinished(changeLimits({ maxFrameBytes: 5 }));
    const routes = new ScriptedRoutes();
    routes.submit('set a large');
    routes.tick(500);
    routes.route.replied('n2', 1, 'not-leader', null);
    routes.submit('set a 2');
    routes.tick(499);
    expect(routes.takeLines()).toEqual(['n2: set a large']);
    routes.tick(1);
    expect(routes.takeLines()).toEqual(['n2: set a large', 'n2: set a 2']);
  });
});

test('the reply to a forwarded read keeps the position that the leader has sent', () => {
  const { route } = new ScriptedRoutes();
  const { request, positions } = createRequest('get a');
  const position = { logNumber: 1, term: 2, index: 3, offset: 4 };
  route.submit(request);
  route.replied('n2', 1, undefined, null, position);
  expect(positions).toEqual([position]);
});

describe('the replica of this node', () => {
  function withReplica(leader: string | null): ScriptedRoutes {
    const routes = new ScriptedRoutes(leader);
    routes.hasReplica = true;
    return routes;
  }

  describe.each<[string, ReadConsistency]>([
    ['stale', 'stale'],
    ['follower', 'follower'],
    ['within 500', { maxStalenessMs: 500 }],
  ])('and a %s read', (way, consistency) => {
    test('serves it once, and leaves it to the leader after a rejection', () => {
      const routes = withReplica('n2');
      routes.submit('get a', { consistency });
      const [attempt] = routes.takeAttempts();
      routes.route.noteLeader('n3', 2);
      expect([attempt?.to, routes.takeLines()]).toEqual([`n1 ${way}`, []]);
      attempt!.local!.refuse('behind');
      routes.tick();
      expect(routes.takeLines()).toEqual(['n3: get a']);
    });

    test('leaves it behind the waiting write of its client', () => {
      const routes = withReplica('n2');
      routes.submit('set a 1');
      routes.route.replied('n2', 1, 'not-leader', null);
      routes.submit('get a', { consistency, ordered: true });
      routes.tick();
      expect(routes.takeLines()).toEqual(['n2: set a 1', 'n2: set a 1', 'n2: get a']);
    });
  });

  test('lets no linearizable read overtake a rejected one', () => {
    const routes = withReplica('n2');
    routes.submit('get a');
    routes.route.replied('n2', 1, 'not-leader', null);
    routes.submit('get b');
    expect(routes.takeLines()).toEqual(['n2: get a']);
  });

  test('keeps a write that it has taken, until it answers or rejects it', () => {
    const routes = withReplica('n1');
    const replies = routes.submit('set a 1');
    const [attempt] = routes.takeAttempts();
    routes.tick(5000);
    routes.route.noteLeader('n2', 2);
    expect(routes.takeLines()).toEqual([]);
    attempt!.local!.refuse('leadership-lost');
    routes.tick();
    expect(routes.takeLines()).toEqual(['n2: set a 1']);
    attempt!.local!.respond(OK);
    attempt!.local!.respond(OK);
    attempt!.local!.refuse('moved');
    expect([replies, routes.route.isIdle]).toEqual([['+OK'], true]);
  });

  test('may have run a write that it has not answered', () => {
    const routes = withReplica('n1');
    const replies = routes.submit('set a 1');
    routes.route.stop();
    expect(replies).toEqual(['OUTCOME_UNKNOWN']);
  });

  test('ends the retry of a write at once if it is overloaded', () => {
    const routes = withReplica('n2');
    const replies = routes.submit('set a 1');
    routes.route.noteLeader('n1', 2);
    routes.takeAttempts()[1]!.local!.refuse('overloaded');
    expect(replies).toEqual(['OUTCOME_UNKNOWN']);
  });

  test('proposes writes where all members do, except those of a bounded bucket', () => {
    const routes = withReplica(null);
    routes.submit('set a 1');
    routes.route.noteAcceptance(true);
    expect(routes.takeLines()).toEqual(['n1: set a 1']);
    routes.route.noteLeader('n2', 2);
    const retention = { maxIdleMs: 1000, maxMemoryBytes: 0, eviction: 'lru' } as const;
    routes.submit('set b 1', { bucket: { ...bucketOf(0), retention } });
    expect(routes.takeLines()).toEqual(['n2: set b 1']);
  });

  test('leaves a script and later writes to the leader, once its own proposals are answered', () => {
    const routes = withReplica('n2');
    routes.route.noteAcceptance(true);
    for (const line of ['set a 1', SCRIPT, 'set a 2']) routes.submit(line);
    routes.tick();
    const attempts = routes.takeAttempts();
    expect(attempts).toMatchObject([{ to: 'n1', line: 'set a 1' }]);
    attempts[0]!.local!.respond(OK);
    routes.tick();
    expect(routes.takeLines()).toEqual([`n2: ${SCRIPT}`, 'n2: set a 2']);
  });
});

describe('a script', () => {
  function changeLeaders(link: Partial<ScriptedRoutes['link']>, leaders: readonly (string | undefined)[]) {
    const routes = new ScriptedRoutes();
    const replies = [routes.submit(SCRIPT), routes.submit('set a 1')];
    for (const [at, leader] of leaders.entries()) {
      Object.assign(routes.link, link);
      routes.route.noteLeader(leader, at + 2);
      Object.assign(routes.link, { isConnected: true, silentMs: 0 });
      routes.tick();
    }
    return replies;
  }

  test.each([{ silentMs: 100 }, { isConnected: false }])(
    'is not sent to a third leader after two have failed with %j, unlike other writes',
    (link) => {
      expect(changeLeaders(link, ['n3'])).toEqual([[], []]);
      expect(changeLeaders(link, ['n3', 'n4'])).toEqual([['OUTCOME_UNKNOWN'], []]);
    },
  );

  test('survives leadership transfers, and new terms of one leader', () => {
    expect(changeLeaders({}, ['n3', 'n4', 'n2'])).toEqual([[], []]);
    expect(changeLeaders({ silentMs: 100 }, ['n2', 'n2', 'n2'])).toEqual([[], []]);
  });

  test('is not blamed for leaders that it has never reached', () => {
    const routes = new ScriptedRoutes();
    routes.link.isConnected = false;
    const replies = routes.submit(SCRIPT);
    for (const leader of ['n3', 'n4', 'n2']) routes.route.noteLeader(leader, 2);
    expect(replies).toEqual([]);
  });
});

describe('a write with a gate', () => {
  function submitWrite(line = 'incr a', role: 'client' | 'caller' = 'client') {
    const routes = new ScriptedRoutes();
    const gate = { verdict: 'send' as SendVerdict, stopsLateWrites: true, check: () => gate.verdict };
    return { routes, gate, replies: routes.submit(line, { [role]: { gate } }) };
  }

  test.each(['client', 'caller'] as const)('of its %s is held together with later writes', (role) => {
    const { routes, gate } = submitWrite('incr a', role);
    gate.verdict = 'hold';
    routes.route.noteLeader('n3', 2);
    routes.submit('incr b');
    routes.tick();
    expect(routes.takeLines()).toEqual(['n2: incr a']);
    gate.verdict = 'send';
    routes.tick();
    expect(routes.takeLines()).toEqual(['n3: incr a', 'n3: incr b']);
  });

  test.each<[string, string, Reply, unknown]>([
    ['incr a', 'quoin.deny a', 1, 1],
    ['incr a', 'quoin.deny a', new TestMachine().write(quoinDeny, [bytes('a')]), 'TIMEOUT'],
    ['set a 1', 'quoin.deny a', OK, '+OK'],
    ['flushdb', 'quoin.deny', new TestMachine().write(quoinDeny, []), 'TIMEOUT'],
  ])('%s is cancelled by %s, whose reply tells whether it has run', (line, denial, reply, expected) => {
    const { routes, gate, replies } = submitWrite(line);
    gate.verdict = 'cancel';
    routes.route.recheck(routes.clock.nowMs);
    routes.route.noteLeader('n3', 2);
    expect(routes.takeAttempts().slice(1)).toMatchObject([{ line: denial, sequence: 1 }]);
    routes.route.replied('n3', 1, undefined, reply);
    expect(replies).toEqual([expected]);
  });

  test('keeps the error of a full bucket if it was not cancelled', () => {
    const { routes, replies } = submitWrite();
    routes.route.replied('n2', 1, undefined, new TestMachine().write(command('quoin.deny'), [bytes('a')]));
    expect(replies).toEqual(['OUT_OF_MEMORY']);
  });
});

describe('a request whose slot migrates', () => {
  test('keeps its id, and acknowledges no earlier request that is still open', () => {
    const routes = new ScriptedRoutes();
    for (const line of ['set b 1', 'set b 2', 'set a 1']) routes.submit(line);
    routes.submit('set a 2', { session: CLIENT_SESSION });
    routes.route.replied('n2', 1, undefined, OK);
    routes.moveSlot(SLOT_A);
    expect(routes.takeAttempts().slice(4)).toMatchObject([
      { to: 'n3', session: { sequence: 3, acknowledgedBelow: 2 } },
      { to: 'n3', session: CLIENT_SESSION },
    ]);
  });

  test('is not awaited by the leader that has rejected it, whose group still remembers its outcome', () => {
    const routes = new ScriptedRoutes();
    const gate = new ForwardGate();
    routes.submit('set a 1');
    gate.noteRejected('n1', 'boot', 1, 1);
    routes.route.replied('n2', 1, 'not-leader', null);
    const target = routes.moveSlot(SLOT_A);
    routes.takeAttempts();
    routes.submit('set b 1');
    // The slot returns before the other group has answered.
    routes.moved.clear();
    target.followSlots();
    const attempts = routes.takeAttempts();
    expect(attempts).toMatchObject([
      { line: 'set b 1', session: { sequence: 2, acknowledgedBelow: 1 } },
      { line: 'set a 1', session: { sequence: 1, acknowledgedBelow: 1 } },
    ]);
    for (const { sequence, acknowledgedBelow } of attempts)
      expect(gate.admits('n1', 'boot', 1, sequence!, acknowledgedBelow!)).toBe(true);
  });

  test('is left alone by its former route', () => {
    const routes = new ScriptedRoutes();
    const gate = { verdict: 'send' as SendVerdict, stopsLateWrites: true, check: () => gate.verdict };
    const replies = routes.submit('set a 1', { client: { gate } });
    routes.route.replied('n2', 1, 'moved', null);
    const target = routes.moveSlot(SLOT_A);
    routes.takeAttempts();
    routes.route.followSlots();
    routes.route.replied('n2', 1, 'no-room', null);
    routes.route.noteLeader('n4', 2);
    routes.route.dissolve();
    expect([replies, routes.takeLines()]).toEqual([[], []]);
    target.replied('n3', 1, undefined, OK);
    expect(replies).toEqual(['+OK']);
  });

  test('is not overtaken when later requests go to a new leader, and delays no other slot', () => {
    const routes = new ScriptedRoutes();
    for (const line of ['set a 1', 'set a 2', 'set b 1']) routes.submit(line);
    routes.takeAttempts();
    routes.route.replied('n2', 1, 'moved', null);
    routes.submit('set a 3');
    routes.route.noteLeader('n3', 2);
    expect(routes.takeLines()).toEqual(['n3: set b 1']);
    routes.tick(200);
    expect(routes.takeLines()).toEqual(['n3: set a 1', 'n3: set a 2', 'n3: set a 3']);
  });

  test('is tried again although other slots keep being rejected', () => {
    const routes = new ScriptedRoutes();
    for (const line of ['set a 1', 'set b 1']) routes.submit(line);
    routes.takeAttempts();
    for (const sequence of [1, 2]) {
      routes.route.replied('n2', sequence, 'moved', null);
      routes.tick(100);
    }
    expect(routes.takeLines()).toContain('n2: set a 1');
  });

  test('is not sent again by its former route', () => {
    const routes = new ScriptedRoutes();
    routes.submit('set a 1');
    routes.moveSlot(SLOT_A);
    routes.takeAttempts();
    routes.route.noteLeader('n4', 2);
    expect(routes.takeLines()).toEqual([]);
  });

  test('follows the slot of its cursor', () => {
    const routes = new ScriptedRoutes();
    routes.submit('quoin.slot-count 0');
    routes.moveSlot(0);
    expect(routes.takeLines().at(-1)).toBe('n3: quoin.slot-count 0');
  });

  test('goes back to the router if it is a part of a command on all groups', () => {
    const routes = new ScriptedRoutes();
    const replies = routes.submit('dbsize', { slotsTag: 5 });
    routes.route.replied('n2', 1, 'moved', null);
    expect([replies, routes.route.isIdle]).toEqual([['NOT_LEADER'], true]);
  });
});

test('the requests of a removed group end, and say whether they may have run', () => {
  const routes = new ScriptedRoutes();
  const replies = [
    routes.submit('set a 1'),
    routes.submit('get a'),
    routes.submit('dbsize', { slotsTag: 5 }),
  ];
  expect(routes.route.isIdle).toBe(false);
  routes.route.dissolve();
  expect(replies).toEqual([['OUTCOME_UNKNOWN'], ['TIMEOUT'], ['NOT_LEADER']]);
});

test('a read has no unknown outcome after its leader was deposed or its link was lost', () => {
  const routes = new ScriptedRoutes();
  const replies = routes.submit('get a');
  routes.route.replied('n2', 1, 'leadership-lost', null);
  routes.tick();
  routes.route.peerReset('n2');
  routes.route.stop();
  expect(replies).toEqual(['SHUTTING_DOWN']);
});

test('a write that was logged for a missing slot may have run', () => {
  const routes = new ScriptedRoutes();
  const replies = routes.submit('set a 1');
  routes.route.replied('n2', 1, 'missing', null);
  routes.route.stop();
  expect(replies).toEqual(['OUTCOME_UNKNOWN']);
});

describe('while the next map cannot be stored', () => {
  function block(routes: ScriptedRoutes, members: string[], movedSlot = -1): void {
    const slotOwners = new Uint16Array(16_384).fill(1).fill(2, movedSlot, movedSlot + 1);
    const current = { groups: [{ id: 1, members: ['n2'] }] };
    Object.assign(routes.groups.host.known, {
      current,
      blocked: { slotOwners, groups: [{ id: 1, members }] },
    });
    routes.tick();
  }

  test('only waiting requests for slots that it moves fail', () => {
    const routes = new ScriptedRoutes();
    const sent = routes.submit('set a 1');
    routes.link.isConnected = false;
    const waiting = ['set a 2', 'set b 1', 'dbsize'].map((line) => routes.submit(line));
    block(routes, ['n2'], SLOT_A);
    expect([sent, ...waiting]).toEqual([[], ['STARTING'], [], []]);
  });

  test.each([
    [null, true, ['STARTING']],
    ['n2', false, ['STARTING']],
    ['n2', true, []],
    ['n1', false, []],
  ])('a request for new members, with the leader %s and a link %s, gets %j', (leader, isConnected, codes) => {
    const routes = new ScriptedRoutes(leader);
    Object.assign(routes.link, { isConnected, isFull: true });
    const replies = routes.submit('set b 1');
    block(routes, ['n4']);
    expect(replies).toEqual(codes);
  });
});

test.each([
  ['no-room', ['OUTCOME_UNKNOWN']],
  ['overloaded', []],
] as const)(
  'a write that a deposed leader has proposed gets %s with its retry, and then %j',
  (rejection, codes) => {
    const routes = new ScriptedRoutes();
    const replies = routes.submit('set a 1');
    routes.route.replied('n2', 1, 'leadership-lost', null);
    routes.tick();
    routes.route.replied('n2', 1, rejection, null);
    expect(replies).toEqual(codes);
  },
);

test('a write that the local replica rejects at once is retried at the next tick, before later ones', () => {
  const routes = new ScriptedRoutes(null);
  routes.hasReplica = true;
  const enqueue = vi.spyOn(routes.groups.member(1)!, 'enqueue');
  for (let count = 0; count < 2; count++)
    enqueue.mockImplementationOnce((request) => request.refuse('behind'));
  for (const value of [1, 2]) routes.submit(`set a ${value}`);
  routes.route.noteLeader('n1', 2);
  for (let count = 0; count < 2; count++) routes.tick();
  expect(routes.takeLines()).toEqual(['n1: set a 1', 'n1: set a 2']);
});

test('a late reply to an acknowledged request completes no other', () => {
  const routes = new ScriptedRoutes();
  const replies = [routes.submit('incr a'), routes.submit('incr a')];
  for (let copies = 0; copies < 2; copies++) {
    routes.route.replied('n2', 1, undefined, 1);
    routes.tick();
  }
  expect(replies).toEqual([[1], []]);
});

test('a stale read that a member has taken does not go to the leader', () => {
  const routes = new ScriptedRoutes();
  vi.spyOn(routes.groups.replicaReads, 'trySend').mockReturnValue(true);
  routes.submit('get a', { consistency: 'stale' });
  routes.submit('get b');
  expect(routes.takeLines()).toEqual(['n2: get b']);
});
