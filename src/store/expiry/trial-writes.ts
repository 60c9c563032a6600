/**
 * Determines how much memory a bucket would need after commands that are not in the log yet. Their arguments do not show it:
 * SETRANGE with a one-byte argument may create a value of 100 MB, and APPEND extends the current value. So the commands run on an
 * overlay of the stored records. Commands of one transaction see the writes of earlier ones.
 * Unlike a script's trial (`store/scripts/trial`), this estimate reads no elements and no chunks, and takes damaged records as absent.
 *
 * Invariant: no stored record changes, and no key counts as used.
 */

import type { KeyMapping } from '../../base/key-mapping.js';
import { checkArity } from '../../commands/arity.js';
import type { CommandDefinition, ExecutionContext } from '../../commands/definition.js';
import type { EngineRecord } from '../../engine/record.js';
import { DamageTracker } from '../../engine/repair/damage.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import type { UndoList } from '../../keyspace/undo-list.js';
import { CommandRejection } from '../../types/collections/command-rejection.js';
import { decodeChunksMetadata, decodeString, encodeString } from '../../types/collections/stored-value.js';
import type { Scripts } from '../scripts/scripts.js';
import { type OverlaidEngine, OverlayEngine, type OverlayHost } from '../scripts/trial/overlay-engine.js';
import type { RetentionEnforcer } from './retention.js';

/** The bytes that a script is charged per record, in addition to its value. */
const BYTES_OF_RECORD = 128;

export interface TriedCommand {
  readonly definition: CommandDefinition;
  readonly args: readonly Buffer[];
}

export interface TriedState {
  readonly logTimeMs: number;
  readonly level: number;
  readonly scripts: Scripts;
}

const UNMETERED: OverlayHost = { meter: () => {}, countRecord: () => {}, noteEffectBytes: () => {} };
const NO_DAMAGE = new DamageTracker();
/** The overlay finds records by their keys. It needs their hashes only for scans and counts, which an estimate does without. */
const ANY_KEY_HASH = 0;

/** Returns the stored records as an estimate sees them: without expired and damaged ones. */
function viewLiveRecords(enforcer: RetentionEnforcer, nowMs: number): OverlaidEngine {
  const get = (_keyHash: number, key: Buffer): EngineRecord | undefined => {
    const record = enforcer.getRecord(key);
    if (record === undefined || (record.expiresAtMs !== 0 && record.expiresAtMs <= nowMs)) return undefined;
    // For a chunked string, the estimate needs only its length. Untouched zero pages take no memory.
    const length = decodeChunksMetadata(record.value)?.length;
    return length === undefined ? record : { ...record, value: Buffer.alloc(length) };
  };
  return {
    kind: 'memory',
    damage: NO_DAMAGE,
    get,
    getVersion: (keyHash, key) => get(keyHash, key)?.version ?? 0,
    scanVersions: () => {},
    keyCountInSlot: () => 0,
  };
}

export class TrialWrites implements KeySpace, ExecutionContext {
  readonly keyspace = this;
  /** Higher than the version of any stored record. */
  readonly version = Number.MAX_SAFE_INTEGER;
  readonly nowMs: number;
  readonly level: number;
  readonly scripts: Scripts;
  readonly #enforcer: RetentionEnforcer;
  /** Stored keys that the commands depend on, as latin-1 strings: evicting them to free memory would change the commands' results. */
  readonly read = new Set<string>();
  /** The undo list of a running script, through which the script is charged for its writes. */
  #undo: UndoList | undefined;
  readonly #overlay: OverlayEngine;

  constructor(enforcer: RetentionEnforcer, { logTimeMs, level, scripts }: TriedState) {
    this.scripts = scripts;
    this.level = level;
    this.#enforcer = enforcer;
    this.nowMs = logTimeMs;
    this.#overlay = new OverlayEngine(viewLiveRecords(enforcer, logTimeMs), UNMETERED);
  }

  run({ definition, args }: TriedCommand): void {
    // Commands that a transaction does not execute are ignored here too.
    const isExecuted = definition.isWrite && definition.scope === 'keys';
    if (!isExecuted || checkArity(definition, args.length) !== undefined) return;
    try {
      definition.execute(this, args);
    } catch (error) {
      // Rejections are ignored. Commands on collections need no trial: their memory follows from their arguments alone.
      if (!(error instanceof CommandRejection)) throw error;
    }
  }

  get keyMapping(): KeyMapping {
    return this.#enforcer.keyMapping;
  }

  /** Returns the memory that all written records need, and by how much that exceeds what their keys use now. */
  sizes(): { readonly storedBytes: number; readonly addedBytes: number } {
    let storedBytes = 0;
    let currentBytes = 0;
    for (const { name, record, bytesBefore = 0 } of this.#overlay.pendingWrites) {
      if (record === undefined) continue;
      storedBytes += this.#enforcer.access.recordBytes(name.length + record.value.length);
      currentBytes += bytesBefore;
    }
    return { storedBytes, addedBytes: Math.max(0, storedBytes - currentBytes) };
  }

  get(key: Buffer): EngineRecord | undefined {
    const record = this.find(key);
    return record === undefined ? undefined : { ...record, value: decodeString(record.value) };
  }

  find(key: Buffer): EngineRecord | undefined {
    const name = key.toString('latin1');
    const record = this.#overlay.get(ANY_KEY_HASH, key);
    if (record !== undefined && !this.#overlay.hasWritten(name)) this.read.add(name);
    return record;
  }

  put(key: Buffer, value: Buffer, expiresAtMs: number): void {
    this.putStored(key, encodeString(value), expiresAtMs);
  }

  putStored(key: Buffer, value: Buffer, expiresAtMs: number): void {
    this.#undo?.spend(value.length + BYTES_OF_RECORD);
    this.#overlay.put(ANY_KEY_HASH, key, value, 0, expiresAtMs);
  }

  rename(key: Buffer, newKey: Buffer): void {
    const record = this.find(key);
    this.remove(key);
    if (record !== undefined) this.putStored(newKey, record.value, record.expiresAtMs);
  }

  keepUndo(undo: UndoList | undefined): UndoList | undefined {
    const former = this.#undo;
    this.#undo = undo;
    return former;
  }

  remove(key: Buffer): boolean {
    const exists = this.find(key) !== undefined;
    this.#overlay.remove(ANY_KEY_HASH, key);
    return exists;
  }

  setExpiry(key: Buffer): boolean {
    return this.find(key) !== undefined;
  }

  defaultExpiryMs(): number {
    return 0;
  }

  // Commands that scan keys write nothing that depends on them.

  scan(): void {}

  keyCount(): number {
    return 0;
  }

  keyCountInSlot(): number {
    return 0;
  }

  clear(): void {}
}
