/** Which writes count as late after a hang or a failover, rule by rule. `outcomes.test.ts` has whole nodes and their clients. */
import { describe, expect, test, vi } from 'vitest';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { LateWrites } from '../../../src/node/failover/late-writes.js';
import type { IsolationMonitor } from '../../../src/node/isolation.js';
import type { NodeParts } from '../../../src/node/parts.js';
import type { Barrier } from '../../../src/replication/log/replica/reads/pending-reads.js';
import { bucketOf } from '../../support/nodes/test-machine.js';

/** The log whose leader is the master, and another one. */
const [MAIN, OTHER] = [1, 2];
const START_MS = 10_000;
const HANG_MS = 1500;
const MEMBERS = ['n1', 'n2', 'n3'];

/** The node n1, which is a member of two logs. The test plays all its other parts. */
class Fixture {
  nowMs = START_MS;
  readonly late: LateWrites;
  readonly busy = { workedMs: 0 };
  readonly clock = { monotonicMs: () => this.nowMs, isSharedByCluster: false };
  readonly map = { nodes: [...MEMBERS], groups: [MAIN, OTHER].map((id) => ({ id, members: MEMBERS })) };
  readonly silentMs = new Map<string, number>();
  readonly cutOff = { sinceMs: -Infinity, untilMs: -Infinity, silentAtMs: -Infinity };
  readonly barriers: Barrier[] = [];
  readonly queries: { onResult(contactSinceMs: number): void }[] = [];
  readonly replicas = new Map([MAIN, OTHER].map((log) => [log, this.#createReplica()]));
  beginIteration = (): void => {};
  readonly #routes = new Map<number, { leader: string | undefined; term: number }>();
  readonly #leaders = new Map<number, string | undefined>();
  readonly #listeners: (() => void)[] = [];

  constructor(mainLeader: string, otherLeader: string | undefined, electionTimeoutMs = 1000) {
    const data = (log: number) => this.replicas.get(log);
    const contacts = { start: (query: Fixture['queries'][number]) => this.queries.push(query) };
    const runtime = { routes: this.#routes, data, getLogNumber: (group: number) => group, contacts };
    const parts = {
      self: 'n1',
      clock: this.clock,
      env: { clock: this.clock },
      busy: this.busy,
      logger: SILENT_LOGGER,
      known: { current: this.map, bucketsByName: new Map([['default', bucketOf(0)]]) },
      logs: { runtimes: [runtime], data, allData: () => this.replicas.values() },
      leaders: {
        of: (log: number) => this.#leaders.get(log),
        prependListener: (listener: () => void) => this.#listeners.unshift(listener),
      },
      driver: {
        addParticipant: ({ beginIteration }: Pick<Fixture, 'beginIteration'>) => {
          this.beginIteration = beginIteration;
        },
      },
    };
    const isolation: Partial<IsolationMonitor> = {
      getLogNumber: () => MAIN,
      getLastCutOff: () => this.cutOff,
      getSilentAtMs: () => this.cutOff.silentAtMs,
      measureSilence: (node) => this.silentMs.get(node) ?? 0,
    };
    const timing = { electionTimeoutMs, leaderSilenceMs: 400 };
    // oxlint-disable-next-line quoin/no-double-cast -- Real parts would need a whole node, and these rules use few of them.
    this.late = new LateWrites(parts as unknown as NodeParts, isolation as IsolationMonitor, timing);
    this.elect(MAIN, mainLeader, 1);
    this.elect(OTHER, otherLeader, 1);
    this.pass(100);
  }

  #createReplica() {
    return {
      leading: false,
      term: 0,
      acceptsAlways: false,
      handedOverAtMs: -Infinity,
      policy: { hasSingleProposer: true },
      refusePending: vi.fn(),
      awaitUpToDate: (barrier: Barrier) => this.barriers.push(barrier),
    };
  }

  elect(log: number, leader: string | undefined, term: number): void {
    Object.assign(this.replicas.get(log)!, { leading: leader === 'n1', term });
    this.#leaders.set(log, leader);
    for (const listener of this.#listeners) listener();
    this.#routes.set(log, { leader, term });
  }

  pass(durationMs: number): void {
    for (const untilMs = this.nowMs + durationMs; this.nowMs < untilMs;) this.stall(25);
  }

  /** Lets the next tick come after this time. */
  stall(durationMs: number): void {
    this.nowMs += durationMs;
    this.late.tick(this.nowMs);
  }

  isLate(log = OTHER, openedAtMs = START_MS): boolean {
    return this.late.isOutdated(bucketOf(0), log, openedAtMs, this.nowMs);
  }

  holds(log = OTHER, submittedAtMs = this.nowMs): boolean {
    return this.late.holdsWrite(log, submittedAtMs, this.nowMs);
  }
}

describe('a stall of a node whose log has no leader', () => {
  test.each<[string, number, (node: Fixture) => unknown, boolean]>([
    ['makes writes late after 1.5 election timeouts', HANG_MS, () => {}, true],
    ['makes no write late if it is shorter', HANG_MS - 1, () => {}, false],
    ['makes no write late if it was spent on work', HANG_MS, ({ busy }) => (busy.workedMs += 1000), false],
    ['makes no write late at the only node', HANG_MS, ({ map }) => map.nodes.splice(1), false],
    [
      'makes no write late if all nodes share it',
      HANG_MS,
      ({ clock }) => (clock.isSharedByCluster = true),
      false,
    ],
  ])('%s', (_, stallMs, prepare, isLate) => {
    const node = new Fixture('n2', undefined);
    const listener = vi.fn();
    node.late.onAbsence(listener);
    prepare(node);
    node.stall(stallMs);
    const { wasAbsentRecently, revision } = node.late;
    expect([node.isLate(), wasAbsentRecently, revision, listener.mock.calls.length]).toEqual([
      isLate,
      isLate,
      +isLate,
      +isLate,
    ]);
  });

  test.each(['tick', 'checkClock'] as const)('is not excused by work before the last %s', (method) => {
    const node = new Fixture('n2', undefined);
    node.busy.workedMs += 1000;
    node.nowMs += method === 'tick' ? 25 : 1000;
    node.late[method](node.nowMs);
    node.stall(HANG_MS);
    expect(node.isLate()).toBe(true);
  });

  test('is noticed by a write before the next tick, once, and concerns older connections for two minutes', () => {
    const node = new Fixture('n2', undefined);
    node.nowMs += HANG_MS;
    const wokeAtMs = node.late.checkClock();
    expect([node.isLate(OTHER, wokeAtMs), node.isLate(OTHER, wokeAtMs + 1)]).toEqual([true, false]);
    node.pass(120_000);
    expect([node.isLate(), node.isLate(OTHER, wokeAtMs + 1), node.late.wasAbsentRecently]).toEqual([
      true,
      false,
      false,
    ]);
    node.pass(25);
    expect(node.isLate()).toBe(false);
  });

  test('is not excused by a leader of which the node learns afterwards', () => {
    const node = new Fixture('n2', undefined);
    node.nowMs += HANG_MS;
    node.elect(OTHER, 'n1', 2);
    node.pass(25);
    expect(node.isLate()).toBe(true);
  });
});

describe('a hang of a leader', () => {
  test.each<[string, (node: Fixture) => unknown]>([
    ['another node leads', (node) => node.elect(OTHER, 'n2', 1)],
    ['it leads in a later term', (node) => node.elect(OTHER, 'n1', 2)],
    ['its replica has stepped down', (node) => (node.replicas.get(OTHER)!.leading = false)],
    ['all members propose', (node) => (node.replicas.get(OTHER)!.acceptsAlways = true)],
    ['it is absent for another reason', (node) => node.late.noteAbsence('left')],
  ])('makes the writes of its log late only when %s', (_, change) => {
    const node = new Fixture('n2', 'n1');
    node.stall(HANG_MS);
    node.stall(HANG_MS);
    expect([node.isLate(), node.holds()]).toEqual([false, false]);
    const { revision } = node.late;
    change(node);
    expect(node.isLate()).toBe(true);
    node.pass(100);
    expect(node.late.revision).toBe(revision + 1);
  });

  test('does not excuse an earlier absence', () => {
    const node = new Fixture('n2', 'n1');
    node.late.noteAbsence('left');
    node.stall(HANG_MS);
    expect(node.isLate()).toBe(true);
  });

  test('returns the collected writes to their routes, once, only where all members propose', () => {
    const node = new Fixture('n2', 'n1');
    const replica = node.replicas.get(OTHER)!;
    replica.acceptsAlways = true;
    node.nowMs += HANG_MS;
    node.beginIteration();
    node.beginIteration();
    expect([...node.replicas.values()].map(({ refusePending }) => refusePending.mock.calls.length)).toEqual([
      0, 1,
    ]);
    replica.acceptsAlways = false;
    expect(node.isLate()).toBe(true);
  });
});

describe('a hang of a follower holds its writes until the leader has told since when they are in contact', () => {
  test.each([
    ['before the hang', 1, 0, false],
    ['during the hang', 1, 500, true],
    ['during the first of two hangs', 2, 500, true],
  ])('%s', (_, hangs, afterMs, isLate) => {
    const node = new Fixture('n2', 'n2');
    const hungAtMs = node.nowMs;
    for (let hang = 0; hang < hangs; hang++) node.stall(HANG_MS);
    node.pass(200);
    expect(node.holds()).toBe(true);
    node.queries.at(-1)!.onResult(hungAtMs + afterMs);
    expect([node.holds(), node.isLate()]).toEqual([false, isLate]);
  });
});

test('a follower that has hung with its leader has late writes once it misses that leader', () => {
  const node = new Fixture('n2', 'n2');
  node.stall(HANG_MS);
  node.queries.at(-1)!.onResult(START_MS);
  node.elect(OTHER, undefined, 1);
  expect(node.isLate()).toBe(true);
});

test('after a long stall that is no absence, a write waits until the end of its connection could be read', () => {
  const node = new Fixture('n2', 'n2', 5000);
  node.stall(HANG_MS - 1);
  expect([node.holds(), node.late.wasDelayed(OTHER, node.nowMs)]).toEqual([false, false]);
  node.stall(HANG_MS);
  const submittedAtMs = node.nowMs;
  const held = [0, 1, 2, 3].map(() => {
    const holds = node.holds(OTHER, submittedAtMs);
    node.pass(25);
    return holds;
  });
  expect(held).toEqual([true, true, true, false]);
  expect([75, 76].map((afterMs) => node.late.wasDelayed(OTHER, submittedAtMs + afterMs))).toEqual([
    true,
    false,
  ]);
  expect(node.holds()).toBe(false);
});

test('a node that was cut off from a log treats the connections from before as late, for two minutes', () => {
  const node = new Fixture('n2', 'n2');
  const { nowMs } = node;
  Object.assign(node.cutOff, { sinceMs: START_MS, untilMs: nowMs, silentAtMs: nowMs });
  node.pass(120_000);
  expect([node.isLate(), node.isLate(OTHER, START_MS + 1), node.late.wasDelayed(OTHER, nowMs)]).toEqual([
    true,
    false,
    true,
  ]);
  node.pass(25);
  expect(node.isLate()).toBe(false);
});

describe('the writes of a former master', () => {
  const handOver = (node: Fixture): number => (node.replicas.get(MAIN)!.handedOverAtMs = node.nowMs);
  const shareClock = (node: Fixture): boolean => (node.clock.isSharedByCluster = true);
  const silence = (node: Fixture, forMs: number): void => {
    for (const peer of ['n2', 'n3']) node.silentMs.set(peer, forMs);
    node.pass(25);
    node.silentMs.clear();
    node.pass(25);
  };

  test.each<[string, (node: Fixture) => unknown, string, number, boolean]>([
    ['are late once another node leads', () => {}, 'n2', 2, true],
    ['are not late if it wins the next term', () => {}, 'n1', 2, false],
    ['are late if it wins only the term after that', () => {}, 'n1', 3, true],
    ['are not late after a handover', handOver, 'n2', 2, false],
    [
      'are not late after a handover whose election takes long',
      (node) => [handOver(node), node.elect(MAIN, undefined, 1), node.pass(1025)],
      'n2',
      2,
      false,
    ],
    [
      'are late long after a handover that has failed',
      (node) => [handOver(node), node.pass(1025)],
      'n2',
      2,
      true,
    ],
    [
      'are late after a handover of its earlier term',
      (node) => [handOver(node), node.pass(25), node.elect(MAIN, 'n1', 2)],
      'n2',
      3,
      true,
    ],
    [
      'are not late if all nodes share a clock',
      (node) => [shareClock(node), silence(node, 500)],
      'n2',
      2,
      false,
    ],
    [
      'are late with a shared clock if its links were closed',
      (node) => [shareClock(node), silence(node, Infinity)],
      'n2',
      2,
      true,
    ],
    [
      'are not late if its links were closed in an earlier term',
      (node) => [shareClock(node), silence(node, Infinity), node.elect(MAIN, 'n1', 2)],
      'n2',
      3,
      false,
    ],
    [
      'are not late if all members proposed',
      (node) => [
        Object.assign(node.replicas.get(MAIN)!.policy, { hasSingleProposer: false }),
        node.elect(MAIN, 'n1', 2),
      ],
      'n2',
      3,
      false,
    ],
    ['are not late at the only node', ({ map }) => map.nodes.splice(1), 'n1', 3, false],
  ])('%s', (_, prepare, leader, term, isLate) => {
    const node = new Fixture('n1', 'n1');
    prepare(node);
    node.elect(MAIN, undefined, term);
    expect(node.isLate()).toBe(false);
    node.elect(MAIN, leader, term);
    expect(node.isLate()).toBe(isLate);
  });
});

describe('a master that may have been replaced', () => {
  test.each<[string, (node: Fixture) => unknown]>([
    ['a short stall', (node) => node.stall(400)],
    ['the silence of a majority', (node) => [node.silentMs.set('n2', 400).set('n3', 400), node.pass(25)]],
  ])('holds the writes of other logs after %s, until one round has confirmed it', (_, fault) => {
    const node = new Fixture('n1', 'n2');
    node.silentMs.set('n2', Infinity);
    node.pass(25);
    expect(node.holds()).toBe(false);
    fault(node);
    expect([node.holds(MAIN), node.holds(), node.holds(), node.barriers.length]).toEqual([
      false,
      true,
      true,
      1,
    ]);
    node.barriers.pop()!.refused();
    node.pass(25);
    expect(node.holds()).toBe(true);
    node.barriers.pop()!.passed();
    node.pass(25);
    expect(node.holds()).toBe(false);
  });

  test('is not confirmed by a round that began before a second stall', () => {
    const node = new Fixture('n1', 'n2');
    node.stall(400);
    const firstAtMs = node.nowMs;
    node.holds();
    node.stall(400);
    node.barriers.pop()!.passed();
    expect([node.holds(OTHER, firstAtMs), node.holds(), node.barriers.length]).toEqual([false, true, 1]);
  });

  test('holds them for 1.5 seconds at most, and asks no log that it does not lead', () => {
    const node = new Fixture('n1', 'n2');
    node.stall(400);
    node.elect(MAIN, undefined, 1);
    node.pass(1475);
    expect([node.holds(), node.barriers]).toEqual([true, []]);
    node.pass(25);
    expect(node.holds()).toBe(false);
  });

  test('is confirmed by its next election, and asks again after the next stall', () => {
    const node = new Fixture('n1', 'n2');
    node.stall(400);
    node.holds();
    node.elect(MAIN, 'n1', 2);
    expect(node.holds()).toBe(false);
    node.stall(400);
    expect([node.holds(), node.barriers.length]).toEqual([true, 2]);
  });
});
