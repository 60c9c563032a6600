/**
 * The members of the group, by instance. Members take turns in the order of the configuration, so all must change from one order
 * to the next at the same instance: the *boundary*, `CHANGE_DISTANCE` after the entry that changes the members.
 *
 * No member uses an instance further than that after its last decided one. So a member that uses one after the boundary knows the
 * change, and by then everything up to the boundary is decided: two configurations are never active at the same time, and their
 * majorities need not overlap.
 *
 * Invariants:
 * - the outgoing members keep their logs until a majority of the new ones has everything up to the boundary
 *   (`MenciusCore.status`);
 * - a change that is decided before the previous one has ended has no effect;
 * - a change that affects only learners takes effect at once.
 */
import { decodeConfiguration, isConfigurationPayload } from '../configuration-codec.js';
import type { Configuration, ConfigurationAt, NodeId } from '../log-core.js';

export const CHANGE_DISTANCE = 1024;

function areSame(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((id, rank) => id === b[rank]);
}

export class Configurations {
  #known: readonly ConfigurationAt[];
  /** The instance at which the change in progress ends, or 0 if there is none. */
  boundary: number;

  /** `changedAt` is the index of the last entry, as of `first`, that changed the members. */
  constructor(first: ConfigurationAt, changedAt: number) {
    this.#known = [first];
    this.boundary = first.configuration.outgoing.length > 0 ? changedAt + CHANGE_DISTANCE : 0;
    if (this.boundary > 0) this.#add(this.boundary, { ...first.configuration, outgoing: [] });
  }

  #add(index: number, configuration: Configuration): void {
    this.#known = [...this.#known, { index, configuration }];
  }

  at(index: number): Configuration {
    let found = this.#known[0]!;
    for (const known of this.#known) if (known.index <= index) found = known;
    return found.configuration;
  }

  /** Index at which the latest known configuration begins. */
  get latestIndex(): number {
    return this.#known[this.#known.length - 1]!.index;
  }

  /** Index at which the configuration for `index` begins. */
  beginningAt(index: number): number {
    let found = this.#known[0]!;
    for (const known of this.#known) if (known.index <= index) found = known;
    return found.index;
  }

  /** Returns the members that own instances after `index`. */
  votersAfter(index: number): readonly NodeId[] {
    const { voters, outgoing } = this.at(index);
    return outgoing.length > 0 ? outgoing : voters;
  }

  /** Processes a decided instance. Returns whether it changes the members. */
  decided(index: number, payload: Buffer): boolean {
    if (!isConfigurationPayload(payload) || index <= this.latestIndex) return false;
    const current = this.at(index).voters;
    // When the change takes effect depends on the previous members, which must be learned first (`MenciusCore.foundMembers`).
    if (current.length === 0) return false;
    const { voters, learners } = decodeConfiguration(payload);
    if (areSame(voters, current)) this.#add(index, { voters, outgoing: [], learners });
    else {
      this.boundary = index + CHANGE_DISTANCE;
      this.#add(index, { voters, outgoing: current, learners });
      this.#add(this.boundary, { voters, outgoing: [], learners });
    }
    return true;
  }

  /**
   * Resets the configurations after the state was replaced by one as of `first.index`. `boundary` is where the change in progress
   * ends.
   */
  restore(first: ConfigurationAt, boundary = 0): void {
    this.#known = [first];
    this.boundary = boundary;
    if (boundary > 0) this.#add(boundary, { ...first.configuration, outgoing: [] });
  }

  /** The state reflects everything up to `index`: earlier configurations are no longer needed. */
  forget(index: number): void {
    const begun = this.beginningAt(index);
    if (begun > this.#known[0]!.index) this.#known = this.#known.filter((known) => known.index >= begun);
  }
}
