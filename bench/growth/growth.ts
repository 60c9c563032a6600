/**
 * The part `growth`: what each engine costs as its bucket grows. One node starts on a filled store, and gets reads, overwrites and
 * new keys in pipelines. Each load of writes ends with a checkpoint, so its figures include storing them.
 */
import { join } from 'node:path';
import type { Part } from '../compare/part.js';
import { type Table, thousands } from '../compare/table.js';
import { CHECKPOINT_FLAG, requestCheckpoint } from '../support/checkpoint-request.js';
import { sendInBatches } from '../support/elements.js';
import { sumFileBytes } from '../support/idle.js';
import {
  countWriteCalls,
  processorSeconds,
  readDiskBytes,
  readPrivateBytes,
} from '../support/single-node.js';
import { StoredNode } from '../support/stored-node.js';
import { drawFilledKey, drawNewKey, drawValue, prepareStore, type StoreContent } from './filled-store.js';

const PIPELINE = 512;
const MAX_READS = 50_000;
/** These fill about one checkpoint. */
const MAX_OVERWRITES = 300_000;
/** RocksDB merges its files once for this many, which is a large part of its cost in a large store. */
const MERGED_OVERWRITES = 1_500_000;
const MAX_NEW_KEYS = 50_000;
const MAX_WRITES_BEFORE_KILL = 100_000;
/** After a start the node checks all pages of LMDB in the background. Under load it ends that within a read for this many keys. */
const KEYS_PER_WARM_UP_READ = 25;
const MAX_WARM_UP_WRITES = 30_000;

/** What the node spends on one request. */
interface RequestCost {
  readonly seconds: number;
  readonly processorSeconds: number;
  readonly diskBytes: number;
  readonly writeCalls: number;
}

interface LoadCosts {
  readonly read: RequestCost;
  readonly overwrite: RequestCost;
  readonly newKey: RequestCost;
}

export interface GrowthFigures extends StoreContent, LoadCosts {
  /** Size of the store after the loads, without the log. */
  readonly fileBytes: number;
  /** Private memory after the start, and after the loads. */
  readonly startedBytes: number;
  readonly loadedBytes: number;
  /** Time from the start of the process to its first reply. */
  readonly afterStopSeconds: number;
  readonly afterKillSeconds: number;
}

function send({ port }: StoredNode, count: number, build: () => string[]): Promise<void> {
  return sendInBatches(port, { count, batchSize: PIPELINE }, () => [build()]);
}

async function measureCost(
  { pid }: StoredNode,
  count: number,
  load: (count: number) => Promise<void>,
): Promise<RequestCost> {
  const readTotals = (): RequestCost => ({
    seconds: performance.now() / 1000,
    processorSeconds: processorSeconds(pid),
    diskBytes: readDiskBytes(pid, 'write'),
    writeCalls: countWriteCalls(pid),
  });
  const before = readTotals();
  await load(count);
  const after = readTotals();
  const divide = (name: keyof RequestCost): number => (after[name] - before[name]) / count;
  return {
    seconds: divide('seconds'),
    processorSeconds: divide('processorSeconds'),
    diskBytes: divide('diskBytes'),
    writeCalls: divide('writeCalls'),
  };
}

async function measureLoads(node: StoredNode, { engine, keys }: StoreContent): Promise<LoadCosts> {
  const read = (count: number): Promise<void> => send(node, count, () => ['GET', drawFilledKey(keys)]);
  const write = async (count: number, drawKey = drawFilledKey): Promise<void> => {
    await send(node, count, () => ['SET', drawKey(keys), drawValue()]);
    await requestCheckpoint(node.process);
  };
  await write(Math.min(keys, MAX_WARM_UP_WRITES));
  await read(engine === 'lmdb' ? Math.ceil(keys / KEYS_PER_WARM_UP_READ) : 0);
  const needsMerge = engine === 'rocksdb' && keys >= MERGED_OVERWRITES;
  const overwrite = await measureCost(
    node,
    needsMerge ? MERGED_OVERWRITES : Math.min(keys, MAX_OVERWRITES),
    write,
  );
  await read(Math.min(keys, MAX_READS / 4));
  return {
    overwrite,
    read: await measureCost(node, Math.min(keys, MAX_READS), read),
    newKey: await measureCost(node, Math.min(keys, MAX_NEW_KEYS), (count) => write(count, drawNewKey)),
  };
}

