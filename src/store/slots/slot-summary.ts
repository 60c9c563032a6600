/**
 * The fingerprints of a large slot, section by section. Another replica that gets them sends only the sections that differ
 * (`slot-stream.ts`). This summary is computed in small steps, and the slot must not change meanwhile.
 */
import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Engine } from '../../engine/types.js';
import type { OpenBuckets } from '../buckets/open-buckets.js';
import { computeRangeFingerprint } from './fingerprints.js';
import { computeSectionBounds } from './slot-stream.js';

/**
 * A slot with fewer sections is compared as a whole. In a large store most slots have some thousand keys, and all of them may
 * have to be compared at once.
 */
const MIN_SECTIONS = 32;
const MAX_SECTIONS = 65_536;

export class SlotSummary {
  readonly #engines: ReadonlyMap<number, Engine>;
  readonly #bounds: readonly number[];
  /** A fingerprint is 0 if the section is empty or partly unreadable. */
  readonly fingerprints: number[] = [];

  /** Returns undefined if the slot is small, or has damage that can only be repaired by replacing the whole slot. */
  static of(slot: number, buckets: OpenBuckets): SlotSummary | undefined {
    const sections = Math.ceil(buckets.keyCountInSlot(slot) / LIMITS.sectionKeys);
    if (sections < MIN_SECTIONS) return undefined;
    const bounds = computeSectionBounds(slot, Math.min(MAX_SECTIONS, sections));
    const engines = buckets.engines();
    for (const { damage } of engines.values())
      for (const { key } of damage.listParts(bounds[0]!, bounds.at(-1)!))
        if (key === undefined) return undefined;
    return new SlotSummary(engines, bounds);
  }

  private constructor(engines: ReadonlyMap<number, Engine>, bounds: readonly number[]) {
    this.#engines = engines;
    this.#bounds = bounds;
  }

  get isComplete(): boolean {
    return this.fingerprints.length === this.#bounds.length - 1;
  }

  /** Computes the fingerprint of the next section. */
  advance(): void {
    invariant(!this.isComplete, 'a summary advances only until it is complete');
    const section = this.fingerprints.length;
    const [from, to] = [this.#bounds[section]!, this.#bounds[section + 1]!];
    this.fingerprints.push(computeRangeFingerprint(this.#engines, from, to));
  }
}
