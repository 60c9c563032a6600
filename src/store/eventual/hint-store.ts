/**
 * Stores hints (`src/protocol/hints/types.ts`) in an engine of their own: the newest mutation for each node, bucket and key. Each
 * node has one slot of the engine, by its ordinal in the cluster map; within it, hints are ordered by the hash of bucket and key.
 *
 *   hash    ordinal (14 bits), hash (32 bits), 00
 *   key     bucketId varint, key bytes
 *   value, version, expiry: the mutation's
 *
 * The caller makes the hints durable: changes are journaled, and the engine is checkpointed with all others.
 *
 * Invariant: the bytes counted for a node equal the engine's content in its slot; they are counted when the store is opened, and
 * updated by every change.
 */
import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { invariant } from '../../base/errors.js';
import { hash32, slotToFirstKeyHash } from '../../base/slots.js';
import type { Engine } from '../../engine/types.js';
import type { HintName, HintPage, HintStore } from '../../protocol/hints/types.js';
import { forEachMutation, MutationEncoder } from '../../protocol/quorum/codec.js';
import type { MutationBatch, NodeId } from '../../protocol/quorum/types.js';
import { MAX_WIDE_ORDINALS } from '../../protocol/time/hybrid-clock.js';

export interface EngineHintStoreOptions {
  readonly engine: Engine;
  /** Returns a node's ordinal in the cluster map, or -1 if the node is not in the map. */
  readonly getOrdinal: (node: NodeId) => number;
  readonly getNode: (ordinal: number) => NodeId | undefined;
  /** Returns false if the bucket was dropped, in which case no node accepts its hints any more. */
  readonly knowsBucket: (bucketId: number) => boolean;
}

export class EngineHintStore implements HintStore {
  readonly #engine: Engine;
  readonly #getOrdinal: (node: NodeId) => number;
  readonly #getNode: (ordinal: number) => NodeId | undefined;
  readonly #knowsBucket: (bucketId: number) => boolean;
  /** Bytes of keys and values, by ordinal. */
  readonly #bytes = new Float64Array(MAX_WIDE_ORDINALS);
  readonly #keyWriter = new ByteWriter();
  readonly #encoder = new MutationEncoder();

  constructor(options: EngineHintStoreOptions) {
    this.#engine = options.engine;
    this.#getOrdinal = options.getOrdinal;
    this.#getNode = options.getNode;
    this.#knowsBucket = options.knowsBucket;
    for (let ordinal = 0; ordinal < MAX_WIDE_ORDINALS; ordinal++) {
      if (this.#engine.keyCountInSlot(ordinal) === 0) continue;
      this.#engine.scan(
        slotToFirstKeyHash(ordinal),
        slotToFirstKeyHash(ordinal + 1),
        (_keyHash, key, { value }) => {
          this.#bytes[ordinal]! += key.length + value.length;
          return true;
        },
      );
    }
  }

  #getSlot(target: NodeId): number {
    const ordinal = this.#getOrdinal(target);
    invariant(ordinal < MAX_WIDE_ORDINALS, 'a node ordinal exceeds nine bits');
    return ordinal;
  }

  /** The key of a hint in the engine; valid until the next call. */
  #encodeKey(bucketId: number, key: Buffer): Buffer {
    this.#keyWriter.reset();
    this.#keyWriter.varint(bucketId);
    this.#keyWriter.raw(key);
    return this.#keyWriter.view();
  }

  add(target: NodeId, batch: MutationBatch): boolean {
    const slot = this.#getSlot(target);
    if (slot < 0) return false;
    const before = this.#engine.dataBytes();
    forEachMutation(batch.bytes, (bucketId, key, value, version, expiresAtMs) => {
      const hintKey = this.#encodeKey(bucketId, key);
      this.#engine.merge(computeHintKeyHash(slot, hintKey), hintKey, value, version, expiresAtMs);
    });
    this.#bytes[slot]! += this.#engine.dataBytes() - before;
    return true;
  }

  page(
    target: NodeId,
    from: number,
    maxBytes: number,
    minVersion: number,
  ): (HintPage & { readonly expired: readonly HintName[] }) | undefined {
    const slot = this.#getSlot(target);
    if (slot < 0 || this.#engine.keyCountInSlot(slot) === 0) return undefined;
    const names: HintName[] = [];
    const expired: HintName[] = [];
    let sizeBytes = 0;
    let last = -1;
    let next = 0;
    this.#encoder.begin();
    const begin = Math.max(from, slotToFirstKeyHash(slot));
    this.#engine.scan(begin, slotToFirstKeyHash(slot + 1), (keyHash, hintKey, record) => {
      // Keys with the same hash stay on one page, because the cursor is a key hash.
      if (sizeBytes >= maxBytes && keyHash !== last) {
        next = keyHash;
        return false;
      }
      last = keyHash;
      sizeBytes += hintKey.length + record.value.length;
      const reader = new ByteReader(hintKey);
      const bucketId = reader.varint();
      const key = hintKey.subarray(reader.position);
      const name = { bucketId, key, version: record.version };
      if (record.version < minVersion || !this.#knowsBucket(bucketId)) expired.push(name);
      else {
        names.push(name);
        this.#encoder.add(bucketId, key, record.value, record.version, record.expiresAtMs);
      }
      return true;
    });
    if (names.length === 0 && expired.length === 0) return undefined;
    return { batch: this.#encoder.take(), names, expired, next };
  }

  remove(target: NodeId, names: readonly HintName[]): void {
    const slot = this.#getSlot(target);
    if (slot < 0) return;
    const before = this.#engine.dataBytes();
    for (const { bucketId, key, version } of names) {
      const hintKey = this.#encodeKey(bucketId, key);
      const keyHash = computeHintKeyHash(slot, hintKey);
      const kept = this.#engine.getVersion(keyHash, hintKey);
      if (kept !== 0 && kept <= version) this.#engine.remove(keyHash, hintKey);
    }
    this.#bytes[slot]! += this.#engine.dataBytes() - before;
  }

  bytes(target: NodeId): number {
    const slot = this.#getSlot(target);
    return slot < 0 ? 0 : this.#bytes[slot]!;
  }

  targets(): readonly NodeId[] {
    if (this.#engine.keyCount() === 0) return [];
    const targets: NodeId[] = [];
    for (let ordinal = 0; ordinal < MAX_WIDE_ORDINALS; ordinal++) {
      if (this.#engine.keyCountInSlot(ordinal) === 0) continue;
      const node = this.#getNode(ordinal);
      if (node !== undefined) targets.push(node);
    }
    return targets;
  }

  dropTarget(target: NodeId): void {
    const slot = this.#getSlot(target);
    if (slot < 0) return;
    this.#engine.clearSlot(slot);
    this.#bytes[slot] = 0;
  }
}

function computeHintKeyHash(slot: number, hintKey: Buffer): number {
  return slotToFirstKeyHash(slot) + hash32(hintKey) * 4;
}
