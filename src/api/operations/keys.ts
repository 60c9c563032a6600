/**
 * Operations on one key. `build…` checks the size limits and returns the store command, for callers that batch or pipeline it.
 * `getKeyEntry`, `putKeyEntry` and `deleteKeyEntry` also run the command and decode its reply. All throw `QuoinError`.
 */

import { type Condition, encodeCondition } from '../../commands/internal/condition.js';
import { encodeDeleteArguments, quoinDelete } from '../../commands/internal/quoin-delete.js';
import { quoinGet } from '../../commands/internal/quoin-get.js';
import { encodePutArguments, quoinPut } from '../../commands/internal/quoin-put.js';
import { quoinVersion } from '../../commands/internal/quoin-version.js';
import { persist, pexpire } from '../../commands/keys/expire.js';
import { registeredCommand } from '../../commands/registry.js';
import type { BucketDescription } from '../../keyspace/types.js';
import {
  checkKeySize,
  checkValueSize,
  type EntryLimits,
  executeCommand,
  type Gateway,
  type PreparedCommand,
  type SubmitOptions,
  unexpectedReply,
} from './gateway.js';

const KEEPTTL = Buffer.from('KEEPTTL');

type KeyGateway = Omit<Gateway, 'access'>;

export interface KeyDeletion {
  readonly key: Buffer;
  /** Without a condition the write always applies. */
  readonly condition?: Condition | undefined;
}

export interface KeyPut extends KeyDeletion {
  readonly value: Buffer;
  /** 0 means that the key never expires. Without it, the bucket's default applies. */
  readonly ttlMs?: number | undefined;
}

export interface StoredValue {
  readonly value: Buffer;
  readonly version: number | bigint;
  readonly expiresAtMs: number;
}

/** Decodes the reply of `quoin.get`. */
export function decodeStoredValue(reply: unknown): StoredValue | undefined {
  if (reply === null) return undefined;
  if (Array.isArray(reply)) {
    const [value, version, expiresAtMs] = reply as readonly unknown[];
    if (Buffer.isBuffer(value) && isVersion(version) && typeof expiresAtMs === 'number')
      return { value, version, expiresAtMs };
  }
  throw unexpectedReply('quoin.get');
}

export function isVersion(value: unknown): value is number | bigint {
  return typeof value === 'number' || typeof value === 'bigint';
}

export function buildGet(limits: EntryLimits, key: Buffer): PreparedCommand {
  return { definition: quoinGet, args: [checkKeySize(limits, key)] };
}

export function buildPut(
  limits: EntryLimits,
  { key, value, ttlMs, condition = 'any' }: KeyPut,
): PreparedCommand {
  const ttl = ttlMs === undefined ? undefined : Buffer.from(String(ttlMs));
  const args = encodePutArguments(
    checkKeySize(limits, key),
    checkValueSize(limits, value),
    ttl,
    encodeCondition(condition),
  );
  return { definition: quoinPut, args };
}

/** Returns the commands of a transaction that replace a value and keep its expiry. The last one replies with the new version. */
export function buildPutKeepingTtl(limits: EntryLimits, key: Buffer, value: Buffer): PreparedCommand[] {
  const args = [checkKeySize(limits, key), checkValueSize(limits, value), KEEPTTL];
  return [
    { definition: registeredCommand('set'), args },
    { definition: quoinVersion, args: [key] },
  ];
}

export function buildDelete(limits: EntryLimits, { key, condition = 'any' }: KeyDeletion): PreparedCommand {
  return {
    definition: quoinDelete,
    args: encodeDeleteArguments(checkKeySize(limits, key), encodeCondition(condition)),
  };
}

/** Returns the command that sets a key's TTL, given as decimal milliseconds. A TTL of 0 removes the expiry. The caller checks the key. */
export function buildTouch(key: Buffer, ttlMs: Buffer): PreparedCommand {
  return ttlMs.toString('latin1') === '0'
    ? { definition: persist, args: [key] }
    : { definition: pexpire, args: [key, ttlMs] };
}

/** Resolves to undefined if the key does not exist. */
export async function getKeyEntry(
  gateway: KeyGateway,
  bucket: BucketDescription,
  key: Buffer,
  options?: SubmitOptions,
): Promise<StoredValue | undefined> {
  return decodeStoredValue(await executeCommand(gateway, bucket, buildGet(gateway, key), options));
}

/** Resolves to the key's new version. */
export async function putKeyEntry(
  gateway: KeyGateway,
  bucket: BucketDescription,
  put: KeyPut,
  options?: SubmitOptions,
): Promise<number | bigint> {
  const version = await executeCommand(gateway, bucket, buildPut(gateway, put), options);
  if (!isVersion(version)) throw unexpectedReply('quoin.put');
  return version;
}

/** Resolves to whether the key existed. */
export async function deleteKeyEntry(
  gateway: KeyGateway,
  bucket: BucketDescription,
  deletion: KeyDeletion,
  options?: SubmitOptions,
): Promise<boolean> {
  return (await executeCommand(gateway, bucket, buildDelete(gateway, deletion), options)) !== 0;
}
