/** Reads buckets with SCAN and DUMP, and exports them to an RDB file. Each key is copied as it is when it is read. */

import { formatDatabaseName, REDIS_DATABASES } from '../../base/databases.js';
import { QuoinError } from '../../base/errors.js';
import { encodeDump } from '../../types/dump/dump.js';
import { RDB_TYPE } from '../../types/dump/value-codec.js';
import type { OutputSink } from '../backup/output-file.js';
import { TransferProgress } from '../backup/progress.js';
import type { CliIo } from '../io.js';
import { RdbFileWriter } from '../rdb/file-writer.js';
import { RandomAccessFile } from '../rdb/random-access-file.js';
import { listChunks, readDumpValue } from '../rdb/values.js';
import type { Connections } from '../redis/connection.js';
import { KeyReader } from '../redis/key-reader.js';
import type { QuoinCluster } from '../redis/servers.js';
import { verifyExport } from './verification.js';

const FIRST_VERSION_WITH_STREAM_COUNTERS = 10;
const FIRST_VERSION_WITH_FIELD_TTLS = 12;
const COPY_BYTES = 1024 * 1024;
export const BUCKET_REMEDY = 'Choose the buckets and their databases with --bucket NAME=DATABASE.';

export interface ExportJob {
  readonly io: CliIo;
  readonly quoin: QuoinCluster;
  readonly connections: Connections;
  readonly isQuiet: boolean;
  readonly keepsFieldTtls: boolean;
  readonly keepsStreamCounters: boolean;
  readonly warn: (text: string) => void;
}

export interface ExportedBucket {
  readonly name: string;
  readonly database: number;
  /** The bucket is empty and was not named. It is listed so that `--replace` empties its database. */
  readonly isImplied: boolean;
  /** The number of keys: the result of DBSIZE before the export, and the number of copied keys afterwards. */
  keys: number;
  isVerified?: boolean;
}

/** `choices` are the values of `--bucket`: NAME or NAME=DATABASE. `only` is the database that the URL of Redis names. */
export async function chooseBuckets(
  { quoin, connections }: ExportJob,
  choices: readonly string[],
  only: number | undefined,
): Promise<ExportedBucket[]> {
  const connection = connections.open(quoin);
  const given = choices.length === 0 && quoin.typedBucket !== undefined ? [quoin.typedBucket] : choices;
  if (given.length === 0 && quoin.buckets.size === 0)
    throw new QuoinError('NOT_PERMITTED', 'the user may not list the buckets with INFO', {
      remedy: BUCKET_REMEDY,
    });
  const buckets: ExportedBucket[] = [];
  const implied: ExportedBucket[] = [];
  for (const choice of given.length === 0 ? [...quoin.buckets.values()].map(({ name }) => name) : given) {
    const [, nameOrNumber, number] = /^([^=]+)(?:=(\d{1,9}))?$/.exec(choice) ?? [];
    if (nameOrNumber === undefined)
      throw new QuoinError('USAGE', `--bucket ${choice}: write NAME, or NAME=DATABASE such as sessions=3`);
    const name = quoin.buckets.get(Number(nameOrNumber))?.name ?? nameOrNumber;
    const keys = Number(await connection.call(name, 'DBSIZE'));
    const [id = Number.POSITIVE_INFINITY] = [...quoin.buckets].find(([, known]) => known.name === name) ?? [];
    const database = number === undefined ? (only ?? id) : Number(number);
    if (keys === 0 && given.length === 0) {
      if (name === formatDatabaseName(id)) implied.push({ name, database, keys, isImplied: true });
      continue;
    }
    if (number === undefined && only === undefined && id >= REDIS_DATABASES)
      throw new QuoinError(
        'USAGE',
        `the bucket ${name} has no number from 0 to 15, as the databases of Redis have`,
        { remedy: BUCKET_REMEDY },
      );
    const other = buckets.find((bucket) => bucket.database === database);
    if (other !== undefined)
      throw new QuoinError(
        'USAGE',
        `the buckets ${other.name} and ${name} would both go into database ${database}`,
        { remedy: BUCKET_REMEDY },
      );
    buckets.push({ name, database, keys, isImplied: false });
  }
  for (const bucket of implied)
    if (!buckets.some(({ database }) => database === bucket.database)) buckets.push(bucket);
  return buckets;
}

