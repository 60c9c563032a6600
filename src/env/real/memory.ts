/** The memory of the real machine: the default of `limits.memory`, and the measurements of the guard (`base/memory/guard.ts`). */

import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import { LIMITS } from '../../base/limits.js';
import type { MemoryProbe, MemoryUse } from '../../base/memory/guard.js';
import { collectGarbage, USABLE_HEAP_BYTES } from '../../base/memory/heap.js';
import { OWN_CGROUP } from './cgroup.js';

const MIB = 1024 * 1024;
/** The application needs the rest. */
const EMBEDDED_SHARE = 1 / 4;
const UNTUNED_SHARE = 3 / 4;
const MAX_EMBEDDED_BYTES = 1024 * MIB;
/** A container's limit can change, but takes several files to read. */
const LIMIT_CACHE_MS = 1000;

function readMachineBytes(): number {
  return Math.min(totalmem(), OWN_CGROUP.readLimit());
}

/** Returns the memory of this process without mapped files, or 0 where the system does not tell. */
function readPrivateBytes(): number {
  try {
    return 1024 * Number(/^RssAnon:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1] ?? 0);
  } catch {
    return 0;
  }
}

function toBudget(bytes: number): number {
  return Math.max(LIMITS.minMemoryBytes, Math.floor(bytes / MIB) * MIB);
}

/** Returns among how many nodes the memory is divided. A program that starts several sets the variable for them. */
export function readLocalNodeCount(): number {
  return Math.max(1, Number(process.env.QUOIN_LOCAL_NODES) || 1);
}

/** Returns the default budget of a node with a process of its own. */
export function computeDefaultBudget(nodeCount = readLocalNodeCount()): number {
  return toBudget(readMachineBytes() / nodeCount);
}

/**
 * Returns the default budget of the node in this process. Without the setting that `quoin start --restart` passes, glibc keeps freed
 * buffers in an arena for each thread, and the budget must leave room for them.
 */
export function computeOwnBudget(): number {
  const returnsBuffers = process.env.GLIBC_TUNABLES?.includes('glibc.malloc.mmap_threshold') === true;
  return toBudget(computeDefaultBudget() * (returnsBuffers ? 1 : UNTUNED_SHARE));
}

/** Returns the default budget of each of an application's nodes. */
export function computeEmbeddedBudget(nodeCount = 1): number {
  return toBudget(Math.min(MAX_EMBEDDED_BYTES, (EMBEDDED_SHARE * readMachineBytes()) / nodeCount));
}

/** `countKeptBytes` returns the memory that another thread holds for this node. */
export function createMemoryProbe(
  budgetBytes: number,
  countEngineBytes: () => number,
  countKeptBytes = (): number => 0,
): MemoryProbe {
  let bufferBytes = 0;
  let machine = { sizeBytes: 0, untilMs: 0 };
  const measureUnusedBytes = (): number => {
    const nowMs = performance.now();
    if (nowMs >= machine.untilMs)
      machine = { sizeBytes: readMachineBytes(), untilMs: nowMs + LIMIT_CACHE_MS };
    return machine.sizeBytes - readPrivateBytes();
  };
  const measure = (): MemoryUse => {
    try {
      // V8's own figure for external memory would include views of files that LMDB has mapped.
      bufferBytes = process.memoryUsage().arrayBuffers;
    } catch {
      // The call opens a file. While the process is out of descriptors, the last figure stands.
    }
    const heapBytes = getHeapStatistics().used_heap_size;
    return { heapBytes, totalBytes: heapBytes + bufferBytes + countKeptBytes() };
  };
  return {
    budgetBytes,
    usableHeapBytes: USABLE_HEAP_BYTES,
    measure,
    countEngineBytes,
    measureUnusedBytes,
    collectGarbage,
    monotonicMs: () => performance.now(),
  };
}
