/**
 * Measures the effect of a slot migration on clients. A quarter of all slots moves from one group to another while clients read and
 * write keys of all slots, in Quoin and in a Redis Cluster. Both are tested with the same client library.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Cluster } from 'ioredis';
import { SLOT_COUNT } from '../../src/base/slots.js';
import type { Table } from '../compare/table.js';
import { QUOIN } from '../support/checkout.js';
import { runProcess } from '../support/processes.js';
import { QuoinCluster, SPREAD_KEYS } from '../support/quoin-cluster.js';
import { redisBenchmark } from '../support/redis-benchmark.js';
import { clusterSlots, redisCli } from '../support/redis-cli.js';
import { percentile } from '../support/statistics.js';
import { startRedisCluster } from '../systems/redis.js';

const VALUE_BYTES = 1000;
const LANES = 64;
/** One request in this number is a write. */
const WRITE_EVERY = 5;
const WARM_UP_MS = 5000;
const BEFORE_MS = 10_000;
const MOVED_SLOTS = SLOT_COUNT / 4;
const MOVE_TIMEOUT_MS = 600_000;
const BUCKET_MS = 1000;

export interface SlotMigrationFigures {
  readonly system: string;
  readonly movedBytes: number;
  readonly seconds: number;
  readonly failed: number;
  /** Requests per second before the move, and in the slowest second during it. */
  readonly rateBefore: number;
  readonly lowestRate: number;
  readonly p99BeforeMs: number;
  readonly p99MeanwhileMs: number;
}

interface MigratableSystem {
  readonly name: 'quoin' | 'redis-cluster';
  start(): Promise<{ readonly port: number; stop(): Promise<void> }>;
  /** Starts the move of the first slots to the group that owns the last slots. Resolves when it is complete. */
  move(port: number): Promise<void>;
}

const LAST_MOVED = MOVED_SLOTS - 1;

const SYSTEMS: readonly MigratableSystem[] = [
  {
    name: 'quoin',
    start: async () => {
      const cluster = await QuoinCluster.start({ args: SPREAD_KEYS });
      return { port: cluster.basePort, stop: () => cluster.stop() };
    },
    move: async (port) => {
      const args = ['cluster', 'slots', `0-${LAST_MOVED}`, '--to', '3', '--url', `redis://127.0.0.1:${port}`];
      await runProcess(process.execPath, [QUOIN, ...args], { timeoutMs: MOVE_TIMEOUT_MS });
    },
  },
  {
    name: 'redis-cluster',
    start: startRedisCluster,
    move: async (port) => {
      const ranges = await clusterSlots(port);
      const fetchNodeId = async (slot: number): Promise<string> => {
        const range = ranges.find(({ first, last }) => first <= slot && slot <= last);
        return await redisCli(Number(range?.leader.split(':')[1]), 'CLUSTER', 'MYID');
      };
      await runProcess(
        'redis-cli',
        [
          ...['--cluster', 'reshard', `127.0.0.1:${port}`, '--cluster-yes'],
          ...['--cluster-from', await fetchNodeId(0), '--cluster-to', await fetchNodeId(SLOT_COUNT - 1)],
          ...['--cluster-slots', String(MOVED_SLOTS)],
        ],
        { timeoutMs: MOVE_TIMEOUT_MS },
      );
    },
  },
];

/** Clients that read and write keys of all slots, one request at a time each. */
class Load {
  readonly #cluster: Cluster;
  readonly #keys: number;
  readonly #value = 'x'.repeat(VALUE_BYTES);
  #isOver = false;
  failed = 0;
  /** Latencies since the last `take`. */
  #latenciesMs: number[] = [];
  #rates: number[] = [];
  #count = 0;

  constructor(cluster: Cluster, keys: number) {
    this.#cluster = cluster;
    this.#keys = keys;
  }

