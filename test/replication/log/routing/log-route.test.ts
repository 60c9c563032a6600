import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../../sim/limits.js';
import { ByteReader } from '../../../../src/base/encoding/bytes.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { computeSlot } from '../../../../src/base/slots.js';
import { ErrorReply, OK, type Reply } from '../../../../src/keyspace/reply.js';
import { decodeFrameHeader, decodeMessages, MESSAGE } from '../../../../src/peers/frame.js';
import type { PeerHub } from '../../../../src/peers/peer-hub.js';
import { LogRoute } from '../../../../src/replication/log/routing/log-route.js';
import { routeSession } from '../../../../src/replication/log/routing/route-session.js';
import type { ReadConsistency, Request } from '../../../../src/replication/request.js';
import { quietHub } from '../../../support/fakes/hub.js';
import { type ManualEnv, manualEnv } from '../../../support/fakes/manual-env.js';
import { routeGroups } from '../../../support/fakes/route-groups.js';
import { ReplicaWorld } from '../../../support/nodes/replica-world.js';
import { bucketOf, bytes, command, plain, type Word } from '../../../support/nodes/test-machine.js';

interface Sent {
  readonly to: string;
  readonly sequence: number;
  readonly word: string;
  /** For a request that has moved from another group: its session, and its sequence number in that session. */
  readonly session?: string | undefined;
  readonly ofSession?: number | undefined;
}

/** A submitted request, whose replies are collected in `replies`. */
interface Submitted {
  readonly replies: unknown[];
  readonly request: Request;
}

/** The route of node n1 to group 1, whose members are elsewhere (n2, n3). */
class Fixture {
  readonly env: ManualEnv = manualEnv('route');
  readonly hub: PeerHub;
  readonly route: LogRoute;
  readonly buckets = new Map([0, 4].map((id) => [id, bucketOf(id)]));
  /** By slot: the route to another group that owns it now. */
  readonly moved = new Map<number, LogRoute>();

  constructor() {
    this.hub = quietHub(this.env);
    this.hub.setCluster('test', 1);
    this.hub.setPeers(['n1', 'n2', 'n3'].map((id) => ({ id, grpc: `${id}:9001` })));
    for (const id of ['n2', 'n3']) this.env.network.dialled(`${id}:9001`).open();
    this.sent();
    this.route = this.routeTo(1);
  }

  routeTo(group: number): LogRoute {
    const routeOfSlot = (slot: number) => this.moved.get(slot);
    const { hub: peers, buckets } = this;
    const { clock } = this.env;
    return new LogRoute(group, routeGroups({ peers, clock, buckets }, { routeOfSlot }));
  }

  submit(
    words: readonly Word[],
    options: { consistency?: ReadConsistency; ordered?: boolean; bucketId?: number } = {},
  ): Submitted {
    const replies: unknown[] = [];
    const request: Request = {
      definition: command(String(words[0])),
      bucket: bucketOf(options.bucketId ?? 0),
      args: words.slice(1).map(bytes),
      completion: { complete: (reply) => replies.push(summary(reply)) },
      consistency: options.consistency ?? 'linearizable',
      ordered: options.ordered ?? false,
      session: undefined,
    };
    this.route.submit(request);
    return { replies, request };
  }

  /** Returns the requests sent to peers since the last call. */
  sent(): Sent[] {
    this.hub.flush();
    const sent: Sent[] = [];
    for (const link of this.env.network.dials) {
      const to = link.remoteAddress.slice(0, 2);
      for (const frame of link.sent.splice(0)) {
        const reader = new ByteReader(frame);
        decodeFrameHeader(reader);
        decodeMessages(reader, (kind, _group, body) => {
          if (kind !== MESSAGE.forwardRequests) return;
          const fields = new ByteReader(body);
          const sequence = fields.varint();
          fields.varint();
          const hasOwnSession = (fields.u8() & 2) !== 0;
          const session = hasOwnSession ? fields.string() : undefined;
          const ofSession = hasOwnSession ? fields.varint() : undefined;
          if (hasOwnSession) fields.varint();
          fields.varint();
          fields.varint();
          const args = fields.varint();
          const word = args === 0 ? '' : fields.bytes().toString();
          sent.push({ to, sequence, word, ...(hasOwnSession ? { session, ofSession } : {}) });
        });
      }
    }
    return sent;
  }

