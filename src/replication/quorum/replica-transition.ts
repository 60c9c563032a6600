/**
 * The tasks of a node that becomes a replica of slots, or ceases to be one (`cluster/replica-changes.ts`).
 *
 * - A new replica starts empty, because records of the slots from an earlier time may be older than deletions that have been
 *   purged since. It accepts writes, gets the other records by comparisons (`protocol/anti-entropy/refill.ts`), and reports to
 *   group 0 when all of them are on its disk.
 * - A former replica keeps its records until the change of these slots has ended, and then drops them.
 *
 * Invariants:
 * - a slot is emptied only once. The journal records this, so that a restart in between neither restores the old records nor
 *   loses new ones;
 * - nothing is dropped while a peer knows a newer map, because this node may be a replica in that map.
 */
import {
  type Codec,
  checked,
  decode,
  encode,
  listOf,
  pair,
  record,
  restOf,
  varint,
} from '../../base/encoding/codec.js';
import { SLOT_COUNT } from '../../base/slots.js';
import { TimeBudget } from '../../base/time-budget.js';
import type { ClusterMap } from '../../cluster/map.js';
import type { FilledReport } from '../../cluster/map-change.js';
import { isAwaited, type ReplicaRegion } from '../../cluster/replica-changes.js';
import type { Clock } from '../../env/env.js';
import { Refill, type RefillOptions } from '../../protocol/anti-entropy/refill.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { QuorumStore } from '../../store/eventual/quorum-store.js';
import type { Checkpointer } from '../checkpointer.js';
import type { Journal } from './journal.js';
import type { ReplicaSets, RoleTest } from './replica-sets.js';

/** Number of slots that are checked in one tick for records that this node need not keep. */
const SLOTS_PER_TICK = 512;
/** The share of the event loop's time for dropping such records. */
const SHARE = 0.25;
/** A report that group 0 has not accepted is repeated after this time. */
const REPORT_AGAIN_MS = 1000;

export interface ReplicaTransitionOptions extends Pick<RefillOptions, 'missesChange'> {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly self: NodeId;
  readonly store: QuorumStore;
  readonly journal: Pick<Journal, 'appendRenewal' | 'writeBackSoon'>;
  readonly checkpointer: Pick<Checkpointer, 'request'>;
  readonly sets: ReplicaSets;
  /** Reports to group 0 which records this node has. `ended` is called when the report has arrived or failed. */
  readonly report: (report: FilledReport, ended: () => void) => void;
  /** Returns whether a peer knows a newer map. */
  readonly isBehind: () => boolean;
  /**
   * Called before this node drops its records of a slot. Returns false when the replicas may lack some of them, and these cannot
   * be sent yet.
   */
  readonly handOver: (bucketId: number, slot: number, replicas: readonly NodeId[]) => boolean;
}

/** Slots by bucket, as ranges. */
type Slots = readonly {
  readonly bucketId: number;
  readonly ranges: readonly (readonly [number, number])[];
}[];

/** Slots for which this node has started as an empty replica, as recorded in the journal. `since` is the step of the change of replicas. */
interface Renewal {
  readonly since: number;
  readonly slots: Slots;
}

const slot = checked(varint, (value) => value < SLOT_COUNT, 'there is no such slot');

export const renewal: Codec<Renewal> = record({
  since: varint,
  slots: restOf(record({ bucketId: varint, ranges: listOf(pair(slot, slot)) })),
});

export class ReplicaTransition {
  readonly refill: Refill;
  readonly #budget: TimeBudget;
  readonly #options: ReplicaTransitionOptions;
  #map: ClusterMap | undefined;
  /** The latest report, once its records are in a checkpoint; undefined while it waits for one. */
  #stored: FilledReport | undefined;
  #latest: FilledReport | undefined;
  #reportAtMs = 0;
  #isReporting = false;
  /** Where the search for records to drop continues. */
  #position = 0;
  /** The number of slots that were scanned since the map changed, or since one had records to drop. */
  #cleanSlots = 0;

