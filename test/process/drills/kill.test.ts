/** Nodes of the default preset die by SIGKILL while all workloads run. */
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../sim/env/random.js';
import { Drill } from '../../support/drills/drill.js';
import { variants } from '../../support/effort.js';

/** The number of further kills, of random nodes (`npm run campaign`). */
const KILLS = Number(process.env.QUOIN_KILLS ?? 0);
const CHECKPOINT_INTERVAL_MS = 3000;

describe('practical', () => {
  const drill = new Drill({
    buckets: ['default', 'raft'],
    settings: () => [`storage.checkpointInterval=${CHECKPOINT_INTERVAL_MS}ms`],
  });

  test('no engine loses anything when a majority dies, then the leader, and the majority returns without it', async () => {
    for (const kind of ['raft', 'quorum'])
      await drill.createBucket(
        `lsm-${kind}`,
        '--replication',
        kind,
        '--engine',
        'rocksdb',
        '--keys',
        'spread',
      );
    const { leader, followers } = await drill.findLeader();
    await drill.run(
      { nodes: 'all', groups: 'all', buckets: ['quorum', 'lsm-raft', 'lsm-quorum'] },
      async () => {
        const client = await drill.connect(leader);
        // The engines then have some of the writes, and the log has the others.
        await delay(CHECKPOINT_INTERVAL_MS);
        await drill.kill(...followers);
        const alone = client.call('SET', 'alone', 'acknowledged').catch(String);
        // A leader that waits for no follower would reply within this time.
        await delay(1000);
        await drill.fleet.kill(leader);
        expect(await alone).not.toBe('OK');
        await drill.start(...followers);
        await drill.untilAllWork();
      },
    );
  });

  /** Makes one of these nodes a primary, as an operator does. */
  async function movePrimary(ids: readonly string[]): Promise<void> {
    const { primaries } = await drill.fleet.fetchJson<{ primaries: { group: number; primary: string }[] }>(
      '/v1/cluster/primaries',
    );
    const { group, primary } = primaries[0]!;
    const to = ids.find((id) => id !== primary)!;
    expect(await drill.quoin('cluster', 'failover', `${group}`, '--to', to)).toBe(
      `${to} is the primary of ${group}\n`,
    );
  }

  test('the leader can die as soon as a follower that has died is ready again', async () => {
    const { leader, followers } = await drill.findLeader();
    await drill.run(
      { nodes: [leader, followers[0]!], buckets: variants(['primary', 'mencius', 'quorum']) },
      async () => {
        await movePrimary([leader, followers[0]!]);
        await drill.kill(followers[0]!);
        await drill.untilAllWork();
        await drill.start(followers[0]!);
        await drill.kill(leader);
        await drill.untilAllWork();
      },
    );
  });

  const random = new SeededRandom(process.env.QUOIN_SEED ?? '1');
  for (let kills = 0; kills < KILLS; kills += 2)
    test(`nothing is lost when random nodes die while others catch up, from kill ${kills} on`, () =>
      drill.run({ nodes: 'all', groups: 'all' }, async () => {
        const pickVictims = (): string[] => [...new Set(drill.ids.map(() => random.pick(drill.ids)))];
        const victims = pickVictims();
        await drill.kill(...victims);
        drill.spawn(...victims);
        await drill.untilAllWork();
        await drill.kill(...pickVictims());
      }));
});
