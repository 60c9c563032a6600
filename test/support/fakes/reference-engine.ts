/** The engine contract in its plainest form: a Map, sorted again for each walk. For tests of the layers above engines. */
import { crc32 } from 'node:zlib';
import { getKeyMapping, isElementsBucket } from '../../../src/base/key-mapping.js';
import { keyHashToSlot, SLOT_COUNT, slotToFirstKeyHash } from '../../../src/base/slots.js';
import { recordChecksum, recordDigest } from '../../../src/engine/checksum.js';
import { ElementOrder } from '../../../src/engine/key-order/element-order.js';
import { MemoryEngine } from '../../../src/engine/memory/memory-engine.js';
import type { EngineRecord } from '../../../src/engine/record.js';
import { RangeCache } from '../../../src/engine/record-ranges/range-cache.js';
import { RangeReader } from '../../../src/engine/record-ranges/range-reader.js';
import { DamageTracker } from '../../../src/engine/repair/damage.js';
import {
  DELETED_EXPIRY_MS,
  type Engine,
  type EngineKind,
  type EngineMergeResult,
  type RangeDigest,
  type ScanVisitor,
  type VersionVisitor,
} from '../../../src/engine/types.js';
import type { BucketDescription, LogEngineProvider } from '../../../src/keyspace/types.js';

interface Entry {
  readonly token: number;
  readonly key: Buffer;
  readonly record: EngineRecord;
}

function digestOf(entry: Entry): number {
  const { value, version, expiresAtMs } = entry.record;
  return recordDigest(recordChecksum(entry.key, value), entry.key.length, version, expiresAtMs);
}

export class ReferenceEngine implements Engine {
  readonly kind: EngineKind = 'memory';
  readonly damage = new DamageTracker();
  readonly #entries = new Map<string, Entry>();

  prefetch(): void {}

  discardDamaged(): void {}

  get(_token: number, key: Buffer): EngineRecord | undefined {
    const record = this.#entries.get(key.toString('latin1'))?.record;
    return record === undefined ? undefined : { ...record, value: Buffer.from(record.value) };
  }

  put(token: number, key: Buffer, value: Buffer, version: number, expiresAtMs: number): void {
    const record = { value: Buffer.from(value), version, expiresAtMs };
    this.#entries.set(key.toString('latin1'), { token, key: Buffer.from(key), record });
  }

  previousVersion = 0;
  previousExpiresAtMs = 0;

  merge(token: number, key: Buffer, value: Buffer, version: number, expiresAtMs: number): EngineMergeResult {
    const stored = this.get(token, key);
    this.previousVersion = stored?.version ?? 0;
    this.previousExpiresAtMs = stored?.expiresAtMs ?? 0;
    if (stored !== undefined) {
      // Compared from left to right; the first difference decides.
      const rank = (record: EngineRecord): number[] => [
        record.version,
        record.expiresAtMs === DELETED_EXPIRY_MS ? 1 : 0,
        crc32(record.value, crc32(key)),
        record.expiresAtMs,
      ];
      const [given, present] = [rank({ value, version, expiresAtMs }), rank(stored)];
      const decides = given.findIndex((part, i) => part !== present[i]);
      if (decides < 0) return 'equal';
      if (given[decides]! < present[decides]!) return 'older';
    }
    this.put(token, key, value, version, expiresAtMs);
    return 'applied';
  }

  getVersion(token: number, key: Buffer): number {
    return this.get(token, key)?.version ?? 0;
  }

  remove(_token: number, key: Buffer): boolean {
    return this.#entries.delete(key.toString('latin1'));
  }

