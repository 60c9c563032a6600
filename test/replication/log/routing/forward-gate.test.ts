import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ForwardGate } from '../../../../src/replication/log/routing/forward-gate.js';

const admits = (gate: ForwardGate, sequence: number, acknowledgedBelow = 0, boot = 'boot'): boolean =>
  gate.admits('n2', boot, 1, sequence, acknowledgedBelow);
const givesBack = (gate: ForwardGate, sequence: number): void => gate.noteRejected('n2', 'boot', 1, sequence);

describe('the gate for forwarded requests', () => {
  test('admits all requests while none was rejected', () => {
    const gate = new ForwardGate();
    expect([3, 1, 2].every((sequence) => admits(gate, sequence))).toBe(true);
  });

  test('blocks the requests after a rejected one until that one is resent', () => {
    const gate = new ForwardGate();
    givesBack(gate, 5);
    expect(admits(gate, 6)).toBe(false);
    givesBack(gate, 6);
    expect(admits(gate, 5)).toBe(true);
    expect(admits(gate, 7)).toBe(false);
    expect(admits(gate, 6)).toBe(true);
    expect(admits(gate, 7)).toBe(true);
  });

  test('admits requests that precede the rejected one', () => {
    const gate = new ForwardGate();
    givesBack(gate, 5);
    expect(admits(gate, 4)).toBe(true);
  });

  test('still blocks later requests after an earlier one has passed', () => {
    const gate = new ForwardGate();
    givesBack(gate, 5);
    expect([admits(gate, 4), admits(gate, 6)]).toEqual([true, false]);
  });

  test('blocks later requests again after a resent one is rejected again, also in a long queue', () => {
    const gate = new ForwardGate();
    for (let sequence = 1; sequence <= 2000; sequence++) givesBack(gate, sequence);
    for (let sequence = 1; sequence < 1500; sequence++) {
      admits(gate, sequence);
      givesBack(gate, sequence);
      if (admits(gate, sequence + 1) || !admits(gate, sequence)) expect.fail(`${sequence} is overtaken`);
    }
  });

  test('forgets rejected requests that the sender has acknowledged', () => {
    const gate = new ForwardGate();
    givesBack(gate, 5);
    givesBack(gate, 6);
    expect(admits(gate, 8, 6)).toBe(false);
    expect(admits(gate, 8, 7)).toBe(true);
  });

  test('tracks each peer, group and peer process separately', () => {
    const gate = new ForwardGate();
    givesBack(gate, 5);
    expect(admits(gate, 6, 0, 'another boot')).toBe(true);
    expect(gate.admits('n2', 'boot', 2, 6, 0)).toBe(true);
    expect(gate.admits('n3', 'boot', 1, 6, 0)).toBe(true);
    expect(admits(gate, 6)).toBe(false);
  });

  test('preserves request order under any pattern of rejections and resends', async () => {
    await fc.assert(
      fc.property(fc.array(fc.boolean(), { minLength: 1, maxLength: 200 }), fc.nat(), (verdicts, salt) => {
        const gate = new ForwardGate();
        const total = 20;
        const accepted: number[] = [];
        // A route: requests in flight in order; returned ones go to the front of the next batch, in order.
        let underWay = Array.from({ length: total }, (_, index) => index + 1);
        let turn = salt;
        while (underWay.length > 0) {
          const again: number[] = [];
          for (const sequence of underWay) {
            const leads = verdicts[turn++ % verdicts.length]! || turn > 10_000;
            if (admits(gate, sequence) && leads) accepted.push(sequence);
            else {
              givesBack(gate, sequence);
              again.push(sequence);
            }
          }
          underWay = again;
        }
        expect(accepted).toEqual(Array.from({ length: total }, (_, index) => index + 1));
      }),
      { numRuns: 200, seed: 1 },
    );
  });
});
