/**
 * The memory engine of a bucket that survives a restart: reads and writes use only memory, and the differences from the disk are
 * remembered (`memory-changes.ts`) until a checkpoint writes them to the same disk store that the disk engines use. So all
 * engines become durable in the same way. When the engine is opened the table is loaded into memory.
 *
 * Invariant: memory = disk table as of the last checkpoint + changes.
 */
import { QuoinError } from '../base/errors.js';
import type { KeyPlaces } from '../base/key-places.js';
import { firstTokenOfSlot, TOKEN_END } from '../base/slots.js';
import { recordChecksum } from './checksum.js';
import { shownKey } from './damage.js';
import type { LedgeredEngine, WriteBack } from './ledger.js';
import { Loading } from './memory/loading.js';
import { MemoryEngine } from './memory/memory-engine.js';
import { CopiedChanges, MarkedChanges, type MemoryChanges } from './memory-changes.js';
import { isKeyWhole } from './record-codec.js';
import type { DiskTable, EngineMergeResult } from './types.js';

export interface PersistentMemoryOptions {
  /** Records merge by version, and writes since the last checkpoint are merged again after a crash. */
  readonly mergesRecords: boolean;
  /** False if the table's content on disk is obsolete and must not be loaded. */
  readonly load: boolean;
  /** Key hashes are not derived from the keys. */
  readonly hasFreeTokens?: boolean | undefined;
  /** How keys map to slots. Default: they are spread over all slots. */
  readonly places?: KeyPlaces;
}

/** Called with the fraction loaded so far. Loading continues when the returned promise resolves, or immediately if there is none. */
export type LoadingPause = (doneShare: number) => Promise<void> | undefined;

export class PersistentMemoryEngine extends MemoryEngine implements LedgeredEngine {
  readonly isMerged: boolean;
  #changes: MemoryChanges;

  constructor(
    disk: DiskTable,
    { mergesRecords, load, hasFreeTokens = false, places }: PersistentMemoryOptions,
  ) {
    super(places);
    this.isMerged = mergesRecords;
    const loading = new Loading(this);
    if (load) for (const _share of this.#load(disk, loading, hasFreeTokens));
    this.#changes = this.#beginChanges(load);
    for (const slot of loading.damagedSlots) this.writeAnew(slot);
  }

  /** Creates an engine and loads the table in steps, with pauses. */
  static async load(
    disk: DiskTable,
    options: Omit<PersistentMemoryOptions, 'load'>,
    pause: LoadingPause,
  ): Promise<PersistentMemoryEngine> {
    const engine = new PersistentMemoryEngine(disk, { ...options, load: false });
    const loading = new Loading(engine);
    for (const share of engine.#load(disk, loading, options.hasFreeTokens ?? false)) {
      const pausing = pause(share);
      if (pausing !== undefined) await pausing;
    }
    engine.#changes = engine.#beginChanges(true);
    for (const slot of loading.damagedSlots) engine.writeAnew(slot);
    return engine;
  }

  #beginChanges(isLoaded: boolean): MemoryChanges {
    return this.isMerged
      ? new MarkedChanges(this, !isLoaded || this.keyCount() > 0 || this.damage.size > 0)
      : new CopiedChanges();
  }

  /** `loading` collects the slots whose records on the disk are partly damaged. */
  *#load(disk: DiskTable, loading: Loading, hasFreeTokens: boolean): Generator<number, void> {
    const steps = disk.load?.(loading);
    if (steps !== undefined) {
      yield* steps;
      return;
    }
    disk.scan(
      0,
      TOKEN_END,
      (token, key, { value, version, expiresAtMs }) => {
        // No checksum protects the key hash.
        if (!hasFreeTokens && this.places.tokenOf(key) !== token)
          throw new QuoinError(
            'CHECKPOINT_DAMAGED',
            `the key hash of key${shownKey(key)} is damaged on the disk`,
          );
        super.put(token, key, value, version, expiresAtMs);
        return true;
      },
      (damaged) => {
        if (!isKeyWhole(damaged, this.places))
          throw new QuoinError('CHECKPOINT_DAMAGED', `a key is damaged on the disk: ${damaged.message}`);
        this.damage.add(damaged.token, damaged.key, damaged.version);
      },
    );
  }

  writeAnew(slot: number): void {
    this.#changes.clearedSlot(slot);
    this.scan(firstTokenOfSlot(slot), firstTokenOfSlot(slot + 1), (token, key, record) => {
      this.#changes.written(token, key, record.value, record.version, record.expiresAtMs);
      return true;
    });
  }

  override prefetch(tokens: Float64Array, from: number, to: number): void {
    super.prefetch(tokens, from, to);
    this.#changes.prefetch(tokens, from, to);
  }

  override put(token: number, key: Buffer, value: Buffer, version: number, expiresAtMs: number): void {
    const checksum = recordChecksum(key, value);
    this.putChecked(token, key, value, version, expiresAtMs, checksum);
    this.#changes.written(token, key, value, version, expiresAtMs, checksum);
  }

  override merge(
    token: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
  ): EngineMergeResult {
    const result = super.merge(token, key, value, version, expiresAtMs);
    if (result === 'applied') this.#changes.written(token, key, value, version, expiresAtMs);
    return result;
  }

  override remove(token: number, key: Buffer): boolean {
    if (!super.remove(token, key)) return false;
    this.#changes.removed(token, key);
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
