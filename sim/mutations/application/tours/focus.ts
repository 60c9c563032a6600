/** What the planted bugs share that tours find (`sim/application/tours`). */
import { patchHidden } from '../../../patch.js';
import type { Focus } from '../../../swarm.js';
import type { Mutation } from '../../mutation.js';
import { aimBugs, changeOptions } from '../focus.js';

type TourBug = readonly [name: string, sentence: string, apply: () => () => void];

/** Takes the bugs by their checkers. The application's own caller waits for longer than the run lasts. */
export function aimAtTours(focus: Focus, bugs: Readonly<Record<string, readonly TourBug[]>>): Mutation[] {
  return aimBugs(
    { ...focus, tourRate: 1, thinkMeanMs: 1e12 },
    0,
    Object.entries(bugs).flatMap(([checker, some]) =>
      some.map(([name, sentence, apply]) => ({ name, sentence, checker, apply })),
    ),
  );
}

/** Makes a method ignore one of the options in its argument at this position. */
export function ignoreOption(target: object, method: string, position: number, option: string): () => void {
  return changeOptions(target, method, position, { [option]: undefined });
}

/** Changes what an asynchronous method resolves to. */
export function changeResult(target: object, method: string, changed: object): () => void {
  return patchHidden(target, method, async (_receiver, args, next) => ({
    ...((await next(args)) as object),
    ...changed,
  }));
}