  tick(ms = 20): void {
    this.env.clock.advance(ms);
    this.route.tick(this.env.clock.nowMs);
  }
}

function summary(reply: Reply): unknown {
  return reply instanceof ErrorReply ? reply.code : plain(reply);
}

const set = (key: string): Word[] => ['SET', key, 'v'];

describe('a route to a group', () => {
  test('sends to a known leader immediately, in submission order', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    for (const key of ['a', 'b', 'c']) fixture.submit(set(key));
    expect(fixture.sent()).toEqual([
      { to: 'n2', sequence: 1, word: 'a' },
      { to: 'n2', sequence: 2, word: 'b' },
      { to: 'n2', sequence: 3, word: 'c' },
    ]);
  });

  test('queues requests until it knows a leader', () => {
    const fixture = new Fixture();
    fixture.submit(set('a'));
    fixture.tick();
    expect(fixture.sent()).toEqual([]);
    fixture.route.noteLeader('n3', 4);
    expect(fixture.sent().map(({ to, word }) => to + word)).toEqual(['n3a']);
  });

  test('matches replies to their requests in any order', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    const [a, b] = [fixture.submit(set('a')), fixture.submit(['GET', 'b'])];
    fixture.route.replied('n2', 2, undefined, Buffer.from('x'));
    fixture.route.replied('n2', 1, undefined, OK);
    expect([a.replies, b.replies]).toEqual([['+OK'], ['x']]);
    expect(fixture.route.inflight).toBe(0);
  });

  test('completes a request once despite duplicate replies', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    const { replies } = fixture.submit(set('a'));
    for (let i = 0; i < 3; i++) fixture.route.replied('n2', 1, undefined, OK);
    fixture.route.replied('n2', 1, 'not-leader', null);
    fixture.route.replied('n2', 7, undefined, OK);
    fixture.tick(LIMITS.requestTimeoutMs * 2);
    expect(replies).toEqual(['+OK']);
    expect(fixture.sent()).toHaveLength(1);
  });

  test('resends pending requests to a new leader, in order and before later ones', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    for (const key of ['a', 'b', 'c']) fixture.submit(set(key));
    fixture.sent();
    fixture.route.replied('n2', 2, undefined, OK);
    fixture.route.noteLeader('n3', 2);
    fixture.submit(set('d'));
    expect(fixture.sent().map(({ to, word }) => to + word)).toEqual(['n3a', 'n3c', 'n3d']);
  });

  test('holds the requests behind a rejected one, and resends them in order', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    fixture.submit(set('a'));
    fixture.sent();
    fixture.route.replied('n2', 1, 'not-leader', null);
    fixture.submit(set('b'));
    expect(fixture.sent()).toEqual([]);
    fixture.tick();
    expect(fixture.sent().map(({ word }) => word)).toEqual(['a', 'b']);
  });

  test('backs off before resending a rejected large request, except to a new leader', () => {
    onTestFinished(changeLimits({ maxFrameBytes: 100 }));
    const fixture = new Fixture();
    const { route } = fixture;
    route.noteLeader('n2', 1);
    fixture.submit(['SET', 'a', 'v'.repeat(200)]);
    const queued = (node: string): boolean => {
      const isQueued = fixture.hub.queuedBytes(node) > 0;
      fixture.hub.flush();
      return isQueued;
    };
    expect(queued('n2')).toBe(true);
    fixture.tick(1000);
    route.replied('n2', 1, 'not-leader', null);
    fixture.tick(900);
    expect(queued('n2')).toBe(false);
    fixture.tick(100);
    expect(queued('n2')).toBe(true);
    fixture.tick(1000);
    route.replied('n2', 1, 'not-leader', null);
    route.noteLeader('n3', 2);
    expect(queued('n3')).toBe(true);
    route.replied('n2', 1, 'not-leader', null);
    fixture.tick();
    expect(queued('n3')).toBe(false);
  });

  test('resends pending requests after the link to the leader is reset', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    fixture.submit(set('a'));
    fixture.submit(set('b'));
    fixture.sent();
    fixture.route.peerReset('n3');
    expect(fixture.sent()).toEqual([]);
    fixture.route.peerReset('n2');
    expect(fixture.sent().map(({ word }) => word)).toEqual(['a', 'b']);
  });

  test('resends a request that has no reply after two seconds', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    fixture.submit(set('a'));
    fixture.sent();
    fixture.tick(1900);
    expect(fixture.sent()).toEqual([]);
    fixture.tick(200);
    expect(fixture.sent().map(({ word }) => word)).toEqual(['a']);
  });

  test('resends no reads that are answered one after another while an earlier write waits', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    fixture.submit(set('a'));
    for (let i = 0; i < 10; i++) fixture.submit(['GET', 'b']);
    fixture.sent();
    for (let sequence = 2; sequence <= 6; sequence++) {
      fixture.route.replied('n2', sequence, undefined, null);
      fixture.tick(500);
    }
    expect(fixture.sent().map(({ word }) => word)).toEqual(['a']);
    fixture.tick(1600);
    expect(fixture.sent().filter(({ word }) => word === 'b')).toHaveLength(5);
  });

  test('does not delay a resend for earlier replies while the leader rejects later requests', () => {
    const fixture = new Fixture();
    const { route } = fixture;
    route.noteLeader('n2', 1);
    // The leader rejects both, and the rejections are lost.
    fixture.submit(set('a'));
    fixture.tick(300);
    fixture.submit(set('b'));
    fixture.sent();
    fixture.tick(1700);
    fixture.submit(set('c'));
    expect(fixture.sent().map(({ word }) => word)).toEqual(['a', 'c']);
    route.replied('n2', 1, undefined, OK);
    route.replied('n2', 3, 'not-leader', null);
    fixture.tick(300);
    expect(fixture.sent().map(({ word }) => word)).toEqual(['b', 'c']);
  });

  test('does not delay a resend for a busy leader while that leader rejects later requests', () => {
    const fixture = new Fixture();
    const groups = routeGroups({ peers: fixture.hub, clock: fixture.env.clock });
    const busy = { ...groups.host.busy, delaysRequests: () => true };
    const route = new LogRoute(1, { ...groups, host: { ...groups.host, busy, leaders: { of: () => 'n2' } } });
    route.noteLeader('n2', 1);
    // The leader rejects both requests, and the first rejection is lost.
    for (const key of ['a', 'b']) route.submit(fixture.submit(set(key)).request);
    for (let elapsedMs = 0; elapsedMs < 2000; elapsedMs += 100) {
      fixture.sent();
      route.replied('n2', 2, 'not-leader', null);
      fixture.env.clock.advance(100);
      route.tick(fixture.env.clock.nowMs);
    }
    expect(fixture.sent().map(({ word }) => word)).toEqual(['a', 'b']);
  });

  test('queues requests while its leader is unreachable', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    fixture.env.network.dialled('n2:9001').end('reset');
    fixture.submit(set('a'));
    expect(fixture.sent()).toEqual([]);
    fixture.env.clock.advance(5000);
    fixture.env.network.dialled('n2:9001').open();
    fixture.tick();
    expect(fixture.sent().map(({ word }) => word)).toEqual(['a']);
  });

  test('rejects with OVERLOADED past the limit of in-flight requests', () => {
    onTestFinished(changeLimits({ maxInflightRequestsPerGroup: 3 }));
    const fixture = new Fixture();
    const all = [1, 2, 3, 4].map((n) => fixture.submit(set(`k${n}`)));
    expect(all.map(({ replies }) => replies)).toEqual([[], [], [], ['OVERLOADED']]);
    fixture.route.noteLeader('n2', 1);
    fixture.route.replied('n2', 1, undefined, OK);
    expect(fixture.submit(set('again')).replies).toEqual([]);
  });

  test('rejects with OVERLOADED past the limit of in-flight bytes, but admits any size below it', () => {
    onTestFinished(changeLimits({ maxInflightRequestBytesPerGroup: 100 }));
    const fixture = new Fixture();
    const large = ['SET', 'a', 'v'.repeat(200)];
    expect([fixture.submit(large), fixture.submit(set('b'))].map(({ replies }) => replies)).toEqual([
      [],
      ['OVERLOADED'],
    ]);
    fixture.route.noteLeader('n2', 1);
    fixture.route.replied('n2', 1, undefined, OK);
    expect([fixture.submit(set('c')), fixture.submit(large)].map(({ replies }) => replies)).toEqual([[], []]);
  });

  test('sends the lowest pending sequence number with each request', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    for (const key of ['a', 'b', 'c']) fixture.submit(set(key));
    fixture.route.replied('n2', 1, undefined, OK);
    fixture.route.replied('n2', 3, undefined, OK);
    fixture.submit(set('d'));
    fixture.hub.flush();
    const frames = fixture.env.network.dialled('n2:9001').sent;
    const floors: number[] = [];
    for (const frame of frames) {
      const reader = new ByteReader(frame);
      decodeFrameHeader(reader);
      decodeMessages(reader, (kind, _group, body) => {
        const fields = new ByteReader(body);
        fields.varint();
        if (kind === MESSAGE.forwardRequests) floors.push(fields.varint());
      });
    }
    expect(floors).toEqual([1, 1, 1, 2]);
  });
});

