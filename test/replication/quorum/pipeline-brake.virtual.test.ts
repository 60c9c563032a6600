/** A pipeline to an eventual bucket on a whole node whose checkpoints are slow. */
import { expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { EVENTUAL_BUCKET, NodeWorld } from '../../support/nodes/nodes.js';

test.each([
  ['waits for a slow disk, and no write fails', 500, false],
  ['gets errors from a disk that hangs, and does not wait forever', 600_000, true],
])('a pipeline %s', async (_, commitLatencyMs, hasErrors) => {
  onTestFinished(changeLimits({ maxLedgerBytes: 400_000 }));
  const world = new NodeWorld('pipeline', 1);
  const [node] = await world.startAll({
    buckets: [{ ...EVENTUAL_BUCKET, name: 'default', engine: 'lmdb', quorum: { n: 1, r: 1, w: 1 } }],
  });
  world.commitLatencyMs = commitLatencyMs;
  const replies: unknown[] = [];
  const waitForDisk = (unpause: () => void): void => {
    if (!node!.data.holdsPipeline({ unpause })) unpause();
  };
  for (let key = 0; key < 60; key++) {
    await world.settled(new Promise<void>(waitForDisk));
    replies.push(await world.run(node!, ['SET', String(key), 'v'.repeat(20_000)]));
  }
  expect(replies.some((reply) => reply !== '+OK')).toBe(hasErrors);
});