  start(): Promise<unknown> {
    return Promise.all([...Array.from({ length: LANES }, () => this.#lane()), this.#watch()]);
  }

  stop(): void {
    this.#isOver = true;
  }

  async #watch(): Promise<void> {
    while (!this.#isOver) {
      const fromMs = performance.now();
      this.#count = 0;
      await delay(BUCKET_MS);
      this.#rates.push((this.#count / (performance.now() - fromMs)) * 1000);
    }
  }

  async #lane(): Promise<void> {
    for (let number = 0; !this.#isOver; number++) {
      const key = `key:${String(Math.floor(Math.random() * this.#keys)).padStart(12, '0')}`;
      const sentMs = performance.now();
      try {
        if (number % WRITE_EVERY === 0) await this.#cluster.set(key, this.#value);
        else await this.#cluster.get(key);
        this.#latenciesMs.push(performance.now() - sentMs);
        this.#count++;
      } catch {
        this.failed++;
      }
    }
  }

  take(): { readonly rates: readonly number[]; readonly p99Ms: number } {
    const taken = { rates: this.#rates, p99Ms: percentile(this.#latenciesMs, 0.99) };
    this.#rates = [];
    this.#latenciesMs = [];
    return taken;
  }
}

async function measure(movable: MigratableSystem, keys: number): Promise<SlotMigrationFigures> {
  const { default: ioredis } = await import('ioredis');
  const running = await movable.start();
  const { port } = running;
  const cluster = new ioredis.Cluster([{ host: '127.0.0.1', port }], {
    redisOptions: { connectionName: 'cluster' },
  });
  cluster.on('error', () => undefined);
  const load = new Load(cluster, keys);
  try {
    const filling = {
      operation: 'set',
      mode: 'routed',
      clients: 64,
      pipeline: 16,
      valueBytes: VALUE_BYTES,
    } as const;
    await redisBenchmark(port, { ...filling, keys, requests: 3 * keys });
    const stored = await Promise.all(cluster.nodes('master').map((node) => node.dbsize()));
    const all = stored.reduce((sum, count) => sum + count, 0);
    const ended = load.start();
    await delay(WARM_UP_MS);
    load.take();
    await delay(BEFORE_MS);
    const before = load.take();
    const startedMs = performance.now();
    await movable.move(port);
    const seconds = (performance.now() - startedMs) / 1000;
    const meanwhile = load.take();
    load.stop();
    await ended;
    return {
      system: movable.name,
      movedBytes: (all * VALUE_BYTES * MOVED_SLOTS) / SLOT_COUNT,
      seconds,
      failed: load.failed,
      rateBefore: before.rates.reduce((sum, rate) => sum + rate, 0) / before.rates.length,
      lowestRate: Math.min(...meanwhile.rates),
      p99BeforeMs: before.p99Ms,
      p99MeanwhileMs: meanwhile.p99Ms,
    };
  } finally {
    load.stop();
    cluster.disconnect();
    await running.stop();
  }
}

/** `keys` is the number of keys with 1 KB each. A quarter of them moves. */
export async function measureSlotMigration(
  keys: number,
  systems: ReadonlySet<string>,
  say: (system: string) => void,
): Promise<SlotMigrationFigures[]> {
  const figures: SlotMigrationFigures[] = [];
  for (const movable of SYSTEMS.filter(({ name }) => systems.has(name))) {
    say(movable.name);
    figures.push(await measure(movable, keys));
  }
  return figures;
}

export function slotMigrationTable(figures: readonly SlotMigrationFigures[]): Table[] {
  if (figures === undefined) return [];
  const rate = (value: number): string => String(Math.round(value));
  return [
    {
      title: `A quarter of all slots moves to another group, under ${LANES} clients; values of ${VALUE_BYTES} bytes`,
      rows: [
        [
          '',
          'moved',
          'took',
          'failed requests',
          'requests a second before',
          'in the worst second',
          'p99 before',
          'p99 meanwhile',
        ],
        ...figures.map((each) => [
          each.system,
          `${Math.round(each.movedBytes / 1e6)} MB`,
          `${each.seconds.toFixed(1)} s`,
          String(each.failed),
          rate(each.rateBefore),
          rate(each.lowestRate),
          `${each.p99BeforeMs.toFixed(1)} ms`,
          `${each.p99MeanwhileMs.toFixed(1)} ms`,
        ]),
      ],
    },
  ];
}
