/** Requests a checkpoint from a node that has preloaded `bench/checkpoint-signal.ts`. No command does that. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { ROOT } from './checkout.js';
import type { RunningProcess } from './processes.js';
import type { QuoinCluster } from './quoin-cluster.js';
import { waitFor } from './wait.js';

export const CHECKPOINT_SIGNAL = 'SIGWINCH';
export const CHECKPOINT_LINE = 'the requested checkpoint is durable';
export const CHECKPOINT_FLAG = `--import=${pathToFileURL(join(ROOT, 'dist', 'bench', 'checkpoint-signal.js')).href}`;
export const CHECKPOINT_ENVIRONMENT = { NODE_OPTIONS: CHECKPOINT_FLAG } as const;

const TIMEOUT_MS = 120_000;
const POLL_MS = 10;

/** Resolves when the node has stored all earlier writes. */
export function requestCheckpoint(node: RunningProcess): Promise<void> {
  return new Promise((resolve, reject) => {
    node.onLine((line) => {
      if (line === CHECKPOINT_LINE) resolve();
    });
    void node.exited.then(() => reject(new Error(`the node has ended: ${node.output()}`)));
    node.kill(CHECKPOINT_SIGNAL);
  });
}

/** Does the same for all nodes of a cluster with `CHECKPOINT_ENVIRONMENT`, whose output goes to their log files. */
export async function requestClusterCheckpoint({ nodes }: QuoinCluster): Promise<void> {
  await Promise.all(
    nodes.map(({ id, pid, dir }) => {
      const path = `${dir}.log`;
      const { length } = readFileSync(path);
      process.kill(pid, CHECKPOINT_SIGNAL);
      const findLine = () => readFileSync(path).includes(CHECKPOINT_LINE, length) || undefined;
      return waitFor(`a checkpoint of ${id}`, TIMEOUT_MS, findLine, POLL_MS);
    }),
  );
}
