/**
 * Starts a node on a disk that may be full. A start meets that in two ways: the write of a file fails, or the store waits while it
 * completes a checkpoint that a crash has interrupted.
 *
 * The timers here are plain ones, because those of the node's clock do not keep the process alive, and no port is open yet.
 */
import type { NodeConfiguration } from '../config/types.js';
import type { DiskStore } from '../engine/types.js';
import { isDiskFull } from '../env/system-errors.js';
import { createNode } from '../node/create-node.js';
import type { NodeDependencies } from '../node/lifecycle.js';
import type { Node } from '../node/node.js';

/** First and longest wait between two attempts. */
const FIRST_WAIT_MS = 500;
const MAX_WAIT_MS = 8000;
const POLL_MS = 100;

/** Calls `onBlocked` repeatedly while the store waits for the disk. */
async function createWatchedNode(
  configuration: NodeConfiguration,
  dependencies: NodeDependencies,
  onBlocked: (error: Error, store: DiskStore) => void,
): Promise<Node> {
  let store: DiskStore | undefined;
  const openDiskStore = (directory: string): DiskStore => {
    store = dependencies.openDiskStore(directory);
    return store;
  };
  const polling = setInterval(() => {
    if (store?.blockingError !== undefined) onBlocked(store.blockingError, store);
  }, POLL_MS);
  try {
    return await createNode(configuration, { ...dependencies, openDiskStore });
  } finally {
    clearInterval(polling);
  }
}

/** Logs a lack of space once, and waits until it ends, as a running node does. */
export async function createNodeOrWait(
  configuration: NodeConfiguration,
  dependencies: NodeDependencies,
): Promise<Node> {
  let isReported = false;
  const report = (error: Error): void => {
    if (isReported) return;
    isReported = true;
    dependencies.logger.error(
      { directory: configuration.node.dataDir, error: error.message },
      'the disk is full: the node starts as soon as there is free space',
    );
  };
  for (let waitMs = FIRST_WAIT_MS; ; waitMs = Math.min(2 * waitMs, MAX_WAIT_MS)) {
    try {
      return await createWatchedNode(configuration, dependencies, report);
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      report(error);
      await new Promise((resolve) => setTimeout(resolve, waitMs));
    }
  }
}

/** Rejects with DISK_FULL if the start would have to wait for space. */
export async function createNodeUnlessFull(
  configuration: NodeConfiguration,
  dependencies: NodeDependencies,
): Promise<Node> {
  const blocked: { error?: Error } = {};
  const node = await createWatchedNode(configuration, dependencies, (error, store) => {
    blocked.error = error;
    store.stopWaiting?.();
  });
  if (blocked.error === undefined) return node;
  // The last attempt has found space, but this store would never wait again.
  await node.stop();
  throw blocked.error;
}
