/**
 * Takes back the changes of a write that has hit a damaged record halfway. Otherwise its slot would reflect no position of the log,
 * and could not be salvaged if the same has happened on every replica. On the only replica, half of the write would remain.
 *
 * Any write may be the one that detects damage, so this must cost less than an `UndoList`, which reads every replaced record. Only
 * records that were written since the last checkpoint are saved. The others stay in the store, and are read after a failure.
 *
 * Invariant: no checkpoint begins between `begin` and `end`, because a command runs without a pause.
 */
import type { EngineRecord } from '../../engine/record.js';
import { RecordDamaged } from '../../engine/repair/damage.js';
import type { Engine } from '../../engine/types.js';
import { SavedKeys } from '../../keyspace/saved-keys.js';

interface Changed {
  readonly engine: Engine;
  changedAt: number;
  restoreRecord(key: Buffer, record: EngineRecord | undefined): void;
}

/** An undefined record means that the key did not exist. */
type OldRecord = EngineRecord | RecordDamaged | undefined;

interface Change {
  readonly keyspace: Changed;
  readonly changedAt: number;
  readonly keyHash: number;
  readonly key: Buffer;
  readonly old: OldRecord | 'checkpointed';
}

function catchDamage(read: () => EngineRecord | undefined): OldRecord {
  try {
    return read();
  } catch (error) {
    if (error instanceof RecordDamaged) return error;
    throw error;
  }
}

export class WriteRollback {
  #changes: Change[] | undefined;
  #includesMemory = false;
  readonly #saved = new SavedKeys();

  /** `includesMemory` is whether a command that changes an engine in memory may hit damage. */
  begin(includesMemory: boolean): void {
    this.#changes = [];
    this.#includesMemory = includesMemory;
  }

  end(): void {
    this.#changes = undefined;
    this.#saved.clear();
  }

  /** Must be called before each change of a record. */
  note(keyspace: Changed, keyHash: number, key: Buffer): void {
    if (this.#changes === undefined) return;
    const { engine, changedAt } = keyspace;
    // An engine that has all records in memory detects its damage when it loads them.
    if (engine.getRecent === undefined && !this.#includesMemory) return;
    const old = findOld(engine, keyHash, key);
    const record = old === 'checkpointed' || old instanceof RecordDamaged ? undefined : old;
    if (this.#saved.add(keyspace, key, record))
      this.#changes.push({ keyspace, changedAt, keyHash, key, old });
  }

  revert(): void {
    const changes = this.#changes ?? [];
    this.end();
    for (const { keyspace, changedAt, keyHash, key, old } of changes.reverse()) {
      const { engine } = keyspace;
      const record = old === 'checkpointed' ? catchDamage(() => engine.getCheckpointed?.(keyHash, key)) : old;
      if (record instanceof RecordDamaged) {
        keyspace.restoreRecord(key, undefined);
        engine.damage.add(keyHash, key, record.version);
      } else keyspace.restoreRecord(key, record);
      keyspace.changedAt = changedAt;
    }
  }
}

function findOld(engine: Engine, keyHash: number, key: Buffer): Change['old'] {
  const isDamaged = engine.damage.size > 0 && engine.damage.find(keyHash, key) !== undefined;
  if (isDamaged || engine.getRecent === undefined) return catchDamage(() => engine.get(keyHash, key));
  return engine.getRecent(keyHash, key);
}
