/** Detects that this node's disk hangs. Other nodes then lead its groups, and it can use no newer map, until the disk works again. */
import type { Logger } from '../base/logger.js';
import type { KnownMap } from '../cluster/known-map.js';
import type { Checkpointer } from './checkpointer.js';
import type { Driver } from './driver.js';
import { StallWatch } from './stall-watch.js';

/** A disk hangs when a write to the log takes longer than this number of election time-outs. */
export const HANG_ELECTION_TIMEOUTS = 4;
/** Under high load, writes on all nodes occasionally wait for a checkpoint, which takes longer. */
const CHECKPOINT_HANG_ELECTION_TIMEOUTS = 15;

interface DiskWatchHost {
  readonly driver: Pick<Driver, 'stalledMs'>;
  readonly checkpointer: Pick<Checkpointer, 'stalledMs'>;
  readonly known: Pick<KnownMap, 'epoch' | 'latestEpoch' | 'isStoringStalled'>;
  readonly logger: Logger;
}

export class DiskWatch {
  hangs = false;
  readonly #host: DiskWatchHost;
  readonly #electionTimeoutMs: number;
  /** A node that is a member of no busy group writes nothing but the map. */
  readonly #mapStall = new StallWatch();
  #storedEpoch = 0;

  constructor(host: DiskWatchHost, electionTimeoutMs: number) {
    this.#host = host;
    this.#electionTimeoutMs = electionTimeoutMs;
  }

  tick(nowMs: number): void {
    const { driver, checkpointer, known, logger } = this.#host;
    const hangMs = HANG_ELECTION_TIMEOUTS * this.#electionTimeoutMs;
    const hangs =
      driver.stalledMs > hangMs ||
      checkpointer.stalledMs > CHECKPOINT_HANG_ELECTION_TIMEOUTS * this.#electionTimeoutMs;
    this.#mapStall.tick(nowMs, known.latestEpoch > known.epoch && known.epoch === this.#storedEpoch);
    this.#storedEpoch = known.epoch;
    known.isStoringStalled = hangs || this.#mapStall.stalledMs > hangMs;
    if (hangs === this.hangs) return;
    this.hangs = hangs;
    if (hangs)
      logger.warn({}, 'the disk hangs: other nodes lead until it writes again; check its fsync latency');
    else logger.info({}, 'the disk writes again');
  }
}
