/**
 * QUOIN.RESTOREWRITE key run (KEEP|OVERWRITE) unix-time-milliseconds operation [argument ...] -> OK
 *
 * Every write of a run of a restore (`quoin-restore-run.ts`) other than that of a string. The operations:
 *
 *   DUMP payload                writes a small collection, as RESTORE does
 *   ELEMENT name value          writes an element of a collection that is not visible yet, as QUOIN.PLACE does
 *   COLLECTION metadata count   makes those elements the value of the key, if all `count` of them have been written
 *   FIELD name hash             sets the expiry time of a hash field, if it has none, is as it was restored, and has this hash
 *   DISCARD id                  removes the elements of a collection that was never completed
 *   END                         removes the key, and the fence of the restore
 *
 * With KEEP, a key that exists stays as it is. The command then fails unless the key equals the payload, or is a complete
 * collection with a restored id. The bucket was empty when the restore began, so an earlier run has written that collection.
 */
import { SPREAD } from '../../../base/key-mapping.js';
import { RESTORE_RUNS_LEVEL } from '../../../base/restore-mark.js';
import { hash32 } from '../../../base/slots.js';
import { encodeInteger, parseCount, SYNTAX_ERROR } from '../../../keyspace/arguments.js';
import {
  type CollectionId,
  ID_BYTES,
  isRestoredId,
  ownerKey,
  sectionPrefix,
  toPlacedRemovalMarker,
} from '../../../keyspace/element-keys.js';
import { ErrorReply, OK, type Reply } from '../../../keyspace/reply.js';
import { NO_COLLECTIONS } from '../../../types/collections/command-rejection.js';
import { findMiscount } from '../../../types/collections/recount.js';
import { decodeMetadata } from '../../../types/collections/stored-value.js';
import { decodeDump, encodeDump } from '../../../types/dump/dump.js';
import { estimateDump } from '../../../types/dump/dump-estimate.js';
import type { DumpedValue } from '../../../types/dump/value-codec.js';
import { Hash } from '../../../types/hash.js';
import { type CommandDefinition, defineCommand, type ExecutionContext } from '../../definition.js';
import { expiryOnOtherClock, PXAT } from '../../expiry-arguments.js';
import { hpexpireat } from '../../hash/hexpire.js';
import { loadValue } from '../../keys/dump-values.js';
import { restore } from '../../keys/restore.js';
import { ONE_KEY } from '../../shapes.js';
import { quoinPlace } from '../quoin-place.js';
import { checkRun, FENCE_KEY, keyDiffers, parseWriteTerms, type WriteTerms } from './checks.js';

const TERMS_AT = 1;
const EXPIRY_AT = 3;
const OPERATION_AT = 4;
const NOTHING = Buffer.alloc(0);
const NEVER = encodeInteger(0);
const LONG_AGO = encodeInteger(1);
const REPLACING = ['REPLACE', 'ABSTTL'].map((word) => Buffer.from(word));
const ONE_FIELD_WITHOUT_EXPIRY = ['NX', 'FIELDS', '1'].map((word) => Buffer.from(word));
const END_OF_SECTIONS = 255;
const ELEMENTS_MISSING = ErrorReply.of(
  'CONDITION_FAILED',
  'some elements of a collection were rejected or removed, so it was not restored',
);

interface Write {
  readonly key: Buffer;
  readonly terms: WriteTerms;
  readonly expiry: Buffer;
  /** The arguments of the operation. Arguments that it does not take are empty. */
  readonly first: Buffer;
  readonly second: Buffer;
  readonly operation: Operation;
}

interface Operation {
  readonly argumentCount: number;
  readonly validate?: (write: Write) => ErrorReply | undefined;
  readonly execute: (context: ExecutionContext, write: Write) => Reply;
}

/** Returns the id of the key's collection, unless that is inline. */
function findId({ keyspace }: ExecutionContext, key: Buffer): CollectionId | undefined {
  const record = keyspace.find(key);
  return record && decodeMetadata(record.value)?.id;
}

