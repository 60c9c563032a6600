/**
 * Derives the record that a command has written from its log entry alone. When a record is damaged, the entry that wrote it may
 * still be in the log, here or at a replica that has not applied it.
 */
import { DecodeError } from '../../base/encoding/bytes.js';
import { commandById } from '../../commands/registry.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { encodeString } from '../../types/collections/stored-value.js';
import { CLOSED_KEY_SPACE } from '../buckets/bucket-key-space.js';
import { BatchCursor } from './batch.js';

/** Thrown when the command depends on the previous record. */
class ReadsPreviousRecord extends Error {
  override readonly name = 'LooksBack';
}

function throwOnRead(): never {
  throw new ReadsPreviousRecord();
}

/**
 * Returns the final stored value that the command at `position` in the entry writes to a key. Returns undefined if it writes
 * none, or if the entry alone does not determine it.
 */
export function valueWrittenBy(
  payload: Buffer,
  position: number,
  bucketId: number,
  key: Buffer,
): Buffer | undefined {
  let written: Buffer | undefined;
  const keyspace: KeySpace = {
    ...CLOSED_KEY_SPACE,
    get: throwOnRead,
    find: throwOnRead,
    rename: throwOnRead,
    put: (name, value, expiresAtMs) => {
      if (name.equals(key)) written = expiresAtMs === 0 ? encodeString(value) : undefined;
    },
  };
  try {
    const cursor = new BatchCursor(payload);
    for (let at = 0; at <= position; at++) if (!cursor.next()) return undefined;
    const definition = commandById(cursor.commandId);
    if (cursor.bucketId !== bucketId || definition?.isWrite !== true) return undefined;
    definition.execute(
      { keyspace, nowMs: cursor.timeMs, bucketId, seed: 0, level: cursor.level },
      cursor.args,
    );
  } catch (error) {
    // An entry that is not a batch has written nothing.
    if (error instanceof ReadsPreviousRecord || error instanceof DecodeError) return undefined;
    throw error;
  }
  return written;
}
