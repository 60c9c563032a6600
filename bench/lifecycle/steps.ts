/**
 * The ordinary events of a cluster's operation, one after the other on the same data.
 *
 * A step ends when the cluster has settled and written a checkpoint, so that it pays for all the work that it has caused.
 */
import { ADDED_NODE_ID, type LifecycleCluster, pollCluster } from './cluster.js';
import { Dataset, type ExpectedData, forEachBatch, toDatasetKey, toDatasetValue } from './dataset.js';
import { LightLoad } from './light-load.js';

const FULL: ExpectedData = { hasSortedSet: true, removedDigits: [] };
const AFTER_EXPIRY: ExpectedData = { hasSortedSet: true, removedDigits: [0] };
const AFTER_DELETION: ExpectedData = { hasSortedSet: true, removedDigits: [0, 1, 3, 5, 7, 9] };
const TTL_MS = 1000;
const DIGEST_TIMEOUT_MS = 120_000;

export interface LifecycleStep {
  readonly name: string;
  /** The fraction of the number of keys that the step handles. Default: 1. */
  readonly share?: number;
  /** Whether it needs a new cluster. The light load then only reads, since a restore demands an empty bucket. */
  readonly startsEmpty?: boolean;
  /** Default: all data. */
  readonly expected?: ExpectedData;
  run(cluster: LifecycleCluster, dataset: Dataset): Promise<void>;
}

const toPair = (number: number): string[] => [toDatasetKey(number), toDatasetValue(number)];

const settle = (cluster: LifecycleCluster): Promise<void> =>
  pollCluster(cluster, 'a settled cluster', () => cluster.isSettled());

export const LIFECYCLE_STEPS: readonly LifecycleStep[] = [
  {
    name: 'fill',
    startsEmpty: true,
    share: 0.9,
    expected: { hasSortedSet: false, removedDigits: [9] },
    async run(cluster, dataset) {
      const order = dataset.listInCheapestOrder().filter((number) => number % 10 !== 9);
      await forEachBatch(order.length, (indexes) =>
        cluster.write([['MSET', ...indexes.flatMap((index) => toPair(order[index]!))]]),
      );
    },
  },
  {
    name: 'set',
    share: 0.1,
    expected: { hasSortedSet: false, removedDigits: [] },
    run: (cluster, { keyCount }) =>
      forEachBatch(keyCount / 10, (numbers) =>
        cluster.write(numbers.map((number) => ['SET', ...toPair(10 * number + 9)])),
      ),
  },
  {
    name: 'sorted-set',
    share: 0.1,
    run: (cluster, dataset) =>
      forEachBatch(dataset.memberCount, (numbers) => cluster.write([dataset.toZadd(numbers)])),
  },
  { name: 'backup', run: (cluster) => cluster.backUp() },
  { name: 'restore', startsEmpty: true, run: (cluster) => cluster.restore() },
  { name: 'add-node', run: (cluster) => cluster.start(ADDED_NODE_ID) },
  {
    name: 'migrate',
    async run(cluster) {
      // Of four nodes, any other group has exactly one that lacks the data.
      const { slot, group } = await cluster.locate();
      await cluster.migrate(slot, group === 1 ? 2 : 1);
    },
  },
  {
    name: 'lose-disk',
    async run(cluster) {
      const id = (await cluster.locate()).members[1]!;
      await cluster.wipe(id);
      await cluster.start(id);
    },
  },
  {
    name: 'snapshot',
    async run(cluster) {
      const id = (await cluster.locate()).members[2]!;
      await cluster.stop(id);
      await cluster.write([['SET', ...toPair(0)]]);
      await cluster.checkpoint(true);
      await cluster.start(id);
    },
  },
  {
    name: 'update',
    async run(cluster) {
      for (const id of cluster.ids) {
        await cluster.stop(id);
        await cluster.start(id);
        await settle(cluster);
      }
    },
  },
  {
    name: 'expire',
    share: 0.1,
    expected: AFTER_EXPIRY,
    async run(cluster, dataset) {
      await forEachBatch(dataset.keyCount / 10, (numbers) =>
        cluster.write(numbers.map((number) => ['PEXPIRE', toDatasetKey(10 * number), String(TTL_MS)])),
      );
      // The light load has one key.
      const keyCount = dataset.countKeys(AFTER_EXPIRY) + 1;
      await pollCluster(cluster, 'the expiry', async () => Number(await cluster.read('DBSIZE')) <= keyCount);
    },
  },
  {
    name: 'delete',
    share: 0.5,
    expected: AFTER_DELETION,
    run: (cluster, { keyCount }) =>
      forEachBatch(keyCount / 2, (numbers) =>
        cluster.write([['DEL', ...numbers.map((number) => toDatasetKey(2 * number + 1))]]),
      ),
  },
  { name: 'compact', share: 0.4, expected: AFTER_DELETION, run: (cluster) => cluster.compact() },
  {
    name: 'read-all',
    expected: AFTER_DELETION,
    run: (_cluster, dataset) =>
      forEachBatch(dataset.keyCount, (numbers) => dataset.checkKeys(numbers, AFTER_DELETION)),
  },
];

async function checkReplicas(cluster: LifecycleCluster): Promise<void> {
  const location = await cluster.locate();
  const areEqual = async (): Promise<boolean> =>
    new Set(await Promise.all(location.members.map((id) => cluster.readDigest(id, location)))).size === 1;
  await pollCluster(cluster, 'equal replicas', areEqual, DIGEST_TIMEOUT_MS);
}

/** Runs a step under the light load, and rejects unless the data is right afterwards. `measure` wraps the step without its checks. */
export async function runLifecycleStep<Cost>(
  cluster: LifecycleCluster,
  step: LifecycleStep,
  keyCount: number,
  measure: (work: () => Promise<void>) => Promise<Cost>,
): Promise<{ readonly cost: Cost; readonly load: LightLoad }> {
  const { name, startsEmpty = false, expected = FULL } = step;
  if (startsEmpty) await cluster.recreate();
  const dataset = new Dataset(cluster, keyCount);
  const load = new LightLoad(cluster, dataset, name, !startsEmpty);
  const cost = await measure(async () => {
    await step.run(cluster, dataset);
    await settle(cluster);
    await cluster.checkpoint(false);
  }).finally(() => load.stop());
  await load.checkAndDelete();
  await dataset.check(expected);
  await checkReplicas(cluster);
  return { cost, load };
}
