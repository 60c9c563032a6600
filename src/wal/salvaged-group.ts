/**
 * The records of one group's log that were salvaged from damaged files, and how much of the log is certain.
 *
 * A lost record may have been anything: an entry that replaced others, the last entry, a vote. Some observations limit the
 * consequences:
 * - where a single byte has changed the checksum tells what the record was (`changed-byte.ts`): only the content of an entry is
 *   lost;
 * - a loss is *explained* when a group lacks an entry between two others, and the loss between them names that entry in its
 *   header, or is the only lost record. Then no other group has lost anything there;
 * - with n records lost before entry i, the log was cut at i - n at the earliest: all entries below are certain.
 */
import type { DamagedLog, EntryCondition } from '../protocol/damaged-log.js';
import type { HardState } from '../protocol/log-core.js';
import type { RaftLogSummary, TermSpan } from '../protocol/raft/log-summary.js';
import { ENTRY_OVERHEAD_BYTES } from './format.js';

/** Stands for an unknown number of lost records. */
export const UNKNOWN_RECORDS = 2 ** 40;

/** A damaged region in the log's files. */
export interface DamagedRegion {
  readonly path: string;
  readonly offset: number;
  readonly lengthBytes: number;
  /** Description of the record that seems to have been there. */
  readonly held: string;
}

/** A damaged region in which records were lost. */
export interface Loss extends DamagedRegion {
  /** The greatest possible number of lost records. */
  readonly records: number;
  /** The entry that was probably lost. */
  entry?: { readonly group: number; readonly index: number } | undefined;
  /** Whether the record's own length field agrees with `lengthBytes`. */
  readonly isDelimited?: boolean;
  /** The lost record was a term and a vote. */
  readonly isHardState?: boolean;
  /** The group that has lost its entries or its vote here; undefined if that is unknown. */
  explainedBy: number | undefined;
}

/** A salvaged entry and the position of its record. */
export interface SalvagedEntry {
  readonly index: number;
  readonly term: number;
  readonly segment: number;
  readonly offset: number;
  readonly payloadBytes: number;
  /** False if the record is damaged and had a non-empty payload. */
  readonly isReadable: boolean;
  /** Whether the damaged payload is the placeholder for an unconfirmed entry (`unconfirmed-entry.ts`). */
  readonly isUnconfirmed?: boolean;
}

/** Consecutive entries that were written one after the other. */
interface Run {
  readonly first: number;
  /** Number of entries missing between the previous run and this one. */
  readonly missing: number;
  /** Range in the list of losses: the losses between the previous run and this one. */
  readonly lossesFrom: number;
  readonly lossesTo: number;
  /** Entries are missing before this run without a loss that explains them. */
  readonly isApart: boolean;
  readonly terms: number[];
  readonly segments: number[];
  readonly offsets: number[];
  readonly payloadBytes: number[];
  readonly areReadable: boolean[];
  readonly unconfirmed: Set<number>;
}

const getLastIndex = (run: Run): number => run.first + run.terms.length - 1;

export class SalvagedGroup {
  readonly number: number;
  readonly #losses: readonly Loss[];
  #runs: Run[] = [];
  #seen: number;
  #seenByHardState: number;
  markIndex = 0;
  markTerm = 0;
  hardState: HardState = { term: 0, votedFor: '' };
  /** The last hard state whose batch was read to its end, and the number of losses up to there. */
  #batchEnd = { hardState: this.hardState, losses: 0 };

  constructor(number: number, losses: readonly Loss[]) {
    this.number = number;
    this.#losses = losses;
    this.#seen = 0;
    this.#seenByHardState = 0;
  }

  entry({ index, term, segment, offset, payloadBytes, isReadable, isUnconfirmed }: SalvagedEntry): void {
    const losses = this.#losses;
    let run = this.#runs.at(-1);
    const lossesFrom = this.#seen;
    this.#seen = losses.length;
    const expected = run === undefined ? this.markIndex + 1 : getLastIndex(run) + 1;
    const lost = losses.slice(lossesFrom);
    const missing = index - expected;
    const isUnbroken = run !== undefined && lost.length === 0 && missing === 0;
    if (run === undefined || !isUnbroken) {
      run = {
        first: index,
        missing,
        lossesFrom,
        lossesTo: losses.length,
        isApart: missing > 0 && lost.length === 0,
        terms: [],
        segments: [],
        offsets: [],
        payloadBytes: [],
        areReadable: [],
        unconfirmed: new Set(),
      };
      this.#runs.push(run);
    }
    run.terms.push(term);
    run.segments.push(segment);
    run.offsets.push(offset);
    run.payloadBytes.push(payloadBytes);
    run.areReadable.push(isReadable);
    if (isUnconfirmed === true) run.unconfirmed.add(index);
  }

