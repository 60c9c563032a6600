/** A cluster of the last release that has users gets its secret node by node, and demands the proof from level 6 on. */
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { unpackRelease } from '../../../bench/support/releases.js';
import { waitFor } from '../../../bench/support/wait.js';
import { quoin } from '../../cli/memory-io.js';
import { Fleet, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('tar');

const PASSWORD = 'winter-garden';

test('a node with a secret serves beside one of 0.9, and a mistyped secret holds the level and splits nothing', async () => {
  const fleet = await Fleet.prepare({
    nodes: 2,
    hasElections: true,
    cluster: { raiseLevelAfter: 'never' },
    sections: { security: { users: [{ name: 'admin', password: PASSWORD, rules: '~* &* +@all' }] } },
  });
  onTestFinished(() => fleet.stop());
  const { program } = unpackRelease('0.9.0', join(fleet.directory, 'released'));
  const url = (id: string): string => `http://admin:${PASSWORD}@${fleet.node(id).http}`;
  const command = (...words: string[]) => quoin(['cluster', ...words, '--url', url('n1')]);
  const restart = async (id: string, ...words: string[]): Promise<void> => {
    await fleet.kill(id);
    fleet.startNode(id, { words });
  };
  let writes = 0;
  // A group of two commits only if frames pass in both directions.
  const expectBothServe = async (): Promise<void> => {
    await fleet.untilReady();
    for (const { resp } of fleet.nodes) {
      const redis = new Redis(`redis://admin:${PASSWORD}@${resp}`, { commandTimeout: TIMEOUT_MS });
      expect(await redis.incr('writes').finally(() => redis.disconnect())).toBe(++writes);
    }
  };
  for (const { id } of fleet.nodes) fleet.startNode(id, { program });
  await expectBothServe();

  await restart('n1');
  await expectBothServe();
  expect((await command('raise-level')).err).toContain('n2 runs Quoin 0.9.0');
  expect(fleet.process('n2').stderr + fleet.process('n2').stdout).not.toMatch(/"level":"error"|refused/);

  await restart('n2', '--set', 'cluster.secret=the-secret-of-a-test-fleer');
  await expectBothServe();
  const conflict = 'n1 proves a cluster.secret that n2 does not have';
  expect((await command('raise-level')).err).toContain(conflict);
  expect((await command('status')).out).toContain(`the cluster cannot reach level 6: ${conflict}`);

  await restart('n2');
  await expectBothServe();
  expect(await command('raise-level')).toMatchObject({ code: 0 });
  await expectBothServe();

  await restart('n2', '--set', 'cluster.secret=the-secret-of-a-test-fleer');
  const isNamed = async (): Promise<true | undefined> =>
    (await command('status')).out.includes('do not prove the same cluster.secret') || undefined;
  await waitFor('the status to name the node that is shut out', TIMEOUT_MS, isNamed, 200);
});
