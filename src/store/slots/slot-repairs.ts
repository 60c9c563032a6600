/**
 * Makes missing slots (`missing-slots.ts`) whole again: with content from another replica of the group, with single repaired
 * records, or with the records that all replicas together can still read.
 *
 * Invariants:
 * - content from another replica counts only after this replica has applied as many entries as the content reflects. Then every
 *   bucket in it is open here or has been dropped, and the slot can catch up from the log (`late-slots.ts`);
 * - if no replica has a slot, the leader collects what each of them can still read, and the others fetch the slot from the
 *   leader. Records that no replica can read are lost: requests for their keys fail until the keys are written or deleted;
 * - a skipped command on a missing slot is remembered as applied. Its answer is corrected before any client can get it.
 */

import { ByteReader } from '../../base/bytes.js';
import { ownerIdOf } from '../../base/key-places.js';
import { firstTokenOfSlot } from '../../base/slots.js';
import { Damage, unlessDamaged } from '../../engine/damage.js';
import type { CommandRunner } from '../command-runner.js';
import type { DamagedRecord } from '../damaged-records.js';
import type { OpenBuckets } from '../open-buckets.js';
import type { RemovedVersions } from '../removed-versions.js';
import type { SessionTable } from '../sessions.js';
import type { LateSlots, PayloadOf } from './late-slots.js';
import type { LastChange, MissingSlots, RecordsAge } from './missing-slots.js';
import { fillGaps, forgetContent, loseDamage, type RemainsPart, type RemainsSource } from './remains.js';
import { SlotSurvey } from './slot-survey.js';

/**
 * What became of a part of another replica's remains. `newer`: they are newer than the records here, and replace them. All other
 * replicas have to give theirs again.
 */
export type RemainsOutcome = 'taken' | 'newer' | 'refused';

export interface SlotRepairsHost {
  /** Has the version of the next command. */
  readonly runner: Pick<CommandRunner, 'version'>;
  readonly buckets: OpenBuckets;
  readonly sessions: SessionTable;
  readonly removed: RemovedVersions;
  readonly missing: MissingSlots;
  readonly late: LateSlots;
}

const NO_DAMAGE = new Damage();

export class SlotRepairs implements RemainsSource {
  readonly #host: SlotRepairsHost;

  constructor(host: SlotRepairsHost) {
    this.#host = host;
  }

  /** The last change of the state as of the entry from which on content is useful. */
  get neededChange(): LastChange | undefined {
    return this.#host.missing.lastChange;
  }

  /**
   * The content of a missing slot is in place, as of entry `index`, which has been applied here too. `history`: what the other
   * replica remembers of the slot besides its records. False: the content is too old.
   */
  complete(slot: number, index: number, history: Buffer): boolean {
    const { removed, sessions } = this.#host;
    if (!this.#isUseful(slot, index)) return false;
    const reader = new ByteReader(history);
    removed.replaceSlot(reader, slot);
    sessions.amendSlot(reader);
    this.#host.late.add(slot, index);
    return true;
  }

  /** The entry from which on content is useful for this slot. */
  sinceOf(slot: number): number | undefined {
    return this.#host.missing.sinceOf(slot);
  }

  #isUseful(slot: number, index: number): boolean {
    const since = this.sinceOf(slot);
    return since !== undefined && index >= since;
  }

  /** Missing slots whose content is in place, and that still have to catch up from the log. */
  get lateSlots(): Pick<ReadonlyMap<number, number>, 'has' | 'size'> {
    return this.#host.late.slots;
  }

  /** Tells the slots that are missing because of damage from those that this replica has not received. */
  get causes(): Pick<MissingSlots, 'markDamaged' | 'markUndamaged'> {
    return this.#host.missing;
  }

  /** Lets late slots catch up, by at most `maxBytes` of the log. Returns the number of damaged slots that are whole again. */
  catchUp(payloadOf: PayloadOf, maxBytes: number): number {
    const slots = this.#host.late.catchUp(payloadOf, maxBytes);
    const repaired = slots.filter((slot) => this.#host.missing.isDamaged(slot));
    this.#areWhole(slots);
    return repaired.length;
  }

  #areWhole(slots: readonly number[]): void {
    const { missing, late } = this.#host;
    for (const slot of slots) missing.delete(slot);
    if (missing.isEmpty) late.end();
  }

