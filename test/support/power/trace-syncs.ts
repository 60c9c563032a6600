/** Records the syncs and renames that this process makes through `node:fs`, without making the syncs. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join, relative } from 'node:path';
import { onTestFinished, vi } from 'vitest';

/**
 * Returns the list that receives the calls until the test ends, with paths relative to `directory`. A sync in the background is
 * listed when it ends, so that one which nothing waits for is missed.
 */
export async function traceSyncs(directory: string): Promise<string[]> {
  const calls: string[] = [];
  const recordSync = (descriptor: number): void => {
    const { ino } = fs.fstatSync(descriptor);
    const names = ['.', ...fs.readdirSync(directory, { recursive: true, encoding: 'utf8' })];
    calls.push(`sync ${names.find((name) => fs.lstatSync(join(directory, name)).ino === ino)}`);
  };
  const recordRename = (from: fs.PathLike, to: fs.PathLike): void => {
    renameSync(from, to);
    calls.push(`rename to ${relative(directory, String(to))}`);
  };
  async function syncLater(this: fs.promises.FileHandle): Promise<void> {
    await new Promise(setImmediate);
    recordSync(this.fd);
  }

  const { renameSync } = fs;
  const handle = await fs.promises.open(directory);
  const prototype = Object.getPrototypeOf(handle) as fs.promises.FileHandle;
  await handle.close();
  const spies = [
    vi.spyOn(fs, 'fsyncSync').mockImplementation(recordSync),
    vi.spyOn(fs, 'fdatasyncSync').mockImplementation(recordSync),
    vi.spyOn(fs, 'fdatasync').mockImplementation((descriptor, callback) => {
      setImmediate(() => {
        recordSync(descriptor);
        callback(null);
      });
    }),
    vi.spyOn(prototype, 'sync').mockImplementation(syncLater),
    vi.spyOn(prototype, 'datasync').mockImplementation(syncLater),
    vi.spyOn(fs, 'renameSync').mockImplementation(recordRename),
    vi.spyOn(fs.promises, 'rename').mockImplementation(async (from, to) => recordRename(from, to)),
  ];
  syncBuiltinESMExports();
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
    syncBuiltinESMExports();
  });
  return calls;
}
