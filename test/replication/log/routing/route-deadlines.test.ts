/** When the requests of a route time out, are sent again, or are given up. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../../sim/limits.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { computeSlot } from '../../../../src/base/slots.js';
import { ErrorReply, OK } from '../../../../src/keyspace/reply.js';
import { AbandonedRequests } from '../../../../src/replication/abandoned-requests.js';
import type { Request } from '../../../../src/replication/request.js';
import { CLIENT_SESSION, ScriptedRoutes } from '../../../support/fakes/scripted-routes.js';
import { bytes } from '../../../support/nodes/test-machine.js';

const TIMEOUT_MS = LIMITS.requestTimeoutMs;
const FIVE_SECONDS_OF_BYTES = 5000 * LIMITS.slowestBytesPerMs;
const SLOT_A = computeSlot(bytes('a'));

function passSeconds(routes: ScriptedRoutes, seconds: number): void {
  for (let second = 0; second < seconds; second++) routes.tick(1000);
}

test.each([
  [LIMITS.requestIdLifetimeMs, ['OUTCOME_UNKNOWN', 'OUTCOME_UNKNOWN'], ['n3: get a', 'n3: set c 1']],
  [LIMITS.requestIdLifetimeMs - 1000, [], ['n3: set a 1', 'n3: get a', 'n3: set b 1', 'n3: set c 1']],
])('after cluster time has leapt by %i ms, writes that may be retries end with %j', (leapMs, ended, sent) => {
  const routes = new ScriptedRoutes();
  const sentBefore = routes.submit('set a 1');
  routes.submit('get a');
  routes.route.noteLeader(undefined, 2);
  const ofClient = routes.submit('set b 1', { session: CLIENT_SESSION });
  routes.submit('set c 1');
  routes.takeAttempts();
  routes.clusterOffsetMs += leapMs;
  routes.route.noteLeader('n3', 2);
  expect([[...sentBefore, ...ofClient], routes.takeLines()]).toEqual([ended, sent]);
});

describe('a busy node', () => {
  test.each([
    ['n2', TIMEOUT_MS],
    ['n1', TIMEOUT_MS],
    ['n3', 1000],
  ])('%s leaves a request to the leader n2 %i ms after its work', (node, leftMs) => {
    const routes = new ScriptedRoutes();
    const replies = routes.submit('set a 1');
    routes.busyNodes.add(node);
    passSeconds(routes, 9);
    routes.busyNodes.clear();
    expect(routes.measureWait(replies)).toBe(leftMs);
  });

  test('gets no second copy of a request, and extends the wait only within a bound', () => {
    const routes = new ScriptedRoutes();
    routes.busyNodes.add('n2');
    const replies = routes.submit('set a 1');
    passSeconds(routes, 60);
    expect(routes.takeLines()).toHaveLength(1);
    expect(60_000 + routes.measureWait(replies)).toBe(TIMEOUT_MS + 2 * LIMITS.maxScriptTimeoutMs);
  });

  test.each([
    ['n1', false],
    ['n2', false],
    ['n1', true],
  ])(
    '%s delays a resend only once by a stall of this node, with a reply to an earlier request: %s',
    (node, hasEarlierReply) => {
      const routes = new ScriptedRoutes();
      for (const value of hasEarlierReply ? [1, 2] : [1]) routes.submit(`set a ${value}`);
      routes.tick(0);
      if (hasEarlierReply) routes.route.replied('n2', 1, undefined, OK);
      routes.takeLines();
      const copies = Array.from({ length: 4 }, () => {
        routes.busyNodes.add(node);
        routes.stall(1000);
        routes.busyNodes.clear();
        routes.tick(500);
        return routes.takeLines().length;
      });
      expect(copies).toEqual([0, 0, 0, 1]);
    },
  );

  test('causes no early resend after a stall that outlasts the bound', () => {
    const routes = new ScriptedRoutes();
    for (const value of [1, 2]) routes.submit(`set a ${value}`);
    routes.tick(1500);
    routes.route.replied('n2', 1, undefined, OK);
    routes.takeLines();
    routes.busyNodes.add('n1');
    routes.stall(2 * LIMITS.maxScriptTimeoutMs + 5000);
    routes.busyNodes.clear();
    routes.tick(1500);
    expect(routes.takeLines()).toEqual([]);
  });

  test('does not make a rejected large request back off for as long as its stall', () => {
    onTestFinished(changeLimits({ maxFrameBytes: 100 }));
    const routes = new ScriptedRoutes();
    routes.submit(`set a ${'v'.repeat(200)}`);
    routes.tick(0);
    routes.takeLines();
    routes.busyNodes.add('n1');
    routes.stall(20_000);
    routes.busyNodes.clear();
    routes.route.replied('n2', 1, 'not-leader', null);
    routes.tick(100);
    expect(routes.takeLines()).toHaveLength(1);
  });

  test('extends no wait for a group without a leader', () => {
    const routes = new ScriptedRoutes(null);
    routes.busyNodes.add('n1');
    expect(routes.measureWait(routes.submit('set a 1'))).toBe(TIMEOUT_MS);
  });

  test('extends the timeout that began with the reply to an earlier request, until the next reply', () => {
    const routes = new ScriptedRoutes();
    const replies = ['1', '2', '3'].map((value) => routes.submit(`set a ${value}`));
    passSeconds(routes, 9);
    routes.route.replied('n2', 1, undefined, OK);
    routes.busyNodes.add('n2');
    passSeconds(routes, 5);
    routes.busyNodes.clear();
    passSeconds(routes, 9);
    routes.route.replied('n2', 2, undefined, OK);
    expect(routes.measureWait(replies[2]!)).toBe(TIMEOUT_MS);
  });
});

describe('the timeout of a request', () => {
  test.each<[string, (routes: ScriptedRoutes) => unknown]>([
    ['on the link', ({ link }) => (link.queuedBytes = FIVE_SECONDS_OF_BYTES)],
    [
      'at the replica of this node',
      (routes) => {
        Object.assign(routes, { hasReplica: true, backlogBytes: FIVE_SECONDS_OF_BYTES });
        routes.route.noteLeader('n1', 2);
      },
    ],
  ])('includes the transfer of what is queued %s', (_, queue) => {
    const routes = new ScriptedRoutes();
    queue(routes);
    const replies = routes.submit('set a 1');
    routes.route.waits(1, 0);
    expect(routes.measureWait(replies)).toBe(TIMEOUT_MS + 5000);
  });

  test.each([
    ['n2', 10_000],
    ['n3', 5000],
  ])('after a reset of the link to %s includes %i ms for a transfer of 5000 ms', (node, transferMs) => {
    const routes = new ScriptedRoutes(null);
    const replies = routes.submit('set a 1');
    routes.route.noteLeader('n2', 2);
    routes.route.waits(1, FIVE_SECONDS_OF_BYTES);
    routes.route.peerReset(node);
    expect(routes.measureWait(replies)).toBe(TIMEOUT_MS + transferMs);
  });

  test('includes the transfer of the large requests before it', () => {
    const routes = new ScriptedRoutes(null);
    onTestFinished(changeLimits({ slowestBytesPerMs: 0.01 }));
    routes.submit(`set a ${'v'.repeat(47)}`);
    const replies = routes.submit('set b 1');
    routes.route.noteLeader('n2', 2);
    routes.route.replied('n2', 1, undefined, OK);
    expect(routes.measureWait(replies)).toBe(TIMEOUT_MS + 5000);
  });

  test('includes no transfer if the group has had no leader for long', () => {
    const routes = new ScriptedRoutes(null);
    passSeconds(routes, 6);
    const replies = routes.submit('set a 1');
    routes.route.waits(1, FIVE_SECONDS_OF_BYTES);
    expect(routes.measureWait(replies)).toBe(TIMEOUT_MS);
  });

  test.each(['TIMEOUT', 'NO_LEADER', 'OUTCOME_UNKNOWN'] as const)(
    'does not begin again when an earlier one ends with %s',
    (code) => {
      const routes = new ScriptedRoutes();
      const replies = [routes.submit('set a 1'), routes.submit('set a 2')];
      passSeconds(routes, 9);
      routes.route.replied('n2', 1, undefined, ErrorReply.of(code, 'no reply'));
      expect(routes.measureWait(replies[1]!)).toBe(1000);
    },
  );

  test('begins again when the log answers an earlier one with an error of its command', () => {
    const routes = new ScriptedRoutes();
    const replies = [routes.submit('incr a'), routes.submit('set a 2')];
    passSeconds(routes, 9);
    routes.route.replied('n2', 1, undefined, ErrorReply.of('WRONG_TYPE', 'not a string'));
    expect(routes.measureWait(replies[1]!)).toBe(TIMEOUT_MS);
  });

  test.each<[string, (routes: ScriptedRoutes) => void, number]>([
    ['the stalls before it', () => {}, 1000],
    ['the reply to an earlier request', ({ route }) => route.replied('n2', 1, undefined, OK), TIMEOUT_MS],
  ])('still considers %s after its slot has migrated', (_, act, leftMs) => {
    const routes = new ScriptedRoutes();
    routes.stall(60_000);
    routes.submit('get b');
    const replies = routes.submit('get a');
    passSeconds(routes, 9);
    act(routes);
    routes.tick(0);
    routes.moveSlot(SLOT_A);
    expect(routes.measureWait(replies)).toBe(leftMs);
  });

  test('keeps the time for which the leader was busy after its slot has migrated', () => {
    const routes = new ScriptedRoutes();
    const replies = routes.submit('get a');
    routes.busyNodes.add('n2');
    passSeconds(routes, 20);
    routes.busyNodes.clear();
    routes.moveSlot(SLOT_A);
    expect(routes.measureWait(replies)).toBe(TIMEOUT_MS);
  });
});

describe('a stall of this node', () => {
  test('counts for no timeout and no resend', () => {
    const routes = new ScriptedRoutes();
    const replies = routes.submit('get a');
    routes.stall(60_000);
    expect(routes.takeLines()).toHaveLength(1);
    expect(routes.measureWait(replies)).toBe(TIMEOUT_MS);
  });

  test('extends neither the timeout nor the resend of a later request', () => {
    const routes = new ScriptedRoutes();
    routes.stall(60_000);
    const replies = routes.submit('get a');
    passSeconds(routes, 2);
    expect(routes.takeLines()).toHaveLength(2);
    expect(2000 + routes.measureWait(replies)).toBe(TIMEOUT_MS);
  });

  test('does not extend a timeout that begins again after it', () => {
    const routes = new ScriptedRoutes();
    const replies = [routes.submit('get a'), routes.submit('get b')];
    routes.stall(60_000);
    routes.route.replied('n2', 1, undefined, null);
    expect(routes.measureWait(replies[1]!)).toBe(TIMEOUT_MS);
  });

  const createGate = (stopsLateWrites: boolean) => ({
    gate: { stopsLateWrites, check: () => 'send' as const },
  });

  test.each<[string, Partial<Request>, string]>([
    ['incr a', {}, 'quoin.deny a'],
    ['incr a', { client: createGate(false) }, 'quoin.deny a'],
    ['incr a', { client: createGate(true) }, 'incr a'],
    ['incr a', { caller: createGate(true) }, 'incr a'],
    ['get a', {}, 'get a'],
  ])('that outlasts the timeout of %s with %j lets the next leader get %s', (line, changes, resent) => {
    const routes = new ScriptedRoutes();
    routes.submit(line, changes);
    routes.clock.running.planTick(routes.clock.nowMs);
    routes.clock.advance(TIMEOUT_MS);
    routes.route.noteLeader('n3', 2);
    expect(routes.takeLines().at(-1)).toBe(`n3: ${resent}`);
  });

  test.each([
    [TIMEOUT_MS, true, 'TIMEOUT'],
    [TIMEOUT_MS, false, '+OK'],
    [1000, true, '+OK'],
  ])(
    'of %i ms lets a write whose role as a preparation is %s end with %s',
    (stallMs, isPreparation, code) => {
      const routes = new ScriptedRoutes();
      const replies = routes.submit('set a 1', { isPreparation });
      routes.stall(stallMs);
      routes.route.replied('n2', 1, undefined, OK);
      expect(replies).toEqual([code]);
    },
  );
});

describe('a request without a reply', () => {
  test('is not sent again while the link has a queue', () => {
    const routes = new ScriptedRoutes();
    routes.submit('set a 1');
    routes.link.queuedBytes = 1;
    passSeconds(routes, 5);
    expect(routes.takeLines()).toHaveLength(1);
  });

  test('is not sent again while a queue moves, even after a rejection before that', () => {
    const routes = new ScriptedRoutes();
    for (const value of [1, 2, 3]) routes.submit(`set a ${value}`);
    routes.route.replied('n2', 3, 'not-leader', null);
    routes.tick(1000);
    routes.takeAttempts();
    routes.route.replied('n2', 1, undefined, OK);
    routes.tick(1900);
    expect(routes.takeLines()).toEqual([]);
  });
});

describe('a request that no client waits for', () => {
  test.each<[string, Partial<Request>, number, string[]]>([
    ['hgetall a', { client: { hasLeft: true } }, 20, ['n2']],
    ['quoin.eval a source', { caller: { hasLeft: true } }, 20, ['n2']],
    ['keys *', {}, 200, ['n2']],
    ['hgetall a', { client: { hasLeft: true } }, 9, []],
    ['hgetall a', { client: { hasLeft: false } }, 20, []],
    ['hgetall a', { client: { hasLeft: true }, session: CLIENT_SESSION }, 20, []],
    ['get a', { client: { hasLeft: true } }, 20, []],
    ['sort a', { client: { hasLeft: true } }, 20, []],
  ])('%s with %j is reported within %i s to the busy leaders %j', (line, changes, seconds, nodes) => {
    const routes = new ScriptedRoutes();
    routes.busyNodes.add('n2');
    routes.submit(line, changes);
    passSeconds(routes, seconds);
    expect(routes.abandonedAt).toEqual(nodes);
  });

  test.each(['n1', 'n2'])('is known to its holder %s alone, by session and sequence', (holder) => {
    const remote = new AbandonedRequests('n2', { sendMessage: () => false });
    const local = new AbandonedRequests('n1', {
      sendMessage: (_to, kind, group, body) => {
        remote.receive('n1', kind, group, Buffer.from(body));
        return true;
      },
    });
    for (const sequence of [7, 9]) local.report(holder, { ...CLIENT_SESSION, sequence });
    const [informed, other] = holder === 'n1' ? [local, remote] : [remote, local];
    const others = [
      { ...CLIENT_SESSION, sequence: 8 },
      { ...CLIENT_SESSION, session: '00000000000000c2' },
    ];
    expect([CLIENT_SESSION, ...others].map((id) => informed.has(id))).toEqual([true, false, false]);
    expect(other.has(CLIENT_SESSION)).toBe(false);
  });
});
