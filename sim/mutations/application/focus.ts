/** What the planted bugs of the real client share. One node without faults is enough for them, and keeps their runs short. */
import type { TransactionStep } from '../../../src/client/transactions/step.js';
import { WorkerTransport } from '../../../src/embed/worker-transport.js';
import { patchHidden, patchMethod } from '../../patch.js';
import type { Focus } from '../../swarm.js';
import { IDLE } from '../focus.js';
import type { Mutation } from '../mutation.js';
import { runFor } from '../scenarios.js';

export type ClientBug = Pick<Mutation, 'name' | 'sentence' | 'checker' | 'apply'>;

/** Gives bugs the same run, so that they share its control. */
export function aimBugs(focus: Focus, forMs: number, bugs: readonly ClientBug[]): Mutation[] {
  const run = {
    nodes: 1,
    focus: { ...IDLE, keysTogether: true, tourRate: 0, ...focus },
    scenario: runFor(forMs),
  };
  return bugs.map((bug) => ({ ...bug, ...run }));
}

export function changeCommits(
  change: (steps: readonly TransactionStep[]) => readonly TransactionStep[],
): () => void {
  return patchMethod(
    WorkerTransport.prototype,
    'commit',
    (original) =>
      function (this: WorkerTransport, steps, ...rest) {
        return original.call(this, change(steps), ...rest);
      },
  );
}

/** Changes the options in the argument at this position. An option that is set to undefined is left out. */
export function changeOptions(target: object, method: string, position: number, changed: object): () => void {
  return patchHidden(target, method, (_receiver, args, next) => {
    const options = Object.entries({ ...(args[position] as object), ...changed });
    const kept = options.filter(([name, value]) => value !== undefined || !(name in changed));
    return next([...args.slice(0, position), Object.fromEntries(kept), ...args.slice(position + 1)]);
  });
}
