/**
 * Keeps the tables and queues of one bucket from being used during its restore. The nodes enforce the fence
 * (`docs/internals/decisions/replication/restore-fence.md`).
 *
 * Invariants:
 * - the fence says `writing` only after the former keys are gone, so a rerun never merges them with the backup;
 * - one command removes the fence and the mark. So a `writing` fence without a mark is left from a restore that an earlier release
 *   has finished, and an application may have used the bucket since.
 */
import { type ErrorCode, QuoinError } from '../../base/errors.js';
import {
  NEVER_EXPIRES_AT_MS,
  RESTORE_FENCE_KEY,
  RESTORE_MARK_KEY,
  type RestorePhase,
} from '../../base/restore-mark.js';
import type { CommandArgv } from '../../client/transport/resp-transport.js';
import type { Commands } from '../clients/resp-commands.js';
import { formatKeyCount } from './progress.js';
import { retryWhileSlow } from './slow-cluster.js';

/** A leader that was just elected may lose the fence in a flush. One of an earlier release always does. */
const MAX_FLUSHES = 3;
const NO_SPACE: ReadonlySet<ErrorCode> = new Set(['OUT_OF_MEMORY', 'DISK_FULL']);
const WRITING: RestorePhase = 'writing';

type BucketCommands = Pick<Commands, 'read' | 'write' | 'writeIdempotent'>;

export async function readRestoreKey(bucket: BucketCommands, key: string): Promise<string | undefined> {
  const value = await retryWhileSlow(() => bucket.read('GET', key));
  return Buffer.isBuffer(value) ? value.toString() : undefined;
}

export class RestoreFence {
  readonly #bucket: BucketCommands;
  readonly #name: string;
  readonly #backupId: string;
  /** Whether the bucket may hold this fence. */
  isRaised = false;

  constructor(bucket: BucketCommands, name: string, backupId: string) {
    this.#bucket = bucket;
    this.#name = name;
    this.#backupId = backupId;
  }

  /** Returns whether the bucket has been emptied for this backup, and has been fenced ever since. */
  async isWriting(): Promise<boolean> {
    return (await this.#read()) === `${WRITING} ${this.#backupId}`;
  }

  raise(): Promise<void> {
    return this.#enter('flushing');
  }

  /** Raises the fence, and removes all other keys. */
  async flush(): Promise<void> {
    const former = await this.#read();
    for (let flushes = 0; flushes < MAX_FLUSHES; flushes++) {
      await this.raise().catch((error: unknown) => {
        // A full bucket has space for the fence after its first flush.
        if (!(error instanceof QuoinError && NO_SPACE.has(error.code))) throw error;
      });
      await retryWhileSlow(() => this.#bucket.write('FLUSHDB')).catch(async (error: unknown) => {
        if (error instanceof QuoinError && error.code === 'NOT_PERMITTED') await this.withdraw(former);
        throw error;
      });
      if ((await this.#read()) !== undefined) return;
    }
  }

  beginWriting(): Promise<void> {
    return this.#enter(WRITING);
  }

  /** Returns false if the nodes run a release that ignores the fence, and undefined if this user may not find that out. */
  async isEnforced(): Promise<boolean | undefined> {
    const isRejected = await this.#rejectsProbe();
    if (isRejected !== false) return isRejected;
    // A leader that was just elected has applied the fence once it answers this read.
    await this.check();
    return await this.#rejectsProbe();
  }

  /** The probe is a worker's command that changes nothing. No other error than RESTORING says anything about the fence. */
  async #rejectsProbe(): Promise<boolean | undefined> {
    try {
      await retryWhileSlow(() => this.#bucket.write('XACK', 'queue:probe:ready', 'probe', '0-0'));
      return false;
    } catch (error) {
      if (error instanceof QuoinError && error.code === 'RESTORING') return true;
      if (error instanceof QuoinError && error.code === 'NOT_PERMITTED') return undefined;
      throw error;
    }
  }

  /** Ends a complete restore. */
  async lift(): Promise<void> {
    await this.check();
    await retryWhileSlow(() => this.#bucket.writeIdempotent([['DEL', RESTORE_MARK_KEY, RESTORE_FENCE_KEY]]));
    this.isRaised = false;
  }

  /** Rejects if the fence has not stood throughout. */
  async check(): Promise<void> {
    if (await this.isWriting()) return;
    this.isRaised = false;
    throw new QuoinError(
      'CONDITION_FAILED',
      `bucket '${this.#name}' may be incomplete: it was flushed, abandoned or restored again during this restore`,
      { remedy: 'Make sure that no other restore runs, and restore it again with --replace.' },
    );
  }

  /** Removes the fence, or puts back the `former` one. */
  async withdraw(former?: string): Promise<void> {
    await this.#store(former);
    this.isRaised = false;
  }

  #read(): Promise<string | undefined> {
    return readRestoreKey(this.#bucket, RESTORE_FENCE_KEY);
  }

  #enter(phase: RestorePhase): Promise<void> {
    this.isRaised = true;
    return this.#store(`${phase} ${this.#backupId}`);
  }

  #store(value: string | undefined): Promise<void> {
    const command: CommandArgv =
      value === undefined
        ? ['DEL', RESTORE_FENCE_KEY]
        : ['SET', RESTORE_FENCE_KEY, value, 'PXAT', String(NEVER_EXPIRES_AT_MS)];
    return retryWhileSlow(() => this.#bucket.writeIdempotent([command]));
  }
}

/** Nothing tells the keys of the backup from later writes: plain keys pass the fence, and nodes of 0.8 ignore it. */
async function checkNothingToLose(bucket: BucketCommands, name: string): Promise<void> {
  const keys = Number(await bucket.read('DBSIZE')) - [RESTORE_MARK_KEY, RESTORE_FENCE_KEY].length;
  if (keys <= 0) return;
  throw new QuoinError(
    'CONDITION_FAILED',
    `bucket '${name}' was not emptied: its ${formatKeyCount(keys)} may include writes since the restore began, such as plain keys, or rows that Quoin 0.8 has accepted`,
    {
      remedy: `If it has been in use since, first run 'quoin backup NEW-FILE --bucket ${name}'. Then add --accept-loss to delete all its keys.`,
    },
  );
}

/**
 * Gives up an interrupted restore. The bucket is emptied only if its fence shows that it holds a part of the backup. Otherwise its
 * keys may be the former ones, a complete restore, or those of a running application.
 */
export async function abandonRestore(
  bucket: BucketCommands,
  name: string,
  acceptsLoss: boolean,
): Promise<'emptied' | 'kept' | 'none'> {
  const fence = await readRestoreKey(bucket, RESTORE_FENCE_KEY);
  const mark = await readRestoreKey(bucket, RESTORE_MARK_KEY);
  if (fence === undefined && mark === undefined) return 'none';
  if (mark !== undefined && fence?.startsWith(WRITING) === true) {
    if (!acceptsLoss) await checkNothingToLose(bucket, name);
    await bucket.write('FLUSHDB');
    return 'emptied';
  }
  await bucket.writeIdempotent([
    ['DEL', RESTORE_MARK_KEY],
    ['DEL', RESTORE_FENCE_KEY],
  ]);
  return 'kept';
}
