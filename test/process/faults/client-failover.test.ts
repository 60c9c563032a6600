/** `quoin/client` on real nodes, one of which is killed while many calls are in flight. */
import { expect, test } from 'vitest';
import type { QuoinCluster } from '../../../bench/support/quoin-cluster.js';
import { type Bucket, connect } from '../../../src/client/index.js';
import { leaderOfKey } from '../../support/processes/local-cluster.js';
import { beforeAllWithCluster } from '../../support/processes/shared-cluster.js';

const WRITERS = 20;
const STEPS = 50;

let cluster: QuoinCluster;

beforeAllWithCluster((shared) => {
  cluster = shared;
});

/** Counts on a key of its own: no other client writes it, so no comparison may fail. */
async function count(bucket: Bucket, key: string, onStep: () => void): Promise<void> {
  let version = await bucket.compareAndSet(key, 'absent', '0');
  for (let step = 1; step <= STEPS; step++) {
    expect(version, `${key} at ${step}`).toBeTypeOf('number');
    version = await bucket.compareAndSet(key, version ?? 0, String(step));
    onStep();
  }
}

/** Each write replaces the one before, also when it was sent twice. */
async function replace(bucket: Bucket, key: string): Promise<void> {
  for (let step = 1; step <= STEPS; step++) {
    await bucket.set(key, String(step));
    expect(await bucket.getText(key)).toBe(String(step));
  }
}

test('no call fails and no write happens twice when a node is killed', async () => {
  // A killed node resets its connections, so no timeout is needed to notice it. A busy machine could reach the default ones.
  const timeouts = { timeoutMs: 120_000, attemptTimeoutMs: 60_000 };
  const client = connect({ nodes: [`http://${cluster.nodes[0]!.http}`], ...timeouts });
  const leader = await leaderOfKey(cluster, 'count:0');
  let steps = 0;
  let killed: Promise<void> | undefined;
  const killOnce = (): void => {
    if (++steps > (WRITERS * STEPS) / 4) killed ??= cluster.kill(leader);
  };
  try {
    await Promise.all(
      Array.from({ length: WRITERS }, (_, writer) => [
        count(client.bucket(), `count:${writer}`, killOnce),
        replace(client.bucket('quorum'), `replace:${writer}`),
      ]).flat(),
    );
    expect(killed).toBeDefined();
    await killed;
  } finally {
    client.close();
  }
});
