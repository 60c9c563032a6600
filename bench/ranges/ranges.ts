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
  type Contender,
  formatMedian,
  type Load,
  measureInRounds,
  type Rates,
  type Samples,
  tabulateRatios,
} from '../compare/rounds.js';
import type { Table } from '../compare/table.js';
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
/** The part has twenty loads for each system, so each gets only this share of `--seconds`. */
const SHARE_OF_SECONDS = 1 / 3;

export interface RangesFigures {
  readonly cached: Rates;
  /** The node's cache, and the elements of each type that are read through it. */
  readonly cacheBytes: number;
  readonly dataBytes: number;
  readonly uncached: Rates;
  readonly unionMembers: number;
  readonly union: Samples<UnionSample>;
}

const listCollections = (prefix: string, count: number): Collections[] =>
  COLLECTION_KINDS.map((kind) => ({ kind, prefix, count }));

/** The changed collections are others than those that are only read, which must stay as the checkpoint stored them. */
const UNCHANGED = listCollections('unchanged', FEW_COLLECTIONS);
const CHANGED = listCollections('changed', FEW_COLLECTIONS);

export function createRead(findPort: FindPort, collections: Collections): Load {
  const { command, args } = collections.kind;
  const commands = listCollectionKeys(collections).map((key) => [command, key, ...args]);
  return {
    name: command,
    prepare: async () => await checkCollections(await findPort(), collections),
    run: createEqualRepliesRunner(findPort, commands),
  };
}

function createScriptRead(findPort: FindPort, collections: Collections): Load {
  const { command, args } = collections.kind;
  const source = `return #redis.call('${command}', KEYS[1], unpack(ARGV))`;
  const hash = createHash('sha1').update(source).digest('hex');
  const commands = listCollectionKeys(collections).map((key) => ['EVALSHA', hash, '1', key, ...args]);
  return {
    name: `${command} in a script`,
    prepare: async () => {
      await callOnce(await findPort(), 'SCRIPT', 'LOAD', source);
    },
    run: createEqualRepliesRunner(findPort, commands),
  };
}

function createReadBetweenWrites(findPort: FindPort, collections: Collections): Load {
  const read = createRead(findPort, collections);
  return {
    ...read,
    name: `${read.name} between writes`,
    run: async (seconds) => await withChanges(await findPort(), collections, () => read.run(seconds)),
  };
}

const createCachedLoads = (findPort: FindPort): Load[] => [
  ...UNCHANGED.map((collections) => createRead(findPort, collections)),
  ...UNCHANGED.map((collections) => createScriptRead(findPort, collections)),
  ...CHANGED.map((collections) => createReadBetweenWrites(findPort, collections)),
];

async function fillAll(port: number, all: readonly Collections[]): Promise<void> {
  for (const collections of all) await fillCollections(port, collections);
}

/** The cluster is filled with frequent checkpoints, and then started again with its defaults. */
async function startStoredCluster(): ReturnType<Contender['start']> {
  const directory = temporaryDirectory('quoin-bench-ranges-');
  const args = ['--set', `storage.checkpointInterval=${FILLING.storage.checkpointInterval}`];
  const filled = await QuoinCluster.start({ directory: directory.path, args });
  try {
    const port = await filled.findLeaderPort();
    await fillAll(port, [...UNCHANGED, ...CHANGED]);
    await waitUntilStored(filled.respPorts());
  } finally {
    await filled.stop();
  }
  const cluster = await QuoinCluster.start({ directory: directory.path, basePort: filled.basePort });
  return {
    loads: createCachedLoads(() => cluster.findLeaderPort()),
    stop: () => cluster.stop().then(() => directory.remove()),
  };
}

async function startFilledReplicas(): ReturnType<Contender['start']> {
  const servers = await startReplicated();
  await fillAll(servers.port, [...UNCHANGED, ...CHANGED]);
  return { loads: createCachedLoads(() => Promise.resolve(servers.port)), stop: () => servers.stop() };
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

async function startSmallNodes(all: readonly Collections[]): ReturnType<Contender['start']> {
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

async function startFilledRedis(all: readonly Collections[]): ReturnType<Contender['start']> {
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
  packages: () => ['redis-server'],
  async measure(run) {
    const { timesCache, unionMembers } = run.options.ranges;
    const seconds = run.options.seconds * SHARE_OF_SECONDS;
    const cacheBytes = computeSmallestCacheBytes();
    const count = Math.ceil((timesCache * cacheBytes) / (ELEMENTS * ELEMENT_BYTES));
    const large = listCollections('large', count);
    const cached = await measureInRounds(
      run,
      [
        { name: 'quoin', seconds, warmUpSeconds: 15 * seconds, start: startStoredCluster },
        { name: 'redis', seconds, warmUpSeconds: 2 * seconds, start: startFilledReplicas },
      ],
      'load',
    );
    const uncached = await measureInRounds(
      run,
      [
        { name: 'quoin', seconds, warmUpSeconds: 15 * seconds, start: () => startSmallNodes(large) },
        { name: 'redis', seconds, warmUpSeconds: seconds, start: () => startFilledRedis(large) },
      ],
      'load',
    );
    const union = await measureInRounds(run, listUnionContenders(unionMembers));
    return { cached, cacheBytes, dataBytes: count * ELEMENTS * ELEMENT_BYTES, uncached, unionMembers, union };
  },
  tables: (figures) => {
    const reads = `Reads a second of ${ELEMENTS} elements by ${CLIENTS} clients`;
    const [data, cache] = [figures.dataBytes, figures.cacheBytes].map((bytes) => (bytes / 1e6).toFixed(0));
    return [
      ...tabulateRatios(
        `${reads}, from three servers: medians (between writes: ${WRITES_PER_SECOND} a second)`,
        figures.cached,
        'quoin',
        'redis',
      ),
      ...tabulateRatios(
        `${reads}, from a single server with ${data} MB of them: medians (Quoin caches ${cache} MB)`,
        figures.uncached,
        'quoin',
        'redis',
      ),
      ...tabulateUnion(figures),
    ];
  },
};