async function measureStore(node: StoredNode, content: StoreContent): Promise<GrowthFigures> {
  const { engine, keys } = content;
  const start = async (): Promise<number> => {
    const startedMs = performance.now();
    // The search for expiring keys reads all records once after a start, which would count as the cost of the loads.
    await node.start({ engine, flags: [CHECKPOINT_FLAG], without: 'expiry' });
    return (performance.now() - startedMs) / 1000;
  };
  const afterStopSeconds = await start();
  const startedBytes = readPrivateBytes(node.pid);
  const costs = await measureLoads(node, content);
  const loadedBytes = readPrivateBytes(node.pid);
  const fileBytes = sumFileBytes(join(node.dataDirectory, 'store'));
  await send(node, Math.min(keys, MAX_WRITES_BEFORE_KILL), () => ['SET', drawFilledKey(keys), drawValue()]);
  await node.stop('SIGKILL');
  const afterKillSeconds = await start();
  return { ...content, ...costs, fileBytes, startedBytes, loadedBytes, afterStopSeconds, afterKillSeconds };
}

function buildTables(figures: readonly GrowthFigures[]): Table[] {
  const buildTable = (
    title: string,
    headings: string[],
    format: (row: GrowthFigures) => string[],
  ): Table => ({
    title,
    rows: [
      ['engine', 'million keys', ...headings],
      ...figures.map((row) => [row.engine, String(row.keys / 1e6), ...format(row)]),
    ],
  });
  const formatWhole = (value: number): string => Math.round(value).toLocaleString('en-US');
  return [
    buildTable(
      'Requests a second, and processor time for each',
      ['reads', 'µs', 'overwrites', 'µs', 'new keys', 'µs'],
      ({ read, overwrite, newKey }) =>
        [read, overwrite, newKey].flatMap((cost) => [
          thousands(1 / cost.seconds),
          formatWhole(cost.processorSeconds * 1e6),
        ]),
    ),
    buildTable(
      'Disk bytes and write calls',
      ['bytes of an overwrite', 'calls for 1,000', 'bytes of a new key', 'calls for 1,000'],
      ({ overwrite, newKey }) =>
        [overwrite, newKey].flatMap((cost) => [cost.diskBytes, cost.writeCalls * 1000].map(formatWhole)),
    ),
    buildTable(
      'Sizes and starts',
      ['files, MB', 'memory at the start, MB', 'under load, MB', 'start after a stop, s', 'after a kill, s'],
      (row) => [
        ...[row.fileBytes, row.startedBytes, row.loadedBytes].map((bytes) => formatWhole(bytes / 1e6)),
        ...[row.afterStopSeconds, row.afterKillSeconds].map((seconds) => seconds.toFixed(1)),
      ],
    ),
  ];
}

export const growth: Part<readonly GrowthFigures[]> = {
  name: 'growth',
  async measure({ options, attempt, say, keep }) {
    const { sizes, engines, storesDirectory } = options.growth;
    const figures: GrowthFigures[] = [];
    for (const engine of engines)
      for (const keys of sizes)
        await attempt(`growth of ${engine} to ${keys} keys`, async () => {
          const node = await StoredNode.create();
          try {
            await prepareStore(node, { engine, keys }, storesDirectory);
            figures.push(await measureStore(node, { engine, keys }));
            say(JSON.stringify(figures.at(-1)));
            keep?.({ growth: figures });
          } finally {
            await node.remove();
          }
        });
    return figures;
  },
  tables: (figures) => (figures.length === 0 ? [] : buildTables(figures)),
};
