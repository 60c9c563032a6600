/** The benchmark `scale-out`: its table, its plots and its requests. */
import { describe, expect, test } from 'vitest';
import { encodePipelines } from '../../bench/load/pipelined-load.js';
import type { LoadFigures } from '../../bench/scale-out/figures.js';
import { scaleOut } from '../../bench/scale-out/scale-out.js';
import { computeSlot, SLOT_COUNT } from '../../src/base/slots.js';

describe('figures', () => {
  const createLoad = (
    nodes: number,
    rates: number[],
    nodeUtilization: number,
    machineUtilization: number,
  ): LoadFigures => ({
    name: 'raft',
    command: 'SET',
    nodes,
    samples: rates.map((ratePerSecond) => ({
      ratePerSecond,
      processorMicros: 40,
      nodeUtilization,
      machineUtilization,
    })),
  });
  const figures = [
    createLoad(3, [4000, 10_000, 11_000], 0.8, 0.3),
    createLoad(9, [27_000], 1, 0.95),
    createLoad(12, [30_000], 0.8, 0.95),
  ];

  test('are medians with their ratio to the smallest cluster, marked where the machine was the limit', () => {
    const [table] = scaleOut.tables(figures);
    expect(table!.rows).toEqual([
      ['', '3 nodes', '9 nodes', '12 nodes'],
      ['SET, raft', '10.0 k, 1.00 ×, 40 µs', '27.0 k, 2.70 ×, 40 µs', '30.0 k, 3.00 ×, 40 µs †'],
    ]);
    expect(table!.title).toContain('†');
    expect(scaleOut.tables(figures.slice(0, 2))[0]!.title).not.toContain('†');
  });

  test('are plotted beside the ideal line', () => {
    const { lines } = scaleOut.plots!(figures)['bench-scale-out-writes']!;
    expect(lines.map(({ name, points }) => `${name}: ${points.join(' ')}`)).toEqual([
      'ideal: 3,1 9,3 12,4',
      'raft: 3,1 9,2.7 12,3',
    ]);
  });
});

test('a node is asked only for the keys of its slots', () => {
  const half = SLOT_COUNT / 2;
  const target = { host: '127.0.0.1', port: 1, slots: new Uint8Array(SLOT_COUNT).fill(1, half) };
  const [requests] = encodePipelines([target], ['GET'], 1000);
  const keys = Buffer.concat(requests!.pipelines)
    .toString()
    .match(/key:\d+/g)!;
  expect(new Set(keys).size).toBeGreaterThan(400);
  expect(keys.filter((key) => computeSlot(Buffer.from(key)) < half)).toEqual([]);
});
