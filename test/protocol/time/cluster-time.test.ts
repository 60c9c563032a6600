import { describe, expect, test } from 'vitest';
import { DecodeError } from '../../../src/base/encoding/bytes.js';
import { decode, encode } from '../../../src/base/encoding/codec.js';
import { ClockOffset } from '../../../src/protocol/time/clock-offset.js';
import { ClusterTime, type TimeReport } from '../../../src/protocol/time/cluster-time.js';
import { timeReport } from '../../../src/protocol/time/codec.js';
import { RecentMaximum } from '../../../src/protocol/time/recent-maximum.js';

const START_MS = 1_750_000_000_000;
const HOUR_MS = 3_600_000;

interface Machine {
  readonly id: string;
  /** Its monotonic time when the test began; each has a beginning of its own. */
  originMs: number;
  /** Ratio of its monotonic time to the test's. */
  readonly rate: number;
  time: ClusterTime;
  lives: number;
}

/** Nodes that report their time to each other over links with a delay. */
class TimeNet {
  nowMs = 0;
  readonly machines: Machine[] = [];
  readonly setBacks: string[] = [];
  delayMs = 0.2;

  readonly #members: readonly string[];

  constructor(wallAheadMs: readonly number[], rates: readonly number[] = []) {
    this.#members = wallAheadMs.map((_, number) => `n${number + 1}`);
    for (const [number, aheadMs] of wallAheadMs.entries()) {
      const machine = {
        id: `n${number + 1}`,
        originMs: 1000 * (number + 1),
        rate: rates[number] ?? 1,
        lives: 0,
        time: new ClusterTime('', '', 0, 0),
      };
      this.machines.push(machine);
      this.restart(number, aheadMs);
    }
  }

  restart(number: number, wallAheadMs: number): void {
    const machine = this.machines[number]!;
    const { id } = machine;
    machine.lives++;
    machine.time = new ClusterTime(
      id,
      this.#bootOf(machine),
      START_MS + this.nowMs + wallAheadMs,
      this.monotonicMs(machine),
    );
    machine.time.onSetBack = () => this.setBacks.push(id);
    machine.time.setMembers(this.#members, this.monotonicMs(machine));
  }

  /** Its monotonic clock stands still while the others' go on. */
  suspend(number: number, forMs: number): void {
    this.nowMs += forMs;
    this.machines[number]!.originMs -= forMs;
  }

  #bootOf({ id, lives }: Machine): string {
    return `${id}, life ${lives}`;
  }

  monotonicMs({ originMs, rate }: Machine): number {
    return originMs + this.nowMs * rate;
  }

