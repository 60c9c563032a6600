/**
 * Calculates how evenly `ring` placement distributes keys over three machines, for several numbers of virtual nodes. Keys are
 * hashed to their slots, and no node is started. Other names of machines give other positions on the ring. The result is the ring
 * with the median deviation among many.
 */
import { computeSlot, SLOT_COUNT } from '../../src/base/slots.js';
import { ring } from '../../src/placement/ring.js';
import type { Table } from '../compare/table.js';
import type { Plot } from '../support/plot.js';

const VIRTUAL_NODES = [1, 5, 10, 20];
const MACHINES = ['A', 'B', 'C'];
const KEYS = 100_000;
const RINGS = 201;

/** Weights of the machines, in their order. */
const WEIGHTS = { equal: [1, 1, 1], weighted: [1, 2, 4] } as const;

export interface RingShares {
  /** Each machine's share of the keys, 0 to 1. */
  readonly shares: readonly number[];
  /** Standard deviation of the shares from those that the weights demand. */
  readonly deviation: number;
}

export interface RingLoad extends RingShares {
  readonly virtualNodes: number;
  /** The result for machines with the weights 1, 2 and 4. */
  readonly weighted: RingShares;
}

/** Returns the share that each machine should have. */
function fairShares(kind: keyof typeof WEIGHTS): number[] {
  const total = WEIGHTS[kind].reduce<number>((sum, weight) => sum + weight, 0);
  return WEIGHTS[kind].map((weight) => weight / total);
}

export function measureRingLoad(): RingLoad[] {
  const keysOfSlots = new Uint32Array(SLOT_COUNT);
  for (let key = 0; key < KEYS; key++) keysOfSlots[computeSlot(Buffer.from(`key:${key}`, 'latin1'))]!++;
  const median = (virtualNodes: number, kind: keyof typeof WEIGHTS): RingShares => {
    const loads = Array.from({ length: RINGS }, (_, number) => {
      const shares = computeShares(keysOfSlots, virtualNodes, number, WEIGHTS[kind]);
      return { shares, deviation: computeDeviation(shares, fairShares(kind)) };
    });
    return loads.sort((left, right) => left.deviation - right.deviation)[RINGS >> 1]!;
  };
  return VIRTUAL_NODES.map((virtualNodes) => ({
    virtualNodes,
    ...median(virtualNodes, 'equal'),
    weighted: median(virtualNodes, 'weighted'),
  }));
}

function computeShares(
  keysOfSlots: Uint32Array,
  virtualNodes: number,
  number: number,
  weights: readonly number[],
): number[] {
  const nodes = MACHINES.map((name, index) => ({
    id: `${name}${number}`,
    zone: '',
    weight: weights[index]!,
    virtualNodes,
  }));
  const { groups, slotOwners } = ring(nodes, 1);
  const counts = new Map(groups.map(({ members }) => [members[0]!, 0]));
  const nodeOf = new Map(groups.map(({ id, members }) => [id, members[0]!]));
  for (const [slot, keys] of keysOfSlots.entries()) {
    const node = nodeOf.get(slotOwners[slot]!)!;
    counts.set(node, counts.get(node)! + keys);
  }
  return nodes.map(({ id }) => counts.get(id)! / KEYS);
}

export function computeDeviation(shares: readonly number[], fair: readonly number[]): number {
  const squares = shares.reduce((sum, share, index) => sum + (share - fair[index]!) ** 2, 0);
  return Math.sqrt(squares / shares.length);
}

export function ringLoadTable(loads: readonly RingLoad[]): Table[] {
  const percent = (share: number): string => `${(share * 100).toFixed(1)} %`;
  return [
    {
      title: `Ring placement: share of the keys of three machines, and its standard deviation (the median of ${RINGS} rings), of equal ones and of weights 1:2:4`,
      rows: [
        [
          'virtual nodes',
          ...MACHINES,
          'deviation',
          ...MACHINES.map((name, index) => `${name}, weight ${WEIGHTS.weighted[index]}`),
          'deviation',
        ],
        ...loads.map(({ virtualNodes, weighted, ...equal }) => [
          String(virtualNodes),
          ...[equal, weighted].flatMap(({ shares, deviation }) => [
            ...shares.map(percent),
            percent(deviation),
          ]),
        ]),
      ],
    },
  ];
}

export function ringPlots(loads: readonly RingLoad[]): Readonly<Record<string, Plot>> {
  const createPlot = (title: string, sharesAt: (load: RingLoad) => readonly number[]): Plot => ({
    title,
    x: 'virtual nodes for each unit of weight',
    ticks: loads.map(({ virtualNodes }) => String(virtualNodes)),
    lines: MACHINES.map((name, machine) => ({
      name,
      points: loads.map((load, position) => [position, 100 * sharesAt(load)[machine]!]),
    })),
  });
  return {
    'ring-load': createPlot('Share of the keys in %, three equal machines', ({ shares }) => shares),
    'ring-load-weighted': createPlot(
      'Share of the keys in %, machines of weight 1, 2 and 4',
      ({ weighted }) => weighted.shares,
    ),
  };
}
