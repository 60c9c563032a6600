/**
 * Keeps the tables and queues of one bucket from being used during its restore. The nodes enforce the fence
 * (`docs/internals/decisions/replication/restore-fence.md`).
 *
 * Invariants:
 * - the fence says `writing` with the plain id of a backup only after the former keys are gone, so a rerun never merges them with it;
 * - one command removes the fence and the mark. So a `writing` fence without a mark is left from a restore that an earlier release
 *   has finished, and an application may have used the bucket since.
 */
import { type ErrorCode, QuoinError } from '../../base/errors.js';
import { RESTORE_FENCE_KEY, RESTORE_MARK_KEY, type RestorePhase } from '../../base/restore-mark.js';
import type { Commands } from '../clients/resp-commands.js';
import { endRun } from './bucket-runs.js';
import { retryWhileSlow } from './slow-cluster.js';
import { type BucketRun, toFlushCommand, toMarkCommand, toUnmarkCommand } from './write-commands.js';

/** A leader that was just elected may lose the fence in a flush. */
const MAX_FLUSHES = 3;
export const NO_SPACE: ReadonlySet<ErrorCode> = new Set(['OUT_OF_MEMORY', 'DISK_FULL']);
export const WRITING: RestorePhase = 'writing';

/** Advises a run that has lost its bucket. Another one may have finished, and the application may have written since. */
export const CHECK_OTHER_RUN =
  "Do not repeat this restore unless 'quoin cluster status' shows it as unfinished, or the bucket lacks keys.";

export type BucketCommands = Pick<Commands, 'read' | 'write' | 'writeIdempotent'>;

export async function readRestoreKey(bucket: BucketCommands, key: string): Promise<string | undefined> {
  const value = await retryWhileSlow(() => bucket.read('GET', key));
  return Buffer.isBuffer(value) ? value.toString() : undefined;
}

export class RestoreFence {
  readonly #bucket: BucketCommands;
  readonly #name: string;
  readonly #backupId: string;
  readonly #run: BucketRun | undefined;
  /** Whether the bucket may hold this fence. */
  isRaised = false;

  constructor(bucket: BucketCommands, name: string, backupId: string, run?: BucketRun) {
    this.#run = run;
    this.#bucket = bucket;
    this.#name = name;
    this.#backupId = backupId;
  }

  /** Returns whether the bucket has been emptied for this backup, and has been fenced ever since. */
  async isWriting(): Promise<boolean> {
    const [phase, backupId] = (await this.#read())?.split(' ') ?? [];
    return phase === WRITING && backupId === this.#backupId;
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
      await retryWhileSlow(() => this.#bucket.write(...toFlushCommand(this.#run))).catch(
        async (error: unknown) => {
          if (error instanceof QuoinError && error.code === 'NOT_PERMITTED') await this.withdraw(former);
          throw error;
        },
      );
      if ((await this.#read()) !== undefined) return;
    }
  }

  beginWriting(): Promise<void> {
    return this.#enter(WRITING);
  }

  /** Ends a complete restore. */
  async lift(): Promise<void> {
    await this.check();
    await endRun(this.#bucket, this.#run, [RESTORE_MARK_KEY, RESTORE_FENCE_KEY]);
    this.isRaised = false;
  }

  /** Rejects if the fence has not stood throughout. */
  async check(): Promise<void> {
    if ((await this.#read()) === this.#format(WRITING)) return;
    this.isRaised = false;
    throw new QuoinError(
      'CONDITION_FAILED',
      `this restore has stopped: bucket '${this.#name}' was flushed, abandoned or restored again meanwhile`,
      { remedy: CHECK_OTHER_RUN },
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

  #format(phase: RestorePhase): string {
    return [phase, this.#backupId, ...(this.#run === undefined ? [] : [this.#run.id])].join(' ');
  }

  #enter(phase: RestorePhase): Promise<void> {
    this.isRaised = true;
    return this.#store(this.#format(phase));
  }

  #store(value: string | undefined): Promise<void> {
    const command =
      value === undefined
        ? toUnmarkCommand(this.#run, [RESTORE_FENCE_KEY])
        : toMarkCommand(this.#run, RESTORE_FENCE_KEY, value, true);
    return retryWhileSlow(() => this.#bucket.writeIdempotent([command]));
  }
}
