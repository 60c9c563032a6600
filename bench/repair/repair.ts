/**
 * Measures the effect of repair. A node dies, all keys are written again with w = 2, and the node returns with its old data. The
 * benchmark measures how stale its answers are, how long it takes until all replicas are equal again, and how many bytes are
 * transferred. It does so with every kind of repair switched off, with each one alone, and with all, and also measures the cost
 * of all when nothing needs repair.
 *
 * The keys are divided into three parts, so that no measurement affects the next one (even a read at r = 1 may repair). A quarter
 * is checked on the returned node at once, a half is first read with r = 2 through another node, and a quarter with r = 3.
 */
import { MutationEncoder } from '../../src/protocol/quorum/codec.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { waitFor } from '../support/wait.js';
import {
  addCounters,
  areConverged,
  fetchCounters,
  fetchMetrics,
  parseMetric,
  type RepairCounters,
} from './figures.js';
import { formatKey, KEY_AND_VALUE_BYTES, KeyClient, type KeyRange, valueOfKey } from './key-client.js';

/** The settings of a bucket about repair. */
export interface RepairSwitches {
  readonly readRepair: boolean;
  readonly hintedHandoff: boolean;
  readonly antiEntropy: boolean;
}

const NOTHING: RepairSwitches = { readRepair: false, hintedHandoff: false, antiEntropy: false };
const EVERYTHING: RepairSwitches = { readRepair: true, hintedHandoff: true, antiEntropy: true };

export interface RepairMode {
  readonly name: string;
  readonly switches: RepairSwitches;
}

export const REPAIR_MODES: readonly RepairMode[] = [
  { name: 'nothing', switches: NOTHING },
  { name: 'read repair', switches: { ...NOTHING, readRepair: true } },
  { name: 'hinted handoff', switches: { ...NOTHING, hintedHandoff: true } },
  { name: 'anti-entropy', switches: { ...NOTHING, antiEntropy: true } },
  { name: 'all three', switches: EVERYTHING },
];

/** Results of one mode. Shares are fractions of the answers at r = 1 by the returned node, 0 to 1. */
export interface RepairFigures {
  readonly mode: string;
  readonly staleAtOnce: number;
  /** Share for keys that were first read with r = 2 through another node. */
  readonly staleAfterTwo: number;
  /** Share for keys that were first read with r = 3. */
  readonly staleAfterThree: number;
  /** Time from the node's first answer until all replicas are equal; null: longer than `limitMs`. */
  readonly convergedMs: number | null;
  readonly limitMs: number;
  /** Size of the keys and values that the node had missed. */
  readonly differingBytes: number;
  /** Size of one record in hints and repairs. */
  readonly bytesPerRecord: number;
  /** Counters from the node's return until the replicas were equal. */
  readonly counters: RepairCounters;
}

export interface RepairOptions {
  readonly keys: number;
  /** Limit of the wait for equal replicas. */
  readonly limitMs: number;
}

const RETURN_LIMIT_MS = 60_000;
const POLL_MS = 25;
const CLUSTER_ARGS = ['--preset', 'memory', '--coordinators', '0'];
const SETTLED_LIMIT_MS = 10_000;
const BYTES_PER_RECORD = encodedRecordBytes();

function encodedRecordBytes(): number {
  const encoder = new MutationEncoder();
  encoder.add(0, formatKey(0), valueOfKey(0, 1), Number.MAX_SAFE_INTEGER, 0);
  return encoder.take().bytes.length;
}

/**
 * Starts the three nodes of the preset memory with its default bucket: n = 3, r = 2, w = 2, in memory. The bucket is created with
 * these switches, because a restarted node may briefly use the settings that a bucket was created with.
 */
async function withCluster<T>(
  switches: RepairSwitches,
  work: (cluster: QuoinCluster) => Promise<T>,
): Promise<T> {
  const settings = Object.entries(switches).map(([name, on]) => `buckets[0].${name}=${String(on)}`);
  const cluster = await QuoinCluster.start({ args: [...CLUSTER_ARGS, '--set', ...settings] });
  try {
    return await work(cluster);
  } finally {
    await cluster.stop();
  }
}

