/** Starts a thread that runs a script of this package. */

import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { ResourceLimits, Worker } from 'node:worker_threads';
import { QuoinError } from '../base/errors.js';
import { computeHeapSizes } from '../base/memory/budget.js';
import { isBunOrDeno } from '../base/runtime.js';
import { sourceUrl } from '../base/source-folder.js';
import { GuardedWorker, parkWorkerAtExit } from '../env/real/exit-guard.js';
import { computeEmbeddedBudget } from '../env/real/memory.js';
import type { NodeSettings } from './node-settings.js';
import type { WorkerStart } from './protocol.js';
import { startWithoutPreloads } from './thread-flags.js';

/** `path` is relative to the sources. Throws PACKAGE_MISSING. */
export function startWorker(
  path: string,
  name: string,
  workerData: unknown,
  resourceLimits: ResourceLimits = {},
): Worker {
  const script = sourceUrl(path);
  if (!existsSync(script))
    throw new QuoinError('PACKAGE_MISSING', `no script for a node's thread at ${fileURLToPath(script)}`, {
      remedy:
        "Have your bundler leave the package 'quoin' outside (external), and install it beside the bundle.",
    });
  const options = { workerData, name, resourceLimits };
  if (isBunOrDeno()) return new GuardedWorker(script, options);
  // Unlike `import`, `require` reads without the thread pool, which the application may fill. Yarn's loader needs `import`.
  const isRequired = process.features.require_module && !('pnp' in process.versions);
  const entry = isRequired ? `require(${JSON.stringify(fileURLToPath(script))})` : script;
  return startWithoutPreloads(
    (flags) => new GuardedWorker(entry, { ...options, ...flags, eval: isRequired }),
  );
}

const NODE_SCRIPT = 'embed/worker.js';

/** The thread loads its code, and waits for its first message. */
function startIdleWorker(memoryBytes: number, isDefaultBudget: boolean): Worker {
  const { oldSpaceMb, semiSpaceMb } = computeHeapSizes(memoryBytes);
  return startWorker(NODE_SCRIPT, 'quoin node', undefined, {
    maxYoungGenerationSizeMb: 3 * Math.min(semiSpaceMb, 16),
    // A default budget does not cap the heap, because the node must apply what leaders with more memory have logged.
    ...(isDefaultBudget ? {} : { maxOldGenerationSizeMb: oldSpaceMb }),
  });
}

/** An idle thread with the default budget of a single node. */
let earlyWorker: Worker | undefined;
let isFirstStart = true;

function takeEarlyWorker(): Worker | undefined {
  const worker = earlyWorker;
  earlyWorker = undefined;
  return worker;
}

/**
 * Runs `start`, which checks the settings and starts a node. The first check has to load the schemas, so the node's thread loads its
 * own code meanwhile. If no node takes that thread, it has ended when this function settles.
 */
export async function withEarlyWorker<T>(settings: NodeSettings, start: () => Promise<T>): Promise<T> {
  const isUseful = isFirstStart && settings.limits?.memory === undefined;
  isFirstStart = false;
  if (!isUseful || !existsSync(sourceUrl(NODE_SCRIPT))) return await start();
  const worker = startIdleWorker(computeEmbeddedBudget(1), true);
  earlyWorker = worker;
  // A thread that fails while it is idle is dropped. The node then starts another one, and reports its failure.
  worker.on('error', takeEarlyWorker).on('exit', takeEarlyWorker);
  try {
    return await start();
  } finally {
    if (takeEarlyWorker() !== undefined)
      await new Promise((resolve) => worker.on('exit', resolve).postMessage(null));
  }
}

/** Starts the thread of a node. `nodeCount` nodes divide the default memory budget. */
export function startNodeWorker(start: WorkerStart, nodeCount = 1): Worker {
  const { limits } = start.configuration;
  const isDefaultBudget = limits.memoryBytes === undefined;
  const memoryBytes = limits.memoryBytes ?? computeEmbeddedBudget(nodeCount);
  const early = isDefaultBudget && nodeCount === 1 ? takeEarlyWorker() : undefined;
  const worker = early ?? startIdleWorker(memoryBytes, isDefaultBudget);
  const configuration = { ...start.configuration, limits: { ...limits, memoryBytes } };
  worker.postMessage({ ...start, configuration } satisfies WorkerStart);
  if (start.opensPorts !== false || start.sharedLock !== undefined) parkWorkerAtExit(worker);
  return worker;
}
