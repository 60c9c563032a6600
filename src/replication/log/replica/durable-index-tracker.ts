/**
 * Tracks the index up to which a group's log is durable on a majority, if members acknowledge entries before they are synced
 * (`storage.sync`).
 *
 * A committed entry may then be lost when a majority loses power, and everything that depends on it would contradict the log.
 * Some of this could never be reverted: a log that begins after such an entry, or a snapshot that reflects it.
 *
 * So entries without data, configurations, and entries that move slots to another group are synced on all members before they are
 * acknowledged. Once such an entry is committed, a majority has it on disk together with all earlier ones. The log is settled up
 * to there. A leader proposes an entry without data when a member waits for it.
 *
 * If nothing may be lost, all entries are synced first. This applies to group 0, and to protocols that do not tolerate such
 * losses.
 */

import { isConfigurationPayload } from '../../../protocol/configuration-codec.js';
import type { LogEntry } from '../../../protocol/log-core.js';
import { isSlotEntry } from '../../../store/slots/slot-entries.js';
import type { WriteAheadLog } from '../../../wal/types.js';

export interface DurableIndexTrackerOptions {
  readonly log: WriteAheadLog;
  /** The log begins after this index. */
  readonly baseIndex: number;
  /** Whether a committed entry of this group may be lost. */
  readonly mayForget: boolean;
}

export class DurableIndexTracker {
  readonly #log: WriteAheadLog;
  readonly mayForget: boolean;
  #index: number;
  #wanted = 0;
  #proposed = 0;

  constructor({ log, baseIndex, mayForget }: DurableIndexTrackerOptions) {
    this.#log = log;
    this.mayForget = mayForget;
    this.#index = baseIndex;
  }

  /** Called when entries have been appended. Demands a sync if they must be durable before the next commit acknowledges them. */
  appended(entries: readonly LogEntry[]): void {
    if (this.#log.syncsLater && (!this.mayForget || entries.some(settles))) this.#log.demandSync();
  }

  applied(entry: LogEntry): void {
    if (settles(entry)) this.#index = entry.index;
  }

  /** No power failure can revert entries up to this index. */
  get index(): number {
    return this.mayForget ? this.#index : Number.MAX_SAFE_INTEGER;
  }

  /** Returns whether the log is settled up to `index`. If not, and this node leads, it will be soon. */
  reaches(index: number): boolean {
    this.#wanted = Math.max(this.#wanted, index);
    return this.index >= index;
  }

  /** Returns whether an entry without data should be proposed now. */
  isDue(appliedIndex: number): boolean {
    return this.index < this.#wanted && this.#proposed <= appliedIndex;
  }

  proposed(index: number): void {
    this.#proposed = index;
  }
}

function settles({ payload }: LogEntry): boolean {
  return payload.length === 0 || isConfigurationPayload(payload) || isSlotEntry(payload);
}
