/** Gives up an interrupted restore. From level 6 on, a run that is only suspended can write nothing afterwards. */
import { QuoinError } from '../../base/errors.js';
import { RESTORE_FENCE_KEY, RESTORE_MARK_KEY } from '../../base/restore-mark.js';
import { beginRun, drawRun } from './bucket-runs.js';
import { type BucketCommands, readRestoreKey, WRITING } from './fence.js';
import { formatKeyCount } from './progress.js';
import { MERGED_SUFFIX, readRestoreMarker, removeUnfinished } from './targets.js';
import { toFlushCommand, toUnmarkCommand } from './write-commands.js';

export interface AbandonOptions {
  /** Leave the keys as they are. */
  readonly keeps: boolean;
  readonly acceptsLoss: boolean;
}

/** Nothing tells the keys of the backup from later writes, because plain keys pass the fence. */
async function checkNothingToLose(bucket: BucketCommands, name: string): Promise<void> {
  const keys = Number(await bucket.read('DBSIZE')) - [RESTORE_MARK_KEY, RESTORE_FENCE_KEY].length;
  if (keys <= 0) return;
  throw new QuoinError(
    'CONDITION_FAILED',
    `bucket '${name}' was not emptied: its ${formatKeyCount(keys)} may include writes since the restore began`,
    {
      remedy: `Add --keep to leave them as they are, with tables and queues that may be incomplete. Or run 'quoin backup NEW-FILE --bucket ${name}' if it has been in use since, and then add --accept-loss to delete all its keys.`,
    },
  );
}

/**
 * The bucket is emptied only if its fence shows that it was empty before it got a part of the backup. Otherwise its keys may be the
 * former ones, a complete restore, or those of a running application.
 */
export async function abandonRestore(
  bucket: BucketCommands,
  name: string,
  { keeps, acceptsLoss }: AbandonOptions,
): Promise<'emptied' | 'kept' | 'none'> {
  const { run } = await drawRun(bucket, false);
  const fence = await readRestoreKey(bucket, RESTORE_FENCE_KEY);
  const marker = await readRestoreMarker(bucket);
  const [mark] = marker;
  if (fence === undefined && mark === undefined) return 'none';
  const empties = !keeps && mark?.endsWith(MERGED_SUFFIX) === false && fence?.startsWith(WRITING) === true;
  if (empties && !acceptsLoss) await checkNothingToLose(bucket, name);
  await beginRun(bucket, run);
  if (empties) {
    await bucket.write(...toFlushCommand(run));
    return 'emptied';
  }
  // Only a run leaves the elements alone if the collection was completed after all.
  if (run !== undefined) await removeUnfinished(bucket, run, marker);
  await bucket.writeIdempotent([
    toUnmarkCommand(run, [RESTORE_MARK_KEY]),
    toUnmarkCommand(run, [RESTORE_FENCE_KEY]),
  ]);
  return 'kept';
}
