/** Compacts the store of a serving node when an operator or `tidier.ts` asks for it, and keeps the outcome, since that can take longer than any request. */

import { asError, type ErrorCode, QuoinError } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import type { EngineHost } from '../../engine/engine-host.js';
import type { CompactedSizes } from '../../engine/types.js';
import type { Checkpointer } from '../../replication/checkpointer.js';
import type { ConditionWaiter } from '../../replication/condition-waiter.js';
import { hasRemovalMarker, isElementsTable } from './pending-deletions.js';

const POLL_MS = 250;
/** The wait for deletions ends when the number of elements has not fallen for this many polls: a leader is missing, or clients add as many. */
const MAX_IDLE_POLLS = 20;

export interface CompactionResult extends CompactedSizes {
  /** Whether the new file still has elements of removed collections, so that a later compaction frees more. */
  readonly hasPendingDeletions: boolean;
}

/** The last compaction since the node has started. */
export type CompactionStatus =
  | { readonly state: 'none' | 'running' }
  | ({ readonly state: 'done' } & CompactionResult)
  | { readonly state: 'failed'; readonly code: ErrorCode; readonly detail: string; readonly remedy: string };

interface CompactorParts {
  readonly engines: Pick<EngineHost, 'storeFile' | 'blockingError' | 'storedTables'>;
  readonly checkpointer: Pick<Checkpointer, 'request'>;
  readonly conditions: Pick<ConditionWaiter, 'until' | 'isStopped'>;
  readonly logger: Logger;
}

export class Compactor {
  readonly #parts: CompactorParts;
  #status: CompactionStatus = { state: 'none' };
  #ended: Promise<void> = Promise.resolve();

  constructor(parts: CompactorParts) {
    this.#parts = parts;
  }

  get status(): CompactionStatus {
    return this.#status;
  }

  /** Begins a compaction, unless one is running. */
  start(): void {
    if (this.#status.state === 'running') return;
    const { logger } = this.#parts;
    this.#status = { state: 'running' };
    logger.info({}, 'the store is being compacted');
    this.#ended = this.#compact().then(
      (sizes) => {
        this.#status = { state: 'done', ...sizes };
        logger.info({ ...sizes }, 'the store has been compacted');
      },
      (error: unknown) => {
        const { code, message, remedy } =
          error instanceof QuoinError ? error : new QuoinError('INTERNAL', asError(error).message);
        this.#status = { state: 'failed', code, detail: message, remedy };
        logger.warn(
          { code, error: message },
          'the store has not been compacted: fix the reported cause, then run `quoin compact` again',
        );
      },
    );
  }

  /** Like `start`, but resolves when the compaction has ended, with whatever outcome. */
  run(): Promise<void> {
    this.start();
    return this.#ended;
  }

  async #compact(): Promise<CompactionResult> {
    const { engines, checkpointer, conditions } = this.#parts;
    const { storeFile } = engines;
    if (storeFile === undefined) throw new QuoinError('NOT_SUPPORTED', 'this node has no data file');
    const hasPendingDeletions = !(await this.#waitForDeletions());
    // The latest deletions are only in memory and in the log.
    let isDurable = false;
    checkpointer.request(() => {
      isDurable = true;
    });
    await conditions.until(() => isDurable || engines.blockingError !== undefined, Number.POSITIVE_INFINITY);
    if (!isDurable) throw engines.blockingError ?? new QuoinError('SHUTTING_DOWN', 'the node is stopping');
    return { ...(await storeFile.compact()), hasPendingDeletions };
  }

  /** DEL leaves the elements of a large collection to the background. Returns whether all of them have been deleted. */
  async #waitForDeletions(): Promise<boolean> {
    let lowestCount = Number.POSITIVE_INFINITY;
    for (let idlePolls = 0; idlePolls < MAX_IDLE_POLLS; idlePolls++) {
      let count = 0;
      for (const [name, { engine }] of this.#parts.engines.storedTables())
        if (
          engine.kind === 'lmdb' &&
          isElementsTable(name) &&
          (await hasRemovalMarker(engine, () => this.#pause(0)))
        )
          count += engine.keyCount();
      if (count === 0) return true;
      if (count < lowestCount) [lowestCount, idlePolls] = [count, 0];
      await this.#pause(POLL_MS);
    }
    return false;
  }

  async #pause(durationMs: number): Promise<void> {
    const { conditions } = this.#parts;
    await conditions.until(() => conditions.isStopped, durationMs);
    if (conditions.isStopped) throw new QuoinError('SHUTTING_DOWN', 'the node is stopping');
  }
}