  /** Called after single records of these slots have been repaired. Slots without further damage only have to catch up. */
  recordsRepaired(slots: Iterable<number>): void {
    for (const slot of slots) if (this.#isUndamaged(slot)) this.#recordsAreHere(slot);
  }

  /** Damage that has not been found yet is found and repaired like that in any other slot. */
  #isUndamaged(slot: number): boolean {
    const { buckets, missing } = this.#host;
    const isWhole = (): boolean => {
      for (const [, engine] of buckets.enginesByBucket())
        engine.damage.requireWhole(firstTokenOfSlot(slot), firstTokenOfSlot(slot + 1));
      return true;
    };
    return missing.isCurrent(slot) && unlessDamaged(isWhole) === true;
  }

  /** The records here are complete, apart from lost ones. The log brings the slot up to date. */
  #recordsAreHere(slot: number): void {
    const { missing, late } = this.#host;
    // A slot without this went missing a moment ago, and has missed no command.
    if (this.sinceOf(slot) === undefined) this.#areWhole([slot]);
    else late.addBefore(slot, missing.ageOf(slot)?.from ?? 0);
  }

  // Remains

  get buckets(): OpenBuckets {
    return this.#host.buckets;
  }

  /** The age of the records that are here of a missing slot; undefined: they are of no use. */
  ageOf(slot: number): RecordsAge | undefined {
    const { missing, runner } = this.#host;
    const age = missing.ageOf(slot);
    return age && { from: age.from, to: Math.min(age.to, runner.version) };
  }

  /** Finds all damage in the records that are here. It has to be complete before `addRemains`. */
  survey(slot: number): SlotSurvey {
    const bucketIds = this.ageOf(slot) === undefined ? [] : this.buckets.ids();
    return new SlotSurvey(slot, this.buckets, bucketIds);
  }

  /**
   * Adds what another replica can still read to the records that can be read here. `bucketIds`: all buckets there. The other
   * replica must not have applied more entries than this one.
   */
  addRemains(slot: number, part: RemainsPart, bucketIds: ReadonlySet<number>): RemainsOutcome {
    const { buckets, missing, removed } = this.#host;
    if (this.sinceOf(slot) === undefined) return 'refused';
    const [own, theirs] = [missing.ageOf(slot), part.age];
    // Nothing there is of use here.
    if (theirs === undefined || (own !== undefined && theirs.to < own.from)) return 'taken';
    const isNewer = own === undefined || theirs.from > own.to;
    if (isNewer) {
      if (!part.isFirst) return 'refused';
      this.#forget(slot);
      // The removals since then are not known here.
      removed.noteNow(slot);
      missing.setAge(slot, theirs);
    }
    const keyspace = buckets.target(part.bucketId);
    if (keyspace !== undefined) fillGaps(keyspace, part);
    if (part.isLast)
      // The bucket was empty when it was opened.
      for (const [id, { keyspace: other }] of buckets.entries())
        if (!bucketIds.has(ownerIdOf(id)))
          other.engine.damage.restrictTo(NO_DAMAGE, firstTokenOfSlot(slot), firstTokenOfSlot(slot + 1));
    return isNewer ? 'newer' : 'taken';
  }

  #forget(slot: number): void {
    for (const { keyspace } of this.#host.buckets.values()) forgetContent(keyspace, slot);
  }

  /** Called when all other replicas have sent what they can still read of these slots. Returns the records that are lost. */
  settle(slots: readonly number[]): DamagedRecord[] {
    const lost: DamagedRecord[] = [];
    for (const slot of slots) {
      if (this.ageOf(slot) === undefined) this.#forget(slot);
      for (const [bucketId, engine] of this.#host.buckets.enginesByBucket())
        for (const part of loseDamage(engine, slot)) lost.push({ bucketId, part });
      this.#recordsAreHere(slot);
    }
    return lost;
  }
}
