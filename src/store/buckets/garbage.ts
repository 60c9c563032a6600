/**
 * Measures the *garbage* in an engine of elements: elements that are removed for clients and wait for the leader to delete them. It
 * does not count against `maxMemory`.
 *
 * The figures are a cache of the removal markers in the engine, never a running total, so a flush, an undone script, a slot migration
 * or a restart cannot leave them wrong. Changes only invalidate entries, which costs buckets without a memory bound almost nothing.
 */

import { getKeyMapping, slotPrefix, toElementsBucketId } from '../../base/key-mapping.js';
import { type KeyRange, toKeyRange } from '../../base/key-range.js';
import { SLOT_COUNT } from '../../base/slots.js';
import type { EngineRecord } from '../../engine/record.js';
import { getIntactRecord } from '../../engine/repair/damage.js';
import type { Engine, KeyRanks } from '../../engine/types.js';
import {
  decodeRemovalMarker,
  ID_BYTES,
  isChunkKey,
  NAME_AT,
  removalMarkerKey,
} from '../../keyspace/element-keys.js';
import type { GarbageSlice } from '../expiry/retention.js';

/** The number of elements that one log command deletes: a few milliseconds of work. */
export const SLICE = 1000;
/** The number of elements that are sampled to estimate the mean size in a range. */
const SAMPLES = 16;
/** The minimum size of a record's entry in the index of a memory engine. */
const INDEX_BYTES = 8;
/** With more invalidated collections than this, all markers are read again. */
const MAX_STALE = 10_000;
/** The length of the prefix of a marker's key that identifies its collection. */
const COLLECTION_BYTES = NAME_AT + ID_BYTES;
const ELEMENT_KEY_MAPPING = getKeyMapping({ id: toElementsBucketId(0) });

interface Marker {
  readonly key: Buffer;
  readonly version: number;
  readonly count: number;
  readonly elementBytes: number;
}

/** The groups of a node share an engine, and each must discount the garbage of the others too. */
const BY_ENGINE = new WeakMap<Engine, Garbage>();

export class Garbage {
  readonly #engine: Engine;
  /** The removal markers by slot, then by the key prefix that identifies their collection. */
  readonly #markers = new Map<number, Map<string, Marker[]>>();
  #sizeBytes = 0;
  #isAllStale = true;
  readonly #staleSlots = new Set<number>();
  readonly #staleCollections = new Set<string>();

  /** Returns the engine's instance with its cache invalidated, since the engine may have changed in any way since the last call. */
  static open(engine: Engine): Garbage {
    const garbage = BY_ENGINE.get(engine) ?? new Garbage(engine);
    BY_ENGINE.set(engine, garbage);
    garbage.#isAllStale = true;
    return garbage;
  }

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** Call it when a marker, or an element that it covers, is written or deleted. */
  invalidateMarker(key: Buffer): void {
    if (this.#isAllStale) return;
    this.#staleCollections.add(key.toString('latin1', 0, COLLECTION_BYTES));
    this.#isAllStale = this.#staleCollections.size > MAX_STALE;
  }

  invalidateSlot(slot: number): void {
    if (!this.#isAllStale) this.#staleSlots.add(slot);
  }

  get sizeBytes(): number {
    this.#refresh();
    return this.#sizeBytes;
  }

  /** Yields the deletions that would free all garbage of these slots. */
  *slices(slots: ReadonlySet<number>): Generator<GarbageSlice, void> {
    this.#refresh();
    for (const [slot, collections] of this.#markers) {
      if (!slots.has(slot)) continue;
      for (const markers of collections.values())
        for (const { key, version, count, elementBytes } of markers)
          for (let left = count; left > 0; left -= SLICE)
            yield { key, version, sizeBytes: Math.min(left, SLICE) * elementBytes };
    }
  }

  #refresh(): void {
    if (this.#isAllStale) for (let slot = 0; slot < SLOT_COUNT; slot++) this.#readSlot(slot);
    else {
      if (this.#staleSlots.size + this.#staleCollections.size === 0) return;
      for (const slot of this.#staleSlots) this.#readSlot(slot);
      for (const name of this.#staleCollections) {
        const prefix = Buffer.from(name, 'latin1');
        this.#forget(ELEMENT_KEY_MAPPING.computeSlot(prefix), name);
        this.#readMarkers(prefix);
      }
    }
    this.#isAllStale = false;
    this.#staleSlots.clear();
    this.#staleCollections.clear();
  }

  #readSlot(slot: number): void {
    for (const name of this.#markers.get(slot)?.keys() ?? []) this.#forget(slot, name);
    if (this.#engine.keyCountInSlot(slot) > 0) this.#readMarkers(removalMarkerKey(slotPrefix(slot)));
  }

  #forget(slot: number, name: string): void {
    const collections = this.#markers.get(slot);
    for (const { count, elementBytes } of collections?.get(name) ?? [])
      this.#sizeBytes -= count * elementBytes;
    collections?.delete(name);
    if (collections?.size === 0) this.#markers.delete(slot);
  }

  /** Adds the markers whose keys begin with `prefix`. */
  #readMarkers(prefix: Buffer): void {
    const ranks = this.#engine.keyOrder?.ranks;
    if (ranks === undefined) return;
    const keys: Buffer[] = [];
    ranks.walk(toKeyRange({ prefix }), false, (key) => keys.push(key) > 0);
    for (const key of keys) {
      // The marker of a large string is not garbage: it belongs to an upload that may still be assigned to a key.
      const record = isChunkKey(key) ? undefined : this.#read(key);
      if (record === undefined) continue;
      const slot = ELEMENT_KEY_MAPPING.computeSlot(key);
      const name = key.toString('latin1', 0, COLLECTION_BYTES);
      const collections = this.#markers.get(slot) ?? new Map<string, Marker[]>();
      const markers = collections.get(name) ?? [];
      // The marker of a whole collection sorts first, and covers those of its ranges.
      if (markers[0]?.key.length === COLLECTION_BYTES) continue;
      const measured = this.#measure(ranks, decodeRemovalMarker(key, record.value)!);
      markers.push({ key, version: record.version, ...measured });
      this.#markers.set(slot, collections.set(name, markers));
      this.#sizeBytes += measured.count * measured.elementBytes;
    }
  }

  #measure(ranks: KeyRanks, { from, to }: KeyRange): Pick<Marker, 'count' | 'elementBytes'> {
    const engine = this.#engine;
    const first = ranks.findRank(from);
    const count = (to === undefined ? engine.keyCount() : ranks.findRank(to)) - first;
    if (count <= 0 || engine.access === undefined) return { count: 0, elementBytes: 0 };
    const sizes = Array.from({ length: SAMPLES }, (_, sample) => {
      const key = ranks.keyAt(first + Math.floor(((sample + 0.5) * count) / SAMPLES));
      return key === undefined ? 0 : key.length + (this.#read(key)?.value.length ?? 0);
    }).sort((left, right) => left - right);
    // The largest sample is dropped, so that one huge element does not inflate the estimate.
    const dataBytes = sizes.slice(0, -1).reduce((sum, size) => sum + size) / (SAMPLES - 1);
    return { count, elementBytes: engine.access.recordBytes(Math.ceil(dataBytes)) + INDEX_BYTES };
  }

  #read(key: Buffer): EngineRecord | undefined {
    return getIntactRecord(this.#engine, ELEMENT_KEY_MAPPING.computeKeyHash(key), key);
  }
}
