/**
 * Preloaded into nodes (`node --import`) by `lifecycle/probed-node.ts`. It reports stalls of the event loop, and writes checkpoints on
 * request. A stall is measured in processor time of the main thread, so that other processes on the same core do not lengthen it.
 */
import { openSync, readSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { isMainThread } from 'node:worker_threads';
import { LIMITS } from '../src/base/limits.js';
import { Checkpointer } from '../src/replication/checkpointer.js';

const SAMPLE_MS = 20;
const BUSY_NODES = 3;

function reportStalls(): void {
  const file = openSync('/proc/thread-self/schedstat', 'r');
  const buffer = Buffer.alloc(64);
  const readMs = (): number =>
    Number.parseInt(buffer.toString('latin1', 0, readSync(file, buffer, { position: 0 })), 10) / 1e6;
  let lastMs = readMs();
  setInterval(() => {
    const stallMs = readMs() - lastMs;
    lastMs += stallMs;
    if (stallMs > SAMPLE_MS && process.connected) process.send?.({ stallMs }, () => {});
  }, SAMPLE_MS).unref();
}

function serveCheckpoints(checkpointer: Checkpointer): void {
  process.on('message', ({ dropsLog }: { readonly dropsLog: boolean }) => {
    const { retainedLogEntries } = LIMITS;
    if (dropsLog) Object.assign(LIMITS, { retainedLogEntries: 0 });
    checkpointer.request(() => {
      Object.assign(LIMITS, { retainedLogEntries });
      process.send?.({ isCheckpointed: true });
    });
  });
  process.channel?.unref();
}

if (isMainThread) {
  // Nodes time their work by the clock, so those that share a core would write smaller checkpoints than with a core each.
  const nodesPerCore = Math.max(1, BUSY_NODES / availableParallelism());
  Object.assign(LIMITS, { checkpointApplyMs: nodesPerCore * LIMITS.checkpointApplyMs });
  const { prototype } = Checkpointer;
  const tick = Object.getOwnPropertyDescriptor(prototype, 'tick')!;
  // The first tick reveals the node's checkpointer.
  prototype.tick = function (this: Checkpointer): void {
    Object.defineProperty(prototype, 'tick', tick);
    reportStalls();
    serveCheckpoints(this);
  };
}
