/**
 * The segments of one log, found by number. They are created and deleted in the background, because a busy disk may take seconds
 * for a new name or a removed one.
 *
 * Invariants:
 * - segments are numbered without gaps, on disk too: they are deleted one after the other, the oldest first, each durably;
 * - there is always at least one; the last one is written to;
 * - a segment is recorded as the newest (`manifest.ts`) before anything is written to it.
 */
import { invariant } from '../base/errors.js';
import type { LogManifest } from './manifest.js';
import { LogSegment, type SegmentLocation } from './segment.js';

export interface SegmentsOptions extends SegmentLocation {
  readonly manifest: LogManifest | undefined;
  /** A segment could not be deleted. */
  readonly onFailure: (error: Error) => void;
  /** The deletion of segments has stopped. */
  readonly onDeleted: () => void;
}

export class Segments {
  readonly #options: SegmentsOptions;
  /** Oldest first. */
  #all: LogSegment[] = [];
  /** Segments below this number may be deleted. */
  #deletable = 0;
  #deleting = false;
  #stopped = false;
  readonly #runDelete = (): void => this.#deleteOldest();

  constructor(options: SegmentsOptions) {
    this.#options = options;
  }

  /** Takes the segments that recovery has found; a new log gets its first segment. */
  open(found: readonly LogSegment[], nextSequence: number, opening: { readonly sync: boolean }): void {
    this.#all = found.length > 0 ? [...found] : [LogSegment.create(this.#options, 1, nextSequence, opening)];
    this.#options.manifest?.extend(this.active.number);
  }

  /** The segment that is written to. */
  get active(): LogSegment {
    return this.#all[this.#all.length - 1]!;
  }

  /** Number of the oldest segment. */
  get oldest(): number {
    return this.#all[0]!.number;
  }

  get count(): number {
    return this.#all.length;
  }

  get sizeBytes(): number {
    return this.#all.reduce((sum, segment) => sum + segment.filled, 0);
  }

  get isDeleting(): boolean {
    return this.#deleting;
  }

  find(number: number): LogSegment {
    const segment = this.#all[number - this.oldest];
    invariant(segment !== undefined, 'a segment with retained entries does not exist');
    return segment;
  }

  /** Creates the next segment, whose first batch has this sequence. The callback is called once, asynchronously. */
  makeNext(firstSequence: number, made: (error: Error | undefined) => void): void {
    const { manifest } = this.#options;
    LogSegment.createInBackground(this.#options, this.active.number + 1, firstSequence, (outcome) => {
      if (outcome instanceof Error) {
        made(outcome);
        return;
      }
      const take = (error: Error | undefined): void => {
        if (error === undefined) this.#all.push(outcome);
        made(error);
      };
      if (manifest === undefined) take(undefined);
      else manifest.extendInBackground(outcome.number, take);
    });
  }

  /** Allows the segments below this number to be deleted. */
  deleteBelow(number: number): void {
    this.#deletable = number;
    if (number <= this.oldest || this.#deleting || this.#stopped) return;
    this.#deleting = true;
    this.#options.clock.defer(this.#runDelete);
  }

  #deleteOldest(): void {
    const oldest = this.#all[0]!;
    if (this.#stopped || oldest.number >= this.#deletable || this.#all.length === 1) {
      this.#deleting = false;
      this.#options.onDeleted();
      return;
    }
    this.#all.shift();
    oldest.close();
    this.#options.disk.removeInBackground(oldest.path, (error) => {
      if (error !== undefined) {
        this.#stopped = true;
        this.#options.onFailure(error);
      }
      this.#deleteOldest();
    });
  }

  /** Starts no further deletion; one in flight still finishes. */
  stopDeleting(): void {
    this.#stopped = true;
  }

  close(): void {
    for (const segment of this.#all) segment.close();
  }
}
