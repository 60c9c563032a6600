/**
 * RocksDB blocks the writing thread when its flushes or compactions fall behind (a write stall), and on a full disk until there is
 * space. That thread is the event loop. So a writer waits here between two slices, well before RocksDB would stop it.
 */
import { QuoinError } from '../../base/errors.js';
import type { Clock } from '../../env/env.js';
import type { RocksDatabase } from './library.js';

const POLL_MS = 20;

/** Throws DISK_FULL if the awaited work fails. RocksDB retries only for lack of space, and fails the next write after any other error. */
export async function avoidWriteStall(
  database: Pick<RocksDatabase, 'getProperty'>,
  clock: Pick<Clock, 'setTimer'>,
): Promise<void> {
  const read = (name: string): number => Number(database.getProperty(`rocksdb.${name}`));
  const isBehind = (): boolean =>
    read('num-running-flushes') > 0 ||
    (read('num-running-compactions') > 0 && read('actual-delayed-write-rate') > 0);
  if (!isBehind()) return;
  const errors = read('background-errors');
  do {
    await new Promise<void>((resolve) => clock.setTimer(POLL_MS, resolve));
    if (read('background-errors') > errors)
      throw new QuoinError('DISK_FULL', 'RocksDB cannot write a sorted file, and probably has no space left');
  } while (isBehind());
}
