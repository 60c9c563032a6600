import { describe, expect, it } from 'vitest';
import { isRecoverable, type StoredLog } from '../../sim/checkers/copies/slot-recovery.js';

const IN_SOURCE = { logNumber: 1, arrival: 0, firstIndex: 5, lastIndex: 20, lastTerm: 2 };
const IN_TARGET = { logNumber: 2, arrival: 7, firstIndex: 31, lastIndex: 40, lastTerm: 2 };

function log(node: string, logNumber: number, firstIndex: number, lastIndex: number, term = 2): StoredLog {
  return { node, logNumber, firstIndex, lastIndex, getTerm: () => term };
}

describe('the writes of a slot', () => {
  it('need a copy, and every entry after it', () => {
    const copies = [{ node: 'a', arrival: 0, index: 10 }];
    const recovers = (...logs: StoredLog[]) => isRecoverable([IN_SOURCE], { copies, logs });
    expect(recovers(log('a', 1, 11, 14), log('b', 1, 15, 20))).toBe(true);
    expect(recovers(log('a', 1, 11, 14), log('b', 1, 16, 20))).toBe(false);
    expect(recovers(log('a', 1, 11, 25, 1))).toBe(false);
    expect(recovers(log('a', 2, 11, 20))).toBe(false);
  });

  it('follow from the frozen copy and the log of the target, unless either is lost', () => {
    const disks = { copies: [{ node: 'a', arrival: 0, index: 21 }], logs: [log('b', 2, 30, 40)] };
    const needed = ['a', 'b', 'c'].filter((lost) => !isRecoverable([IN_SOURCE, IN_TARGET], disks, lost));
    expect(needed).toEqual(['a', 'b']);
  });

  it('are in a copy that was fetched for a later migration', () => {
    const disks = { copies: [{ node: 'a', arrival: 7, index: 0 }], logs: [] };
    expect(isRecoverable([IN_SOURCE], disks)).toBe(true);
    expect(isRecoverable([IN_SOURCE, IN_TARGET], disks)).toBe(false);
  });
});
