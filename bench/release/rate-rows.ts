/** The rows of the part `release` that measure Redis commands a second. */
import { LIMITS } from '../../src/base/limits.js';
import { countRequests } from '../compare/totals.js';
import type { CompareOptions } from '../compare/types.js';
import { COLLECTION_KINDS, ELEMENT_BYTES, ELEMENTS, readCollections } from '../ranges/collections.js';
import {
  computeSmallestCacheBytes,
  createRead,
  FEW_COLLECTIONS,
  storeCollections,
} from '../ranges/ranges.js';
import { fillTo, VALUE } from '../support/elements.js';
import { parsePort, QuoinCluster } from '../support/quoin-cluster.js';
import { StoredNode } from '../support/stored-node.js';
import { FIRST_REQUESTS, RANDOM, sendCommands } from '../types/commands.js';
import { type ReleaseRow, type RowLoad, withUsage } from './row.js';

function createClusterRow(name: string, args: readonly string[], { isReadOnly = false } = {}): ReleaseRow {
  return {
    name,
    unit: '1/s',
    needsFreshPairs: true,
    async start({ script }, { sync, overwrittenKeys: range }) {
      const cluster = await QuoinCluster.start({ script, args: ['--set', `storage.sync=${sync}`] });
      try {
        const port = await cluster.findLeaderPort();
        const { pid } = cluster.nodes.find(({ resp }) => parsePort(resp) === port)!;
        const followerPids = cluster.nodes.map((node) => node.pid).filter((other) => other !== pid);
        await fillTo(port, 'string', 'key', range);
        const send = countRequests(FIRST_REQUESTS, (count) =>
          sendCommands(port, { commands: [args], range }, count),
        );
        const load = withUsage(send, { pid, port }, followerPids);
        const run: RowLoad = async (seconds) => {
          const sample = await load(seconds);
          if ((await cluster.findLeaderPort()) !== port) throw new Error('the leader has changed');
          return sample;
        };
        return { loads: [{ name, isReadOnly, run }], stop: () => cluster.stop() };
      } catch (error) {
        await cluster.stop();
        throw error;
      }
    },
  };
}

interface RangeSetting {
  readonly name: string;
  /** The node's memory budget. Without it, the node takes the machine's memory. */
  readonly memoryBytes?: number;
  /** Whether every collection is read before the warm-up, whose random reads would leave gaps in the cache. */
  readonly fillsCache: boolean;
  countCollections(options: CompareOptions): number;
}

const toCollections = (bytes: number): number => Math.ceil(bytes / (ELEMENTS * ELEMENT_BYTES));

const CACHED: RangeSetting = { name: 'cached', fillsCache: true, countCollections: () => FEW_COLLECTIONS };
const LARGE: RangeSetting = {
  name: 'large',
  memoryBytes: 2 ** 30,
  fillsCache: true,
  countCollections: ({ release }) => toCollections(release.largeRangeBytes),
};
const UNCACHED: RangeSetting = {
  name: 'uncached',
  memoryBytes: LIMITS.minMemoryBytes,
  fillsCache: false,
  countCollections: ({ ranges }) => toCollections(ranges.timesCache * computeSmallestCacheBytes()),
};

function createRangeRow(command: string, setting: RangeSetting): ReleaseRow {
  const { memoryBytes, fillsCache } = setting;
  const kind = COLLECTION_KINDS.find((each) => each.command === command)!;
  const name = `${command.toLowerCase()}-${setting.name}`;
  return {
    name,
    unit: '1/s',
    async start({ script }, options) {
      const collections = { kind, prefix: 'range', count: setting.countCollections(options) };
      const node = await StoredNode.create();
      try {
        await storeCollections(node, collections, script);
        await node.start({ script, ...(memoryBytes !== undefined && { memoryBytes }) });
        if (fillsCache) await readCollections(node.port, collections);
        const read = createRead(() => Promise.resolve(node.port), collections);
        const load: RowLoad = (seconds) => read.run(seconds);
        return { loads: [{ ...read, name, run: withUsage(load, node, []) }], stop: () => node.remove() };
      } catch (error) {
        await node.remove();
        throw error;
      }
    },
  };
}

export const RATE_ROWS: readonly ReleaseRow[] = [
  createRangeRow('LRANGE', LARGE),
  createRangeRow('HGETALL', LARGE),
  createRangeRow('LRANGE', CACHED),
  createRangeRow('LRANGE', UNCACHED),
  createClusterRow('set', ['SET', `key:${RANDOM}`, VALUE]),
  createClusterRow('get', ['GET', `key:${RANDOM}`], { isReadOnly: true }),
];
