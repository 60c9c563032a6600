/**
 * Records that a replica of an eventual bucket has removed without a tombstone: keys that were idle for too long or evicted,
 * including expired ones. Single keys are not remembered, only a bound for each slot: the highest removed version, and when the
 * removed records were last used here.
 *
 * An older record of an absent key may have been replaced by a removed one. Until the replica that holds it is known to have seen
 * the removed records (`protocol/anti-entropy/removal-knowledge.ts`), it is refused, and no read returns it.
 *
 * Invariants:
 * - a bound never goes back, and no removed version is above it;
 * - bounds do not apply to records that are stored here: an idle bucket loses nothing because of them.
 */
import { SLOT_COUNT } from '../../base/slots.js';
import type { ReplicaKnowledge } from '../../protocol/anti-entropy/types.js';
import { versionMs } from '../../protocol/time/hybrid-clock.js';

/** A record this much older than the newest one did not come directly from its writer, but as a hint or a repair. */
const LATE_MS = 10_000;

/** Slots and the highest versions removed from them. */
export type SlotVersions = readonly (readonly [slot: number, version: number])[];

export class RemovalBounds {
  /** The highest removed version of each slot. Allocated with the first removal. */
  #versions: Float64Array | undefined;
  #usedMs: Float64Array | undefined;
  /** The slots whose current bounds are not in the journal yet. */
  readonly #raised = new Set<number>();
  knowledge: ReplicaKnowledge = {
    seenByAllMs: Number.NEGATIVE_INFINITY,
    learnedVersion: 0,
    isBeingCompared: false,
  };
  /** When a late record was last accepted other than by a comparison of replicas. */
  takenLateMs = Number.NEGATIVE_INFINITY;

  /**
   * Notes the removal of a record that was last used at `usedMs`. If it is removed during a comparison the other replica may not
   * have seen it, so it counts as used now.
   */
  noteRemoved(slot: number, version: number, usedMs: number, nowMs: number): void {
    // Add 1 because times of use are rounded down to whole milliseconds.
    this.#raise(slot, version, this.knowledge.isBeingCompared ? nowMs + 1 : usedMs + 1);
  }

  #raise(slot: number, version: number, usedMs: number): void {
    if (this.#versions === undefined || this.#usedMs === undefined) {
      this.#versions = new Float64Array(SLOT_COUNT);
      this.#usedMs = new Float64Array(SLOT_COUNT);
    }
    if (usedMs > this.#usedMs[slot]!) this.#usedMs[slot] = usedMs;
    if (version <= this.#versions[slot]!) return;
    this.#versions[slot] = version;
    this.#raised.add(slot);
  }

  /** Restores bounds of an earlier process: from a checkpoint, or from the journal after it. */
  restore(bounds: SlotVersions): void {
    for (const [slot, version] of bounds) this.#raise(slot, version, 0);
    this.#raised.clear();
  }

  /** Returns when the records removed from a slot were last used, or 0 if that was in an earlier process. */
  usedMs(slot: number): number {
    return this.#usedMs?.[slot] ?? 0;
  }

  /** The version below which a reader must treat an absent key as removed; 0: none. */
  hiddenBelow(slot: number): number {
    return this.mayReplace(slot, 1, this.knowledge.seenByAllMs) ? this.#versions![slot]! : 0;
  }

  /**
   * Returns whether a removed record may have replaced one of this version, held by a replica that has seen everything up to
   * `seenMs`.
   */
  mayReplace(slot: number, version: number, seenMs: number): boolean {
    return this.#versions !== undefined && version < this.#versions[slot]! && this.#usedMs![slot]! >= seenMs;
  }

  /** Versions of absent keys below this one are refused, except from comparisons of replicas. */
  refusedBelow(slot: number): number {
    return this.#versions?.[slot] ?? 0;
  }

  /** Notes that a record of an absent key was accepted. */
  noteTaken(version: number, highestVersion: number, nowMs: number): void {
    if (versionMs(highestVersion) - versionMs(version) > LATE_MS) this.takenLateMs = nowMs;
  }

  /** All bounds, by slot. */
  all(): SlotVersions {
    const bounds: [number, number][] = [];
    this.#versions?.forEach((version, slot) => {
      if (version > 0) bounds.push([slot, version]);
    });
    return bounds;
  }

  /** Whether there are bounds that the journal does not have yet. */
  get isRaised(): boolean {
    return this.#raised.size > 0;
  }

  /** Bounds that were raised since the last call, by slot. */
  takeRaised(): SlotVersions {
    const raised = [...this.#raised].sort((one, other) => one - other);
    this.#raised.clear();
    return raised.map((slot) => [slot, this.#versions![slot]!]);
  }
}
