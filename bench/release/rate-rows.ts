/** The rows of the part `release` that measure requests a second. */
import { setTimeout as delay } from 'node:timers/promises';
import { LIMITS } from '../../src/base/limits.js';
import { countRequests } from '../compare/totals.js';
import type { CompareOptions } from '../compare/types.js';
import { encodeRequest } from '../load/connection.js';
import { withPipelinedLoad } from '../load/pipelined-load.js';
import { COLLECTION_KINDS, type CollectionKind, ELEMENT_BYTES, ELEMENTS } from '../ranges/collections.js';
import {
  computeSmallestCacheBytes,
  createRead,
  FEW_COLLECTIONS,
  storeCollections,
} from '../ranges/ranges.js';
import { type DataType, fillTo, formatNumber, VALUE } from '../support/elements.js';
import { parsePort, QuoinCluster } from '../support/quoin-cluster.js';
import { StoredNode } from '../support/stored-node.js';
import { startEventual } from '../systems/quoin.js';
import { measureJobRate } from '../types/bullmq.js';
import { CLIENTS, FIRST_REQUESTS, RANDOM, sendCommands } from '../types/commands.js';
import { type ReleaseRow, type RowLoad, withUsage } from './row.js';

const PIPELINE = 16;
const FIRST_JOBS = 50;
const TIMED_KEYS = 10_000;
const COLD_ROUNDS = 3;
const COLD_SECONDS = 2;
const SET = ['SET', `key:${RANDOM}`, VALUE];
const GET = ['GET', `key:${RANDOM}`];

/** Writes the data of a load, and returns the load. `port` is the leader's. */
type PrepareLoad = (port: number, options: CompareOptions, cluster: QuoinCluster) => Promise<RowLoad>;

function repeatCommand(type: DataType, args: readonly string[], pipeline = 1): PrepareLoad {
  return async (port, { overwrittenKeys: range }) => {
    await fillTo(port, type, 'key', range);
    return countRequests(FIRST_REQUESTS, (count) =>
      sendCommands(port, { commands: [args], range, pipeline }, count),
    );
  };
}

/** The commands for one key are sent together, and count as one request. */
function createTimedLoad(port: number, build: (key: string) => readonly string[][]): RowLoad {
  const pipelines = Array.from({ length: TIMED_KEYS }, (_, number) =>
    Buffer.concat(build(`key:${formatNumber(number)}`).map(encodeRequest)),
  );
  const clients = { bucket: 'default', connections: CLIENTS, pipeline: build('').length };
  return (seconds) =>
    withPipelinedLoad([{ target: { host: '127.0.0.1', port }, pipelines }], clients, async (countReplies) => {
      const [before, startedMs] = [countReplies(), performance.now()];
      await delay(seconds * 1000);
      return {
        amount: (countReplies() - before) / clients.pipeline,
        weight: (performance.now() - startedMs) / 1000,
      };
    });
}

function repeatReads(build: (key: string) => readonly string[][]): PrepareLoad {
  return async (port) => {
    await fillTo(port, 'string', 'key', TIMED_KEYS);
    return createTimedLoad(port, build);
  };
}

function completeJobs(workers: number): PrepareLoad {
  return (port) =>
    Promise.resolve(countRequests(FIRST_JOBS, (count) => measureJobRate(port, workers, count)));
}

/** Every node has all keys, so clients need not route. */
const setAtAllNodes: PrepareLoad = (_port, { overwrittenKeys: range }, cluster) => {
  const ports = cluster.respPorts();
  const load = { commands: [SET], range, clients: CLIENTS / ports.length };
  const measureRate = async (count: number): Promise<number> =>
    ports.length *
    Math.min(...(await Promise.all(ports.map((port) => sendCommands(port, load, count / ports.length)))));
  return Promise.resolve(countRequests(FIRST_REQUESTS, measureRate));
};

function createClusterRow(
  name: string,
  prepare: PrepareLoad,
  { isEventual = false, isReadOnly = false } = {},
): ReleaseRow {
  return {
    name,
    unit: '1/s',
    async start({ script }, options) {
      const { sync } = options;
      const cluster = await (isEventual
        ? startEventual(1, sync, { script })
        : QuoinCluster.start({ script, args: ['--set', `storage.sync=${sync}`] }));
      try {
        const port = await cluster.findLeaderPort();
        const { pid } = cluster.nodes.find(({ resp }) => parsePort(resp) === port)!;
        const followerPids = cluster.nodes.map((node) => node.pid).filter((other) => other !== pid);
        const load = withUsage(await prepare(port, options, cluster), { pid, port }, followerPids);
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

/** Starts a new node for each round, and measures its first seconds, in which V8 has yet to compile its code. */
const coldSet: ReleaseRow = {
  name: 'set-cold',
  unit: '1/s',
  maxRounds: COLD_ROUNDS,
  start({ script }) {
    const run: RowLoad = async () => {
      const node = await StoredNode.create();
      try {
        const write = createTimedLoad(node.port, (key) => [['SET', key, VALUE]]);
        await node.start({ script });
        const load = withUsage(write, node, []);
        // The first sample includes the processor time of the start.
        await load(0);
        return await load(COLD_SECONDS);
      } finally {
        await node.remove();
      }
    };
    return Promise.resolve({ loads: [{ name: 'set-cold', run }], stop: () => Promise.resolve() });
  },
};

function createRangeRow(kind: CollectionKind, isCached: boolean): ReleaseRow {
  const name = `${kind.command.toLowerCase()}-${isCached ? 'cached' : 'uncached'}`;
  return {
    name,
    unit: '1/s',
    async start({ script }, { ranges: { timesCache } }) {
      const count = isCached
        ? FEW_COLLECTIONS
        : Math.ceil((timesCache * computeSmallestCacheBytes()) / (ELEMENTS * ELEMENT_BYTES));
      const collections = { kind, prefix: 'range', count };
      const node = await StoredNode.create();
      try {
        await storeCollections(node, collections, script);
        await node.start({ script, ...(!isCached && { memoryBytes: LIMITS.minMemoryBytes }) });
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

const readByScript = repeatReads((key) => [['EVAL', "return redis.call('GET', KEYS[1])", '1', key]]);
const readByTransaction = repeatReads((key) => [['MULTI'], ['GET', key], ['PTTL', key], ['EXEC']]);

export const RATE_ROWS: readonly ReleaseRow[] = [
  createClusterRow('set', repeatCommand('string', SET)),
  createClusterRow('hset', repeatCommand('hash', ['HSET', 'key', RANDOM, VALUE])),
  createClusterRow('zadd', repeatCommand('sorted set', ['ZADD', 'key', RANDOM, RANDOM])),
  createClusterRow('eval-read', readByScript, { isReadOnly: true }),
  createClusterRow('multi-read', readByTransaction, { isReadOnly: true }),
  ...COLLECTION_KINDS.map((kind) => createRangeRow(kind, false)),
  createClusterRow('set-pipelined', repeatCommand('string', SET, PIPELINE)),
  createClusterRow('set-eventual', setAtAllNodes, { isEventual: true }),
  coldSet,
  createClusterRow('bullmq-1', completeJobs(1)),
  createClusterRow('bullmq-50', completeJobs(50)),
  createClusterRow('get', repeatCommand('string', GET), { isReadOnly: true }),
  createClusterRow('get-pipelined', repeatCommand('string', GET, PIPELINE), { isReadOnly: true }),
  ...COLLECTION_KINDS.map((kind) => createRangeRow(kind, true)),
];
