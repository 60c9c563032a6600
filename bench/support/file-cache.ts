/** Writes the files of one directory to the disk, or also removes them from the system's file cache. It needs GNU coreutils. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { runProcess } from './processes.js';

const listFiles = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));

export async function syncFiles(directory: string): Promise<void> {
  await runProcess('sync', listFiles(directory));
}

/** Pages that a process has touched through a map stay cached. */
export async function dropFromFileCache(directory: string): Promise<void> {
  await syncFiles(directory);
  for (const path of listFiles(directory)) await runProcess('dd', [`if=${path}`, 'iflag=nocache', 'count=0']);
}
