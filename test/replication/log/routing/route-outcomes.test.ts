/** A route reports a write as not run only if none of its attempts may have run: each history meets each way in which a write ends. */
import { describe, expect, test } from 'vitest';
import { LIMITS } from '../../../../src/base/limits.js';
import { ErrorReply, type Reply } from '../../../../src/keyspace/reply.js';
import type { Rejection } from '../../../../src/replication/log/replica/pending.js';
import { LogRoute } from '../../../../src/replication/log/routing/log-route.js';
import type { Request, SendVerdict } from '../../../../src/replication/request.js';
import { quietHub } from '../../../support/fakes/hub.js';
import { manualEnv } from '../../../support/fakes/manual-env.js';
import { routeGroups } from '../../../support/fakes/route-groups.js';
import { bucketOf, bytes, command } from '../../../support/nodes/test-machine.js';

const OWN_SESSION = { session: '0123456789abcdef', sequence: 1, acknowledgedBelow: 1 };

/** One write, which node n1 has sent to the leader n2. */
class SentWrite {
  readonly clock;
  readonly hub;
  readonly buckets = new Map([[0, bucketOf(0)]]);
  readonly replies: Reply[] = [];
  /** The route that has the write. */
  route: LogRoute;
  verdict: SendVerdict = 'send';
  #known = {};

  constructor(session: Request['session']) {
    const env = manualEnv('outcomes');
    this.clock = env.clock;
    this.hub = quietHub(env);
    this.hub.setCluster('test', 1);
    this.hub.setPeers([{ id: 'n2', grpc: 'n2:9001' }]);
    env.network.dialled('n2:9001').open();
    this.route = this.#createRoute(1);
    this.route.noteLeader('n2', 1);
    this.submit(session, (reply) => this.replies.push(reply));
  }

  submit(session: Request['session'], complete: (reply: Reply) => void): void {
    this.route.submit({
      definition: command('INCR'),
      bucket: bucketOf(0),
      args: [bytes('a')],
      completion: { complete },
      consistency: 'linearizable',
      ordered: false,
      session,
      client: { gate: { stopsLateWrites: false, check: () => this.verdict } },
    });
  }

  #createRoute(group: number): LogRoute {
    const { hub: peers, clock, buckets } = this;
    const groups = routeGroups({ peers, clock, buckets }, { routeOfSlot: () => this.route });
    this.#known = groups.host.known;
    return new LogRoute(group, groups);
  }

  /** A map that gives the write's slot to another group waits for a disk that hangs. */
  blockMap(): void {
    Object.assign(this.#known, { blocked: { slotOwners: [], groups: [] } });
  }

  reject(rejection: Rejection): void {
    this.route.replied('n2', 1, rejection, null);
  }

  /** The write's new group has no leader, unless `beforeMove` gives it one. */
  moveSlot(beforeMove = () => {}): void {
    const former = this.route;
    this.route = this.#createRoute(2);
    beforeMove();
    former.followSlots();
  }

  /** Sends the write if it waits to be sent. */
  resend(): void {
    this.route.noteLeader('n2', 1);
    this.route.followSlots();
  }

  /** Passes the timeout in a stall of the node, which counts for the client alone. */
  stall(): void {
    this.clock.running.planTick(this.clock.nowMs);
    this.tick(2 * LIMITS.requestTimeoutMs);
  }

  recheck(verdict: SendVerdict): void {
    this.verdict = verdict;
    this.route.recheck(this.clock.nowMs);
  }

  tick(passedMs: number): void {
    this.clock.advance(passedMs);
    this.route.tick(this.clock.nowMs);
  }

  get codes(): unknown[] {
    return this.replies.map((reply) => (reply instanceof ErrorReply ? reply.code : reply));
  }
}

type Step = (write: SentWrite) => void;

const MAY_HAVE_RUN: Record<string, Step> = {
  'is in flight': () => {},
  'has lost its link': ({ route }) => route.peerReset('n2'),
  'has lost its leader': ({ route }) => route.noteLeader(undefined, 2),
  'was proposed by a deposed leader': (write) => write.reject('leadership-lost'),
  'was logged for a missing slot': (write) => write.reject('missing'),
  'was in flight when its slot moved': (write) => write.moveSlot(),
  'has followed its slot after a lost leader': (write) => {
    write.reject('leadership-lost');
    write.moveSlot();
  },
};

const HAS_NOT_RUN: Record<string, Step> = {
  'has reached a follower': (write) => write.reject('not-leader'),
  'has reached a leader without its bucket': (write) => write.reject('behind'),
  'has followed its slot after a rejection': (write) => {
    write.reject('moved');
    write.moveSlot();
  },
};

const rejectRetry =
  (rejection: Rejection): Step =>
  (write) => {
    write.resend();
    write.reject(rejection);
  };

/** Each has the error of a write that has not run. */
const ENDINGS: readonly (readonly [name: string, code: string, end: Step])[] = [
  ['the group has no leader', 'NO_LEADER', ({ route }) => route.noteLeader(undefined, 3)],
  ['the node stops', 'SHUTTING_DOWN', ({ route }) => route.stop()],
  ['the node cannot store the next map', 'STARTING', (write) => write.blockMap()],
  ['its gate cancels it', 'TIMEOUT', (write) => write.recheck('cancel')],
  ['its gate fails it', 'NO_LEADER', (write) => write.recheck(ErrorReply.of('NO_LEADER', 'cut off'))],
  [
    'its bucket is dropped',
    'UNKNOWN_BUCKET',
    (write) => {
      write.buckets.clear();
      write.resend();
    },
  ],
];

/** These reject a retry, and say nothing about the attempt before it. */
const REJECTED_RETRIES: typeof ENDINGS = [
  ['the group is overloaded', 'OVERLOADED', rejectRetry('overloaded')],
  ['the disks are full', 'NO_DISK_SPACE', rejectRetry('no-room')],
  ['replicas are lacking', 'TOO_FEW_REPLICAS', rejectRetry('no-replicas')],
];

describe.each([
  ["the node's session", undefined],
  ["its client's session", OWN_SESSION],
])('a write with %s', (_, session) => {
  function finish(...steps: Step[]): unknown[] {
    const write = new SentWrite(session);
    for (const step of steps) step(write);
    write.tick(LIMITS.requestTimeoutMs);
    return write.codes;
  }

  describe.each(Object.entries(MAY_HAVE_RUN))('that %s', (history, begin) => {
    const endings = history === 'is in flight' ? ENDINGS : [...ENDINGS, ...REJECTED_RETRIES];
    test.each(endings)('has an unknown outcome when %s', (_name, _code, end) => {
      expect(finish(begin, end)).toEqual(['OUTCOME_UNKNOWN']);
    });
  });

  describe.each(Object.entries(HAS_NOT_RUN))('that %s', (_history, begin) => {
    test.each([...ENDINGS, ...REJECTED_RETRIES])('fails definitely when %s', (_name, code, end) => {
      expect(finish(begin, end)).toEqual([code]);
    });
  });
});

test('a write that timed out in a stall of its node does not follow its slot', () => {
  const write = new SentWrite(OWN_SESSION);
  write.stall();
  expect(write.codes).toEqual([]);
  write.moveSlot(() => {
    // A reply begins the timeouts of a route again.
    write.resend();
    write.tick(1);
    write.submit(undefined, () => {});
    write.route.replied('n2', 1, undefined, 1);
  });
  expect(write.codes).toEqual(['OUTCOME_UNKNOWN']);
});
