/** A cluster as nodes would describe it, of any size and in good or bad health: for tests of what is shown, and for pictures. */
import type { Overview } from '../../../src/api/status/overview.js';
import type { Rates } from '../../../src/api/status/rate-series.js';
import type { ClusterStatus, GroupSummary, NodeStatus } from '../../../src/api/status/summary.js';
import { computeVerdict } from '../../../src/api/status/verdict.js';
import { listNodeWarnings } from '../../../src/api/status/warnings.js';
import { SLOT_COUNT } from '../../../src/base/slots.js';

const BUCKETS = [
  {
    id: 0,
    name: 'default',
    replication: 'raft',
    linearizable: true,
    engine: 'lmdb',
    keys: 'together',
    ttl: '0s',
  },
  {
    ...{
      id: 3,
      name: 'sessions',
      replication: 'quorum',
      linearizable: false,
      engine: 'memory',
      keys: 'spread',
    },
    ...{ ttl: '30m', n: 3, r: 2, w: 2, readRepair: true, hintedHandoff: true, antiEntropy: true },
    ...{ maxMemory: '1gb', eviction: 'lru' },
  },
  {
    id: 4,
    name: 'orders',
    replication: 'raft',
    linearizable: true,
    engine: 'lmdb',
    keys: 'spread',
    ttl: '0s',
  },
  {
    id: 5,
    name: 'events',
    replication: 'mencius',
    linearizable: true,
    engine: 'lmdb',
    keys: 'spread',
    ttl: '7d',
  },
];

export interface ExampleOptions {
  readonly nodes: number;
  readonly down?: readonly string[];
  readonly movingSlots?: number;
}

export function exampleOverview({ nodes: count, down = [], movingSlots = 0 }: ExampleOptions): Overview {
  const ids = Array.from({ length: count }, (_, index) => `n${index + 1}`);
  const isUp = (id: string): boolean => !down.includes(id);
  const groups = ids.map((_, index): GroupSummary => {
    const members = [...new Set([0, 1, 2].map((step) => ids[(index + step) % count]!))];
    const working = members.filter(isUp);
    const from = Math.floor((index * SLOT_COUNT) / count);
    const to = Math.floor(((index + 1) * SLOT_COUNT) / count) - 1;
    return {
      ...{ id: index + 1, members, joining: [], departing: [], working, votersUp: working.length },
      voters: members.length,
      leader: 2 * working.length > members.length ? working[0]! : null,
      slots: to - from + 1,
      slotRanges: [{ from, to }],
      ...{ term: 3, commitIndex: 41_872, lag: {} },
    };
  });
  const nodes = ids.map(
    (id, index): NodeStatus => ({
      ...{
        id,
        up: isUp(id),
        phase: isUp(id) ? 'serving' : 'down',
        reason: '',
        ready: isUp(id),
        obstacles: [],
      },
      ...{ filling: false, epoch: 24, forgot: false, returning: false, leaving: false, spare: false },
      leads: groups.filter(({ leader }) => leader === id).map((group) => group.id),
      roles: ['storage', 'coordinator'],
      zone: `zone-${'abc'[index % 3]}`,
      resp: `10.0.${index >> 5}.${index + 1}:7001`,
      http: `10.0.${index >> 5}.${index + 1}:8001`,
      grpc: `10.0.${index >> 5}.${index + 1}:9001`,
      disk: 'ample',
    }),
  );
  const moves = { movingSlots, movedSlots: movingSlots > 0 ? 700 : 0, secondsLeft: 40, paused: false };
  const status: ClusterStatus = {
    name: 'shop',
    epoch: 24,
    nodes,
    groups,
    movingSlots,
    moves,
    buckets: BUCKETS,
  };
  return {
    ...status,
    ...{ self: 'n1', version: '0.3.0', buckets: BUCKETS },
    verdict: computeVerdict(status),
    remarks: listNodeWarnings(status),
    backups: movingSlots > 0 ? [{ node: 'n2', doneShare: 0.64, isFollowing: false }] : [],
  };
}

const STEP_MS = 5000;
const STEPS = 719;

/** An hour of periodic load with deterministic noise. */
export function exampleRates({ nodes: count, down = [] }: ExampleOptions, nowMs: number): Rates {
  const toMs = Math.floor(nowMs / STEP_MS) * STEP_MS;
  const series = (mean: number, wave: number, noise: number): number[] =>
    Array.from({ length: STEPS }, (_, step) => {
      const chance = Math.abs(Math.sin((step + mean) * 12.9898) * 43_758.5453) % 1;
      return mean * (1 + wave * Math.sin(step / 95) + noise * (chance - 0.5));
    });
  const memoryBytes = 310 * 1024 ** 2;
  return {
    stepMs: STEP_MS,
    fromMs: toMs - STEPS * STEP_MS,
    toMs,
    reads: series(1800 * count, 0.25, 0.12),
    writes: series(420 * count, 0.3, 0.15),
    errors: series(0, 0, 0),
    readMs: { p50: series(0.21, 0.05, 0.1), p99: series(0.9, 0.12, 0.3) },
    writeMs: { p50: series(1.1, 0.05, 0.1), p99: series(3.4, 0.12, 0.35) },
    nodes: Array.from({ length: count }, (_, index) => `n${index + 1}`)
      .filter((id) => !down.includes(id))
      .map((id, index) => ({
        ...{ id, requests: 2100 + ((index * 37) % 300), version: '0.3.0' },
        ...{
          startedAtMs: nowMs - 86_400_000 * (3 + (index % 4)),
          memoryBytes,
          rssBytes: memoryBytes + 120 * 1024 ** 2,
          connections: 40 + (index % 7),
        },
        dataBytes: 2.4 * 1024 ** 3,
        disk: { freeBytes: 61 * 1024 ** 3, totalBytes: 100 * 1024 ** 3 },
      })),
    buckets: BUCKETS.map(({ name }, index) => ({
      name,
      reads: 5200 / (index + 1),
      writes: 1200 / (index + 1),
    })),
  };
}
