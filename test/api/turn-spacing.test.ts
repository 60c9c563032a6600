import { beforeEach, describe, expect, test } from 'vitest';
import {
  IterationThrottle,
  type SpacingHost,
  type ThrottledClient,
} from '../../src/api/resp/wire/iteration-throttle.js';

/** A machine with a given idle time of its processors. */
class Machine implements SpacingHost {
  idleShare: number | undefined = 0;
  clockMs = 0;
  rests: number[] = [];
  #idleMs = 0;

  nowMs(): number {
    return this.clockMs;
  }
  processorTimes(): { idle: number; total: number } | undefined {
    return this.idleShare === undefined ? undefined : { idle: this.#idleMs, total: this.clockMs };
  }
  rest(durationMs: number): void {
    this.rests.push(durationMs);
    this.pass(durationMs);
  }
  pass(durationMs: number): void {
    this.clockMs += durationMs;
    this.#idleMs += durationMs * (this.idleShare ?? 0);
  }
}

describe('Between the loop iterations of the Redis-protocol server', () => {
  const clients: ThrottledClient[] = Array.from({ length: 80 }, () => ({ activeIn: 0 }));
  let machine: Machine;
  let spacing: IterationThrottle;
  beforeEach(() => {
    machine = new Machine();
    spacing = new IterationThrottle(machine);
    for (const client of clients) client.activeIn = 0;
  });

  /** Serves this number of clients, one after the other, for some seconds. */
  async function serve(clientCount: number, perTurn: number, turnMs = 0.2): Promise<void> {
    const untilMs = machine.clockMs + 4000;
    for (let next = 0; machine.clockMs < untilMs;) {
      for (let i = 0; i < perTurn; i++) spacing.noteServed(clients[next++ % clientCount]!);
      machine.pass(turnMs);
      spacing.endIteration();
      await Promise.resolve();
    }
  }

  test('a node rests while all processors are busy and most clients are not waiting for it', async () => {
    await serve(80, 2);
    expect(machine.rests.length).toBeGreaterThan(1000);
    // The iteration's own duration counts too, so iterations start a millisecond apart.
    expect(machine.rests.at(-1)).toBeCloseTo(0.8, 5);
  });

  test.each<[string, Partial<Machine>, [clientCount: number, perTurn: number, turnMs?: number]]>([
    ['a processor is idle now and then', { idleShare: 0.05 }, [80, 2]],
    ['the CPU load is unknown', { idleShare: undefined }, [80, 2]],
    ['few clients are there, which all wait for the node', {}, [4, 1]],
    ['each turn serves many of the clients', {}, [80, 20]],
    ['turns are long', {}, [80, 2, 1.5]],
  ])('there is no rest when %s', async (_when, state, load) => {
    Object.assign(machine, state);
    await serve(...load);
    expect(machine.rests).toEqual([]);
  });

  test('the rests end soon after a processor has become idle', async () => {
    await serve(80, 2);
    machine.idleShare = 0.1;
    await serve(80, 2);
    machine.rests = [];
    await serve(80, 2);
    expect(machine.rests).toEqual([]);
  });
});
