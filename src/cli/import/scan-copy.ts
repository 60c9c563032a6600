/**
 * Imports with SCAN and DUMP, from a server that does not allow replication. Each key is copied in the state that it has when it
 * is read.
 */

import { TransferProgress } from '../backup/progress.js';
import type { RdbKey } from '../rdb/values.js';
import { ANY_DATABASE, asArray } from '../redis/connection.js';
import { type DumpedKey, decodeKey, KeyReader } from '../redis/key-reader.js';
import type { KeyWriter } from '../redis/key-writer.js';
import { UnsupportedKeys } from '../redis/report.js';
import type { RedisServer } from '../redis/servers.js';
import { KeySummary } from '../redis/target-checks.js';
import { checkImportableKey, checkKeyType, type Destination } from './destinations.js';
import { CopyResult, type ImportJob, type PreparedCopy } from './job.js';
import { listSourceDatabases } from './source-databases.js';

const KNOWN_TYPE = /^(string|hash|list|set|zset|stream|none)$/;

/** Returns undefined if the key does not exist, or if the bucket cannot hold it, which is noted in `unsupported`. */
export function admitKey(
  dumped: DumpedKey,
  destination: Destination,
  unsupported: UnsupportedKeys,
): RdbKey | undefined {
  const key = decodeKey(dumped);
  const reason = key && checkImportableKey(key, destination);
  if (reason !== undefined) {
    unsupported.add(reason, dumped.key);
    return undefined;
  }
  // The check has consumed the chunks, so a chunked value is decoded again.
  return key?.value.type === 'chunked' ? decodeKey(dumped) : key;
}

async function warnOfFunctions(job: ImportJob, { connection }: KeyReader): Promise<void> {
  const [libraries] = await connection.retry(ANY_DATABASE, [['FUNCTION', 'LIST']]);
  for (const library of asArray(libraries))
    job.warn(
      `leaving out the function library ${String(asArray(library)[1])}: Quoin has no functions or modules`,
    );
}

/** Lists the types of all keys, and throws if there are some that cannot be imported and may not be left out. */
export async function prepareScanCopy(job: ImportJob, source: RedisServer): Promise<PreparedCopy> {
  const readers = source.connect(job.connections).map((connection) => new KeyReader(connection));
  const quoin = job.connections.open(job.quoin);
  const unsupported = new UnsupportedKeys();
  const parts: ScanPart[] = [];
  const databases = new Map<number, KeySummary>();
  const amounts = new TransferProgress(job.io, job.isQuiet, 'reading');
  try {
    for (const reader of readers) {
      await warnOfFunctions(job, reader);
      for (const database of await listSourceDatabases(job, source, reader)) {
        const destination = await job.destinations.find(database, quoin);
        const part = destination && { reader, database, destination };
        const summary = databases.get(database) ?? new KeySummary();
        if (part !== undefined) {
          parts.push(part);
          databases.set(database, summary);
        }
        for await (const keys of reader.scan(String(database))) {
          if (part === undefined) for (const key of keys) unsupported.addWithoutBucket(database, key);
          else await inspectKeys(part, keys, summary, unsupported);
          amounts.keys += keys.length;
          amounts.show(undefined);
        }
      }
    }
  } finally {
    amounts.end();
  }
  unsupported.enforce(job, 'nothing was written');
  return {
    databases,
    isSnapshot: false,
    async *listKeys(database) {
      for (const part of parts) if (part.database === database) yield* part.reader.scan(String(database));
    },
    write: async (writer) => {
      const result = await copyParts(job, writer, parts, amounts.keys);
      result.skipped = Math.max(result.skipped, unsupported.count);
      return result;
    },
  };
}

async function inspectKeys(
  { reader, database, destination }: ScanPart,
  keys: readonly Buffer[],
  summary: KeySummary,
  unsupported: UnsupportedKeys,
): Promise<void> {
  const types = (await reader.callEach(String(database), 'TYPE', keys)).map(String);
  // TTLs and sizes are read only for a bucket whose settings make them matter.
  const { ttlMs = 0, maxMemoryBytes = 0 } = destination.settings ?? {};
  const ttls = ttlMs > 0 ? await reader.callEach(String(database), 'PTTL', keys) : [];
  const sizes =
    maxMemoryBytes > 0
      ? await reader.connection.retry(
          String(database),
          keys.map((key) => ['STRLEN', key]),
        )
      : [];
  for (const [index, key] of keys.entries()) {
    const type = types[index]!;
    const reason = checkType(key, type, destination);
    if (reason !== undefined) unsupported.add(reason, key);
    else if (type !== 'none')
      summary.add(key, Number(sizes[index]) || 0, type === 'string', ttls[index] === -1);
  }
}

function checkType(key: Buffer, type: string, destination: Destination): string | undefined {
  if (!KNOWN_TYPE.test(type)) return `with the type ${type}`;
  return checkKeyType(key, type === 'string' || type === 'none', destination);
}

/** One database of one master. */
interface ScanPart {
  readonly reader: KeyReader;
  readonly database: number;
  readonly destination: Destination;
}

async function copyParts(
  job: ImportJob,
  writer: KeyWriter,
  parts: readonly ScanPart[],
  expectedKeys: number,
): Promise<CopyResult> {
  const result = new CopyResult();
  const unsupported = new UnsupportedKeys();
  const amounts = new TransferProgress(job.io, job.isQuiet, 'importing');
  try {
    for (const { reader, database, destination } of parts)
      for await (const keys of reader.scan(String(database)))
        for await (const dumped of reader.read(String(database), keys)) {
          const key = admitKey(dumped, destination, unsupported);
          if (key === undefined) continue;
          await writer.write(destination.name, key);
          result.count(database);
          amounts.keys++;
          amounts.sizeBytes += dumped.dump?.length ?? 0;
          amounts.show(Math.min(1, amounts.keys / expectedKeys));
        }
    await writer.flush();
  } finally {
    amounts.end();
  }
  // The size of a value is known only from its dump, so more unsupported keys may have been found while copying.
  unsupported.enforce(job, 'the other keys were imported');
  result.skipped = unsupported.count;
  return result;
}
