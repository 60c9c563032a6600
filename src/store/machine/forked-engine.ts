/**
 * An overlay to which whole entries can be applied, and whose slots can then be copied (`forked-state.ts`).
 *
 * Invariant: neither the stored records nor their marks of damage change.
 */
import { KEY_HASH_END, keyHashToSlot, slotToFirstKeyHash } from '../../base/slots.js';
import { recordChecksum, recordDigest } from '../../engine/checksum.js';
import type { EngineRecord } from '../../engine/record.js';
import { DamageTracker, getIntactRecord, unlessDamaged } from '../../engine/repair/damage.js';
import type { Engine, ScanVisitor } from '../../engine/types.js';
import { type OverlaidEngine, OverlayEngine, type OverlayHost } from '../scripts/trial/overlay-engine.js';

/** Keys are listed in batches, because the visitor of a scan must not use the engine. */
const BATCH_KEYS = 256;

type ForkBase = OverlaidEngine & Pick<Engine, 'scan' | 'keyCount' | 'dataBytes' | 'digestOfSlot'>;

/** This is the base of a bucket that only the fork has opened. */
const EMPTY: ForkBase = {
  kind: 'memory',
  damage: new DamageTracker(),
  keyOrder: { walk: () => true, ranks: { walk: () => {}, findRank: () => 0, keyAt: () => undefined } },
  get: () => undefined,
  getVersion: () => 0,
  scan: () => {},
  scanVersions: () => {},
  keyCount: () => 0,
  keyCountInSlot: () => 0,
  dataBytes: () => 0,
  digestOfSlot: () => 0,
};

export interface ForkHost extends OverlayHost {
  /** While this is false, a slot that is cleared keeps its records. */
  mayClear: boolean;
}

function computeDigest(key: Buffer, record: EngineRecord | undefined): number {
  if (record === undefined) return 0;
  return recordDigest(recordChecksum(key, record.value), key.length, record.version, record.expiresAtMs);
}

export class ForkedEngine extends OverlayEngine {
  override readonly damage: DamageTracker;
  readonly #base: ForkBase;
  readonly #host: ForkHost;
  /** The digests of the slots that were written. */
  readonly #digests = new Map<number, number>();
  #addedKeys = 0;

  constructor(host: ForkHost, base = EMPTY) {
    super(base, host);
    this.#base = base;
    this.#host = host;
    this.damage = new DamageTracker((keyHash, key) => this.getVersion(keyHash, key) !== 0);
    this.damage.restore(base.damage.encode());
  }

  override put(keyHash: number, key: Buffer, value: Buffer, version: number, expiresAtMs: number): void {
    const before = getIntactRecord(this, keyHash, key);
    super.put(keyHash, key, value, version, expiresAtMs);
    this.#noteWrite(keyHash, key, before, { value, version, expiresAtMs });
  }

  override remove(keyHash: number, key: Buffer): boolean {
    const before = getIntactRecord(this, keyHash, key);
    const wasPresent = super.remove(keyHash, key);
    this.#noteWrite(keyHash, key, before, undefined);
    return wasPresent;
  }

  #noteWrite(keyHash: number, key: Buffer, before?: EngineRecord, after?: EngineRecord): void {
    const slot = keyHashToSlot(keyHash);
    const change = computeDigest(key, after) - computeDigest(key, before);
    this.#digests.set(slot, (this.digestOfSlot(slot) + change) >>> 0);
    this.#addedKeys += Number(after !== undefined) - Number(before !== undefined);
    this.damage.heal(keyHash, key);
  }

  *#listKeys(fromKeyHash: number, toKeyHash: number): Generator<readonly [number, Buffer]> {
    for (let next = fromKeyHash; next < toKeyHash;) {
      const batch: (readonly [number, Buffer])[] = [];
      let end = toKeyHash;
      this.scanVersions(next, toKeyHash, (keyHash, key) => {
        if (batch.length >= BATCH_KEYS && keyHash !== batch.at(-1)?.[0]) end = keyHash;
        else batch.push([keyHash, Buffer.from(key)]);
        return end === toKeyHash;
      });
      yield* batch;
      next = end;
    }
  }

  #clearRange(fromKeyHash: number, toKeyHash: number): void {
    if (!this.#host.mayClear) return;
    for (const [keyHash, key] of this.#listKeys(fromKeyHash, toKeyHash))
      unlessDamaged(() => this.remove(keyHash, key));
  }

  override readonly scan = (fromKeyHash: number, toKeyHash: number, visitor: ScanVisitor): void => {
    if (this.#digests.size === 0) this.#base.scan(fromKeyHash, toKeyHash, visitor);
    else
      for (const [keyHash, key] of this.#listKeys(fromKeyHash, toKeyHash)) {
        const record = getIntactRecord(this, keyHash, key);
        if (record !== undefined && !visitor(keyHash, key, record)) return;
      }
  };

  override readonly clearSlot = (slot: number): void => {
    if (this.keyCountInSlot(slot) > 0)
      this.#clearRange(slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1));
  };

  override readonly clear = (): void => this.#clearRange(0, KEY_HASH_END);
  override readonly prefetch = (): void => {};
  override readonly keyCount = (): number => this.#base.keyCount() + this.#addedKeys;
  override readonly dataBytes = (): number => this.#base.dataBytes();
  override readonly digestOfSlot = (slot: number): number =>
    this.#digests.get(slot) ?? this.#base.digestOfSlot(slot);
}
