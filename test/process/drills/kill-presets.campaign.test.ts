/** Varies `kill.test.ts`: nodes of the other presets die by SIGKILL while all workloads run. */
import { describe, expect, test } from 'vitest';
import { Drill } from '../../support/drills/drill.js';
import { TIMEOUT_MS } from '../../support/processes/fleet.js';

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