  constructor(options: ReplicaTransitionOptions) {
    this.#options = options;
    this.#budget = new TimeBudget(options.clock, SHARE);
    this.refill = new Refill({
      self: options.self,
      missesChange: options.missesChange,
      filled: (lacking) => {
        const report = { since: this.#map?.replicas?.since ?? 0, ...(lacking.length > 0 ? { lacking } : {}) };
        // The journal alone is not enough, because its replay rejects old records in purged slots, while comparisons supply such
        // records.
        options.journal.writeBackSoon();
        this.#latest = report;
        this.#stored = undefined;
        options.checkpointer.request(() => {
          if (this.#latest !== report) return;
          this.#stored = report;
          this.#reportAtMs = Number.NEGATIVE_INFINITY;
        });
      },
    });
  }

  /** Handles a newer map, which `sets` already knows. `formerRole` returns the node's roles in the previous map. */
  follow(map: ClusterMap, formerRole: RoleTest): void {
    this.#cleanSlots = 0;
    const { store, journal } = this.#options;
    const isFirst = this.#map === undefined;
    // A merged map may have lost the report, and listings wait for it.
    if (map.history?.hasForked === true) this.#reportAtMs = Number.NEGATIVE_INFINITY;
    this.#map = map;
    const { since = 0 } = map.replicas ?? {};
    const knownSince = store.replicasSince;
    if (isFirst && since > 0 && map.history !== undefined) this.#recallDropped();
    if (since === 0 || since === knownSince) return;
    store.replicasSince = since;
    const slots = this.#newSlots((region, slot, bucketId) => {
      // For slots that were new before, the journal has the information.
      if (isFirst) return region.since > knownSince;
      const role = formerRole(slot, bucketId);
      // Nodes that did not know of each other's changes may have started a different change. This node then has records that no
      // other replica knows.
      return role !== region.begun && (role === undefined || map.history?.hasForked !== true);
    });
    this.#clear(slots);
    journal.appendRenewal(encode(renewal, { since, slots }));
  }

  /** An earlier process may have dropped the records of any slot of other replicas that is empty here. */
  #recallDropped(): void {
    const { store, sets } = this.#options;
    for (const id of store.buckets.keys())
      for (let slot = 0; slot < SLOT_COUNT; slot++)
        if (!sets.at(slot, id).includesSelf && store.keyCountInSlot(id, slot) === 0)
          sets.noteDropped(id, slot);
  }

  #newSlots(isWanted: (region: ReplicaRegion, slot: number, bucketId: number) => boolean): Slots {
    const { store, sets } = this.#options;
    const found: { bucketId: number; ranges: [number, number][] }[] = [];
    for (const bucketId of store.buckets.keys()) {
      const ranges: [number, number][] = [];
      for (const region of sets.newRegions(bucketId))
        for (const [first, last] of region.ranges)
          for (let slot = first; slot <= last; slot++) {
            if (!isWanted(region, slot, bucketId)) continue;
            const previous = ranges.at(-1);
            if (previous !== undefined && previous[1] === slot - 1) previous[1] = slot;
            else ranges.push([slot, slot]);
          }
      if (ranges.length > 0) found.push({ bucketId, ranges });
    }
    return found;
  }

  #clear(slots: Slots): void {
    for (const { bucketId, ranges } of slots)
      for (const [first, last] of ranges)
        for (let slot = first; slot <= last; slot++) this.#options.store.clearSlot(bucketId, slot);
  }

  /** Replays an entry of the journal. Throws `DecodeError`. */
  replay(bytes: Buffer): void {
    const { since, slots } = decode(renewal, bytes);
    this.#options.store.replicasSince = since;
    this.#clear(slots);
  }

  /** Whether no change of replicas is in progress, and the records of other nodes' slots have been dropped. */
  get isIdle(): boolean {
    const changes = this.#map?.replicas;
    return changes === undefined || (changes.begun === 0 && this.#cleanSlots >= SLOT_COUNT);
  }

  tick(nowMs: number): void {
    this.#reportFilled(nowMs);
    this.#budget.run(() => this.#dropOthers());
  }

  /**
   * The report is repeated as long as the map waits for this node, because the map may lose a report
   * (`topology/chord/ring-history.ts`).
   */
  #reportFilled(nowMs: number): void {
    const { self, report } = this.#options;
    if (this.#stored === undefined || this.#map === undefined) return;
    if (this.#isReporting || nowMs < this.#reportAtMs) return;
    this.#reportAtMs = nowMs + REPORT_AGAIN_MS;
    // After separate maps were merged, a change may start again that this node has already reported as finished, and other nodes
    // may have more records by now.
    const lacking = [...(this.#stored.lacking ?? []), ...this.refill.lacking()];
    const reported = { since: this.#stored.since, ...(lacking.length > 0 ? { lacking } : {}) };
    if (!isAwaited(this.#map, self, reported)) return;
    this.#isReporting = true;
    report(reported, () => {
      this.#isReporting = false;
    });
  }

  /** Drops records of slots of which this node is not a replica, some slots at a time. */
  #dropOthers(): void {
    const { store, sets, isBehind, handOver } = this.#options;
    if (this.#map?.replicas === undefined || isBehind()) return;
    for (let scanned = 0; scanned < SLOTS_PER_TICK && this.#budget.hasTime(); scanned++) {
      const slot = this.#position;
      this.#position = (slot + 1) % SLOT_COUNT;
      this.#cleanSlots++;
      for (const id of store.buckets.keys()) {
        if (store.keyCountInSlot(id, slot) === 0) continue;
        const { members, includesSelf } = sets.at(slot, id);
        if (members.length === 0 || includesSelf) continue;
        this.#cleanSlots = 0;
        if (!handOver(id, slot, members)) continue;
        store.clearSlot(id, slot);
        sets.noteDropped(id, slot);
      }
    }
  }
}