describe('a request whose slot migrates to another group', () => {
  test('waits for the map without blocking other slots, and is resent in order with its session', () => {
    const fixture = new Fixture();
    const { route } = fixture;
    route.noteLeader('n2', 1);
    const moving = ['{x}1', '{x}2'].map((key) => fixture.submit(set(key)));
    const staying = fixture.submit(set('{y}1'));
    expect(fixture.sent()).toHaveLength(3);
    route.replied('n2', 1, 'moved', null);
    moving.push(fixture.submit(set('{x}3')));
    fixture.submit(set('{y}2'));
    expect(fixture.sent().map(({ word }) => word)).toEqual(['{y}2']);
    route.replied('n2', 3, undefined, OK);
    expect(staying.replies).toEqual(['+OK']);
    const next = fixture.routeTo(2);
    next.noteLeader('n3', 1);
    fixture.moved.set(computeSlot(bytes('x')), next);
    route.followSlots();
    const session = routeSession(fixture.hub.boot, 1);
    expect(fixture.sent()).toEqual([
      { to: 'n3', sequence: 1, word: '{x}1', session, ofSession: 1 },
      { to: 'n3', sequence: 2, word: '{x}2', session, ofSession: 2 },
      { to: 'n3', sequence: 3, word: '{x}3', session, ofSession: 4 },
    ]);
    // The old group's leader is late.
    route.replied('n2', 2, 'moved', null);
    for (const sequence of [1, 2, 3]) next.replied('n3', sequence, undefined, OK);
    expect(moving.map(({ replies }) => replies)).toEqual([['+OK'], ['+OK'], ['+OK']]);
  });

  test('is retried at the same group if the map does not change', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    fixture.submit(set('{x}1'));
    fixture.submit(set('{x}2'));
    fixture.sent();
    for (const sequence of [1, 2]) fixture.route.replied('n2', sequence, 'moved', null);
    fixture.tick();
    expect(fixture.sent()).toEqual([]);
    fixture.tick(1000);
    expect(fixture.sent().map(({ word }) => word)).toEqual(['{x}1', '{x}2']);
  });
});

