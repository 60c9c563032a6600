/**
 * Puts one file on a slow disk: a FUSE mount covers it, and delays each read that misses the file cache. Reads overlap, as on a
 * network volume. It needs Linux and root.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { ROOT } from '../support/checkout.js';
import type { SlowFileSetup } from './slow-file-server.js';

export const FUSE_DEVICE = '/dev/fuse';
const SERVER = join(ROOT, 'dist', 'bench', 'cold', 'slow-file-server.js');
/** This many reads overlap, which is more than a node has threads for. */
const THREADS = 6;

export interface SlowFile {
  setDelay(delayMs: number): void;
  countReads(): number;
  unmount(): Promise<void>;
}

export function mountSlowFile(path: string): SlowFile {
  const setup: SlowFileSetup = {
    device: openSync(FUSE_DEVICE, 'r+'),
    file: openSync(path, 'r+'),
    delayMicros: new Int32Array(new SharedArrayBuffer(4)),
    readCount: new Int32Array(new SharedArrayBuffer(4)),
  };
  const options = 'fd=3,rootmode=100000,user_id=0,group_id=0';
  execFileSync('mount', ['-i', '-n', '-c', '-t', 'fuse', '-o', options, 'quoin-slow-file', path], {
    stdio: ['ignore', 'ignore', 'pipe', setup.device],
  });
  const unmount = (): void => void spawnSync('umount', ['-i', '-n', '-c', '--force', '--lazy', path]);
  // The mount must be gone before its temporary directory is removed.
  process.prependListener('exit', unmount);
  const exits = Array.from({ length: THREADS }, () =>
    once(new Worker(SERVER, { workerData: setup, execArgv: [] }), 'exit'),
  );
  return {
    setDelay: (delayMs) => void Atomics.store(setup.delayMicros, 0, delayMs * 1000),
    countReads: () => Atomics.load(setup.readCount, 0),
    unmount: async () => {
      process.off('exit', unmount);
      unmount();
      await Promise.all(exits);
      closeSync(setup.device);
      closeSync(setup.file);
    },
  };
}
