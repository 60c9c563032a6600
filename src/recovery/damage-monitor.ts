/**
 * Counts the damage on this node's disk, and warns after repairs. Clients do not notice any damage that was repaired, but the
 * disk may be failing.
 */
import type { Logger } from '../base/logger.js';
import type { ReplicatedLogs } from '../replication/log/replicated-logs.js';
import type { EventualBuckets } from '../replication/quorum/eventual-buckets.js';

const CHECK_MS = 1000;
/** A failing disk damages many records, so one line reports all repairs since the previous one. */
const REPORT_MS = 10_000;

export interface DamageCounters {
  /** Damaged records on this node's disk that were repaired from other replicas or from the log. */
  readonly recordsRepaired: number;
  /** Records, and ranges of records, that are damaged here, and the number of those that no replica has any more. */
  readonly damagedParts: number;
  readonly lostParts: number;
  /** Slots that were copied again from other members of their groups, and are durable. */
  readonly slotsRepaired: number;
  /** Slots that are still to be copied. This node serves no requests for them. */
  readonly slotsMissing: number;
  /** Slots whose content differed from that of most replicas. */
  readonly slotsWrong: number;
  /** Slots that differ between replicas without a majority for any content. */
  readonly slotsUndecided: number;
}

export interface DamageMonitorOptions {
  readonly logs: ReplicatedLogs;
  readonly eventual: EventualBuckets;
  readonly logger: Logger;
  /** The node's data directory. */
  readonly directory: string;
}

export class DamageMonitor {
  readonly #options: DamageMonitorOptions;
  #reportedRecords = 0;
  #reportedSlots = 0;
  #nextCheckMs = 0;

  constructor(options: DamageMonitorOptions) {
    this.#options = options;
  }

  counters(): DamageCounters {
    const { logs, eventual } = this.#options;
    const damage = eventual.damage;
    const sum = {
      recordsRepaired: damage?.repairedRecords ?? 0,
      damagedParts: damage?.damagedParts ?? 0,
      lostParts: damage?.lostParts ?? 0,
      slotsRepaired: 0,
      slotsMissing: 0,
      slotsWrong: 0,
      slotsUndecided: 0,
    };
    for (const { slots, machine } of logs.allData()) {
      const { recordRepair, fetcher, comparison } = slots;
      sum.recordsRepaired += recordRepair.repairedRecords;
      sum.damagedParts += recordRepair.damagedParts;
      sum.lostParts += recordRepair.lostParts;
      sum.slotsRepaired += fetcher.repairedSlots;
      sum.slotsMissing += machine.missingSlots.size;
      sum.slotsWrong += comparison.wrongSlots;
      sum.slotsUndecided += comparison.undecidedSlots;
    }
    return sum;
  }

  tick(nowMs: number): void {
    if (nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + CHECK_MS;
    const { recordsRepaired, slotsRepaired } = this.counters();
    const records = recordsRepaired - this.#reportedRecords;
    const slots = slotsRepaired - this.#reportedSlots;
    this.#reportedRecords = recordsRepaired;
    this.#reportedSlots = slotsRepaired;
    if (records <= 0 && slots <= 0) return;
    this.#nextCheckMs = nowMs + REPORT_MS;
    this.#options.logger.warn(
      { directory: this.#options.directory, records: Math.max(0, records), slots: Math.max(0, slots) },
      'damaged data on this disk has been repaired: the disk may be failing, so check or replace it',
    );
  }
}
