/**
 * A real store for each test file. Its nodes run on a thread of their own, with disks and network in memory and a clock that the
 * test advances. See docs/develop/testing.md.
 *
 * ```ts
 * import { createTestStore } from 'quoin/testing';
 *
 * const store = await createTestStore();
 * await store.bucket().set('session', 'ada', { ttlMs: 60_000 });
 * await store.clock.advance(60_000);
 * console.log(await store.bucket().has('session'));
 * await store.close();
 * ```
 *
 * @module quoin/testing
 */
/// <reference types="node" preserve="true" />
import { QuoinError } from '../base/errors.js';
import { findNearestWord } from '../base/suggestion.js';
import { SUBSTITUTE, type Substitution } from '../client/lazy/substitution.js';
import type { TestPorts } from './protocol.js';
import { RunningTestCluster } from './test-cluster.js';
import { TestThread } from './test-thread.js';
import type { TestCluster, TestClusterOptions, TestStore, TestStoreOptions } from './types.js';

export type * from './types.js';

const DEFAULT_NODES = 3;
/** All nodes share one thread, and each is in every group. */
const MAX_NODES = 7;
const STORE_OPTIONS = ['for', 'buckets', 'preset', 'logger'];

function checkNames(origin: string, options: object, known: readonly string[]): void {
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown === undefined) return;
  const near = findNearestWord(unknown, known);
  const hint = near === undefined ? `known are ${known.join(', ')}` : `did you mean ${near}?`;
  throw new QuoinError('CONFIG_INVALID', `${origin}: ${unknown}: unknown option; ${hint}`);
}

async function start(
  origin: string,
  nodes: number,
  { buckets = [], preset, logger }: TestStoreOptions,
  substitution: Substitution | undefined,
): Promise<TestCluster> {
  if (preset !== undefined && preset !== 'redis')
    throw new QuoinError('CONFIG_INVALID', `${origin}: preset: must be 'redis', or left out`);
  const ids = Array.from({ length: nodes }, (_, index) => `n${index + 1}`);
  const logLevel = logger === undefined ? 'silent' : 'info';
  const inherited = substitution?.buckets.filter(({ name }) => !buckets.some((own) => own.name === name));
  const listed = inherited === undefined ? buckets : [...inherited, ...buckets];
  // As in `startNode`, members that are undefined are left out.
  const plain: unknown = JSON.parse(JSON.stringify(listed));
  const thread = new TestThread(
    { origin, ids, buckets: plain, preset, logLevel },
    logger,
    substitution === undefined,
  );
  try {
    return new RunningTestCluster(thread, (await thread.send({ kind: 'start' })) as TestPorts, substitution);
  } catch (error) {
    await thread.stop();
    throw error;
  }
}

/** The `Quoin` is cut off from its own location first, so that it stays so if the options are wrong or the start fails. */
async function startFor(
  options: TestStoreOptions,
  startStore: (substitution: Substitution | undefined) => Promise<TestCluster>,
): Promise<TestCluster> {
  // These have no enumerable member, so they would pass for empty options and leave the `Quoin` on the application's real data.
  if (SUBSTITUTE in options || 'then' in options || typeof options === 'function')
    return await startFor({ for: options as unknown } as TestStoreOptions, () =>
      Promise.reject(new QuoinError('CONFIG_INVALID', 'a test store takes its Quoin as { for: db }')),
    );
  if (!('for' in options)) return await startStore(undefined);
  const target = options.for as { readonly [SUBSTITUTE]?: () => Substitution } | undefined;
  const substitution = target?.[SUBSTITUTE]?.();
  // With an undefined `for`, the tests would run on the application's real data.
  if (substitution === undefined)
    throw new QuoinError('CONFIG_INVALID', 'for: must be the result of new Quoin()');
  const starting = startStore(substitution);
  try {
    const [store] = await Promise.all([starting, substitution.use(starting)]);
    return store;
  } catch (error) {
    substitution.stop();
    throw error;
  }
}

/** Starts a store of one node. Rejects with CONFIG_INVALID for wrong options. */
export async function createTestStore(options: TestStoreOptions = {}): Promise<TestStore> {
  return await startFor(options, async (substitution) => {
    checkNames('createTestStore', options, STORE_OPTIONS);
    return await start('createTestStore', 1, options, substitution);
  });
}

/** Starts a cluster whose nodes a test can kill, restart and isolate. Rejects with CONFIG_INVALID for wrong options. */
export async function createTestCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  return await startFor(options, async (substitution) => {
    checkNames('createTestCluster', options, [...STORE_OPTIONS, 'nodes']);
    const { nodes = DEFAULT_NODES } = options;
    if (!Number.isInteger(nodes) || nodes < 1 || nodes > MAX_NODES)
      throw new QuoinError(
        'CONFIG_INVALID',
        `createTestCluster: nodes must be a whole number from 1 to ${MAX_NODES}`,
      );
    return await start('createTestCluster', nodes, options, substitution);
  });
}
