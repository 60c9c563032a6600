/**
 * A bucket whose keys live together makes one slot as large as itself. While clients use it, it is backed up, a member joins, the slot
 * moves to another group, and one replica is damaged. No request fails, and no value is lost.
 *
 * The figures that it prints say what clients feel: the longest request of each part, and the longest turn of each node's event loop.
 * Judge by the turns where other work slows the machine down.
 *
 * `QUOIN_SLOT_MB`: size of the slot (`npm run campaign`).
 * It varies `slot-fetcher.virtual.test.ts` and `spooled-snapshot.virtual.test.ts` of `test/replication/log/transfer`.
 */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { createClient, RESP_TYPES } from 'redis';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { QUOIN } from '../../../bench/support/checkout.js';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { SeededRandom } from '../../../sim/env/random.js';
import { formatTableName } from '../../../src/engine/disk/table-names.js';
import { scribble } from '../../engine/support/lmdb.js';
import { fetchMetric, type GroupView } from '../../support/processes/fleet.js';
import {
  type ClusterNode,
  QuoinCluster,
  STEADY_LEADERS,
  waitFor,
} from '../../support/processes/local-cluster.js';

const IS_MEASURED = process.env.QUOIN_SLOT_MB !== undefined;
/** The default is above `maxBufferedSlotBytes`. */
const SLOT_MB = Number(process.env.QUOIN_SLOT_MB ?? 24);
const VALUE_BYTES = 4000;
const KEYS = Math.ceil((SLOT_MB * 1e6) / VALUE_BYTES);
const TIMEOUT_MS = 600_000 + 1000 * SLOT_MB;
const FILLED_AT_ONCE = 256;
const CLIENTS = 4;
const PAUSE_MS = IS_MEASURED ? 5 : 100;
const BASELINE_REQUESTS = IS_MEASURED ? 500 : 20;
const DAMAGE_EVERY_MS = 100 * SLOT_MB;
const LOOK_MS = IS_MEASURED ? 500 : 1500;
const LAG = /^nodejs_eventloop_lag_max_seconds\S* ([\d.e+-]+)$/m;

interface Bucket {
  readonly id: number;
  readonly slot: number;
}

const keyOf = (number: number): string => `key:${String(number).padStart(9, '0')}`;

/** A value that differs for each key and version, and cannot be compressed. */
function contentOf(number: number, version: number): Buffer {
  const seed = createHash('sha256').update(`${number} ${version}`).digest();
  return Buffer.alloc(VALUE_BYTES, seed);
}

async function connect(resp: string) {
  const client = createClient({
    url: `redis://${resp}`,
    socket: { connectTimeout: TIMEOUT_MS },
  }).withTypeMapping({
    [RESP_TYPES.BLOB_STRING]: Buffer,
  });
  await client.connect();
  await client.sendCommand(['SELECT', 'large']);
  return client;
}

/** Clients that read and write single keys, and check what they read. */
class Clients {
  readonly versions = new Uint32Array(KEYS);
  readonly #addresses: readonly string[];
  readonly #random = new SeededRandom('large slot');
  #isOver = false;
  longestMs = 0;
  requests = 0;

  constructor(addresses: readonly string[]) {
    this.#addresses = addresses;
  }

