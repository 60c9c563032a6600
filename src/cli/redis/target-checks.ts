/** Checks, before anything is deleted or written, that the target of an import or export will accept the keys and keep them. */

import { randomUUID } from 'node:crypto';
import { formatBytes } from '../../api/status/figures.js';
import { QuoinError } from '../../base/errors.js';
import type { CommandArgv } from '../../client/transport/resp-client.js';
import { RespError } from '../../client/transport/resp-reader.js';
import type { Connection } from './connection.js';
import { quoteKey } from './key-reader.js';
import type { ListedBucket } from './servers.js';

/** No server stores a key with less overhead. */
const MIN_KEY_OVERHEAD_BYTES = 16;
/**
 * A server checks the user's rights and its own state before it parses the options of a command. So a command with this unknown option
 * shows whether the command would be accepted, and changes nothing.
 */
const DRY_RUN = 'DRY-RUN';
/** A full server is not rejected here, because a flush may free its memory. */
const PASSED_DRY_RUN = /syntax error|wrong number of arguments|^OOM /;

/** What is to be written to one database. */
export class KeySummary {
  keyCount = 0;
  /** A lower bound of the memory that the keys need. */
  minMemoryBytes = 0;
  hasPersistentKeys = false;
  hasCollections = false;
  exampleKey: Buffer | undefined;

  add(key: Buffer, minValueBytes: number, isString: boolean, isPersistent: boolean): void {
    this.keyCount++;
    this.minMemoryBytes += MIN_KEY_OVERHEAD_BYTES + key.length + minValueBytes;
    this.hasPersistentKeys ||= isPersistent;
    this.hasCollections ||= !isString;
    this.exampleKey ??= Buffer.from(key);
  }
}

async function dryRun(
  connection: Connection,
  database: string,
  commands: readonly CommandArgv[],
): Promise<void> {
  const replies = await connection.retry(
    database,
    commands.map((argv) => [...argv, DRY_RUN]),
  );
  for (const [index, reply] of replies.entries()) {
    if (!(reply instanceof RespError) || PASSED_DRY_RUN.test(reply.message)) continue;
    const { code, message, remedy } = connection.toError(reply);
    const [name, key] = commands[index]!;
    const action = key === undefined ? `run ${String(name)}` : `write ${quoteKey(Buffer.from(key))}`;
    throw new QuoinError(code, `nothing was written, because the user cannot ${action}: ${message}`, {
      remedy,
    });
  }
}

export interface PlannedWrites {
  readonly summary: KeySummary | undefined;
  readonly flushes: boolean;
  /** Yields all keys, page by page. It is called only for a user with rights to some of the keys. */
  listKeys(): AsyncIterable<readonly Buffer[]>;
}

/** Throws if the server is read-only, or if the user lacks a right to a command or a key. */
export async function checkWritable(
  connection: Connection,
  database: string,
  planned: PlannedWrites,
): Promise<void> {
  if (planned.flushes) await dryRun(connection, database, [['FLUSHDB']]);
  const { exampleKey, hasCollections = false } = planned.summary ?? {};
  if (exampleKey === undefined) return;
  await dryRun(connection, database, [
    ['SET', exampleKey, ''],
    ...(hasCollections ? [['RESTORE', exampleKey, '0', '']] : []),
  ]);
  const [anyKey] = await connection.retry(database, [['SET', randomUUID(), '', DRY_RUN]]);
  if (anyKey instanceof RespError && connection.toError(anyKey).code === 'NOT_PERMITTED')
    for await (const keys of planned.listKeys())
      await dryRun(
        connection,
        database,
        keys.map((key) => ['SET', key, '']),
      );
}

/** `capacityBytes` is undefined for a target without a limit. */
export function checkCapacity(target: string, neededBytes: number, capacityBytes: number | undefined): void {
  if (capacityBytes === undefined || neededBytes <= capacityBytes) return;
  throw new QuoinError(
    'OUT_OF_MEMORY',
    `the keys need at least ${formatBytes(neededBytes)}, but ${target} can hold ${formatBytes(capacityBytes)}; nothing was written`,
    { remedy: 'Raise the memory limit of the target.' },
  );
}

/** Throws if a bucket would expire or evict keys that the source keeps. */
export function checkRetention(
  { name, ttlMs, maxIdleMs, evicts }: ListedBucket,
  hasPersistentKeys: boolean,
): void {
  const policies = [
    { applies: ttlMs > 0 && hasPersistentKeys, effect: 'gives keys a default TTL', option: '--ttl 0' },
    { applies: maxIdleMs > 0, effect: 'removes idle keys', option: '--max-idle 0' },
    { applies: evicts, effect: 'evicts keys when it is full', option: '--eviction noeviction' },
  ].filter(({ applies }) => applies);
  if (policies.length === 0) return;
  throw new QuoinError(
    'NOT_SUPPORTED',
    `the bucket ${name} ${policies.map(({ effect }) => effect).join(' and ')}, so the copy could differ from the source`,
    {
      remedy: `Turn that off until the keys are copied: quoin bucket update ${name} ${policies.map(({ option }) => option).join(' ')}`,
    },
  );
}