  /** Attributes to this group the losses that must have been its entries. */
  explain(): void {
    for (const [at, { first, missing, lossesFrom, lossesTo }] of this.#runs.entries()) {
      const expected = first - missing;
      // Where a log is written again no entry is missing, but a lost one may have ended the former run, or begun this one.
      const fits = (index: number): boolean =>
        missing > 0 ? expected <= index && index < first : index === expected || index === first - 1;
      const lost = this.#losses.slice(lossesFrom, lossesTo);
      const named = lost.filter(({ entry }) => entry?.group === this.number && fits(entry.index));
      for (const loss of named) loss.explainedBy = this.number;
      // A count proves nothing before the first run, where entries may have been in a deleted segment. Nor does a count of several:
      // one record may be a reset that skips as many entries, and another the vote of another group.
      const isCounted = at > 0 && missing === 1 && countRecords(lost) === 1;
      const isFilled = missing > 0 && named.length === missing;
      for (const loss of lost) {
        // The header of a batch among the missing entries held no record.
        if (loss.explainedBy !== undefined || !(isCounted || (isFilled && loss.records === 0))) continue;
        loss.explainedBy = this.number;
        loss.entry = undefined;
      }
    }
  }

  #wasEntryHere({ explainedBy, isHardState }: Loss): boolean {
    return explainedBy === this.number && isHardState !== true;
  }

  /** Returns whether the lost record may have been an entry of this group. */
  #mayBeEntryHere(loss: Loss): boolean {
    return loss.explainedBy === undefined || this.#wasEntryHere(loss);
  }

  saveHardState(state: HardState): void {
    this.hardState = state;
    this.#seenByHardState = this.#losses.length;
  }

  /** Called at the end of a batch that has a hard state of this group. */
  endBatch(): void {
    this.#batchEnd = { hardState: this.hardState, losses: this.#losses.length };
  }

  reset(index: number, term: number): void {
    this.#runs = [];
    this.#seen = this.#losses.length;
    this.compaction(index, term);
  }

  compaction(index: number, term: number): void {
    this.markIndex = index;
    this.markTerm = term;
  }

  /** Whether it is certain that no vote or term has been lost. */
  get isHardStateKnown(): boolean {
    return this.#losses
      .slice(this.#seenByHardState)
      .every(
        (loss) =>
          loss.explainedBy !== undefined && (loss.explainedBy !== this.number || this.#wasEntryHere(loss)),
      );
  }

  /** Whether entries are missing between the last compaction or reset and all that were found. */
  get beginsAfterMark(): boolean {
    return this.#runs.length > 0 && this.#runs.every(({ first }) => first > this.markIndex + 1);
  }

  /** Whether all remaining entries can be read. */
  get isReadable(): boolean {
    return this.lastUnreadable(Number.POSITIVE_INFINITY) === 0;
  }

  /** Returns the last index up to `limit` whose record exists but cannot be read, or 0 if there is none. */
  lastUnreadable(limit: number): number {
    let last = 0;
    for (const { first, areReadable } of this.#runs)
      for (const [at, isReadable] of areReadable.entries())
        if (!isReadable && first + at <= limit) last = Math.max(last, first + at);
    return last;
  }

  /** Whether it is certain that no record was lost after the last entry. */
  get isEndKnown(): boolean {
    return this.lossesAtEnd.length === 0;
  }

  /** Losses after the last entry that may have been records of this group. */
  get lossesAtEnd(): readonly Loss[] {
    return this.#losses.slice(this.#seen).filter((loss) => this.#mayBeEntryHere(loss));
  }

  /**
   * The entries that this log certainly has. `stateIndex`: the node's state reflects all entries up to there. At or below it, a
   * log that was reset cannot be told from one that continued.
   */
  summarize(stateIndex: number): RaftLogSummary {
    const certain: TermSpan[] = [];
    let limit = Number.POSITIVE_INFINITY;
    let from = this.markIndex + 1;
    for (let i = this.#runs.length - 1; i >= 0; i--) {
      const run = this.#runs[i]!;
      addSpans(certain, run, from, limit);
      const lost = countRecords(
        this.#losses.slice(run.lossesFrom, run.lossesTo).filter((loss) => this.#mayBeEntryHere(loss)),
      );
      if (run.isApart) break;
      // The leader of a term never replaces its own entries: a log with a later entry of that term has the same entries before it.
      const before = this.#runs[i - 1];
      const leadsOn =
        before !== undefined && getLastIndex(before) < run.first && before.terms.at(-1) === run.terms[0];
      limit = Math.min(limit, leadsOn ? run.first : run.first - lost);
      if (lost > 0) from = Math.max(from, stateIndex + 1);
      if (limit <= from) break;
    }
    certain.sort((a, b) => a.first - b.first);
    const { hardState, markIndex, markTerm, isEndKnown } = this;
    const lastTerm = certain.at(-1)?.term ?? markTerm;
    return {
      baseIndex: markIndex,
      baseTerm: markTerm,
      spans: certain,
      isEndKnown,
      term: Math.max(hardState.term, lastTerm),
    };
  }

  /**
   * Returns the newest record of each entry after `from`, for a log that is never truncated. Only one value can be proposed for
   * an index, so an earlier record with the value can replace an unreadable later one.
   */
  heldAfter(from: number): SalvagedEntry[] {
    const held = new Map<number, SalvagedEntry>();
    for (const run of this.#runs)
      for (const [at, term] of run.terms.entries()) {
        const index = run.first + at;
        const earlier = held.get(index);
        const hasValue = earlier?.isReadable === true && earlier.payloadBytes > 0;
        if (index > from && (run.areReadable[at] === true || !hasValue))
          held.set(index, toSalvagedEntry(run, index, term));
      }
    return [...held.values()].sort((a, b) => a.index - b.index);
  }

  /** Describes a log whose entries are rewritten when they change, and which is never truncated. */
  describeDamage(appliedIndex: number): DamagedLog {
    const held = this.heldAfter(0);
    const lastIndex = Math.max(held.at(-1)?.index ?? 0, this.markIndex);
    const isEndKnown = this.isHardStateKnown && this.isEndKnown && lastIndex >= appliedIndex;
    const { hardState, losses } = isEndKnown
      ? { hardState: this.hardState, losses: this.#losses.length }
      : this.#batchEnd;
    const conditions = this.findConditions(losses);
    const isEmptyBeyond =
      isEndKnown ||
      (held.length > 0 && !this.#losses.slice(0, losses).some((loss) => this.#mayBeEntryHere(loss)));
    const getCondition = (index: number): EntryCondition =>
      conditions.get(index) ?? (index > lastIndex && isEmptyBeyond ? 'intact' : 'unknown');
    return { hardState, isEndKnown, appliedIndex, lastIndex, getCondition };
  }

  /** Returns the condition of the entries of such a log, given its first `lossCount` losses. Entries that are not listed are unknown. */
  findConditions(lossCount = this.#losses.length): ReadonlyMap<number, EntryCondition> {
    const lossesBefore = new Map<number, number>();
    for (const { first, terms, lossesTo } of this.#runs)
      for (const at of terms.keys()) lossesBefore.set(first + at, lossesTo);
    const losses = this.#losses.slice(0, lossCount);
    const isNamed = (loss: Loss): boolean => this.#wasEntryHere(loss) && loss.entry?.group === this.number;
    // Any entry that was written before this loss may have been replaced in it.
    const lastUnnamed = losses.findLastIndex((loss) => this.#mayBeEntryHere(loss) && !isNamed(loss));
    const conditions = new Map<number, EntryCondition>();
    for (const { index, isReadable, isUnconfirmed } of this.heldAfter(0))
      if (lossesBefore.get(index)! > lastUnnamed && isUnconfirmed !== true)
        conditions.set(index, isReadable ? 'intact' : 'unreadable');
    for (const [number, loss] of losses.entries()) {
      if (number < lastUnnamed || !isNamed(loss)) continue;
      const { index } = loss.entry!;
      // The length of a lost record still tells whether it had a value.
      if (number >= (lossesBefore.get(index) ?? 0))
        conditions.set(
          index,
          loss.isDelimited === true && loss.lengthBytes > ENTRY_OVERHEAD_BYTES ? 'unreadable' : 'unknown',
        );
    }
    return conditions;
  }

  /** Finds the newest readable record of this entry anywhere in the log. */
  find(index: number, term: number): SalvagedEntry | undefined {
    for (const run of [...this.#runs].reverse()) {
      if (run.terms[index - run.first] !== term) continue;
      if (run.areReadable[index - run.first] === true) return toSalvagedEntry(run, index, term);
    }
    return undefined;
  }
}

function toSalvagedEntry(run: Run, index: number, term: number): SalvagedEntry {
  const at = index - run.first;
  const { segments, offsets, payloadBytes } = run;
  return {
    index,
    term,
    segment: segments[at]!,
    offset: offsets[at]!,
    payloadBytes: payloadBytes[at]!,
    isReadable: run.areReadable[at]!,
    isUnconfirmed: run.unconfirmed.has(index),
  };
}

function countRecords(losses: readonly Loss[]): number {
  return losses.reduce((sum, { records }) => sum + records, 0);
}

/** The run's entries in [from, limit), as spans of one term each. */
function addSpans(spans: TermSpan[], run: Run, from: number, limit: number): void {
  const end = Math.min(getLastIndex(run), limit - 1);
  let span: { first: number; last: number; term: number } | undefined;
  for (let index = Math.max(run.first, from); index <= end; index++) {
    const term = run.terms[index - run.first]!;
    if (span?.term === term) span.last = index;
    else {
      span = { first: index, last: index, term };
      spans.push(span);
    }
  }
}
