/**
 * A node whose disk stays full is away while more is written than it can spool. After its return those keys are deleted, and it must
 * catch up without getting any more space.
 */
import { LIMITS } from '../../src/base/limits.js';
import { LARGE_WRITE_BYTES } from '../../src/replication/disk-space-status.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedCluster } from '../cluster.js';
import type { ClusterNode } from '../cluster-node.js';
import { describeNodes } from '../node-status.js';
import type { RunUntil } from '../scenario.js';

/** The hash tag of all keys that are written here. */
export const BALLAST_TAG = '{ballast}';
const VALUE = Buffer.alloc(LARGE_WRITE_BYTES / 8, 'b');
const KEYS = Array.from({ length: 10 }, (_, number) => Buffer.from(`${BALLAST_TAG}${number}`));
/** With more data than this, the snapshot may rightly never fit. */
const MAX_OTHER_BYTES = LARGE_WRITE_BYTES / 4;
/** In this time a checkpoint lets the other members drop the entries. */
const TRUNCATION_MS = 1500;
const RETRY_MS = 100;
const WITHIN_MS = 45_000;
/** The chunks of a value are committed one after the other, and each may wait for the task of a busy node. */
const CHUNK_MS = 200;

function isReady({ server }: ClusterNode): boolean {
  return server?.status.ready() === true;
}

function waitsForSpace({ server }: ClusterNode): boolean {
  return (
    server?.status.lifecycle
      .readinessReasons()
      .some(({ text }) => text.includes('disk space for a snapshot')) === true
  );
}

/**
 * Returns whether the node is as ready as a full disk lets it be. It cannot take back records of eventual buckets that it has lost
 * (`docs/reference/cluster-operations.md`).
 */
function hasCaughtUp(node: ClusterNode): boolean {
  const [reason, ...others] = node.server?.status.lifecycle.readinessReasons() ?? [];
  return (
    isReady(node) || (reason?.text.includes('disk space for its records') === true && others.length === 0)
  );
}

/** Returns whether the victim has met a snapshot that did not fit. A log that keeps its entries sends none. */
export async function sendOversizedSnapshot(
  cluster: SimulatedCluster,
  victim: ClusterNode,
  until: RunUntil,
): Promise<boolean> {
  const demand = async (failure: string, condition: () => boolean, withinMs = WITHIN_MS): Promise<void> => {
    if (await until(condition, withinMs)) return;
    throw new SimulationViolation(
      'liveness',
      `the disk of ${victim.id} stays full, and ${failure}: ${describeNodes(cluster)}`,
    );
  };
  const writer = cluster.nodes.find((node) => node !== victim)!;
  const writeMs = WITHIN_MS + CHUNK_MS * Math.floor(VALUE.length / LIMITS.valueChunkBytes);
  const write = async (command: 'set' | 'del', args: Buffer[]): Promise<void> => {
    let isDone = false;
    const attempt = (): void =>
      cluster.attemptAt(
        writer,
        {
          command,
          bucket: 'default',
          args,
          consistency: 'linearizable',
          session: undefined,
          home: undefined,
          // With small chunks and slow syncs such a value takes longer than the seed's clients wait.
          timeoutMs: writeMs,
        },
        ({ kind }) => {
          if (kind === 'reply') isDone = true;
          else cluster.later(RETRY_MS, attempt);
        },
      );
    attempt();
    await demand('a write gets no reply', () => isDone, writeMs);
  };
  const hasMuchData = (): boolean =>
    cluster.nodes.some(({ server }) => (server?.status.counters().dataBytes ?? 0) > MAX_OTHER_BYTES);
  if (hasMuchData()) return false;
  await demand('a node is not ready', () =>
    cluster.nodes.every((node) => (node === victim ? hasCaughtUp(node) : isReady(node))),
  );
  cluster.kill(victim, 'keep');
  for (const key of KEYS) await write('set', [key, VALUE]);
  await until(() => false, TRUNCATION_MS);
  cluster.start(victim);
  await demand('it neither serves nor says why', () => hasCaughtUp(victim) || waitsForSpace(victim));
  const hasWaited = waitsForSpace(victim);
  for (const key of KEYS) await write('del', [key]);
  // The other clients go on writing, so the data may have grown again.
  if (!(await until(() => hasCaughtUp(victim), WITHIN_MS)))
    await demand('it does not catch up with data that has shrunk', hasMuchData, 0);
  return hasWaited;
}
