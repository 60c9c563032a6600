/** Starts a thread that runs a script of this package. */
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { Worker } from 'node:worker_threads';
import { QuoinError } from '../base/errors.js';
import { sourceUrl } from '../base/source-folder.js';

/** `path` is relative to the sources. Throws PACKAGE_MISSING. */
export function startWorker(path: string, name: string, workerData: unknown): Worker {
  // A thread inherits the application's flags, and ignores process-only flags, as long as `execArgv` is not given. It must not
  // inherit the flag for a script given as text, because the thread has a file of its own.
  const inherits = !process.execArgv.some((argument) => argument.startsWith('--input-type'));
  const script = sourceUrl(path);
  if (!existsSync(script))
    throw new QuoinError('PACKAGE_MISSING', `no script for a node's thread at ${fileURLToPath(script)}`, {
      remedy:
        "Have your bundler leave the package 'quoin' outside (external), and install it beside the bundle.",
    });
  return new Worker(script, {
    workerData,
    ...(inherits ? {} : { execArgv: [] }),
    name,
  });
}
