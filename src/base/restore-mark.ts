/**
 * The keys that a bucket holds while a restore into it is incomplete.
 *
 * The *mark* records the progress of the restore. The *fence* keeps tables and queues from using half of it. They are two keys
 * because releases up to 0.8 have left marks behind, in buckets that applications have used ever since.
 */

export const RESTORE_MARK_KEY = 'quoin:restoring';
/** Its value is a `RestorePhase`, the id of the backup and, from level 6 on, that of the run, separated by spaces. */
export const RESTORE_FENCE_KEY = 'quoin:restore-fence';
/** While a restore is `flushing`, the bucket may still hold its former keys, and FLUSHDB keeps the fence. */
export type RestorePhase = 'flushing' | 'writing';

/** From this level on, the state machine checks the run of each write of a restore, and enforces the fence itself. */
export const RESTORE_RUNS_LEVEL = 6;

/** The year 9999. With this expiry time, a single SET outlasts the time to live of its bucket. */
export const NEVER_EXPIRES_AT_MS = Date.UTC(9999, 11, 31);

const RESTORE_KEYS = [RESTORE_MARK_KEY, RESTORE_FENCE_KEY].map((key) => Buffer.from(key));
/** `client/tables/layout.ts` and `client/queues/job-store.ts` describe these keys. */
const STRUCTURE_KEY =
  /^(?:table:[\w.-]{1,64}:(?:catalog$|row:|index:|old:)|queue:[\w.-]{1,64}:(?:job:|ordered:|(?:ready|delayed|dead|wake)$))/;
const MATCHED_BYTES = 80;
const COLON = 0x3a;

export function isRestoreKey(key: Buffer): boolean {
  return RESTORE_KEYS.some((own) => own.length === key.length && own.equals(key));
}

/** Returns false if encoded records certainly have neither key. */
export function mayHaveRestoreKey(records: Buffer): boolean {
  return RESTORE_KEYS.some((own) => records.includes(own));
}

/** Returns whether the key belongs to a table or a queue. */
export function isStructureKey(key: Buffer): boolean {
  return key['table'.length] === COLON && STRUCTURE_KEY.test(key.toString('latin1', 0, MATCHED_BYTES));
}

/** Returns the id of the backup, with which the value of a mark begins. */
export function parseMarkedBackupId(mark: Buffer): string {
  return /^[\w-]*/.exec(mark.toString('latin1', 0, MATCHED_BYTES))![0];
}

export function formatAbandonCommand(buckets: readonly string[]): string {
  return `quoin restore --abandon ${buckets.map((name) => `--bucket ${name}`).join(' ')}`;
}

/** Every release begins its message about an unfinished restore like this. */
export function formatUnfinishedRestore(bucket: string): string {
  return `a restore into bucket '${bucket}' has not finished`;
}

/**
 * Returns the message of the error RESTORING, and the warning in the status of a node. `hasRuns` is false below level 6 and in an
 * eventual bucket, where a resume writes unconditionally.
 */
export function describeRestoring(bucket: string, hasRuns: boolean): string {
  const again = hasRuns
    ? 'without --replace or --overwrite, which keeps later writes'
    : 'with --overwrite, which undoes later writes to the keys of the backup';
  return `${formatUnfinishedRestore(bucket)}; if it was interrupted, run the same 'quoin restore' again ${again}, or give it up with '${formatAbandonCommand([bucket])} --keep', which leaves the bucket as it is`;
}

/** Below level 6, a leader rejects a worker's command with exactly this text, by which the client's node recognizes it. */
export function describeFencedWorker(bucket: string): string {
  return `${formatUnfinishedRestore(bucket)}; if it was interrupted, run the same 'quoin restore' again, or give it up with '${formatAbandonCommand([bucket])}'`;
}
