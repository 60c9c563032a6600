/** Requests a checkpoint from a node that has preloaded `bench/checkpoint-signal.ts`. No command does that. */
import type { RunningProcess } from './processes.js';

export const CHECKPOINT_SIGNAL = 'SIGWINCH';
export const CHECKPOINT_LINE = 'the requested checkpoint is durable';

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