describe('the outcome of a request without a reply', () => {
  test('is NO_LEADER if it was never sent, because no leader is known', () => {
    const fixture = new Fixture();
    const write = fixture.submit(set('a'));
    const read = fixture.submit(['GET', 'a']);
    fixture.tick(LIMITS.requestTimeoutMs - 1);
    expect([write.replies, read.replies]).toEqual([[], []]);
    fixture.tick(1);
    expect([write.replies, read.replies]).toEqual([['NO_LEADER'], ['NO_LEADER']]);
  });

  test('is OUTCOME_UNKNOWN for a write that was sent and TIMEOUT for a read', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    const write = fixture.submit(set('a'));
    const read = fixture.submit(['GET', 'a']);
    fixture.tick(LIMITS.requestTimeoutMs);
    expect([write.replies, read.replies]).toEqual([['OUTCOME_UNKNOWN'], ['TIMEOUT']]);
  });

  test('times out from the last reply to an earlier request, without resends meanwhile', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    const writes = Array.from({ length: 32 }, () => fixture.submit(set('a')));
    fixture.sent();
    for (let sequence = 1; sequence <= 30; sequence++) {
      fixture.tick(1000);
      fixture.route.replied('n2', sequence, undefined, null);
    }
    expect(fixture.sent()).toEqual([]);
    fixture.tick(LIMITS.requestTimeoutMs - 1);
    expect(writes.flatMap(({ replies }) => replies)).toEqual(Array(30).fill(null));
    fixture.tick(1);
    expect(writes.slice(30).flatMap(({ replies }) => replies)).toEqual(Array(2).fill('OUTCOME_UNKNOWN'));
  });

  test('is not delayed by replies to later requests', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    const { replies } = fixture.submit(set('a'));
    fixture.submit(set('b'));
    fixture.tick(LIMITS.requestTimeoutMs - 1);
    fixture.route.replied('n2', 2, undefined, null);
    fixture.tick(1);
    expect(replies).toEqual(['OUTCOME_UNKNOWN']);
  });

  test('stays OUTCOME_UNKNOWN after a later attempt is definitely rejected', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    const { replies } = fixture.submit(set('a'));
    fixture.route.replied('n2', 1, 'leadership-lost', null);
    fixture.tick();
    fixture.route.replied('n2', 1, 'not-leader', null);
    fixture.route.noteLeader(undefined, 2);
    fixture.tick(LIMITS.requestTimeoutMs);
    expect(replies).toEqual(['OUTCOME_UNKNOWN']);
  });

  test('is definite for a write whose attempts were all rejected unapplied', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    const { replies } = fixture.submit(set('a'));
    fixture.route.replied('n2', 1, 'not-leader', null);
    fixture.route.noteLeader(undefined, 2);
    fixture.tick(LIMITS.requestTimeoutMs);
    expect(replies).toEqual(['NO_LEADER']);
  });

  test('is delayed, within a bound, for a large request that is resent to each new leader', () => {
    onTestFinished(changeLimits({ slowestBytesPerMs: 1 }));
    const endsAfterMs = (valueBytes: number, isStable: boolean): number => {
      const fixture = new Fixture();
      fixture.route.noteLeader('n2', 1);
      const { replies } = fixture.submit(['SET', 'a', 'v'.repeat(valueBytes - 1)]);
      let passedMs = 0;
      for (; replies.length === 0; passedMs += 1000) {
        if (!isStable && passedMs % 4000 === 0) {
          fixture.route.noteLeader(undefined, passedMs + 2);
          fixture.route.noteLeader(passedMs % 8000 === 0 ? 'n3' : 'n2', passedMs + 2);
        }
        fixture.tick(1000);
      }
      expect(replies).toEqual(['OUTCOME_UNKNOWN']);
      return passedMs;
    };
    const { requestTimeoutMs } = LIMITS;
    expect(endsAfterMs(5000, true)).toBe(requestTimeoutMs + 5000);
    expect(endsAfterMs(5000, false)).toBe(requestTimeoutMs + 5 * 5000);
    expect(endsAfterMs(10, false)).toBe(requestTimeoutMs + 1000);
  });

  test('is OVERLOADED immediately if the leader rejects the first attempt as overloaded', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    const { replies } = fixture.submit(set('a'));
    fixture.route.replied('n2', 1, 'overloaded', null);
    expect(replies).toEqual(['OVERLOADED']);
  });

  test('is not decided by an overloaded resend, since the first attempt may still be answered', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    const answered = fixture.submit(set('a'));
    const unanswered = fixture.submit(set('b'));
    fixture.sent();
    fixture.tick(2100);
    expect(fixture.sent()).toHaveLength(2);
    fixture.route.replied('n2', 1, 'overloaded', null);
    fixture.route.replied('n2', 2, 'overloaded', null);
    expect(answered.replies).toEqual([]);
    fixture.route.replied('n2', 1, undefined, OK);
    fixture.tick(LIMITS.requestTimeoutMs);
    expect([answered.replies, unanswered.replies]).toEqual([['+OK'], ['OUTCOME_UNKNOWN']]);
  });

  test('stays open while a large reply is in transfer, without resends', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    const { replies } = fixture.submit(['GET', 'large']);
    expect(fixture.sent()).toHaveLength(1);
    fixture.route.waits(1, 100 * 1024 * LIMITS.slowestBytesPerMs);
    for (let passedMs = 0; passedMs < 100_000; passedMs += 1000) fixture.tick(1000);
    expect([fixture.sent(), replies]).toEqual([[], []]);
    fixture.route.replied('n2', 1, undefined, bytes('value'));
    expect(replies).toEqual(['value']);
  });

  test('is the reply to the first attempt of a read, even if its resend was overloaded', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    const answered = fixture.submit(['GET', 'a']);
    const unanswered = fixture.submit(['GET', 'b']);
    fixture.sent();
    fixture.tick(2100);
    expect(fixture.sent()).toHaveLength(2);
    fixture.route.replied('n2', 1, 'overloaded', null);
    fixture.route.replied('n2', 2, 'overloaded', null);
    fixture.route.replied('n2', 1, undefined, bytes('value'));
    fixture.tick(LIMITS.requestTimeoutMs);
    expect([answered.replies, unanswered.replies]).toEqual([['value'], ['TIMEOUT']]);
  });

  test('is UNKNOWN_BUCKET once its bucket is dropped, unless an attempt may have been applied', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    const sent = fixture.submit(set('a'), { bucketId: 4 });
    fixture.route.noteLeader(undefined, 2);
    const unsent = fixture.submit(set('b'), { bucketId: 4 });
    const other = fixture.submit(set('c'));
    fixture.buckets.delete(4);
    fixture.sent();
    fixture.route.noteLeader('n3', 3);
    expect([sent.replies, unsent.replies, other.replies]).toEqual([
      ['OUTCOME_UNKNOWN'],
      ['UNKNOWN_BUCKET'],
      [],
    ]);
    expect(fixture.sent().map(({ word }) => word)).toEqual(['c']);
  });

  test('at shutdown is OUTCOME_UNKNOWN for a sent write, and SHUTTING_DOWN otherwise', () => {
    const fixture = new Fixture();
    fixture.route.noteLeader('n2', 1);
    const write = fixture.submit(set('a'));
    const read = fixture.submit(['GET', 'a']);
    fixture.route.noteLeader(undefined, 2);
    const unsent = fixture.submit(set('b'));
    fixture.route.stop();
    expect([write.replies, read.replies, unsent.replies]).toEqual([
      ['OUTCOME_UNKNOWN'],
      ['SHUTTING_DOWN'],
      ['SHUTTING_DOWN'],
    ]);
    fixture.route.replied('n2', 1, undefined, OK);
    expect(write.replies).toHaveLength(1);
  });

  test('is delivered exactly once under any sequence of events', async () => {
    const anyEvent = fc.oneof(
      fc.record({ what: fc.constant('submit' as const), write: fc.boolean() }),
      fc.record({
        what: fc.constant('reply' as const),
        sequence: fc.integer({ min: 1, max: 30 }),
        refusal: fc.constantFrom(
          undefined,
          'not-leader' as const,
          'leadership-lost' as const,
          'behind' as const,
          'overloaded' as const,
        ),
      }),
      fc.record({
        what: fc.constant('leader' as const),
        leader: fc.constantFrom('n2', 'n3', undefined),
        term: fc.nat(12),
      }),
      fc.record({ what: fc.constant('reset' as const), peer: fc.constantFrom('n2', 'n3') }),
      fc.record({ what: fc.constant('tick' as const), ms: fc.constantFrom(20, 700, 3000) }),
    );
    await fc.assert(
      fc.property(fc.array(anyEvent, { maxLength: 60 }), (events) => {
        const fixture = new Fixture();
        const all: Submitted[] = [];
        /** Writes that some attempt may have executed: an error must not report them as not executed. */
        const maybe = new Set<number>();
        let sequence = 0;
        for (const event of events) {
          if (event.what === 'submit') {
            sequence++;
            all.push(fixture.submit(event.write ? set(`k${sequence}`) : ['GET', `k${sequence}`]));
          } else if (event.what === 'reply') {
            // Only what was sent is answered.
            if (maybe.has(event.sequence)) fixture.route.replied('n2', event.sequence, event.refusal, OK);
          } else if (event.what === 'leader') fixture.route.noteLeader(event.leader, event.term);
          else if (event.what === 'reset') fixture.route.peerReset(event.peer);
          else fixture.tick(event.ms);
          for (const { sequence: number } of fixture.sent()) maybe.add(number);
        }
        fixture.tick(LIMITS.requestTimeoutMs);
        for (const [position, { replies, request }] of all.entries()) {
          expect(replies).toHaveLength(1);
          if (replies[0] === 'OUTCOME_UNKNOWN') {
            expect(request.definition.isWrite).toBe(true);
            expect(maybe.has(position + 1)).toBe(true);
          }
        }
        expect(fixture.route.inflight).toBe(0);
      }),
      { seed: 1, numRuns: 300 },
    );
  });
});

describe('reads that need no leader', () => {
  test('are served locally while writes wait for a leader', () => {
    const world = new ReplicaWorld({ seed: 'stale', members: 1 });
    world.run('SET', 'a', 'x');
    const { replica, life } = world.members[0]!;
    const { hub: peers, env } = life;
    const route = new LogRoute(1, routeGroups({ peers, clock: env.clock }, { member: () => replica }));
    const outcomes: unknown[] = [];
    const request = (words: readonly Word[], consistency: ReadConsistency): Request => ({
      definition: command(String(words[0])),
      bucket: bucketOf(0),
      args: words.slice(1).map(bytes),
      completion: { complete: (reply) => outcomes.push(summary(reply)) },
      consistency,
      ordered: false,
      session: undefined,
    });
    route.submit(request(['SET', 'b', 'y'], 'linearizable'));
    route.submit(request(['GET', 'a'], 'linearizable'));
    expect(outcomes).toEqual([]);
    route.submit(request(['GET', 'a'], 'stale'));
    expect(outcomes).toEqual(['x']);
    route.noteLeader('n1', 1);
    world.until('the others are answered', () => outcomes.length === 3);
    expect(outcomes.slice(1).sort()).toEqual(['+OK', 'x']);
  });
});
