/** Nodes of each preset die by SIGKILL while all workloads run. */
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../sim/env/random.js';
import { Drill } from '../../support/drills/drill.js';
import { IS_CAMPAIGN, variants } from '../../support/effort.js';
import { TIMEOUT_MS } from '../../support/processes/fleet.js';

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
      await drill.createBucket(`lsm-${kind}`, '--replication', kind, '--engine', 'rocksdb');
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

describe('memory', () => {
  const drill = new Drill({ preset: 'memory', buckets: ['default'] });

  test('a node that has lost its disk is rebuilt from its peers, and then counts for quorums', () =>
    drill.run({ nodes: ['n1', 'n2'] }, async () => {
      await drill.kill('n1');
      drill.wipe('n1');
      await drill.untilAllWork();
      await drill.start('n1');
      await expect
        .poll(async () => String((await drill.fleet.get('n1', '/metrics')).body), {
          timeout: TIMEOUT_MS,
          interval: 500,
        })
        .toMatch(/^quoin_eventual_filling\S* 0$/m);
      await drill.kill('n2');
      await drill.untilAllWork();
    }));

  // The drill of `practical` kills all replicas of an eventual bucket too.
  if (IS_CAMPAIGN)
    test('nothing is lost when all storage nodes and a coordinator die at once', () =>
      drill.run({ nodes: 'all', groups: 'all' }, () => drill.kill('n1', 'n2', 'n3', 'c1')));
});

describe('simple', () => {
  const drill = new Drill({ preset: 'simple', buckets: ['default'] });

  test('one shard serves while the other is dead, which then returns with all its keys', async () => {
    const { id, members } = (await drill.fleet.groups('shard0')).find(
      (group) => group.id !== 0 && group.members.includes('shard1'),
    )!;
    await drill.run({ nodes: members, groups: [id] }, async () => {
      await drill.kill(...members);
      await expect.poll(() => drill.fleet.process('shard0').stderr).toContain('reaches no majority');
      await drill.bystanders.untilAllWork();
    });
  });
});

describe('mencius', () => {
  const drill = new Drill({ preset: 'mencius', buckets: ['default'] });

  test('the other nodes serve and change the cluster map while one is dead', () =>
    drill.run({ nodes: ['n1'] }, async () => {
      await drill.kill('n1');
      await drill.untilAllWork();
      await drill.createBucket('later', '--replication', 'mencius');
    }));
});

describe('chord', () => {
  const drill = new Drill({ preset: 'chord', buckets: ['default', 'quorum'] });

  test('the cluster status shows the correct predecessor of each node in the ring', async () => {
    const isInOrder = async (): Promise<boolean[]> => {
      const { ring } = JSON.parse(await drill.quoin('cluster', 'status', '--json')) as {
        ring: { id: string; predecessor?: string }[];
      };
      return ring.map(({ predecessor }, index) => predecessor === ring.at(index - 1)!.id);
    };
    await expect.poll(isInOrder, { interval: 500 }).toEqual([true, true, true]);
  });

  test('the other nodes serve while one is dead, and when it returns', () =>
    drill.run({ nodes: ['n1'] }, async () => {
      await drill.kill('n1');
      await drill.untilAllWork();
    }));
});
