/**
 * The operations of a commit, as a client sends them to `QUOIN.COMMIT` or to an embedded node. They are those of a list that is
 * posted over HTTP, so a retry may change its protocol. Clients of all releases send this format, so it can only gain kinds.
 *
 *   0 check       key | version
 *   1 delete      key | version
 *   2 put         key | version | value | 0 (the bucket's TTL), 1 (keep the TTL), or 2 + milliseconds
 *   3 touch       key | milliseconds
 *   4 command     key | name | count | argument * count
 *   5 checkRange  from | to, empty for no bound | count
 *
 * Numbers are varints, and bytes follow their length. A version is 0 (no condition), 1 (absent), or 1 + the key's version.
 */
import { QuoinError } from '../errors.js';
import { LIMITS } from '../limits.js';
import { ByteReader, ByteWriter, DecodeError } from './bytes.js';

interface KeyCondition {
  /** The version that the key must have, or 0 if the key must be absent. */
  readonly version: number | undefined;
}

/** The `key` of a range is its start. */
export type CommitOperation = { readonly key: Buffer } & (
  | ({ readonly op: 'check' | 'delete' } & KeyCondition)
  | ({
      readonly op: 'put';
      readonly value: Buffer;
      readonly ttlMs: number | 'keep' | undefined;
    } & KeyCondition)
  | { readonly op: 'touch'; readonly ttlMs: number }
  | { readonly op: 'command'; readonly name: string; readonly args: readonly Buffer[] }
  | { readonly op: 'checkRange'; readonly to: Buffer; readonly count: number }
);

const KINDS = ['check', 'delete', 'put', 'touch', 'command', 'checkRange'] as const;
/** The kind, lengths and numbers of an operation seldom take more. */
const OPERATION_BYTES = 16;
const LENGTH_BYTES = 4;

export function isCheckOperation({ op }: CommitOperation): boolean {
  return op === 'check' || op === 'checkRange';
}

export function estimateCommitBytes(operations: readonly CommitOperation[]): number {
  let sizeBytes = OPERATION_BYTES;
  for (const operation of operations) {
    sizeBytes += OPERATION_BYTES + operation.key.length;
    if (operation.op === 'put') sizeBytes += operation.value.length;
    else if (operation.op === 'checkRange') sizeBytes += operation.to.length;
    else if (operation.op === 'command')
      for (const arg of operation.args) sizeBytes += LENGTH_BYTES + arg.length;
  }
  return sizeBytes;
}

function writeOperation(writer: ByteWriter, operation: CommitOperation): void {
  writer.u8(KINDS.indexOf(operation.op));
  writer.bytes(operation.key);
  switch (operation.op) {
    case 'check':
    case 'delete':
      writer.varint((operation.version ?? -1) + 1);
      return;
    case 'put':
      writer.varint((operation.version ?? -1) + 1);
      writer.bytes(operation.value);
      writer.varint(operation.ttlMs === 'keep' ? 1 : (operation.ttlMs ?? -2) + 2);
      return;
    case 'touch':
      writer.varint(operation.ttlMs);
      return;
    case 'command':
      writer.string(operation.name);
      writer.varint(operation.args.length);
      for (const arg of operation.args) writer.bytes(arg);
      return;
    case 'checkRange':
      writer.bytes(operation.to);
      writer.varint(operation.count);
  }
}

export function encodeCommitOperations(operations: readonly CommitOperation[]): Buffer {
  const writer = new ByteWriter(estimateCommitBytes(operations));
  for (const operation of operations) writeOperation(writer, operation);
  return writer.view();
}

function readVersion(reader: ByteReader): number | undefined {
  const encoded = reader.varint();
  return encoded === 0 ? undefined : encoded - 1;
}

function readTtl(reader: ByteReader): number | 'keep' | undefined {
  const encoded = reader.varint();
  return encoded === 0 ? undefined : encoded === 1 ? 'keep' : encoded - 2;
}

function readOperation(reader: ByteReader): CommitOperation {
  const op = KINDS[reader.u8()];
  const key = reader.bytes();
  switch (op) {
    case 'check':
    case 'delete':
      return { op, key, version: readVersion(reader) };
    case 'put':
      return { op, key, version: readVersion(reader), value: reader.bytes(), ttlMs: readTtl(reader) };
    case 'touch':
      return { op, key, ttlMs: reader.varint() };
    case 'command': {
      const [name, length] = [reader.string(), reader.varint()];
      if (length > LIMITS.maxArguments)
        throw new QuoinError('REQUEST_TOO_LARGE', `a command has at most ${LIMITS.maxArguments} arguments`);
      if (length > reader.remainingBytes) throw new DecodeError('arguments are missing');
      return { op, key, name, args: Array.from({ length }, () => reader.bytes()) };
    }
    case 'checkRange':
      return { op, key, to: reader.bytes(), count: reader.varint() };
    default:
      throw new DecodeError('unknown kind of operation');
  }
}

/** Throws WRONG_ARGUMENTS or REQUEST_TOO_LARGE. */
export function decodeCommitOperations(bytes: Buffer): CommitOperation[] {
  const reader = new ByteReader(bytes);
  const operations: CommitOperation[] = [];
  try {
    while (reader.remainingBytes > 0)
      if (operations.push(readOperation(reader)) > LIMITS.maxPostedOperations)
        throw new QuoinError(
          'REQUEST_TOO_LARGE',
          `a commit has at most ${LIMITS.maxPostedOperations} operations`,
        );
  } catch (cause) {
    if (!(cause instanceof DecodeError)) throw cause;
    throw new QuoinError('WRONG_ARGUMENTS', `malformed commit: ${cause.message}`, { cause });
  }
  return operations;
}
