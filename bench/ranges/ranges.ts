/**
 * The part `ranges`: reads of whole collections that a checkpoint has stored, beside Redis, and one large ZUNIONSTORE.
 *
 * A few collections are read from three servers. Data that exceeds the cache is read from a single node for each type, with the
 * smallest memory budget: that keeps the data small, and a load has its node's cache to itself.
 */
import { createHash } from 'node:crypto';
import { LIMITS } from '../../src/base/limits.js';
import { divideMemoryBudget } from '../../src/base/memory/budget.js';
import type { Part } from '../compare/part.js';
import {
  formatMedian,
  type Load,
  measureInRounds,
  type Rates,
  type Samples,
  tabulateRatios,
} from '../compare/rounds.js';
import type { Table } from '../compare/table.js';
import { compareRates, type TalliedContender, type Tally } from '../compare/totals.js';
import { QUOIN } from '../support/checkout.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { callOnce } from '../support/redis-cli.js';
import { median } from '../support/statistics.js';
import { FILLING, StoredNode, waitUntilStored } from '../support/stored-node.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import { startReplicated } from '../systems/redis.js';
import { CLIENTS, type FindPort } from '../types/commands.js';
import {
  COLLECTION_KINDS,
  type CollectionKind,
  type Collections,
  checkCollections,
  ELEMENT_BYTES,
  ELEMENTS,
  fillCollections,
  listCollectionKeys,
  WRITES_PER_SECOND,
  withChanges,
} from './collections.js';
import { createEqualRepliesRunner } from './equal-replies.js';
import { startQuietRedis } from './single-redis.js';
import { listUnionContenders, type UnionSample } from './union.js';

export const FEW_COLLECTIONS = 100;
/** A union takes many seconds and keeps its result, so it cannot have as many rounds as the reads. */
const MAX_UNIONS = 5;

export interface RangesFigures {
  /** How the rates were measured. */
  readonly method: string;
  readonly cached: Rates;
  readonly cachedCpuMicros?: Rates;
  /** The node's cache, and the elements of each type that are read through it. */
  readonly cacheBytes: number;
  readonly dataBytes: number;
  readonly uncached: Rates;
  readonly uncachedCpuMicros?: Rates;
  readonly unionMembers: number;
  readonly union: Samples<UnionSample>;
}

type Kinds = readonly CollectionKind[];

const listCollections = (kinds: Kinds, prefix: string, count: number): Collections[] =>
  kinds.map((kind) => ({ kind, prefix, count }));

/** The changed collections are others than those that are only read, which must stay as the checkpoint stored them. */
const listUnchanged = (kinds: Kinds): Collections[] => listCollections(kinds, 'unchanged', FEW_COLLECTIONS);
const listChanged = (kinds: Kinds): Collections[] => listCollections(kinds, 'changed', FEW_COLLECTIONS);

export function createRead(findPort: FindPort, collections: Collections): Load<Tally> {
  const { command, args } = collections.kind;
  const commands = listCollectionKeys(collections).map((key) => [command, key, ...args]);
  return {
    name: command,
    isReadOnly: true,
    prepare: async () => await checkCollections(await findPort(), collections),
    run: createEqualRepliesRunner(findPort, commands),
  };
}

function createScriptRead(findPort: FindPort, collections: Collections): Load<Tally> {
  const { command, args } = collections.kind;
  const source = `return #redis.call('${command}', KEYS[1], unpack(ARGV))`;
  const hash = createHash('sha1').update(source).digest('hex');
  const commands = listCollectionKeys(collections).map((key) => ['EVALSHA', hash, '1', key, ...args]);
  return {
    name: `${command} in a script`,
    isReadOnly: true,
    prepare: async () => {
      await callOnce(await findPort(), 'SCRIPT', 'LOAD', source);
    },
    run: createEqualRepliesRunner(findPort, commands),
  };
}

function createReadBetweenWrites(findPort: FindPort, collections: Collections): Load<Tally> {
  const read = createRead(findPort, collections);
  return {
    ...read,
    name: `${read.name} between writes`,
    isReadOnly: false,
    run: async (seconds) => await withChanges(await findPort(), collections, () => read.run(seconds)),
  };
}

const createCachedLoads = (kinds: Kinds, findPort: FindPort): Load<Tally>[] => [
  ...listUnchanged(kinds).map((collections) => createRead(findPort, collections)),
  ...listUnchanged(kinds).map((collections) => createScriptRead(findPort, collections)),
  ...listChanged(kinds).map((collections) => createReadBetweenWrites(findPort, collections)),
];

async function fillAll(port: number, all: readonly Collections[]): Promise<void> {
  for (const collections of all) await fillCollections(port, collections);
}

/** The cluster is filled with frequent checkpoints, and then started again with its defaults. */
async function startStoredCluster(kinds: Kinds): ReturnType<TalliedContender['start']> {
  const directory = temporaryDirectory('quoin-bench-ranges-');
  const args = ['--set', `storage.checkpointInterval=${FILLING.storage.checkpointInterval}`];
  const filled = await QuoinCluster.start({ directory: directory.path, args });
  try {
    const port = await filled.findLeaderPort();
    await fillAll(port, [...listUnchanged(kinds), ...listChanged(kinds)]);
    await waitUntilStored(filled.respPorts());
  } finally {
    await filled.stop();
  }
  const cluster = await QuoinCluster.start({ directory: directory.path, basePort: filled.basePort });
  return {
    loads: createCachedLoads(kinds, () => cluster.findLeaderPort()),
    stop: () => cluster.stop().then(() => directory.remove()),
  };
}

