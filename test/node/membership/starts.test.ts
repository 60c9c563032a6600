/** A data directory and its copies, on the disk of this machine. */
import { cpSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import { RealDisk } from '../../../src/env/real/disk.js';
import { RealRandom } from '../../../src/env/real/random.js';
import { Starts } from '../../../src/node/directory/starts.js';
import { manualEnv, quietDisk } from '../../support/fakes/manual-env.js';
import { createTestDirectory } from '../../support/test-directory.js';

function startIn(directory: string): boolean {
  const starts = new Starts({
    disk: new RealDisk(),
    random: new RealRandom(),
    directory,
    mayBeMissing: true,
  });
  starts.begin({ syncsLater: false });
  return starts.isCopy;
}

test('a copy is known as one, also where the file system has given it the numbers of the original again', () => {
  const parent = createTestDirectory();
  const [original, aside] = [`${parent}/node`, `${parent}/aside`];
  for (let round = 0; round < 5; round++) {
    mkdirSync(original);
    writeFileSync(`${original}/log.end`, 'end');
    // As a sync of the log does.
    writeFileSync(`${original}/log.end`, 'later', { flag: 'r+' });
    expect(startIn(original)).toBe(false);
    expect(startIn(original)).toBe(false);
    renameSync(original, `${parent}/moved`);
    expect(startIn(`${parent}/moved`)).toBe(false);
    renameSync(`${parent}/moved`, original);
    cpSync(original, aside, { recursive: true });
    rmSync(original, { recursive: true });
    cpSync(aside, original, { recursive: true });
    expect(startIn(original)).toBe(true);
    for (const directory of [original, aside]) rmSync(directory, { recursive: true });
  }
});

test('the starts of other nodes are recorded with one write, and known after a crash', () => {
  const { disk, random } = manualEnv('starts');
  disk.makeDirectory('/data');
  const options = { disk, random, directory: '/data', mayBeMissing: true };
  const starts = new Starts(options);
  starts.begin({ syncsLater: false });
  const replace = vi.spyOn(disk, 'replace');
  const nodes = Array.from({ length: 10 }, (_, number) => `n${number}`);
  for (const node of nodes) starts.see(node, 'incarnation', { number: 2, ids: '0000000a0000000b' });
  for (let turn = 0; turn < 3; turn++) starts.record();
  expect(replace).toHaveBeenCalledTimes(1);
  const restarted = new Starts(options);
  for (const node of nodes)
    expect(restarted.seen(node, 'incarnation')).toEqual({ number: 2, id: '0000000b' });
});

test('a node remembers across restarts that it may lack unsynced writes, until it has caught up', () => {
  const disk = quietDisk();
  const start = (): Starts => {
    const starts = new Starts({ disk, random: new RealRandom(), directory: '', mayBeMissing: true });
    starts.begin({ syncsLater: true });
    return starts;
  };
  expect([start().mayLackWrites, start().mayLackWrites]).toEqual([false, false]);
  disk.machine.crash('lose');
  expect([start().mayLackWrites, start().mayLackWrites]).toEqual([true, true]);
  start().settle();
  expect(start().mayLackWrites).toBe(false);
});
