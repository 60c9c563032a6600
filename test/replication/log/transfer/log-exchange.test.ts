import { expect, test } from 'vitest';
import { QuoinError } from '../../../../src/base/errors.js';
import type { LogEntry, LogReader } from '../../../../src/protocol/log-core.js';
import { readEntries } from '../../../../src/replication/log/transfer/log-exchange.js';

test('a member with a damaged log entry serves the entries before and after it', () => {
  const damaged = 6;
  const log: LogReader = {
    firstIndex: () => 1,
    lastIndex: () => 20,
    term: () => 1,
    entries: (from, to) => {
      if (from <= damaged && damaged < to) throw new QuoinError('LOG_DAMAGED', 'entry 6 cannot be read back');
      return Array.from({ length: to - from }, (_, at): LogEntry => {
        return { index: from + at, term: 1, payload: Buffer.alloc(1) };
      });
    },
  };
  const given = (first: number): number[] =>
    readEntries(log, { first, last: 20, term: 1 }, 1000).map(({ index }) => index);
  for (let first = 1; first < damaged; first++) {
    const before = Array.from({ length: damaged - first }, (_, at) => first + at);
    const found = given(first);
    expect(found.length).toBeGreaterThan(0);
    expect(found).toEqual(before.slice(0, found.length));
  }
  expect(given(damaged)).toEqual([]);
  expect(given(7)).toHaveLength(14);
});
