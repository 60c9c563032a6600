/**
 * A real kernel loses all that it has not synced, under an application with a table and jobs. Every acknowledged write must be
 * there afterwards. Meanwhile `sync-order.ts` looks for the missing syncs that ext4 would hide.
 */
import { expect, test } from 'vitest';
import { campaignTest } from '../../support/campaign-test.js';
import { variants } from '../../support/effort.js';
import { PowerDrill, type PowerOptions } from '../../support/power/power-drill.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux', 'loop-devices', 'e2fsprogs', 'mount', 'perl', 'strace', 'util-linux');

/** Checkpoints follow each other closely, so that each start meets some. */
const STORAGE = { checkpointInterval: '500ms' };

/** Each of these resolves at the moment of a cut. */
const CUTS = {
  'in the redo of a checkpoint': (drill) => drill.reach(['committed', 'redo written']),
  'before the commit of a checkpoint': (drill) => drill.reach(['committed', 'pages written']),
  'after the commit of a checkpoint': (drill) => drill.reach(['redo written', 'committed']),
  'after the removal of a segment': (drill) =>
    drill.reach(['segment removed', 'removal synced'], () => drill.fillSegments()),
  'in the copy of a compaction': (drill) =>
    drill.reach(['copy committed', 'copy committed'], () => drill.beginCompaction()),
  'after a compaction': (drill) =>
    drill.reach(['store replaced', 'committed'], () => drill.beginCompaction()),
  'in a backup that replaces another': async (drill) => {
    await drill.completeBackup();
    await drill.reach(['backup written'], () => drill.beginBackup());
  },
} satisfies Record<string, (drill: PowerDrill) => Promise<void>>;

type Cut = keyof typeof CUTS;

async function runDrill(options: PowerOptions, cuts: readonly Cut[]): Promise<void> {
  const drill = await PowerDrill.prepare(options);
  await drill.boot();
  for (const cut of cuts) {
    await drill.write();
    await CUTS[cut](drill);
    await drill.losePower();
    const contents = await drill.boot();
    const { rows, indexes, completed, jobs } = contents;
    expect(drill.listLost(contents), `lost ${cut}`).toEqual([]);
    expect(indexes, `the indexes ${cut}`).toEqual([rows, rows]);
    expect([...completed, ...jobs].sort(), `the jobs ${cut}`).toEqual(rows);
  }
  await drill.expectWholeBackup();
  const { rows, completed } = await drill.drain();
  expect(completed.sort()).toEqual(rows);
}

test('a directory keeps every acknowledged row, job and key across each power loss', async () => {
  await runDrill({ nodes: 1, storage: STORAGE, engines: ['memory', 'rocksdb'] }, [
    'in the redo of a checkpoint',
    'before the commit of a checkpoint',
    'after the commit of a checkpoint',
    'after the removal of a segment',
    'in the copy of a compaction',
    'after a compaction',
    'in a backup that replaces another',
  ]);
});

// A directory meets the same cuts above, and `test/recovery/power-loss.virtual.test.ts` cuts the power of a whole cluster.
campaignTest('three nodes keep every acknowledged row and job when all lose power at once', async () => {
  await runDrill({ nodes: 3, storage: STORAGE }, [
    'before the commit of a checkpoint',
    ...variants<Cut>(['in the copy of a compaction'], 0),
    'in a backup that replaces another',
  ]);
});

test('a directory with blocking fsync keeps its writes across a power loss', async () => {
  const drill = await PowerDrill.prepare({ nodes: 1, storage: { syncStrategy: 'blocking' } });
  await drill.boot();
  await drill.write();
  await drill.losePower();
  expect(drill.listLost(await drill.boot())).toEqual([]);
});

test('with `sync: never` the drill detects the loss of acknowledged writes', async () => {
  const drill = await PowerDrill.prepare({ nodes: 1, storage: { sync: 'never' } });
  await drill.boot();
  await drill.write();
  await drill.losePower();
  expect(drill.listLost(await drill.boot())).not.toEqual([]);
});