  report(from: number, to: number): void {
    const [sender, receiver] = [this.machines[from]!, this.machines[to]!];
    const report = sender.time.reportTo(receiver.id, this.monotonicMs(sender));
    this.nowMs += this.delayMs;
    receiver.time.receive(sender.id, this.#bootOf(sender), report, this.monotonicMs(receiver));
  }

  /** Each of these reports to all others, once a second. */
  exchange(rounds = 1, numbers: readonly number[] = [...this.machines.keys()]): void {
    for (let round = 0; round < rounds; round++) {
      for (const from of numbers) for (const to of numbers) if (from !== to) this.report(from, to);
      this.nowMs += 1000;
    }
  }

  /** How far each node's time is ahead of the test's. */
  aheadMs(): number[] {
    return this.machines.map((machine) =>
      Math.round(machine.time.at(this.monotonicMs(machine)) - START_MS - this.nowMs),
    );
  }

  spreadMs(): number {
    const ahead = this.aheadMs();
    return Math.max(...ahead) - Math.min(...ahead);
  }
}

describe('cluster time', () => {
  test.each([12_000, 60_000])(
    'does not move when a node reads the reports of a stall of %i ms',
    (stallMs) => {
      const net = new TimeNet([0, 0, 0]);
      net.exchange(12);
      const [stalled, sender] = net.machines as [Machine, Machine];
      const waiting = sender.time.reportTo(stalled.id, net.monotonicMs(sender));
      net.nowMs += stallMs;
      stalled.time.receive(sender.id, 'n2, life 1', waiting, net.monotonicMs(stalled));
      net.report(0, 1);
      net.report(0, 2);
      expect(Math.max(...net.aheadMs().map(Math.abs))).toBeLessThan(50);
    },
  );

  test.each([
    ['one clock is an hour ahead', [0, HOUR_MS, 0], 0],
    ['one clock is an hour behind', [-HOUR_MS, 0, 0], 0],
    ['two of five clocks are wrong', [0, HOUR_MS, 0, -HOUR_MS, 0], 0],
    ['clocks differ a little', [0, 1500, -1500], 1500],
    ['there is no majority', [0, 3000, 3000, 0], 3000],
  ])('is the same everywhere, and near most clocks, when %s', (_name, wallAheadMs, withinMs) => {
    const net = new TimeNet(wallAheadMs);
    net.exchange(3);
    const first = net.aheadMs();
    net.exchange(20);
    for (const [number, ahead] of net.aheadMs().entries()) {
      expect(Math.abs(ahead)).toBeLessThan(withinMs + 50);
      expect(Math.abs(ahead - first[number]!)).toBeLessThan(50);
    }
    expect(net.spreadMs()).toBeLessThan(50);
    expect(net.machines.every(({ time }) => time.isAgreed)).toBe(true);
  });

  test("does not revert to a node's own clock while others have yet to agree", () => {
    const net = new TimeNet([3000, 0, 0, 0, 0]);
    for (const from of [1, 2, 3, 4]) net.report(from, 0);
    expect(Math.abs(net.aheadMs()[0]!)).toBeLessThan(50);
    // Reports of a node that has agreed count, so the clock that is furthest ahead could pull the others forward.
    net.report(0, 1);
    net.exchange();
    for (const ahead of net.aheadMs()) expect(Math.abs(ahead)).toBeLessThan(50);
  });

  test('does not follow the one wrong clock while the third node has yet to agree', () => {
    const net = new TimeNet([0, 0, HOUR_MS]);
    net.report(0, 2);
    net.report(1, 2);
    // The node with the wrong clock follows the others, but still votes for its own clock.
    net.report(2, 1);
    for (let round = 0; round < 20; round++) {
      net.exchange(1, [1, 2]);
      for (const ahead of net.aheadMs().slice(1)) expect(Math.abs(ahead)).toBeLessThan(50);
    }
    net.exchange();
    expect(net.spreadMs()).toBeLessThan(50);
    expect(net.setBacks).toEqual(['n3']);
  });

  test('is taken from the later one by a node that was suspended, also while the third is away', () => {
    const net = new TimeNet([0, 0, 0]);
    net.exchange(20);
    net.suspend(1, HOUR_MS);
    net.exchange(12, [1, 2]);
    for (const ahead of net.aheadMs().slice(1)) expect(Math.abs(ahead)).toBeLessThan(50);
  });

  test('is the later one of two that are far apart, so that what was written there can be written again', () => {
    const net = new TimeNet([0, HOUR_MS]);
    net.exchange(3);
    for (const ahead of net.aheadMs()) expect(Math.abs(ahead - HOUR_MS)).toBeLessThan(50);
  });

  test('is kept together by those that are left when one is gone for good', () => {
    const net = new TimeNet([0, 0, 0], [1.0005, 1, 0.9995]);
    net.exchange(10);
    net.exchange(3000, [0, 2]);
    const [one, , other] = net.aheadMs();
    expect(Math.abs(one! - other!)).toBeLessThan(150);
  });

  test('is kept by a node that restarts under a wrong clock, from the first report of a peer on', () => {
    const net = new TimeNet([0, 0, 0]);
    net.exchange(2);
    for (const wallAheadMs of [HOUR_MS, -HOUR_MS]) {
      net.restart(1, wallAheadMs);
      expect(net.machines[1]!.time.isAgreed).toBe(false);
      // The restarted node's reports do not count yet.
      net.report(1, 0);
      net.report(1, 2);
      net.report(0, 1);
      expect(net.spreadMs()).toBeLessThan(50);
    }
    expect(net.setBacks).toEqual(['n2']);
  });

  test('is not agreed on while those that report disagree and the rest is silent', () => {
    const net = new TimeNet([0, HOUR_MS, 0]);
    net.exchange(3, [0, 1]);
    expect(net.machines.map(({ time }) => time.isAgreed)).toEqual([false, false, false]);
    net.exchange(1);
    expect(net.spreadMs()).toBeLessThan(50);
  });

  test('stays the same on all nodes while their clocks drift apart, and does not run away', () => {
    const net = new TimeNet([0, 0, 0], [1.0005, 1, 0.9995]);
    net.delayMs = 40;
    net.exchange(3000);
    expect(net.spreadMs()).toBeLessThan(150);
    const hours = net.nowMs / HOUR_MS;
    expect(Math.abs(net.aheadMs()[1]!)).toBeLessThan(0.0005 * hours * HOUR_MS + 100);
  });

  test('of a node by itself begins no earlier than what it has stored', () => {
    const time = new ClusterTime('n1', 'boot', START_MS - HOUR_MS, 10);
    time.setMembers(['n1'], 10);
    expect(time.isAgreed).toBe(true);
    time.startFrom(START_MS, 10);
    time.startFrom(START_MS - 1, 10);
    expect(time.at(1010)).toBe(START_MS + 1000);
  });
});

describe('a report of the time', () => {
  const report: TimeReport = {
    monotonicMs: 12.5,
    offsetMs: START_MS + 0.25,
    voteMs: START_MS - 1000.5,
    isAgreed: true,
    measuredBoot: '0123456789abcdef',
    measuredMs: -3.75,
  };

  test('is read as it was written', () => {
    expect(decode(timeReport, encode(timeReport, report))).toEqual(report);
    expect(encode(timeReport, report).toString('hex')).toMatchInlineSnapshot(
      `"0100000000000029400004c00d427779420078810d4277794210303132333435363738396162636465660000000000000ec0"`,
    );
  });

  test('is rejected if it is truncated or its offset is out of range', () => {
    const whole = encode(timeReport, report);
    for (let length = 0; length < whole.length; length++)
      expect(() => decode(timeReport, whole.subarray(0, length))).toThrow(DecodeError);
    for (const offsetMs of [Number.NaN, Number.POSITIVE_INFINITY, 2 ** 60])
      expect(() => decode(timeReport, encode(timeReport, { ...report, offsetMs }))).toThrow(DecodeError);
  });
});

describe('cluster time is not moved', () => {
  test('by a minority, however long the others are silent', () => {
    const net = new TimeNet([0, HOUR_MS, 0, 0, 0]);
    net.exchange(15, [0, 1]);
    expect([net.machines[0]!.time.isAgreed, Math.abs(net.aheadMs()[0]!)]).toEqual([false, 0]);
  });

  test('by a node outside the cluster, or by stored records once nodes have agreed', () => {
    const net = new TimeNet([0, 0, 0]);
    const machine = net.machines[0]!;
    const nowMs = net.monotonicMs(machine);
    const outsider = new ClusterTime('n9', 'boot', START_MS + HOUR_MS, 0);
    outsider.setMembers(['n9'], 0);
    machine.time.receive('n9', 'boot', outsider.reportTo('n1', 0), nowMs);
    net.exchange(1, [0, 1]);
    expect(machine.time.isAgreed).toBe(true);
    machine.time.startFrom(START_MS + HOUR_MS, nowMs);
    expect(Math.abs(net.aheadMs()[0]!)).toBeLessThan(50);
  });

  test('by one report that was delayed', () => {
    const net = new TimeNet([0, 0]);
    net.exchange(8);
    net.delayMs = 900;
    net.report(1, 0);
    expect(Math.abs(net.aheadMs()[0]!)).toBeLessThan(50);
  });
});

test('the greatest sample counts for one to two spans', () => {
  const maximum = new RecentMaximum(100);
  const samples = [
    [5, 0],
    [9, 50],
    [1, 99],
    [2, 100],
    [1, 199],
    [1, 200],
    [0, 400],
  ] as const;
  const values = samples.map(([sample, nowMs]) => {
    maximum.note(sample, nowMs);
    return maximum.value;
  });
  expect(values).toEqual([5, 9, 9, 9, 9, 2, 0]);
});

test.each([
  ['has always been slow', 400, 1],
  ['has become slow', 1, 10],
])('the difference of two clocks follows their drift on a link that %s', (_, firstDelayMs, seconds) => {
  const difference = new ClockOffset();
  difference.estimate(-firstDelayMs, firstDelayMs, 0);
  const estimates = Array.from({ length: seconds }, (_, second) =>
    difference.estimate(-300, 500, 1000 * (second + 1)),
  );
  expect(estimates.at(-1)).toBe(100);
});
