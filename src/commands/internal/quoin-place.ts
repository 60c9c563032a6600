/**
 * QUOIN.PLACE key element [value unix-time-milliseconds] -> OK
 *
 * Writes a record from a backup exactly as it was stored, or removes it when there is no value. `element` is empty for the record
 * of the key itself. Otherwise it is the key of an element without its slot (`keyspace/element-keys.ts`), and `key` any key of
 * that slot.
 *
 * Restores of earlier versions send the records of a collection in any order, so metadata and elements are not checked against
 * each other here. Chunked strings are restored by SET and inline collections by RESTORE, so their records are rejected.
 */

import { DecodeError } from '../../base/encoding/bytes.js';
import { SPREAD, slotPrefix } from '../../base/key-mapping.js';
import { KEY_LENGTH_END } from '../../engine/legacy/truncated-keys.js';
import { NOT_AN_INTEGER, parseCount, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { isChunkKey, NAME_AT } from '../../keyspace/element-keys.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply, OK } from '../../keyspace/reply.js';
import { NO_COLLECTIONS } from '../../types/collections/command-rejection.js';
import {
  decodeChunksMetadata,
  decodeMetadata,
  hasNegativeCount,
  isInline,
} from '../../types/collections/stored-value.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { expiryOnOtherClock, PXAT } from '../expiry-arguments.js';
import { ONE_KEY } from '../shapes.js';

const NOTHING = Buffer.alloc(0);
const MALFORMED = ErrorReply.of('WRONG_ARGUMENTS', 'malformed record');
const PADDED_KEY = ErrorReply.of(
  'KEY_TOO_LARGE',
  'the name of an element is too long; restore with a current version of quoin',
);

function check([, element, value, expiry]: readonly Buffer[]): ErrorReply | undefined {
  if ((value === undefined) !== (expiry === undefined)) return SYNTAX_ERROR;
  if (element!.length > 0) {
    if (element!.length < NAME_AT - slotPrefix(0).length) return MALFORMED;
    if (isChunkKey(Buffer.concat([slotPrefix(0), element!]))) return MALFORMED;
  } else if (value !== undefined && !isReadable(value)) return MALFORMED;
  return value !== undefined && parseCount(expiry) === undefined ? NOT_AN_INTEGER : undefined;
}

function isReadable(stored: Buffer): boolean {
  try {
    decodeMetadata(stored);
    return decodeChunksMetadata(stored) === undefined && !isInline(stored) && !hasNegativeCount(stored);
  } catch (error) {
    if (error instanceof DecodeError) return false;
    throw error;
  }
}

function writeElement(keyspace: KeySpace, [key, element, value, expiry]: readonly Buffer[]): void {
  const elements = keyspace.openElements?.();
  if (elements === undefined) throw NO_COLLECTIONS;
  const slot = (keyspace.keyMapping ?? SPREAD).computeSlot(key!);
  const name = Buffer.concat([slotPrefix(slot), element!]);
  if (value === undefined) elements.erase(name);
  else elements.write(name, value, parseCount(expiry)!);
}

export const quoinPlace: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'quoin.place',
  id: 124,
  arity: -3,
  flags: ['write', 'denyoom'],
  category: 'generic',
  since: '0.3.0',
  rightsCategories: ['dangerous'],
  summary: 'Writes a record from a backup.',
  syntax: 'key element [value unix-time-milliseconds]',
  complexity: 'O(1)',
  inEventualBuckets: 'collection',
  // Logs of Quoin 0.4 may contain padded keys, so they are rejected only before they enter a log.
  validate: (args, scriptLevel) =>
    scriptLevel === undefined && args[1]!.length >= KEY_LENGTH_END ? PADDED_KEY : check(args),
  onOtherClock(args, aheadMs) {
    const at = args[3] === undefined ? undefined : expiryOnOtherClock(args[3], PXAT, aheadMs);
    return at && { definition: quoinPlace, args: [...args.slice(0, 3), at] };
  },
  execute({ keyspace }, args) {
    const error = check(args);
    if (error !== undefined) return error;
    const [key, element, value, expiry] = args;
    if (element!.length > 0) {
      writeElement(keyspace, args);
      return OK;
    }
    if (decodeChunksMetadata(keyspace.find(key!)?.value ?? NOTHING) !== undefined) keyspace.remove(key!);
    if (value !== undefined) keyspace.putStored(key!, value, parseCount(expiry)!);
    else {
      // Overwrite the metadata first, so that the removal leaves the elements alone: they may belong to another key by now.
      keyspace.putStored(key!, NOTHING, 0);
      keyspace.remove(key!);
    }
    return OK;
  },
});
