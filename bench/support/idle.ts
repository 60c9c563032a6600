/** Waits for a server to finish its background work, and measures its files. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { COLLECT_SIGNAL, readPrivateBytes } from './single-node.js';
import { waitFor } from './wait.js';

const TIMEOUT_MS = 600_000;
/** A node returns memory in two steps, the second of which needs some seconds without work. */
const IDLE_CHECKS = 4;

/** Sparse parts of files do not count. */
export function sumFileBytes(directory: string): number {
  let bytes = 0;
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' }))
    bytes += statSync(join(directory, name), { throwIfNoEntry: false })?.blocks ?? 0;
  return bytes * 512;
}

/** Waits until nothing has changed for a while, so that all data has been written back and the process has returned unused memory. */
export async function waitUntilIdle(directory: string, pid: number, restMs: number): Promise<void> {
  let before = '';
  let same = 0;
  await waitFor(
    'a node that rests',
    TIMEOUT_MS,
    () => {
      const now = `${sumFileBytes(directory)} ${Math.round(readPrivateBytes(pid) / 2 ** 24)}`;
      same = now === before ? same + 1 : 0;
      before = now;
      if (same > 0) process.kill(pid, COLLECT_SIGNAL);
      return same >= IDLE_CHECKS ? true : undefined;
    },
    restMs,
  );
}