  async fill(): Promise<void> {
    const client = await connect(this.#addresses[0]!);
    for (let first = 0; first < KEYS; first += FILLED_AT_ONCE) {
      const count = Math.min(FILLED_AT_ONCE, KEYS - first);
      await Promise.all(
        Array.from({ length: count }, (_, i) => client.set(keyOf(first + i), contentOf(first + i, 0))),
      );
    }
    client.destroy();
  }

  async run(): Promise<void> {
    await Promise.all(
      Array.from({ length: CLIENTS }, async (_, lane) => {
        const client = await connect(this.#addresses[lane % this.#addresses.length]!);
        while (!this.#isOver) {
          // Each lane has its own keys, so that it knows their versions.
          const number = Math.floor(this.#random.integer(KEYS) / CLIENTS) * CLIENTS + lane;
          if (number >= KEYS) continue;
          const begunMs = performance.now();
          if (this.#random.chance(0.5))
            await client.set(keyOf(number), contentOf(number, ++this.versions[number]!));
          else
            expect((await client.get(keyOf(number)))?.equals(contentOf(number, this.versions[number]!))).toBe(
              true,
            );
          this.longestMs = Math.max(this.longestMs, performance.now() - begunMs);
          this.requests++;
          await delay(PAUSE_MS);
        }
        client.destroy();
      }),
    );
  }

  stop(): void {
    this.#isOver = true;
  }
}

let directory: string;
let cluster: QuoinCluster;

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-large-slot-'));
  const basePort = await freeBasePort(quoinPortOffsets(4));
  // Scrubbing finds the damage. A node whose whole store is affected exits and is restarted.
  const args = ['--restart', '--set', 'storage.scrubInterval=5s', ...STEADY_LEADERS];
  cluster = await QuoinCluster.start({ directory: join(directory, 'data'), basePort, args });
});

afterAll(async () => {
  await cluster?.stop();
  rmSync(directory, { recursive: true, force: true, maxRetries: 20 });
});

async function quoin(...words: string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(process.execPath, [QUOIN, ...words], { maxBuffer: 2 ** 26 });
  return stdout;
}

/** Tracks the longest event loop iteration of each node until the work is done. */
async function longestTurns(isOver: () => boolean): Promise<Map<string, number>> {
  const longestMs = new Map<string, number>();
  while (!isOver()) {
    for (const { id, http } of cluster.nodes) {
      const answer = await fetch(`http://${http}/metrics`).catch(() => undefined);
      const metrics = (await answer?.text().catch(() => undefined)) ?? '';
      const lagMs = 1000 * Number(LAG.exec(metrics)?.[1] ?? 0);
      longestMs.set(id, Math.max(longestMs.get(id) ?? 0, lagMs));
    }
    await delay(LOOK_MS);
  }
  return longestMs;
}

async function bucketNow(): Promise<Bucket> {
  const answer = await fetch(`http://${cluster.nodes[0]!.http}/v1/buckets/large`);
  return (await answer.json()) as Bucket;
}

async function groupOf(slot: number): Promise<GroupView> {
  const answer = await fetch(`http://${cluster.nodes[0]!.http}/v1/cluster`);
  const { groups } = (await answer.json()) as { readonly groups: readonly GroupView[] };
  return groups.find(({ slots }) => slots.some(({ from, to }) => from <= slot && slot <= to))!;
}

/** Damages a replica, and resolves once its node has repaired records and then scrubbed the whole slot with none left damaged. */
async function damageUntilRepaired({ dir, http }: ClusterNode, bucket: Bucket): Promise<void> {
  const random = new SeededRandom('damage');
  const countRepairs = async (): Promise<number> =>
    (await fetchMetric(http, 'quoin_records_repaired_total')) +
    (await fetchMetric(http, 'quoin_slots_repaired_total'));
  const damage = (): number =>
    scribble(join(dir, 'store'), `table/${formatTableName(bucket)}`, () => true, random, 20);
  expect(await countRepairs()).toBe(0);
  // A checkpoint in progress may replace the damaged pages, so the damage repeats until the node has met some.
  await waitFor(
    'a repair',
    TIMEOUT_MS,
    async () => {
      if ((await countRepairs()) > 0) return true;
      damage();
      return undefined;
    },
    DAMAGE_EVERY_MS,
  );
  let cleanFromBytes = Number.POSITIVE_INFINITY;
  await waitFor(
    'scrubbing to find the slot intact',
    TIMEOUT_MS,
    async () => {
      const bytes = await fetchMetric(http, 'quoin_scrubbed_bytes_total');
      // The counter begins at zero when the node restarts.
      if (bytes < cleanFromBytes || (await fetchMetric(http, 'quoin_damaged_records')) > 0)
        cleanFromBytes = bytes;
      return bytes - cleanFromBytes >= KEYS * VALUE_BYTES || undefined;
    },
    LOOK_MS,
  );
}

test(
  'a bucket-sized slot is backed up, migrated, copied and repaired under client load',
  async () => {
    const url = ['--url', cluster.nodes.map(({ resp }) => `redis://${resp}`).join()];
    await quoin('bucket', 'create', 'large', '--keys', 'together', '--engine', 'lmdb', ...url);
    for (const { http } of cluster.nodes)
      await expect.poll(async () => (await fetch(`http://${http}/v1/buckets/large`)).status).toBe(200);
    const bucket = await bucketNow();
    const { leader, members } = await groupOf(bucket.slot);
    // Leadership may still move to the first member.
    const victim = cluster.nodes.find(({ id }) => id !== leader && id !== members[0])!;
    const others = cluster.nodes.filter((node) => node !== victim);
    const clients = new Clients(others.map(({ resp }) => resp));
    const isHealthy = async (nodes: number): Promise<true | undefined> =>
      (await quoin('cluster', 'status', ...url)).includes(`healthy: all ${nodes} nodes serve\n`) || undefined;
    const figures: string[] = [];
    const measure = async (name: string, work: () => Promise<unknown>): Promise<void> => {
      const begunMs = performance.now();
      const before = clients.requests;
      clients.longestMs = 0;
      let isOver = false;
      const turns = longestTurns(() => isOver);
      try {
        await work();
      } finally {
        isOver = true;
      }
      const nodes = [...(await turns)].map(([id, ms]) => `${id} ${ms.toFixed(0)}`).join(', ');
      const seconds = ((performance.now() - begunMs) / 1000).toFixed(0);
      figures.push(
        `${name}: ${seconds} s, ${clients.requests - before} requests, the longest ${clients.longestMs.toFixed(0)} ms; longest turns in ms: ${nodes}`,
      );
      process.stdout.write(`${figures.at(-1)}\n`);
    };
    await measure('fill', () => clients.fill());
    const running = clients.run();
    await measure('nothing', () =>
      waitFor('the first requests', TIMEOUT_MS, () => clients.requests >= BASELINE_REQUESTS || undefined),
    );
    await measure('backup', () =>
      quoin('backup', join(directory, 'backup.quoin'), '--bucket', 'large', ...url),
    );
    await measure('damage', async () => {
      await damageUntilRepaired(victim, bucket);
      await waitFor('all nodes to serve', TIMEOUT_MS, () => isHealthy(3));
    });
    await measure('move', async () => {
      const { id } = await groupOf(bucket.slot);
      await quoin('cluster', 'slots', String(bucket.slot), '--to', String((id % 3) + 1), ...url);
    });
    await measure('join', async () => {
      await quoin('cluster', 'add', '--dir', join(directory, 'data'));
      await waitFor('the new node to have its data', TIMEOUT_MS, () => isHealthy(4));
    });
    clients.stop();
    await running;
    const client = await connect(others[1]!.resp);
    expect(await client.dbSize()).toBe(KEYS);
    for (let number = 0; number < KEYS; number += 97)
      expect((await client.get(keyOf(number)))?.equals(contentOf(number, clients.versions[number]!))).toBe(
        true,
      );
    client.destroy();
  },
  TIMEOUT_MS,
);
