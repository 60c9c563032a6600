/** Repeats a measurement that has failed, because a leader change fails requests and so ends a continuous load. */
import { asError } from '../../src/base/errors.js';
import type { Run } from '../compare/part.js';

/** The first failure is printed, and a second one is reported as a missing result. `measure` must start its own clusters. */
export function attemptTwice(
  { attempt, say }: Run,
  what: string,
  measure: () => Promise<void>,
): Promise<void> {
  return attempt(what, () =>
    measure().catch((error: unknown) => {
      say(`repeating ${what}: ${asError(error).message}`);
      return measure();
    }),
  );
}
