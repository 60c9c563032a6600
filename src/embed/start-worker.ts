/** Starts a thread that runs a script of this package. */

import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { type ResourceLimits, Worker } from 'node:worker_threads';
import { QuoinError } from '../base/errors.js';
import { computeHeapSizes } from '../base/memory/budget.js';
import { sourceUrl } from '../base/source-folder.js';
import { guardNextWorker } from '../env/real/exit-guard.js';
import { computeEmbeddedBudget } from '../env/real/memory.js';
import type { WorkerStart } from './protocol.js';

/** `path` is relative to the sources. Throws PACKAGE_MISSING. */
export function startWorker(
  path: string,
  name: string,
  workerData: unknown,
  resourceLimits: ResourceLimits = {},
): Worker {
  // A thread inherits the application's flags, and ignores process-only flags, as long as `execArgv` is not given. It must not
  // inherit the flag for a script given as text, because the thread has a file of its own.
  const inherits = !process.execArgv.some((argument) => argument.startsWith('--input-type'));
  const script = sourceUrl(path);
  if (!existsSync(script))
    throw new QuoinError('PACKAGE_MISSING', `no script for a node's thread at ${fileURLToPath(script)}`, {
      remedy:
        "Have your bundler leave the package 'quoin' outside (external), and install it beside the bundle.",
    });
  guardNextWorker();
  return new Worker(script, {
    workerData,
    ...(inherits ? {} : { execArgv: [] }),
    name,
    resourceLimits,
  });
}

/** Starts the thread of a node. `nodeCount` nodes divide the default memory budget. */
export function startNodeWorker(start: WorkerStart, nodeCount = 1): Worker {
  const { limits, node } = start.configuration;
  const memoryBytes = limits.memoryBytes ?? computeEmbeddedBudget(nodeCount);
  const { oldSpaceMb, semiSpaceMb } = computeHeapSizes(memoryBytes);
  const configuration = { ...start.configuration, limits: { ...limits, memoryBytes } };
  return startWorker(
    'embed/worker.js',
    `quoin ${node.id}`,
    { ...start, configuration },
    {
      maxYoungGenerationSizeMb: 3 * Math.min(semiSpaceMb, 16),
      // A default budget does not cap the heap, because the node must apply what leaders with more memory have logged.
      ...(limits.memoryBytes === undefined ? {} : { maxOldGenerationSizeMb: oldSpaceMb }),
    },
  );
}
