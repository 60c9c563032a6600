/** Tries LMDB's files before it opens them, because its own errors do not say which file has failed. */
import { closeSync, existsSync, openSync } from 'node:fs';
import { devNull } from 'node:os';
import { diskError, systemCode } from '../disk-errors.js';
import { retryWhileBusy } from './busy-files.js';

/** LMDB opens its data file twice. */
const OPENED_FILES = ['lock.mdb', 'data.mdb', 'data.mdb'];

/** Throws the error that LMDB would get for its files. Closing them drops the POSIX locks of an environment that is already open. */
export function checkLmdbFiles(directory: string): void {
  const descriptors: number[] = [];
  try {
    for (const path of OPENED_FILES.map((name) => `${directory}/${name}`)) {
      // A file that LMDB will create needs a descriptor too.
      const isMissing = !existsSync(path);
      try {
        descriptors.push(isMissing ? openSync(devNull, 'r') : retryWhileBusy(() => openSync(path, 'r+')));
      } catch (error) {
        if (!isMissing || systemCode(error) === 'EMFILE') throw diskError(error, 'open', path);
      }
    }
  } finally {
    for (const descriptor of descriptors) closeSync(descriptor);
  }
}
