/**
 * The records of one eventual bucket that a flush has deleted, and that its engine still holds.
 *
 * If no record is newer than the flush, the engine is cleared at once. Otherwise a sweep removes the flushed ones in small steps,
 * and until then they are absent for every reader. They still count in the digests of their slots, which can make equal replicas
 * look different, but not different ones equal.
 *
 * Invariants:
 * - no record at or below `sweptThrough` is stored, and neither version goes back;
 * - checkpoints store `sweptThrough`, and the cluster map is durable before it is followed. So a restart begins an unfinished
 *   sweep again;
 * - `DeadRecords` counts a flushed record as a tombstone.
 */
import { invariant } from '../../base/errors.js';
import { KEY_HASH_END, keyHashToSlot, SLOT_COUNT, slotToFirstKeyHash } from '../../base/slots.js';
import type { Engine } from '../../engine/types.js';
import { DELETED_MS } from '../../protocol/quorum/types.js';
import type { DeadRecords } from './dead-records.js';

/** The number of records that the sweep visits between two looks at the clock. */
const RECORDS_PER_STEP = 1024;

export class FlushedRecords {
  readonly #engine: Engine;
  readonly #dead: DeadRecords;
  #through: number;
  #sweptThrough: number;
  /** The key hash at which the sweep continues. */
  #position = 0;

  constructor(engine: Engine, dead: DeadRecords, sweptThrough: number) {
    this.#engine = engine;
    this.#dead = dead;
    this.#through = sweptThrough;
    this.#sweptThrough = sweptThrough;
  }

  /** All versions up to this one are flushed. */
  get through(): number {
    return this.#through;
  }

  get sweptThrough(): number {
    return this.#sweptThrough;
  }

  get isSweeping(): boolean {
    return this.#sweptThrough < this.#through;
  }

  covers(version: number): boolean {
    return version <= this.#through;
  }

  /** Flushes all versions up to `through`. No stored record is newer than `highestVersion`. */
  flush(through: number, highestVersion: number): void {
    if (this.covers(through)) return;
    this.#through = through;
    this.#position = 0;
    if (this.covers(highestVersion)) {
      this.#engine.clear();
      this.#dead.clear();
      this.#sweptThrough = through;
      return;
    }
    for (let slot = 0; slot < SLOT_COUNT; slot++)
      if (this.#engine.keyCountInSlot(slot) > 0) this.#dead.forget(slot);
  }

  /** Removes the record of this key ahead of the sweep, if it is flushed. Returns whether it was. */
  sweepKey(keyHash: number, key: Buffer): boolean {
    if (!this.isSweeping) return false;
    const version = this.#engine.getVersion(keyHash, key);
    if (version === 0 || !this.covers(version)) return false;
    this.#remove(keyHash, key);
    return true;
  }

  /** Sweeps the next slot, or the next part of a large one. */
  sweep(): void {
    invariant(this.isSweeping, 'a sweep runs only while flushed records may be stored');
    const engine = this.#engine;
    const slot = keyHashToSlot(this.#position);
    const keyCount = engine.keyCountInSlot(slot);
    const flushed: { readonly keyHash: number; readonly key: Buffer }[] = [];
    let next = slotToFirstKeyHash(slot + 1);
    let visited = 0;
    let lastKeyHash = -1;
    if (keyCount > 0)
      engine.scanVersions(this.#position, next, (keyHash, key, version) => {
        // A step cannot end between two keys with the same hash.
        if (visited++ >= RECORDS_PER_STEP && keyHash !== lastKeyHash) {
          next = keyHash;
          return false;
        }
        lastKeyHash = keyHash;
        if (this.covers(version)) flushed.push({ keyHash, key });
        return true;
      });
    if (keyCount > 0 && flushed.length === keyCount) {
      engine.clearSlot(slot);
      this.#dead.cleared(slot);
    } else for (const { keyHash, key } of flushed) this.#remove(keyHash, key);
    this.#position = next;
    if (next === KEY_HASH_END) this.#sweptThrough = this.#through;
  }

  #remove(keyHash: number, key: Buffer): void {
    this.#engine.remove(keyHash, key);
    this.#dead.removed(keyHashToSlot(keyHash), DELETED_MS);
  }
}
