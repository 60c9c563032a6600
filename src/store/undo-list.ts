/**
 * What a command, or all commands of a script, have replaced so far. They change the store at once; when they cannot go on, the store gets
 * back what it had. It is kept for scripts and their transactions, and where records are damaged: elsewhere a command throws only before its first change.
 */
import type { EngineRecord } from '../engine/types.js';
import type { KeySpace } from './command.js';
import type { Spend } from './scripts/script-replies.js';

/** A key space, which gets back a record; undefined: there was none. */
interface Changed {
  putBack(key: Buffer, record: EngineRecord | undefined): void;
}

interface Replaced {
  readonly keyspace: Changed;
  readonly key: Buffer;
  readonly record: EngineRecord | undefined;
}

export class UndoList {
  /** Called with the bytes that commands read and write: a script pays for them. */
  readonly spend: Spend;
  readonly #replaced: Replaced[] = [];

  constructor(spend: Spend) {
    this.spend = spend;
  }

  add(keyspace: Changed, key: Buffer, record: EngineRecord | undefined): void {
    this.#replaced.push({ keyspace, key, record });
  }

  /** Takes over what a part of its work has replaced. */
  include(part: UndoList): void {
    for (const replaced of part.#replaced) this.#replaced.push(replaced);
  }

  revert(): void {
    for (const { keyspace, key, record } of this.#replaced.reverse()) keyspace.putBack(key, record);
  }
}

/** For work that has no limit. */
export const FREE: Spend = () => {};

/** Returns the result of `run`. When it throws, the store is as it was before. Calls can be nested. */
export function allOrNothing<Result>(keyspace: KeySpace, spend: Spend, run: () => Result): Result {
  const undo = new UndoList(spend);
  let isDone = false;
  const outer = keyspace.keepUndo?.(undo);
  try {
    const result = run();
    isDone = true;
    return result;
  } finally {
    // What is put back must not enter a list.
    keyspace.keepUndo?.(undefined);
    if (isDone) outer?.include(undo);
    else undo.revert();
    if (outer !== undefined) keyspace.keepUndo?.(outer);
  }
}
