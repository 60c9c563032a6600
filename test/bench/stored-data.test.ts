/** The arithmetic and the tables of the parts `ranges`, `deployed`, `tail`, `cold` and `restart`. */
import { describe, expect, test } from 'vitest';
import { cold } from '../../bench/cold/cold.js';
import { parseCompareOptions } from '../../bench/compare/options.js';
import { renderMarkdownTable, type Table } from '../../bench/compare/table.js';
import { deployed } from '../../bench/deployed/deployed.js';
import { ELEMENT_BYTES, ELEMENTS } from '../../bench/ranges/collections.js';
import { createReplySizer } from '../../bench/ranges/equal-replies.js';
import { ranges } from '../../bench/ranges/ranges.js';
import { CheckpointCycles } from '../../bench/restart/checkpoint-cycles.js';
import { restart } from '../../bench/restart/restart.js';
import { tail } from '../../bench/tail/tail.js';
import { LIMITS } from '../../src/base/limits.js';

const render = (tables: readonly Table[]): string => tables.map(renderMarkdownTable).join('\n');

describe('cycles of checkpoints', () => {
  function observe(...totals: (readonly [checkpoints: number, writes: number])[]): CheckpointCycles {
    const cycles = new CheckpointCycles();
    for (const [checkpoints, writes] of totals)
      cycles.observe({ checkpoints, writes, diskBytes: 3 * writes });
    return cycles;
  }

  test('count from the end of the first checkpoint', () => {
    expect(observe([7, 10], [8, 50], [8, 900])).toMatchObject({ all: [], isLate: false });
    expect(observe([7, 10], [8, 50], [8, 90], [9, 150]).all).toEqual([{ writes: 100, diskBytes: 300 }]);
  });

  test('are late after most of the writes of a usual cycle, until the checkpoint ends', () => {
    const whole = [
      [7, 10],
      [8, 50],
      [9, 150],
    ] as const;
    expect(observe(...whole, [9, 200]).isLate).toBe(false);
    expect(observe(...whole, [9, 240]).isLate).toBe(true);
    expect(observe(...whole, [9, 240], [10, 245]).isLate).toBe(false);
  });
});

test('the collections of `ranges` are too large to be inline', () => {
  expect(ELEMENTS * ELEMENT_BYTES).toBeGreaterThan(
    Math.max(LIMITS.maxInlineBytes, LIMITS.maxInlineHashBytes),
  );
});

test('the size of a reply follows from its first line', () => {
  const encode = (elements: number): Buffer =>
    Buffer.from(`*${elements}\r\n${'$2\r\nab\r\n'.repeat(elements)}`);
  const computeSize = createReplySizer(encode(100));
  for (const elements of [100, 99, 0])
    expect(computeSize(encode(elements).subarray(0, 8))).toBe(encode(elements).length);
  expect(createReplySizer(Buffer.from(':100\r\n'))(Buffer.from(':99\r\n'))).toBe(5);
});

test('`tail` has the default interval between checkpoints, unless the run is shortened', () => {
  const findSeconds = (...args: string[]): number | undefined =>
    parseCompareOptions(args)?.tail.checkpointSeconds;
  expect([findSeconds(), findSeconds('--seconds', '3'), findSeconds('--checkpoint-interval', '15')]).toEqual([
    60, 18, 15,
  ]);
});

describe('tables', () => {
  test("give the time of a union as a multiple of Redis's, and leave out what has failed", () => {
    const time = (...all: number[]) => ({ ZUNIONSTORE: all.map((durationMs) => ({ durationMs })) });
    const figures = {
      method: 'totals',
      cached: {},
      uncached: {},
      cacheBytes: 1,
      dataBytes: 10,
      unionMembers: 1000,
    };
    const union = { quoin: time(900, 4000, 1000), redis: time(400) };
    expect(render(ranges.tables({ ...figures, union }))).toContain('| ZUNIONSTORE | 1000 | 400 | 2.5 |');
    expect(ranges.tables({ ...figures, union: { redis: union.redis } })).toEqual([]);
  });

  test('count round trips by the delay that was measured', () => {
    const at = (roundTripMs: number, p50Ms: number) => ({
      roundTripMs,
      loads: { GET: [{ ratePerSecond: 1, p50Ms, p99Ms: 2 * p50Ms }] },
    });
    const text = render(deployed.tables({ syncMs: 1.6, near: at(1.1, 3), far: at(40, 84) }));
    expect(text).toContain('round trips of 1.10 ms between nodes and syncs of 1.60 ms');
    expect(text).toContain('| GET | 3.00 | 6.00 | 2.1 |');
  });

  test('compare the rate after a rest with the warm rate of the same round', () => {
    const limiter = [
      [100, 200],
      [900, 1000],
      [400, 2000],
    ].map(([firstRate = 0, warmRate = 0]) => ({ firstRate, warmRate }));
    const tables = tail.tables({
      keys: 1,
      checkpointSeconds: 1,
      writes: {},
      restSeconds: 22,
      scripts: { quoin: { limiter } },
    });
    expect(tables.map(({ rows }) => rows[1])).toEqual([['quoin', '400', '1000', '0.50']]);
  });

  test('show cold reads above cached ones, with the other client beside each', () => {
    const read = (diskBytesPerRead: number, ms: number) => ({
      diskBytesPerRead,
      reader: { p50Ms: ms, p99Ms: 2 * ms },
      other: { p50Ms: 3 * ms, p99Ms: 4 * ms },
    });
    expect(
      render(
        cold.tables({
          keys: 1,
          samples: [{ cold: read(8200, 1), cached: read(0, 0.1) }],
        }),
      ),
    ).toContain(
      '| not in the file cache | 8.2 | 1.00 | 2.00 | 3.00 | 4.00 |\n| in the file cache | 0.0 | 0.10 | 0.20 | 0.30 | 0.40 |',
    );
  });

  test('divide the disk bytes of a cycle by its writes', () => {
    const figures = [{ keys: 1000, cycles: [{ writes: 50, diskBytes: 10_000 }], rounds: [] }];
    expect(render(restart.tables(figures))).toContain(
      '| disk bytes of a write | 200 |\n| start after a kill, s | – |',
    );
  });
});
