/**
 * Begins and ends the run of a restore in one bucket (`commands/internal/restore/quoin-restore-run.ts`).
 *
 * Invariant: an id is drawn before the bucket is examined, so a run that is suspended in between cannot take over from a later one.
 */
import { type ErrorCode, QuoinError } from '../../base/errors.js';
import type { Commands } from '../clients/resp-commands.js';
import { retryWhileSlow } from './slow-cluster.js';
import { type BucketRun, toUnmarkCommand } from './write-commands.js';

export const IN_EVENTUAL_BUCKET = 'in an eventual bucket';
/** Why the nodes cannot check the writes of a restore, by the error with which they reject its run. */
const REASONS: Partial<Record<ErrorCode, string>> = {
  LEVEL_TOO_LOW: 'below level 6',
  UNKNOWN_COMMAND: 'below level 6',
  NOT_SUPPORTED: IN_EVENTUAL_BUCKET,
  NOT_PERMITTED: 'for a user who may not run QUOIN.RESTORERUN',
};

type BucketWrites = Pick<Commands, 'write' | 'writeIdempotent'>;

/** Has either the run, or the reason why there can be none. */
export interface DrawnRun {
  readonly run?: BucketRun;
  readonly uncheckedReason?: string;
}

/** Changes nothing. */
export async function drawRun(bucket: BucketWrites, overwrites: boolean): Promise<DrawnRun> {
  try {
    return { run: { id: Number(await retryWhileSlow(() => bucket.write('QUOIN.RESTORERUN'))), overwrites } };
  } catch (error) {
    const uncheckedReason = error instanceof QuoinError ? REASONS[error.code] : undefined;
    if (uncheckedReason === undefined) throw error;
    return { uncheckedReason };
  }
}

/** From now on the nodes reject the writes of all earlier runs. */
export async function beginRun(bucket: BucketWrites, run: BucketRun | undefined): Promise<void> {
  if (run !== undefined)
    await retryWhileSlow(() => bucket.writeIdempotent([['QUOIN.RESTORERUN', String(run.id)]]));
}

/** Removes the keys of the restore. It does so under the next id, so that no late copy of a write reaches the finished bucket. */
export async function endRun(
  bucket: BucketWrites,
  run: BucketRun | undefined,
  keys: readonly [string, ...string[]],
): Promise<void> {
  const last = run && { ...run, id: run.id + 1 };
  await beginRun(bucket, last);
  await retryWhileSlow(() => bucket.writeIdempotent([toUnmarkCommand(last, keys)]));
}
