/**
 * MULTI/EXEC as the arguments of the internal command `quoin.exec`:
 *
 *   first argument   a key of the transaction's slot, so that it is routed like any other command
 *   second argument  format u8 (2) | watched count varint | (bucketId varint | key bytes | version varint | absentSince varint)*
 *                    | command count varint | (bucketId varint | commandId varint | argc varint | argument bytes*)*
 *
 * where bytes are a varint length and the content, and an `absentSince` of 0 means none. Format 1 lacks `absentSince`. Format 3
 * follows the format byte with the fencing token (varint) that must hold its lock (`locks.ts`), and then continues as format 2.
 * All keys, including watched ones, are in one slot.
 */

import { ByteReader, ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import type { KeyMapping } from '../../base/key-mapping.js';
import { LIMITS } from '../../base/limits.js';
import { ErrorReply } from '../../keyspace/reply.js';
import type { CommandDefinition } from '../definition.js';

const FORMAT = 2;
const FORMAT_WITHOUT_ABSENCE = 1;
const FORMAT_WITH_FENCING_TOKEN = 3;

/** The read commands that iterate over all keys of a bucket. */
export const WALKS: ReadonlySet<string> = new Set(['dbsize', 'keys', 'randomkey', 'scan']);

/**
 * Returns whether a command is allowed in a transaction. `WALKS` are not allowed where keys are spread, since other groups hold
 * some of the keys.
 */
export function isForTransactions({ name, scope }: CommandDefinition, keyMapping: KeyMapping): boolean {
  return scope === 'keys' || (keyMapping.areTogether && WALKS.has(name));
}

/** The condition of a transaction for one key. */
export interface WatchedKey {
  readonly bucketId: number;
  readonly key: Buffer;
  /** The required version, or 0 if the key must be absent. */
  readonly version: number;
  /** The key must have been absent ever since the group's log was at this position, which is above 0; `version` is 0 then. */
  readonly absentSince?: number | undefined;
}

export interface TransactionCommand {
  readonly bucketId: number;
  readonly definition: CommandDefinition;
  readonly args: readonly Buffer[];
}

export interface DecodedTransaction {
  /** The fencing token that must hold its lock, or undefined if there is none. */
  readonly fencingToken: number | undefined;
  readonly watched: readonly WatchedKey[];
  readonly commands: readonly {
    readonly bucketId: number;
    readonly commandId: number;
    readonly args: readonly Buffer[];
  }[];
}

/**
 * Encodes the arguments of `quoin.exec`. `routingKey` is any key of the transaction's slot. `fencingToken` is a fencing token that must
 * hold its lock.
 */
export function encodeTransaction(
  routingKey: Buffer,
  watched: readonly WatchedKey[],
  commands: readonly TransactionCommand[],
  fencingToken?: number,
): Buffer[] {
  const writer = new ByteWriter(256);
  writer.u8(fencingToken === undefined ? FORMAT : FORMAT_WITH_FENCING_TOKEN);
  if (fencingToken !== undefined) writer.varint(fencingToken);
  writer.varint(watched.length);
  for (const item of watched) {
    writer.varint(item.bucketId);
    writer.bytes(item.key);
    writer.varint(item.version);
    writer.varint(item.absentSince ?? 0);
  }
  writer.varint(commands.length);
  for (const command of commands) {
    writer.varint(command.bucketId);
    writer.varint(command.definition.id);
    writer.varint(command.args.length);
    for (const argument of command.args) writer.bytes(argument);
  }
  return [routingKey, writer.take()];
}

/** The second argument of `quoin.exec`; throws `DecodeError`. */
function decodeTransaction(bytes: Buffer): DecodedTransaction {
  const reader = new ByteReader(bytes);
  const format = reader.u8();
  if (format !== FORMAT && format !== FORMAT_WITHOUT_ABSENCE && format !== FORMAT_WITH_FENCING_TOKEN)
    throw new DecodeError(`transaction format ${format} is not known`);
  const fencingToken = format === FORMAT_WITH_FENCING_TOKEN ? reader.varint() : undefined;
  const watched: WatchedKey[] = [];
  for (let left = readCount(reader); left > 0; left--) {
    const item = { bucketId: reader.varint(), key: reader.bytes(), version: reader.varint() };
    const absentSince = format === FORMAT_WITHOUT_ABSENCE ? 0 : reader.varint();
    watched.push(absentSince === 0 ? item : { ...item, absentSince });
  }
  const commands: { bucketId: number; commandId: number; args: Buffer[] }[] = [];
  for (let left = readCount(reader); left > 0; left--) {
    const bucketId = reader.varint();
    const commandId = reader.varint();
    const args: Buffer[] = [];
    for (let argumentsLeft = readCount(reader); argumentsLeft > 0; argumentsLeft--) args.push(reader.bytes());
    commands.push({ bucketId, commandId, args });
  }
  reader.end();
  return { fencingToken, watched, commands };
}

/** Reads a count of elements that take at least one byte each. */
function readCount(reader: ByteReader): number {
  const count = reader.varint();
  if (count > reader.remainingBytes) throw new DecodeError('a count is larger than the remaining data');
  return count;
}

/** A request passes several checks in a row that each need its commands. Arguments never change, and only a small one is kept. */
let lastParsed: { readonly bytes: Buffer; readonly transaction: DecodedTransaction } | undefined;

/** `decodeTransaction` for the argument of a command: invalid bytes result in an error reply. */
export function parseTransaction(bytes: Buffer): DecodedTransaction | ErrorReply {
  if (lastParsed?.bytes === bytes) return lastParsed.transaction;
  try {
    const transaction = decodeTransaction(bytes);
    if (bytes.buffer.byteLength <= LIMITS.maxSmallRequestBytes) lastParsed = { bytes, transaction };
    return transaction;
  } catch (error) {
    if (error instanceof DecodeError) return ErrorReply.of('WRONG_ARGUMENTS', 'malformed transaction');
    throw error;
  }
}
