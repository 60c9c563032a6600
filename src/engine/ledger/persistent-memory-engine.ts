/**
 * The memory engine of a bucket that survives a restart: reads and writes use only memory, and the differences from the disk are
 * remembered (`memory-changes.ts`) until a checkpoint writes them to the same disk store that the disk engines use. So all
 * engines become durable in the same way. When the engine is opened the table is loaded into memory.
 *
 * Invariant: memory = disk table as of the last checkpoint + changes.
 */
import { QuoinError } from '../../base/errors.js';
import type { KeyMapping } from '../../base/key-mapping.js';
import { KEY_HASH_END, slotToFirstKeyHash } from '../../base/slots.js';
import { recordChecksum } from '../checksum.js';
import { isKeyIntact } from '../disk/record-codec.js';
import { EngineLoader } from '../memory/engine-loader.js';
import { MemoryEngine } from '../memory/memory-engine.js';
import { formatKey } from '../repair/damage.js';
import type { DiskTable, EngineMergeResult } from '../types.js';
import type { LedgeredEngine, WriteBack } from './ledger.js';
import { CopiedChanges, MarkedChanges, type MemoryChanges } from './memory-changes.js';

export interface PersistentMemoryOptions {
  /** Records merge by version, and writes since the last checkpoint are merged again after a crash. */
  readonly mergesRecords: boolean;
  /** False if the table's content on disk is obsolete and must not be loaded. */
  readonly load: boolean;
  /** Key hashes are not derived from the keys. */
  readonly hasArbitraryKeyHashes?: boolean | undefined;
  /** How keys map to slots. Default: they are spread over all slots. */
  readonly keyMapping?: KeyMapping;
}

/** Called with the fraction loaded so far. Loading continues when the returned promise resolves, or immediately if there is none. */
export type LoadingPause = (doneShare: number) => Promise<void> | undefined;

export class PersistentMemoryEngine extends MemoryEngine implements LedgeredEngine {
  readonly isMerged: boolean;
  #changes: MemoryChanges;

  constructor(
    disk: DiskTable,
    { mergesRecords, load, hasArbitraryKeyHashes = false, keyMapping }: PersistentMemoryOptions,
  ) {
    super(keyMapping);
    this.isMerged = mergesRecords;
    const loading = new EngineLoader(this);
    if (load) for (const _share of this.#load(disk, loading, hasArbitraryKeyHashes));
    this.#changes = this.#beginChanges(load);
    for (const slot of loading.damagedSlots) this.rewriteSlot(slot);
  }

  /** Creates an engine and loads the table in steps, with pauses. */
  static async load(
    disk: DiskTable,
    options: Omit<PersistentMemoryOptions, 'load'>,
    pause: LoadingPause,
  ): Promise<PersistentMemoryEngine> {
    const engine = new PersistentMemoryEngine(disk, { ...options, load: false });
    const loading = new EngineLoader(engine);
    for (const share of engine.#load(disk, loading, options.hasArbitraryKeyHashes ?? false)) {
      const pausing = pause(share);
      if (pausing !== undefined) await pausing;
    }
    engine.#changes = engine.#beginChanges(true);
    for (const slot of loading.damagedSlots) engine.rewriteSlot(slot);
    return engine;
  }

  #beginChanges(isLoaded: boolean): MemoryChanges {
    return this.isMerged
      ? new MarkedChanges(this, !isLoaded || this.keyCount() > 0 || this.damage.size > 0)
      : new CopiedChanges();
  }

  /** `loading` collects the slots whose records on the disk are partly damaged. */
  *#load(disk: DiskTable, loading: EngineLoader, hasArbitraryKeyHashes: boolean): Generator<number, void> {
    const steps = disk.load?.(loading);
    if (steps !== undefined) {
      yield* steps;
      return;
    }
    disk.scan(
      0,
      KEY_HASH_END,
      (keyHash, key, { value, version, expiresAtMs }) => {
        // No checksum protects the key hash.
        if (!hasArbitraryKeyHashes && this.keyMapping.computeKeyHash(key) !== keyHash)
          throw new QuoinError(
            'CHECKPOINT_DAMAGED',
            `the key hash of key${formatKey(key)} is damaged on the disk`,
          );
        super.put(keyHash, key, value, version, expiresAtMs);
        return true;
      },
      (damaged) => {
        if (!isKeyIntact(damaged, this.keyMapping))
          throw new QuoinError('CHECKPOINT_DAMAGED', `a key is damaged on the disk: ${damaged.message}`);
        this.damage.add(damaged.keyHash, damaged.key, damaged.version);
      },
    );
  }

  rewriteSlot(slot: number): void {
    this.#changes.clearedSlot(slot);
    this.scan(slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1), (keyHash, key, record) => {
      this.#changes.written(keyHash, key, record.value, record.version, record.expiresAtMs);
      return true;
    });
  }

  override prefetch(keyHashes: Float64Array, from: number, to: number): void {
    super.prefetch(keyHashes, from, to);
    this.#changes.prefetch(keyHashes, from, to);
  }

  override put(keyHash: number, key: Buffer, value: Buffer, version: number, expiresAtMs: number): void {
    const checksum = recordChecksum(key, value);
    this.putChecked(keyHash, key, value, version, expiresAtMs, checksum);
    this.#changes.written(keyHash, key, value, version, expiresAtMs, checksum);
  }

  override merge(
    keyHash: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
  ): EngineMergeResult {
    const result = super.merge(keyHash, key, value, version, expiresAtMs);
    if (result === 'applied') this.#changes.written(keyHash, key, value, version, expiresAtMs);
    return result;
  }

  override remove(keyHash: number, key: Buffer): boolean {
    if (!super.remove(keyHash, key)) return false;
    this.#changes.removed(keyHash, key);
    return true;
  }

  override clearSlot(slot: number): void {
    super.clearSlot(slot);
    this.#changes.clearedSlot(slot);
  }

  override clear(): void {
    super.clear();
    this.#changes.cleared();
  }

  override memoryBytes(): number {
    return super.memoryBytes() + this.#changes.memoryBytes;
  }

  ledgerBytes(): number {
    return this.#changes.unwrittenBytes;
  }

  freeze(): WriteBack | undefined {
    return this.#changes.freeze();
  }

  writtenBack(): void {
    this.#changes.writtenBack();
  }
}
