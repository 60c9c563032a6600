/** A process that takes the directory in its argument and keeps it, or says why it cannot. */
import { QuoinError } from '../../src/base/errors.js';
import { lockDirectory } from '../../src/env/real/directory-lock.js';

try {
  lockDirectory(process.argv[2]!);
  console.log('locked by', process.pid);
  // The lock must not depend on this thread's event loop.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
} catch (error) {
  console.log(error instanceof QuoinError ? error.code : error);
}
