/** Writes every key once before the measured load. */
import { QuoinError } from '../../src/base/errors.js';
import { type LoadObserver, runLoad } from './generator.js';
import type { LoadOptions } from './options.js';

/** Writes that each client has in flight. */
const PIPELINE = 16;

/** Receives progress messages for the user. */
export interface Progress extends LoadObserver {
  readonly say: (text: string) => void;
}

export async function fill(options: LoadOptions, progress: Progress): Promise<void> {
  const { keys } = options;
  progress.say(`writing ${keys} keys`);
  const inserts = {
    mix: { distribution: 'uniform', shares: { insert: 1 } },
    keys: 0,
    requests: keys,
  } as const;
  const asFast = { route: undefined, durationMs: undefined, ratePerSecond: 0, pipeline: PIPELINE };
  const { errors } = await runLoad({ ...options, ...inserts, ...asFast }, progress);
  if (errors > 0) throw new QuoinError('UNREACHABLE', `${errors} of ${keys} keys could not be written`);
  progress.say('all keys are written; the load begins');
}