/** Returns the number of elements, and a dump that does not depend on how they are stored. */
function summarize(value: DumpedValue | undefined): { count: number; dump: Buffer } | undefined {
  switch (value?.type) {
    case 'hash': {
      const fields = value.fields.toSorted((left, right) => left.field.compare(right.field));
      return { count: fields.length, dump: encodeDump({ ...value, fields }) };
    }
    case 'set': {
      const members = value.members.toSorted((left, right) => left.compare(right));
      return { count: members.length, dump: encodeDump({ ...value, members }) };
    }
    case 'zset': {
      const scored = value.scored.toSorted((left, right) => left.member.compare(right.member));
      return { count: scored.length, dump: encodeDump({ ...value, scored }) };
    }
    case 'list':
      return { count: value.elements.length, dump: encodeDump(value) };
    default:
      return undefined;
  }
}

function writeDump(context: ExecutionContext, { key, terms, expiry, first: payload }: Write): Reply {
  const { keyspace } = context;
  const held = terms.overwrites ? undefined : keyspace.find(key);
  if (held === undefined) return restore.execute(context, [key, expiry, payload, ...REPLACING]);
  const value = decodeDump(payload, RESTORE_RUNS_LEVEL);
  if (value instanceof ErrorReply) return value;
  const given = summarize(value);
  const metadata = decodeMetadata(held.value);
  // The counts are compared first, so that a large collection is not loaded.
  const isEqual =
    metadata?.type === value.type &&
    metadata.count === given?.count &&
    summarize(loadValue(keyspace, key, false))?.dump.equals(given.dump) === true;
  return isEqual ? OK : keyDiffers(context, key);
}

function writeElement(context: ExecutionContext, { key, first: name, second: value }: Write): Reply {
  // A late copy must not change a collection that clients can see already.
  if (findId(context, key)?.equals(name.subarray(0, ID_BYTES)) === true) return OK;
  return quoinPlace.execute(context, [key, name, value, NEVER]);
}

function discard(context: ExecutionContext, key: Buffer, id: CollectionId): Reply {
  if (findId(context, key)?.equals(id) === true) return OK;
  return quoinPlace.execute(context, [key, toPlacedRemovalMarker(id), NOTHING, LONG_AGO]);
}

function countWrittenElements({ keyspace }: ExecutionContext, key: Buffer, id: CollectionId): number {
  const elements = keyspace.openElements?.();
  if (elements === undefined) throw NO_COLLECTIONS;
  const slot = (keyspace.keyMapping ?? SPREAD).computeSlot(key);
  const findStart = (section: number): number => elements.findRank(sectionPrefix(slot, id, section));
  return findStart(END_OF_SECTIONS) - findStart(0);
}

/** Names the owner record of a hash. It is written when the hash appears, so a field with a higher version is an application's. */
function toOwnerKey({ keyspace }: ExecutionContext, key: Buffer, id: CollectionId): Buffer {
  return ownerKey((keyspace.keyMapping ?? SPREAD).computeSlot(key), id);
}

function writeCollection(context: ExecutionContext, write: Write): Reply {
  const { key, terms, expiry, first: stored, second: count } = write;
  const { keyspace } = context;
  const metadata = decodeMetadata(stored)!;
  const id = metadata.id!;
  const heldId = findId(context, key);
  if (heldId?.equals(id) === true) return OK;
  if (terms.overwrites || keyspace.find(key) === undefined) {
    // A pipeline goes on after a rejected element. The others stay, because the pipeline may be sent again.
    if (countWrittenElements(context, key, id) !== parseCount(count)) return ELEMENTS_MISSING;
    if (terms.overwrites) keyspace.remove(key);
    const hasFieldTtls = metadata.type === 'hash' && metadata.id !== undefined && metadata.details.length > 0;
    if (hasFieldTtls) keyspace.openElements?.()?.write(toOwnerKey(context, key, id), key, 0);
    return quoinPlace.execute(context, [key, NOTHING, stored, expiry]);
  }
  discard(context, key, id);
  // Below level 6, a restore has written the metadata also after a rejected element.
  const isRestored =
    heldId !== undefined && isRestoredId(heldId) && findMiscount(keyspace, key) === undefined;
  return isRestored ? OK : keyDiffers(context, key);
}