async function startFilledReplicas(kinds: Kinds): ReturnType<TalliedContender['start']> {
  const servers = await startReplicated();
  await fillAll(servers.port, [...listUnchanged(kinds), ...listChanged(kinds)]);
  return { loads: createCachedLoads(kinds, () => Promise.resolve(servers.port)), stop: () => servers.stop() };
}

/** Leaves the node stopped. It is filled with the default budget, because checkpoints of the smallest one would take minutes. */
export async function storeCollections(
  node: StoredNode,
  collections: Collections,
  script: string,
): Promise<void> {
  await node.start({ script });
  await fillCollections(node.port, collections);
  await node.stop();
  await node.start({ ...FILLING, script });
  await node.waitUntilStored();
  await node.stop();
}

async function startSmallNodes(all: readonly Collections[]): ReturnType<TalliedContender['start']> {
  const nodes: StoredNode[] = [];
  while (nodes.length < all.length) nodes.push(await StoredNode.create());
  const stop = async (): Promise<void> => {
    await Promise.all(nodes.map((node) => node.remove()));
  };
  const loads = nodes.map(async (node, index) => {
    await storeCollections(node, all[index]!, QUOIN);
    await node.start({ memoryBytes: LIMITS.minMemoryBytes });
    return createRead(() => Promise.resolve(node.port), all[index]!);
  });
  try {
    return { loads: await Promise.all(loads), stop };
  } catch (error) {
    await Promise.allSettled(loads);
    await stop();
    throw error;
  }
}

async function startFilledRedis(all: readonly Collections[]): ReturnType<TalliedContender['start']> {
  const redis = await startQuietRedis();
  await fillAll(redis.port, all);
  const loads = all.map((collections) => createRead(() => Promise.resolve(redis.port), collections));
  return { loads, stop: () => redis.stop() };
}

export function computeSmallestCacheBytes(): number {
  divideMemoryBudget(LIMITS.minMemoryBytes);
  const cacheBytes = LIMITS.maxCachedOrderBytes + LIMITS.maxCachedRangeBytes;
  divideMemoryBudget();
  return cacheBytes;
}

function tabulateUnion({ unionMembers, union }: RangesFigures): Table[] {
  const [ours, theirs] = [union.quoin?.ZUNIONSTORE, union.redis?.ZUNIONSTORE];
  if (ours === undefined || theirs === undefined) return [];
  const pickMs = ({ durationMs }: UnionSample): number => durationMs;
  const ratio = median(ours.map(pickMs)) / median(theirs.map(pickMs));
  return [
    {
      title: `One union of ${unionMembers.toLocaleString('en-US')} members in a single server, ms: medians`,
      rows: [
        ['', 'quoin', 'redis', 'ratio'],
        ['ZUNIONSTORE', formatMedian(ours, pickMs, 0), formatMedian(theirs, pickMs, 0), ratio.toFixed(1)],
      ],
    },
  ];
}

export const ranges: Part<RangesFigures> = {
  name: 'ranges',
  peers: ['Redis'],
  packages: () => ['redis-server'],
  async measure(run) {
    const { timesCache, unionMembers } = run.options.ranges;
    const kinds = COLLECTION_KINDS.filter(({ type }) => run.options.dataTypes.includes(type));
    const warmUpSeconds = kinds.length * run.options.seconds;
    const [quoin, redis] = [
      { name: 'quoin', warmUpSeconds },
      { name: 'redis', warmUpSeconds: warmUpSeconds / 10 },
    ];
    const cacheBytes = computeSmallestCacheBytes();
    const count = Math.ceil((timesCache * cacheBytes) / (ELEMENTS * ELEMENT_BYTES));
    const large = listCollections(kinds, 'large', count);
    const {
      method,
      rates: cached,
      cpuMicros: cachedCpuMicros,
    } = await compareRates(run, [
      // The cluster serves three loads for each kind of collection.
      { ...quoin, warmUpSeconds: 3 * warmUpSeconds, start: () => startStoredCluster(kinds) },
      { ...redis, start: () => startFilledReplicas(kinds) },
    ]);
    const { rates: uncached, cpuMicros: uncachedCpuMicros } = await compareRates(run, [
      { ...quoin, start: () => startSmallNodes(large) },
      { ...redis, start: () => startFilledRedis(large) },
    ]);
    const unionRun = {
      ...run,
      options: { ...run.options, rounds: Math.min(run.options.rounds, MAX_UNIONS) },
    };
    const union =
      unionMembers === 0 ? {} : await measureInRounds(unionRun, listUnionContenders(unionMembers));
    return {
      method,
      cached,
      cachedCpuMicros,
      cacheBytes,
      dataBytes: count * ELEMENTS * ELEMENT_BYTES,
      uncached,
      uncachedCpuMicros,
      unionMembers,
      union,
    };
  },
  tables: (figures) => {
    const reads = `Reads a second of ${ELEMENTS} elements by ${CLIENTS} clients`;
    const [data, cache] = [figures.dataBytes, figures.cacheBytes].map((bytes) => (bytes / 1e6).toFixed(0));
    return [
      ...tabulateRatios(
        `${reads}, from three servers: ${figures.method} (between writes: ${WRITES_PER_SECOND} a second)`,
        figures.cached,
        'quoin',
        'redis',
        figures.cachedCpuMicros,
      ),
      ...tabulateRatios(
        `${reads}, from a single server with ${data} MB of them: ${figures.method} (Quoin caches ${cache} MB)`,
        figures.uncached,
        'quoin',
        'redis',
        figures.uncachedCpuMicros,
      ),
      ...tabulateUnion(figures),
    ];
  },
};
