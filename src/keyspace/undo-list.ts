/**
 * Records what a command, or all commands of a script, have overwritten so far. Commands change the store immediately; if they
 * fail, the old records are restored. A list is kept for scripts and their transactions, and where records are damaged. Elsewhere
 * a command throws only before its first change, unless it detects damage (`store/buckets/write-rollback.ts`).
 *
 * Watchers see nothing of an undo: the list holds changes back until the outermost call has succeeded, and no script is charged
 * for publishing them.
 */

import type { EngineRecord } from '../engine/record.js';
import type { KeyChangeRecord } from './change.js';
import { SavedKeys } from './saved-keys.js';

/** Called with the bytes of each string, which the script pays for. */
export type Spend = (bytes: number) => void;

/** A key space in which records can be restored. An undefined record means that the key did not exist. */
interface Changed {
  /** The version of the last command that has changed a record. An undone change does not count. */
  changedAt?: number | undefined;
  restoreRecord(key: Buffer, record: EngineRecord | undefined): void;
  publish(change: KeyChangeRecord): void;
}

interface Replaced {
  readonly changedAt: number | undefined;
  readonly keyspace: Changed;
  readonly key: Buffer;
  readonly record: EngineRecord | undefined;
}

/** A key space whose writes can be undone. */
export interface Undoable {
  /**
   * Starts recording everything that is overwritten in `undo`, or stops if that is undefined. Returns the previous list. Absent
   * in key spaces whose writes are not kept.
   */
  keepUndo?(undo: UndoList | undefined): UndoList | undefined;
}

export class UndoList {
  /** Called with the bytes that commands read and write, to charge them to a script. */
  readonly spend: Spend;
  readonly #replaced: Replaced[] = [];
  readonly #saved = new SavedKeys();
  /** The last change of each key, which is the only one that watchers get. Only one key space of a list has watchers. */
  #held: Map<string, { readonly keyspace: Changed; readonly change: KeyChangeRecord }> | undefined;

  constructor(spend: Spend) {
    this.spend = spend;
  }

  add(keyspace: Changed, key: Buffer, record: EngineRecord | undefined): void {
    this.#save({ keyspace, key, record, changedAt: keyspace.changedAt });
  }

  #save(replaced: Replaced): void {
    if (this.#saved.add(replaced.keyspace, replaced.key, replaced.record)) this.#replaced.push(replaced);
  }

  hold(keyspace: Changed, change: KeyChangeRecord): void {
    this.#held ??= new Map();
    this.#held.set(change.key.toString('latin1'), { keyspace, change });
  }

  /** Merges the list of a nested call into this one. */
  include(part: UndoList): void {
    for (const replaced of part.#replaced) this.#save(replaced);
    for (const { keyspace, change } of part.#held?.values() ?? []) this.hold(keyspace, change);
  }

  commit(): void {
    for (const { keyspace, change } of this.#held?.values() ?? []) keyspace.publish(change);
  }

  revert(): void {
    for (const { keyspace, key, record, changedAt } of this.#replaced.reverse()) {
      keyspace.restoreRecord(key, record);
      keyspace.changedAt = changedAt;
    }
  }
}

/** A `Spend` that charges nothing, for work that has no limit. */
export const FREE: Spend = () => {};

/** Returns the result of `run`. When it throws, the store is as it was before. Calls can be nested. */
export function allOrNothing<Result>(keyspace: Undoable, spend: Spend, run: () => Result): Result {
  const undo = new UndoList(spend);
  let isDone = false;
  const outer = keyspace.keepUndo?.(undo);
  try {
    const result = run();
    isDone = true;
    return result;
  } finally {
    // Restoring records must not itself be recorded in an undo list.
    keyspace.keepUndo?.(undefined);
    if (!isDone) undo.revert();
    else if (outer === undefined) undo.commit();
    else outer.include(undo);
    if (outer !== undefined) keyspace.keepUndo?.(outer);
  }
}
