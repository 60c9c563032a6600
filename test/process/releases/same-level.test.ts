/** The release that introduced level 2 and this checkout serve as one cluster at that level, and open each other's directories. */
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { ROOT } from '../../../bench/support/checkout.js';
import { type Release, readRelease, unpackRelease } from '../../../bench/support/releases.js';
import { Fleet, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('tar');

/** A script's effects, an inline hash and HyperLogLog all need level 2. */
const WRITE = `
  redis.call('RPUSH', 'steps', ARGV[1])
  redis.call('HSET', 'versions', ARGV[1], ARGV[2])
  return redis.call('PFADD', 'seen', ARGV[1])`;

test('a cluster of 0.4.0 is updated node by node and goes back, after a crash of each node', async () => {
  const fleet = await Fleet.prepare({
    hasElections: true,
    cluster: { raiseLevelAfter: 'never' },
    sections: { buckets: [{ name: 'default', keys: 'together' }] },
  });
  onTestFinished(() => fleet.stop());
  const released = unpackRelease('0.4.0', join(fleet.directory, 'released'));
  const versions = new Map<string, string>();

  const writeAndRead = async (id: string, step: string, { version }: Release): Promise<void> => {
    await fleet.untilReady();
    const redis = new Redis(`redis://${fleet.node(id).resp}`, { commandTimeout: TIMEOUT_MS });
    try {
      await redis.eval(WRITE, 0, step, version);
      versions.set(step, version);
      expect(await redis.lrange('steps', 0, -1)).toEqual([...versions.keys()]);
      expect(await redis.hgetall('versions')).toEqual(Object.fromEntries(versions));
      expect(await redis.pfcount('seen')).toBe(versions.size);
    } finally {
      redis.disconnect();
    }
  };

  for (const { id } of fleet.nodes) fleet.startNode(id, { program: released.program });
  await writeAndRead('n1', 'start', released);
  for (const [step, release] of Object.entries({ update: readRelease(ROOT), rollback: released }))
    for (const { id } of fleet.nodes) {
      await fleet.kill(id);
      fleet.startNode(id, { program: release.program });
      await writeAndRead(id, `${step} of ${id}`, release);
    }
});
