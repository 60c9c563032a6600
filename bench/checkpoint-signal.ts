/** Preloaded into nodes (`node --import`) by benchmarks: at a signal the node writes a checkpoint, and then prints a line. */
import { Checkpointer } from '../src/replication/checkpointer.js';
import { CHECKPOINT_LINE, CHECKPOINT_SIGNAL } from './support/checkpoint-request.js';

let isRequested = false;
process.on(CHECKPOINT_SIGNAL, () => {
  isRequested = true;
});

const tick = Reflect.get(Checkpointer.prototype, 'tick');
Checkpointer.prototype.tick = function (this: Checkpointer, nowMs) {
  if (isRequested)
    this.request(() => process.stdout.write(`${CHECKPOINT_LINE}\n`), { includesJournal: true });
  isRequested = false;
  tick.call(this, nowMs);
};