  scan(fromToken: number, toToken: number, visitor: ScanVisitor): void {
    const within = [...this.#entries.values()].filter(({ token }) => token >= fromToken && token < toToken);
    within.sort((left, right) => left.token - right.token || left.key.compare(right.key));
    for (const { token, key, record } of within) if (!visitor(token, Buffer.from(key), record)) return;
  }

  scanVersions(fromToken: number, toToken: number, visitor: VersionVisitor): void {
    this.scan(fromToken, toToken, (token, key, record) =>
      visitor(token, key, record.version, record.expiresAtMs, digestOf({ token, key, record })),
    );
  }

  digestOfRange(fromToken: number, toToken: number): RangeDigest {
    let digest = 0;
    let count = 0;
    this.scan(fromToken, toToken, (token, key, record) => {
      digest = (digest + digestOf({ token, key, record })) >>> 0;
      count++;
      return true;
    });
    return { digest, count };
  }

  #ofSlot(slot: number): Entry[] {
    return [...this.#entries.values()].filter(({ token }) => keyHashToSlot(token) === slot);
  }

  keyCount(): number {
    return this.#entries.size;
  }

  keyCountInSlot(slot: number): number {
    return this.#entries.size === 0 ? 0 : this.#ofSlot(slot).length;
  }

  addSlotBytes(sizes: Float64Array): void {
    for (const { token, key, record } of this.#entries.values())
      sizes[keyHashToSlot(token)]! += key.length + record.value.length;
  }

  digestOfSlot(slot: number): number {
    let digest = 0;
    for (const entry of this.#ofSlot(slot)) digest = (digest + digestOf(entry)) >>> 0;
    return digest;
  }

  clearSlot(slot: number): void {
    for (const { key } of this.#ofSlot(slot)) this.#entries.delete(key.toString('latin1'));
  }

  clear(): void {
    this.#entries.clear();
  }

  memoryBytes(): number {
    return this.dataBytes();
  }

  dataBytes(): number {
    let sum = 0;
    for (const { key, record } of this.#entries.values()) sum += key.length + record.value.length;
    return sum;
  }
}

/** Keeps the elements of collections in order, and caches their ranges as an engine on disk does. */
class ElementsEngine extends MemoryEngine {
  readonly ranges: RangeReader;

  constructor(bucket: BucketDescription) {
    super(getKeyMapping(bucket));
    const order = new ElementOrder(this, new MemoryEngine());
    this.keyOrder = order;
    this.ranges = new RangeReader(this, getKeyMapping(bucket), order, new RangeCache());
  }

  override put(...record: Parameters<Engine['put']>): void {
    super.put(...record);
    this.ranges.index.noteChange(record[1]);
  }

  override remove(keyHash: number, key: Buffer): boolean {
    this.ranges.index.noteChange(key);
    return super.remove(keyHash, key);
  }

  override clearSlot(slot: number): void {
    super.clearSlot(slot);
    this.ranges.index.clear();
  }

  override clear(): void {
    super.clear();
    this.ranges.index.clear();
  }
}

/** Opens engines of one kind, one for each bucket. */
export class TestEngines implements LogEngineProvider {
  readonly engines = new Map<number, Engine>();
  readonly #create: () => Engine;

  constructor(create: () => Engine = () => new ReferenceEngine()) {
    this.#create = create;
  }

  has({ id }: Pick<BucketDescription, 'id'>): boolean {
    return this.engines.has(id);
  }

  open(bucket: BucketDescription): Engine {
    const present = this.engines.get(bucket.id);
    if (present !== undefined) return present;
    const engine = isElementsBucket(bucket.id) ? new ElementsEngine(bucket) : this.#create();
    this.engines.set(bucket.id, engine);
    return engine;
  }

  drop(bucket: BucketDescription): void {
    this.engines.delete(bucket.id);
  }

  openStage(logNumber: number): Engine {
    return this.open({ id: -logNumber } as BucketDescription);
  }
}

/** Slots in which any engine has keys. */
export function occupiedSlots(engines: TestEngines): number[] {
  const slots = new Set<number>();
  for (const engine of engines.engines.values())
    engine.scan(0, slotToFirstKeyHash(SLOT_COUNT), (token) => {
      slots.add(keyHashToSlot(token));
      return true;
    });
  return [...slots].sort((left, right) => left - right);
}
