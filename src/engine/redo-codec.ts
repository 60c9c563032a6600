/**
 * The home store's note of the redo of side stores (see `disk-stores.ts`).
 *
 * The note is JSON: `isApplied`, true once all stores have it, and `stores`: for each store `kind`, `number` (of its last batch),
 * `dropped` (tables), `cleared` (pairs of a table and its ranges of tokens, [from, to]) and `tables`, whose writes are in files
 * (`redo-files.ts`).
 *
 * Earlier versions, whose notes lack `tables`, stored these writes as records of a table. A record's token is the write's number,
 * so that the order is kept. Its key:
 *
 *     removed (u8: 1 or 0) | token (u48, big-endian) | length (u8) | engine, '/', table | key
 */

import type { EngineRecord, TokenRange } from './record.js';
import type { DiskWrite, EngineKind } from './types.js';

/** Name of the note, and of the table of earlier versions. Neither buckets nor the node's own tables and notes have this name. */
export const REDO = 'stores/redo';

export interface StoreRedo {
  readonly kind: EngineKind;
  readonly number: number;
  readonly dropped: readonly string[];
  readonly cleared: ReadonlyMap<string, readonly TokenRange[]>;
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
        ranges.map(({ fromToken, toToken }) => [fromToken, toToken]),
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
          ranges.map(([fromToken, toToken]) => ({ fromToken, toToken })),
        ]),
      ),
    })),
  };
}

const TOKEN_AT = 1;
const NAME_LENGTH_AT = 7;
const NAME_AT = 8;

export interface RedoneWrite extends DiskWrite {
  readonly kind: string;
  readonly table: string;
}

export function decodeRedo(key: Buffer, { value, version, expiresAtMs }: EngineRecord): RedoneWrite {
  const keyAt = NAME_AT + key[NAME_LENGTH_AT]!;
  const name = key.toString('utf8', NAME_AT, keyAt);
  const slash = name.indexOf('/');
  return {
    kind: name.slice(0, slash),
    table: name.slice(slash + 1),
    token: key.readUIntBE(TOKEN_AT, 6),
    key: key.subarray(keyAt),
    value: key[0] === 1 ? undefined : value,
    version,
    expiresAtMs,
  };
}