async function withClient<T>(
  address: string,
  quorum: { readonly r?: number; readonly w?: number },
  work: (client: KeyClient) => Promise<T>,
): Promise<T> {
  const client = await KeyClient.connect(address, quorum);
  try {
    return await work(client);
  } finally {
    client.close();
  }
}

/** Resolves when a node answers reads with `r` replicas. */
async function waitUntilReadable(address: string, r: number): Promise<void> {
  await waitFor(
    `${address} answers reads at r = ${r}`,
    RETURN_LIMIT_MS,
    async () => {
      await withClient(address, { r }, (client) => client.probe());
      return true;
    },
    POLL_MS,
  );
}

/** Returns the milliseconds until all replicas are equal, or null after the time limit. */
async function timeToConverge(cluster: QuoinCluster, limitMs: number): Promise<number | null> {
  const started = performance.now();
  try {
    await waitFor(
      'all replicas are equal',
      limitMs,
      async () => ((await areConverged(cluster.nodes)) ? true : undefined),
      POLL_MS,
    );
  } catch {
    return null;
  }
  return performance.now() - started;
}

/** Measures one mode on a new cluster. */
export async function measureRepair(
  { name, switches }: RepairMode,
  { keys, limitMs }: RepairOptions,
): Promise<RepairFigures> {
  return await withCluster(switches, async (cluster) => {
    const [first, second, victim] = cluster.nodes;
    if (first === undefined || second === undefined || victim === undefined)
      throw new Error('three nodes are needed');
    const all: KeyRange = { from: 0, to: keys };
    await withClient(first.resp, { w: 3 }, (client) => client.write(all, 1));
    if ((await timeToConverge(cluster, limitMs)) === null)
      throw new Error('the replicas differ before anything happened to them');
    await cluster.kill(victim);

    const half = Math.floor(keys / 2);
    await Promise.all([
      withClient(first.resp, { w: 2 }, (client) => client.write({ from: 0, to: half }, 2)),
      withClient(second.resp, { w: 2 }, (client) => client.write({ from: half, to: keys }, 2)),
    ]);
    const before = await fetchCounters([first, second]);
    await cluster.revive(victim);
    await waitUntilReadable(victim.resp, 1);
    const converged = timeToConverge(cluster, limitMs);

    const staleShare = async (range: KeyRange): Promise<number> =>
      (await withClient(victim.resp, { r: 1 }, (client) => client.countStale(range, 2))) /
      (range.to - range.from);
    const quarter = Math.floor(keys / 4);
    const staleAtOnce = await staleShare({ from: 0, to: quarter });
    await waitUntilReadable(first.resp, 3);
    const staleAfter = async (r: number, range: KeyRange): Promise<number> => {
      await withClient(first.resp, { r }, (client) => client.countStale(range, 2));
      return await staleShare(range);
    };
    const staleAfterTwo = await staleAfter(2, { from: quarter, to: quarter + half });
    const staleAfterThree = await staleAfter(3, { from: quarter + half, to: keys });
    const convergedMs = await converged;

    // Hints count as delivered once they are acknowledged, slightly after the replicas are equal.
    if (convergedMs !== null)
      await waitFor('all hints are acknowledged', SETTLED_LIMIT_MS, async () => {
        const kept = await Promise.all([first, second].map(fetchMetrics));
        return kept.every((metrics) => parseMetric(metrics, 'quoin_hint_bytes') === 0) ? true : undefined;
      });
    return {
      mode: name,
      staleAtOnce,
      staleAfterTwo,
      staleAfterThree,
      convergedMs,
      limitMs,
      differingBytes: keys * KEY_AND_VALUE_BYTES,
      bytesPerRecord: BYTES_PER_RECORD,
      // The counters of the returned node begin with its restart.
      counters: addCounters(await fetchCounters(cluster.nodes), before, -1),
    };
  });
}