function expireField(context: ExecutionContext, { key, expiry, first: field, second: hash }: Write): Reply {
  const { keyspace } = context;
  const held = keyspace.find(key);
  const metadata = held && decodeMetadata(held.value);
  if (metadata?.type !== 'hash' || metadata.id === undefined || !isRestoredId(metadata.id)) return OK;
  const record = Hash.find(keyspace, key)?.get(field);
  if (record === undefined || hash32(record.value) >>> 0 !== parseCount(hash)) return OK;
  // A restore below level 6 has written no owner record, so there only the value shows a later write.
  const owner = keyspace.openElements?.()?.read(toOwnerKey(context, key, metadata.id));
  if (owner !== undefined && record.version > owner.version) return OK;
  const reply = hpexpireat.execute(context, [key, expiry, ...ONE_FIELD_WITHOUT_EXPIRY, field]);
  return reply instanceof ErrorReply ? reply : OK;
}

function end({ keyspace }: ExecutionContext, { key }: Write): Reply {
  keyspace.remove(key);
  if (keyspace.keyMapping?.areTogether === true) keyspace.remove(FENCE_KEY);
  return OK;
}

const DUMP: Operation = { argumentCount: 1, execute: writeDump };
const END: Operation = { argumentCount: 0, execute: end };
const OPERATIONS: ReadonlyMap<string, Operation> = new Map<string, Operation>([
  ['DUMP', DUMP],
  [
    'ELEMENT',
    {
      argumentCount: 2,
      validate: ({ key, first, second }) =>
        first.length === 0 ? SYNTAX_ERROR : quoinPlace.validate?.([key, first, second, NEVER]),
      execute: writeElement,
    },
  ],
  [
    'COLLECTION',
    {
      argumentCount: 2,
      validate: ({ key, first, second, expiry }) =>
        quoinPlace.validate?.([key, NOTHING, first, expiry]) ??
        (decodeMetadata(first)?.id === undefined || parseCount(second) === undefined
          ? SYNTAX_ERROR
          : undefined),
      execute: writeCollection,
    },
  ],
  ['FIELD', { argumentCount: 2, execute: expireField }],
  [
    'DISCARD',
    {
      argumentCount: 1,
      validate: ({ first }) => (first.length === ID_BYTES && isRestoredId(first) ? undefined : SYNTAX_ERROR),
      execute: (context, { key, first }) => discard(context, key, first),
    },
  ],
  ['END', END],
]);

function findOperation(args: readonly Buffer[]): Operation | undefined {
  const operation = OPERATIONS.get(args[OPERATION_AT]?.toString('latin1').toUpperCase() ?? '');
  return operation?.argumentCount === args.length - OPERATION_AT - 1 ? operation : undefined;
}

function parse(args: readonly Buffer[]): Write | ErrorReply {
  const terms = parseWriteTerms(args, TERMS_AT);
  const operation = findOperation(args);
  if (terms === undefined || operation === undefined) return SYNTAX_ERROR;
  const [first, second] = [args[OPERATION_AT + 1] ?? NOTHING, args[OPERATION_AT + 2] ?? NOTHING];
  const write = { key: args[0]!, terms, expiry: args[EXPIRY_AT]!, first, second, operation };
  return operation.validate?.(write) ?? write;
}

export const quoinRestoreWrite: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'quoin.restorewrite',
  id: 184,
  level: RESTORE_RUNS_LEVEL,
  arity: -6,
  flags: ['write', 'denyoom', 'noscript'],
  category: 'generic',
  since: '0.10.0',
  rightsCategories: ['dangerous'],
  summary: 'Writes a collection from a backup, or a part of one, unless a later run of a restore has begun.',
  syntax: 'key run (KEEP|OVERWRITE) unix-time-milliseconds operation [argument ...]',
  complexity: 'O(N) for the N elements of a dump, otherwise O(1)',
  inEventualBuckets: 'collection',
  mayGrow: (args) => findOperation(args) !== END,
  estimateElements: (sizes, args) =>
    findOperation(args) === DUMP ? sizes.store(args[0], estimateDump(args[OPERATION_AT + 1]!)) : 0,
  validate(args) {
    const write = parse(args);
    return write instanceof ErrorReply ? write : undefined;
  },
  onOtherClock(args, aheadMs) {
    const at = args[EXPIRY_AT] && expiryOnOtherClock(args[EXPIRY_AT], PXAT, aheadMs);
    return at && { definition: quoinRestoreWrite, args: args.with(EXPIRY_AT, at) };
  },
  execute(context, args) {
    const write = parse(args);
    if (write instanceof ErrorReply) return write;
    return checkRun(context, write.terms.runId) ?? write.operation.execute(context, write);
  },
});
