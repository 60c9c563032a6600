/**
 * The part `cold-clients`: 16 clients use keys that are not in the file cache, on a disk that takes a millisecond for each read.
 * Two more send PING and read a cached key. The node runs with and without preloading (`src/engine/lmdb/preloader.ts`).
 */
import { randomBytes, randomInt } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { RespClient } from '../../src/client/transport/resp-client.js';
import type { Part, Run } from '../compare/part.js';
import { formatMedian } from '../compare/rounds.js';
import { formatNumber, sendInBatches } from '../support/elements.js';
import { dropFromFileCache } from '../support/file-cache.js';
import { processorSeconds } from '../support/single-node.js';
import { percentile } from '../support/statistics.js';
import { FILLING, StoredNode } from '../support/stored-node.js';
import { FUSE_DEVICE, mountSlowFile, type SlowFile } from './slow-file.js';

const CLIENTS = 16;
const DISK_READ_MS = 1;
/** A page holds only two or three such values, so that a small store stays mostly out of the cache during a load. */
const VALUE = randomBytes(1300);
const LOAD_MS = 2000;
const WARM_UP_MS = 2000;
const PROBE_PAUSE_MS = 3;
const QUIET_MS = 500;
const REPLY_TIMEOUT_MS = 60_000;
const CACHED_KEYS = 100;

type Command = readonly [string, ...(string | Buffer)[]];

interface LoadSample {
  readonly rate: number;
  readonly diskReadsPerRequest: number;
  readonly processorMicros: number;
  readonly pingP99Ms: number;
  readonly cachedP99Ms: number;
}

export interface ColdClientsFigures {
  readonly keys: number;
  /** Each row of the table has a sample for each round. */
  readonly samples: Record<string, LoadSample[]>;
}

const formatKey = (number: number): string => `key:${formatNumber(number)}`;

const LOADS: Readonly<Record<string, (keyCount: number) => Command>> = {
  'cached GET': () => ['GET', formatKey(randomInt(CACHED_KEYS))],
  'cold GET': (keyCount) => ['GET', formatKey(randomInt(keyCount))],
  'cold SET of a new key': (keyCount) => ['SET', `${formatKey(randomInt(keyCount))}:${randomInt(1e6)}`, 'v'],
};

/** Sends one command after the other, and returns their latencies. */
async function runClient(port: number, endMs: number, draw: () => Command, pauseMs = 0): Promise<number[]> {
  const client = await RespClient.connect({ host: '127.0.0.1', port, timeoutMs: REPLY_TIMEOUT_MS });
  const timesMs: number[] = [];
  try {
    do {
      const sentMs = performance.now();
      if ((await client.command(...draw())) === null) throw new Error('a key is missing');
      timesMs.push(performance.now() - sentMs);
      if (pauseMs > 0) await delay(pauseMs);
    } while (performance.now() < endMs);
  } finally {
    client.close();
  }
  return timesMs;
}

async function runLoad(
  { port, pid }: StoredNode,
  file: SlowFile,
  durationMs: number,
  draw: () => Command,
): Promise<LoadSample> {
  const [beganMs, readsBefore, secondsBefore] = [performance.now(), file.countReads(), processorSeconds(pid)];
  const endMs = beganMs + durationMs;
  const [pings, cached, ...clients] = await Promise.all([
    runClient(port, endMs, () => ['PING'], PROBE_PAUSE_MS),
    runClient(port, endMs, () => ['GET', formatKey(0)], PROBE_PAUSE_MS),
    ...Array.from({ length: CLIENTS }, () => runClient(port, endMs, draw)),
  ]);
  const count = clients.flat().length;
  return {
    rate: (count * 1000) / (performance.now() - beganMs),
    diskReadsPerRequest: (file.countReads() - readsBefore) / count,
    processorMicros: ((processorSeconds(pid) - secondsBefore) * 1e6) / count,
    pingP99Ms: percentile(pings, 0.99),
    cachedP99Ms: percentile(cached, 0.99),
  };
}

async function measureRound(
  run: Run,
  node: StoredNode,
  file: SlowFile,
  { keys, samples }: ColdClientsFigures,
): Promise<void> {
  for (const preloads of [false, true]) {
    file.setDelay(0);
    await dropFromFileCache(node.dataDirectory);
    // Scrubbing and the search for expired keys would read all records back into the cache.
    await node.start({
      storage: { scrubInterval: 'never' },
      without: preloads ? 'expiry' : 'expiry,preloading',
    });
    // The node checks the pages of its store after its start.
    for (let reads = -1; reads !== file.countReads(); await delay(QUIET_MS)) reads = file.countReads();
    file.setDelay(DISK_READ_MS);
    for (const [load, draw] of Object.entries(LOADS)) {
      await dropFromFileCache(node.dataDirectory);
      await runLoad(node, file, WARM_UP_MS, () => draw(keys));
      const sample = await runLoad(node, file, LOAD_MS, () => draw(keys));
      const row = preloads ? load : `${load}, without preloading`;
      samples[row] = [...(samples[row] ?? []), sample];
      run.say(`${row}: ${Math.round(sample.rate)}/s`);
    }
    file.setDelay(0);
    // The system keeps the pages that a process has mapped, so each variant needs a new process.
    await node.stop();
  }
}

export const coldClients: Part<ColdClientsFigures> = {
  name: 'cold-clients',
  findReasonToSkip: () =>
    process.getuid?.() === 0 && existsSync(FUSE_DEVICE) ? undefined : `it needs root and ${FUSE_DEVICE}`,
  async measure(run) {
    const figures: ColdClientsFigures = { keys: (run.options.coldKeys * 2) / 3, samples: {} };
    const node = await StoredNode.create();
    let file: SlowFile | undefined;
    try {
      await node.start(FILLING);
      await sendInBatches(node.port, { count: figures.keys, batchSize: 250 }, (number) => [
        ['SET', formatKey(number), VALUE],
      ]);
      await node.waitUntilStored();
      await node.stop();
      file = mountSlowFile(join(node.dataDirectory, 'store', 'data.mdb'));
      for (let round = 0; round < run.options.rounds; round++) await measureRound(run, node, file, figures);
    } finally {
      await node.stop('SIGKILL');
      await file?.unmount();
      await node.remove();
    }
    return figures;
  },
  tables: ({ keys, samples }) => [
    {
      title: `${CLIENTS} clients among ${keys.toLocaleString('en-US')} keys, ${DISK_READ_MS} ms for a disk read: medians`,
      rows: [
        ['', 'a second', 'disk reads for each', 'processor µs', 'PING: p99, ms', 'cached key: p99, ms'],
        ...Object.keys(samples)
          .sort()
          .map((row) => [
            row,
            formatMedian(samples[row], ({ rate }) => rate, 0),
            formatMedian(samples[row], ({ diskReadsPerRequest }) => diskReadsPerRequest, 2),
            formatMedian(samples[row], ({ processorMicros }) => processorMicros, 0),
            formatMedian(samples[row], ({ pingP99Ms }) => pingP99Ms, 1),
            formatMedian(samples[row], ({ cachedP99Ms }) => cachedP99Ms, 1),
          ]),
      ],
    },
  ],
};