function withoutFieldTtls(dump: Buffer): Buffer {
  if (dump[0] !== RDB_TYPE.expiringHash) return dump;
  const fields = [...listChunks(readDumpValue(dump))].flatMap((chunk) =>
    chunk.type === 'hash' ? chunk.fields : [],
  );
  return encodeDump({ type: 'hash', fields: fields.map((field) => ({ ...field, expiresAtMs: 0 })) });
}

function withoutStreamCounters(dump: Buffer): Buffer {
  if (dump[0] !== RDB_TYPE.stream2) return dump;
  const chunks = [...listChunks(readDumpValue(dump))].flatMap((chunk) =>
    chunk.type === 'stream' ? [chunk.stream] : [],
  );
  const entries = chunks.flatMap((chunk) => chunk.entries);
  return encodeDump({ type: 'stream', stream: { ...chunks[0]!, entries, lacksCounters: true } });
}

function convertDump({ keepsFieldTtls, keepsStreamCounters }: ExportJob, dump: Buffer): Buffer {
  const converted = keepsFieldTtls ? dump : withoutFieldTtls(dump);
  return keepsStreamCounters ? converted : withoutStreamCounters(converted);
}

type Copy = (database: number, key: Buffer, dump: Buffer, expiresAtMs: number) => void;

export async function copyBuckets(
  job: ExportJob,
  buckets: readonly ExportedBucket[],
  verb: string,
  copy: Copy,
): Promise<void> {
  const reader = new KeyReader(job.connections.open(job.quoin));
  const expectedKeys = buckets.reduce((sum, { keys }) => sum + keys, 0);
  const amounts = new TransferProgress(job.io, job.isQuiet, verb);
  const copyBucket = async (bucket: ExportedBucket): Promise<number> => {
    bucket.keys = 0;
    for await (const keys of reader.scan(bucket.name))
      for await (const { key, dump, expiresAtMs } of reader.read(bucket.name, keys)) {
        if (dump === undefined) continue;
        copy(bucket.database, key, convertDump(job, dump), expiresAtMs);
        bucket.keys++;
        amounts.keys++;
        amounts.sizeBytes += dump.length;
        amounts.show(Math.min(1, amounts.keys / expectedKeys));
      }
    return bucket.keys;
  };
  try {
    for (const bucket of buckets.filter(({ isImplied }) => !isImplied)) {
      // The scan of an empty bucket could start logs that the cluster does not need.
      const reason =
        bucket.keys === 0
          ? undefined
          : await verifyExport(reader.connection, bucket.name, () => copyBucket(bucket));
      bucket.isVerified = reason === undefined;
      if (reason !== undefined) job.warn(`the copy of bucket '${bucket.name}' is not verified: ${reason}`);
    }
  } finally {
    amounts.end();
  }
}

export async function exportToFile(
  job: ExportJob,
  buckets: readonly ExportedBucket[],
  sink: OutputSink,
): Promise<void> {
  const { partialPath, signal } = sink;
  // The header depends on all keys, so the output for a pipe is assembled in a temporary file.
  const output =
    partialPath === undefined ? RandomAccessFile.createTemporary() : new RandomAccessFile(partialPath, 'r+');
  const file = new RdbFileWriter(output);
  try {
    await copyBuckets(job, buckets, 'exporting', (database, key, dump, expiresAtMs) => {
      signal?.throwIfAborted();
      file.add(database, key, dump, expiresAtMs);
    });
    await file.finish();
    if (partialPath === undefined)
      for (let at = 0; at < output.sizeBytes; at += COPY_BYTES) await sink.write(output.read(at, COPY_BYTES));
  } finally {
    output.close();
  }
  if (file.version >= FIRST_VERSION_WITH_FIELD_TTLS)
    job.warn(
      'fields of hashes have TTLs, so the file needs Redis 7.4 or later; for Valkey or an older Redis export to the server, or add --no-field-ttls',
    );
  else if (file.version >= FIRST_VERSION_WITH_STREAM_COUNTERS)
    job.warn(
      'the file has streams, so it needs Redis 7.0 or Valkey; for an older Redis add --no-stream-counters',
    );
}
