/**
 * The home store's note of the redo of side stores (see `disk-stores.ts`).
 *
 * The note is JSON: `isApplied`, true once all stores have it, and `stores`: for each store `kind`, `number` (of its last batch),
 * `dropped` (tables), `cleared` (pairs of a table and its ranges of tokens, [from, to]) and `tables`, whose writes are in files
 * (`redo-files.ts`).
 *
 * Earlier versions, whose notes lack `tables`, stored these writes in a table (`engine/legacy/redo-table.ts`).
 */

import type { KeyHashRange } from '../record.js';
import type { EngineKind } from '../types.js';

/** Name of the note, and of the table of earlier versions. Neither buckets nor the node's own tables and notes have this name. */
export const REDO = 'stores/redo';

export interface StoreRedo {
  readonly kind: EngineKind;
  readonly number: number;
  readonly dropped: readonly string[];
  readonly cleared: ReadonlyMap<string, readonly KeyHashRange[]>;
  readonly tables?: readonly string[];
}

export interface RedoNote {
  readonly isApplied: boolean;
  readonly stores: readonly StoreRedo[];
}

interface StoredRedo {
  readonly kind: EngineKind;
  readonly number: number;
  readonly dropped: readonly string[];
  readonly cleared: readonly (readonly [table: string, ranges: readonly (readonly [number, number])[]])[];
  readonly tables?: readonly string[];
}

export function encodeRedoNote({ isApplied, stores }: RedoNote): Buffer {
  const stored = stores.map(
    ({ cleared, ...rest }): StoredRedo => ({
      ...rest,
      cleared: [...cleared].map(([table, ranges]) => [
        table,
        ranges.map(({ fromKeyHash, toKeyHash }) => [fromKeyHash, toKeyHash]),
      ]),
    }),
  );
  return Buffer.from(JSON.stringify({ isApplied, stores: stored }));
}

export function decodeRedoNote(bytes: Buffer): RedoNote {
  const { isApplied, stores } = JSON.parse(bytes.toString()) as {
    readonly isApplied: boolean;
    readonly stores: readonly StoredRedo[];
  };
  return {
    isApplied,
    stores: stores.map(({ cleared, ...rest }) => ({
      ...rest,
      cleared: new Map(
        cleared.map(([table, ranges]) => [
          table,
          ranges.map(([fromKeyHash, toKeyHash]) => ({ fromKeyHash, toKeyHash })),
        ]),
      ),
    })),
  };
}
