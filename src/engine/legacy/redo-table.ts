/**
 * Reads the redo of side stores from a table of the home store, where it lay before there were redo files. A record's token is the
 * write's number, so that the order is kept. Its key:
 *
 *     removed (u8: 1 or 0) | token (u48, big-endian) | length (u8) | engine, '/', table | key
 *
 * Legacy: builds between Quoin 0.1 and 0.2 wrote this table; their redo notes lack `tables`. This file can go when their data
 * directories are no longer read.
 */

import { KEY_HASH_END } from '../../base/slots.js';
import { REDO } from '../disk/redo-codec.js';
import type { SideWrite } from '../disk/side-store.js';
import type { EngineRecord } from '../record.js';
import type { DamageVisitor, DiskStore, DiskWrite, EngineKind } from '../types.js';

/** Bounds for reading the table in one step. */
const BUFFERED_RECORDS = 256;
const BUFFERED_BYTES = 1 << 20;

const KEY_HASH_AT = 1;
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
    keyHash: key.readUIntBE(KEY_HASH_AT, 6),
    key: key.subarray(keyAt),
    value: key[0] === 1 ? undefined : value,
    version,
    expiresAtMs,
  };
}

/** Yields the writes for one side store, and reads the table in small steps. */
export function* readRedoTable(
  home: DiskStore,
  kind: EngineKind,
  onDamaged: DamageVisitor,
): Generator<SideWrite> {
  const table = home.openTable(REDO);
  for (let next = 0; ;) {
    const buffered: SideWrite[] = [];
    const from = next;
    let bytes = 0;
    table.scan(
      from,
      KEY_HASH_END,
      (keyHash, key, record) => {
        next = keyHash + 1;
        const write = decodeRedo(key, record);
        if (write.kind === kind) buffered.push(write);
        bytes += key.length + record.value.length;
        return next - from < BUFFERED_RECORDS && bytes < BUFFERED_BYTES;
      },
      onDamaged,
    );
    if (next === from) return;
    yield* buffered;
  }
}
