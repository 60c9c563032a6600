/**
 * The part `cold`: GET from a node whose files are not in the system's file cache, as with data larger than memory. One client reads
 * different keys, while another keeps reading one cached key.
 */
import { randomBytes } from 'node:crypto';
import { RespClient } from '../../src/client/transport/resp-client.js';
import type { Part } from '../compare/part.js';
import { formatMedian, type Load, measureInRounds } from '../compare/rounds.js';
import { formatNumber, sendInBatches } from '../support/elements.js';
import { dropFromFileCache } from '../support/file-cache.js';
import { readDiskBytes } from '../support/single-node.js';
import { percentile } from '../support/statistics.js';
import { FILLING, StoredNode } from '../support/stored-node.js';
import { waitFor } from '../support/wait.js';

const VALUE_BYTES = 4000;
/** A round reads this share of the keys, so that few are cached because the system has read ahead for another. */
const READ_SHARE = 1 / 300;
/** The warm-up reads the first keys again and again, so that V8 has compiled the code that reads stored values. */
const WARM_UP_KEYS = 4;
const QUIET_MS = 1000;
const REPLY_TIMEOUT_MS = 60_000;

interface ReadTimes {
  readonly p50Ms: number;
  readonly p99Ms: number;
}

interface Reads {
  readonly diskBytesPerRead: number;
  readonly reader: ReadTimes;
  /** The client that reads one cached key meanwhile. */
  readonly other: ReadTimes;
}

interface ColdSample {
  readonly cold: Reads;
  /** The same keys again. */
  readonly cached: Reads;
}

export interface ColdFigures {
  readonly keys: number;
  readonly samples: readonly ColdSample[];
}

const formatKey = (number: number): string => `key:${formatNumber(number)}`;

/** Reads one key after the other, until `findKey` has none. */
async function timeReads(port: number, findKey: (index: number) => number | undefined): Promise<ReadTimes> {
  const client = await RespClient.connect({ host: '127.0.0.1', port, timeoutMs: REPLY_TIMEOUT_MS });
  const timesMs: number[] = [];
  try {
    for (let key = findKey(0); key !== undefined; key = findKey(timesMs.length)) {
      const sentMs = performance.now();
      if ((await client.command('GET', formatKey(key))) === null)
        throw new Error(`${formatKey(key)} is missing`);
      timesMs.push(performance.now() - sentMs);
    }
  } finally {
    client.close();
  }
  return { p50Ms: percentile(timesMs, 0.5), p99Ms: percentile(timesMs, 0.99) };
}

async function measureReads({ port, pid }: StoredNode, keys: readonly number[]): Promise<Reads> {
  const bytesBefore = readDiskBytes(pid, 'read');
  let isOver = false;
  const [reader, other] = await Promise.all([
    timeReads(port, (index) => keys[index]).finally(() => {
      isOver = true;
    }),
    timeReads(port, () => (isOver ? undefined : 0)),
  ]);
  return { diskBytesPerRead: (readDiskBytes(pid, 'read') - bytesBefore) / keys.length, reader, other };
}

/** A node checks the pages of its store after its start. */
async function waitUntilNotReading({ pid }: StoredNode): Promise<void> {
  let bytesBefore = -1;
  const poll = (): true | undefined => {
    const isSame = readDiskBytes(pid, 'read') === bytesBefore;
    bytesBefore = readDiskBytes(pid, 'read');
    return isSame || undefined;
  };
  await waitFor('a node that reads nothing', REPLY_TIMEOUT_MS, poll, QUIET_MS);
}

function createColdLoad(node: StoredNode, keyCount: number): Load<ColdSample> {
  return {
    name: 'GET',
    prepare: async () => {
      await node.start(FILLING);
      await sendInBatches(node.port, { count: keyCount, batchSize: 250 }, (number) => [
        ['SET', formatKey(number), randomBytes(VALUE_BYTES)],
      ]);
      await node.waitUntilStored();
    },
    run: async (warmUpSeconds) => {
      // The system keeps the pages that a process has mapped.
      await node.stop();
      await dropFromFileCache(node.dataDirectory);
      // These two read all records in the background, which would bring them back and count as bytes of the reads.
      await node.start({ storage: { scrubInterval: 'never' }, without: 'expiry' });
      const endMs = performance.now() + warmUpSeconds * 1000;
      await timeReads(node.port, (index) => (performance.now() < endMs ? index % WARM_UP_KEYS : undefined));
      const keys = Array.from({ length: Math.ceil(keyCount * READ_SHARE) }, () =>
        Math.floor(Math.random() * keyCount),
      );
      await waitUntilNotReading(node);
      await dropFromFileCache(node.dataDirectory);
      const cold = await measureReads(node, keys);
      if (cold.diskBytesPerRead === 0)
        throw new Error(`no read has reached a disk: is ${node.dataDirectory} in memory?`);
      return { cold, cached: await measureReads(node, keys) };
    },
  };
}

export const cold: Part<ColdFigures> = {
  name: 'cold',
  async measure(run) {
    const { coldKeys: keys, seconds } = run.options;
    const node = await StoredNode.create();
    const start = () => Promise.resolve({ loads: [createColdLoad(node, keys)], stop: () => node.remove() });
    const samples = await measureInRounds(run, [{ name: 'quoin', seconds, warmUpSeconds: 0, start }]);
    return { keys, samples: samples.quoin?.GET ?? [] };
  },
  tables: ({ keys, samples }) => {
    const formatRow = (name: string, pick: (sample: ColdSample) => Reads): string[] => {
      const all = samples.map(pick);
      const times = (['reader', 'other'] as const).flatMap((client) =>
        (['p50Ms', 'p99Ms'] as const).map((share) => formatMedian(all, (reads) => reads[client][share], 2)),
      );
      return [name, formatMedian(all, ({ diskBytesPerRead }) => diskBytesPerRead / 1000, 1), ...times];
    };
    const rows = [
      ['', 'read from disk, kB', 'p50, ms', 'p99, ms', 'other client: p50, ms', 'other client: p99, ms'],
      formatRow('not in the file cache', (sample) => sample.cold),
      formatRow('in the file cache', (sample) => sample.cached),
    ];
    if (samples.length === 0) return [];
    return [
      {
        title: `One GET among ${keys.toLocaleString('en-US')} values of ${VALUE_BYTES / 1000} kB: medians`,
        rows,
      },
    ];
  },
};
