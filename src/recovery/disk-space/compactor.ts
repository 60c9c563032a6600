/** Compacts the store of a serving node when an operator asks for it, and keeps the outcome, since that can take longer than any request. */
import { asError, type ErrorCode, QuoinError } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import type { EngineHost } from '../../engine/engine-host.js';
import type { CompactedSizes } from '../../engine/types.js';
import type { Checkpointer } from '../../replication/checkpointer.js';
import type { ConditionWaiter } from '../../replication/condition-waiter.js';

/** The last compaction since the node has started. */
export type CompactionStatus =
  | { readonly state: 'none' | 'running' }
  | ({ readonly state: 'done' } & CompactedSizes)
  | { readonly state: 'failed'; readonly code: ErrorCode; readonly detail: string; readonly remedy: string };

interface CompactorParts {
  readonly engines: Pick<EngineHost, 'storeFile' | 'blockingError'>;
  readonly checkpointer: Pick<Checkpointer, 'request'>;
  readonly conditions: Pick<ConditionWaiter, 'until'>;
  readonly logger: Logger;
}

export class Compactor {
  readonly #parts: CompactorParts;
  #status: CompactionStatus = { state: 'none' };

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
    void this.#compact().then(
      (sizes) => {
        this.#status = { state: 'done', ...sizes };
        logger.info({ ...sizes }, 'the store has been compacted');
      },
      (error: unknown) => {
        const { code, message, remedy } =
          error instanceof QuoinError ? error : new QuoinError('INTERNAL', asError(error).message);
        this.#status = { state: 'failed', code, detail: message, remedy };
        logger.warn({ code, error: message }, 'the store has not been compacted');
      },
    );
  }

  async #compact(): Promise<CompactedSizes> {
    const { engines, checkpointer, conditions } = this.#parts;
    const { storeFile } = engines;
    if (storeFile === undefined) throw new QuoinError('NOT_SUPPORTED', 'this node has no data file');
    // The latest deletions are only in memory and in the log.
    let isDurable = false;
    checkpointer.request(() => {
      isDurable = true;
    });
    await conditions.until(() => isDurable || engines.blockingError !== undefined, Number.POSITIVE_INFINITY);
    if (!isDurable) throw engines.blockingError ?? new QuoinError('SHUTTING_DOWN', 'the node is stopping');
    return await storeFile.compact();
  }
}
