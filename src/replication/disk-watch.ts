/** Detects that this node's disk hangs. Other nodes then lead its groups until the disk works again. */
import type { Logger } from '../base/logger.js';
import type { Checkpointer } from './checkpointer.js';
import type { Driver } from './driver.js';

/** A disk hangs when a write to the log takes longer than this number of election time-outs. */
const HANG_ELECTION_TIMEOUTS = 4;
/** Under high load, writes on all nodes occasionally wait for a checkpoint, which takes longer. */
const CHECKPOINT_HANG_ELECTION_TIMEOUTS = 15;

export class DiskWatch {
  hangs = false;
  readonly #driver: Pick<Driver, 'stalledMs'>;
  readonly #checkpointer: Pick<Checkpointer, 'stalledMs'>;
  readonly #electionTimeoutMs: number;
  readonly #logger: Logger;

  constructor(
    driver: Pick<Driver, 'stalledMs'>,
    checkpointer: Pick<Checkpointer, 'stalledMs'>,
    electionTimeoutMs: number,
    logger: Logger,
  ) {
    this.#driver = driver;
    this.#checkpointer = checkpointer;
    this.#electionTimeoutMs = electionTimeoutMs;
    this.#logger = logger;
  }

  tick(): void {
    const hangs =
      this.#driver.stalledMs > HANG_ELECTION_TIMEOUTS * this.#electionTimeoutMs ||
      this.#checkpointer.stalledMs > CHECKPOINT_HANG_ELECTION_TIMEOUTS * this.#electionTimeoutMs;
    if (hangs === this.hangs) return;
    this.hangs = hangs;
    if (hangs)
      this.#logger.warn(
        {},
        'the disk hangs: other nodes lead until it writes again; check its fsync latency',
      );
    else this.#logger.info({}, 'the disk writes again');
  }
}
