/** Copies buckets to an RDB file or to a running Redis, with SCAN and DUMP. Each key is copied as it is when it is read. */
import { REDIS_DATABASES } from '../../base/databases.js';
import { QuoinError } from '../../base/errors.js';
import { RespError } from '../../client/transport/resp-reader.js';
import { encodeDump } from '../../types/dump/dump.js';
import { RDB_TYPE } from '../../types/dump/value-codec.js';
import { formatKeyCount, TransferProgress } from '../backup/progress.js';
import type { CliIo } from '../io.js';
import { RdbFileWriter } from '../rdb/file-writer.js';
import { listChunks, readDumpValue } from '../rdb/values.js';
import type { Connection, Connections } from '../redis/connection.js';
import { KeyReader, quoteKey } from '../redis/key-reader.js';
import { KeyWriter } from '../redis/key-writer.js';
import type { QuoinCluster, RedisServer } from '../redis/servers.js';

const FIRST_VERSION_WITH_FIELD_TTLS = 12;
const BUCKET_REMEDY = 'Choose the buckets and their databases with --bucket NAME=DATABASE.';

export interface ExportJob {
  readonly io: CliIo;
  readonly quoin: QuoinCluster;
  readonly connections: Connections;
  readonly isQuiet: boolean;
  readonly keepsFieldTtls: boolean;
  readonly warn: (text: string) => void;
}

export interface ExportedBucket {
  readonly name: string;
  readonly database: number;
  /** The number of keys: the result of DBSIZE before the export, and the number of copied keys afterwards. */
  keys: number;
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
  for (const choice of given.length === 0 ? quoin.buckets.values() : given) {
    const [, nameOrNumber, number] = /^([^=]+)(?:=(\d{1,9}))?$/.exec(choice) ?? [];
    if (nameOrNumber === undefined)
      throw new QuoinError('USAGE', `--bucket ${choice}: write NAME, or NAME=DATABASE such as sessions=3`);
    const name = quoin.buckets.get(Number(nameOrNumber)) ?? nameOrNumber;
    const keys = Number(await connection.call(name, 'DBSIZE'));
    if (keys === 0 && given.length === 0) continue;
    const [id = Number.POSITIVE_INFINITY] = [...quoin.buckets].find(([, known]) => known === name) ?? [];
    const database = number === undefined ? (only ?? id) : Number(number);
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
    buckets.push({ name, database, keys });
  }
  return buckets;
}

function withoutFieldTtls(dump: Buffer): Buffer {
  if (dump[0] !== RDB_TYPE.expiringHash) return dump;
  const fields = [...listChunks(readDumpValue(dump))].flatMap((chunk) =>
    chunk.type === 'hash' ? chunk.fields : [],
  );
  return encodeDump({ type: 'hash', fields: fields.map((field) => ({ ...field, expiresAtMs: 0 })) });
}

type Copy = (database: number, key: Buffer, dump: Buffer, expiresAtMs: number) => Promise<void> | void;

async function copyBuckets(job: ExportJob, buckets: readonly ExportedBucket[], copy: Copy): Promise<void> {
  const reader = new KeyReader(job.connections.open(job.quoin));
  const expectedKeys = buckets.reduce((sum, { keys }) => sum + keys, 0);
  const amounts = new TransferProgress(job.io, job.isQuiet, 'exporting');
  try {
    for (const bucket of buckets) {
      bucket.keys = 0;
      for await (const keys of reader.scan(bucket.name))
        for await (const { key, dump, expiresAtMs } of reader.read(bucket.name, keys)) {
          if (dump === undefined) continue;
          await copy(bucket.database, key, job.keepsFieldTtls ? dump : withoutFieldTtls(dump), expiresAtMs);
          bucket.keys++;
          amounts.keys++;
          amounts.sizeBytes += dump.length;
          amounts.show(Math.min(1, amounts.keys / expectedKeys));
        }
    }
  } finally {
    amounts.end();
  }
}

export async function exportToFile(
  job: ExportJob,
  buckets: readonly ExportedBucket[],
  path: string,
): Promise<void> {
  const file = new RdbFileWriter(path);
  const stop = new AbortController();
  const forgetSignals = job.io.onStop(() =>
    stop.abort(
      new QuoinError('CLOSED', 'the export was stopped; there is no file', { remedy: 'Run it again.' }),
    ),
  );
  try {
    await copyBuckets(job, buckets, (database, key, dump, expiresAtMs) => {
      stop.signal.throwIfAborted();
      file.add(database, key, dump, expiresAtMs);
    });
    await file.finish();
  } finally {
    forgetSignals();
    file.close();
  }
  if (file.version >= FIRST_VERSION_WITH_FIELD_TTLS)
    job.warn(
      'fields of hashes have TTLs, so the file needs Redis 7.4 or later; for Valkey or an older Redis export to the server, or add --no-field-ttls',
    );
}

/** Makes sure that all databases exist before any of them is changed. */
async function prepareDatabases(
  job: ExportJob,
  masters: readonly Connection[],
  buckets: readonly ExportedBucket[],
  replaces: boolean,
): Promise<void> {
  for (const { name, database } of buckets) {
    let keys = 0;
    for (const master of masters)
      keys += Number(
        await master.call(String(database), 'DBSIZE').catch((error: unknown) => {
          if (!(error instanceof QuoinError) || !/DB index|SELECT is not allowed/.test(error.message))
            throw error;
          throw new QuoinError(
            'NOT_SUPPORTED',
            `${master.address} has no database ${database} for the bucket ${name}`,
            { remedy: BUCKET_REMEDY },
          );
        }),
      );
    if (keys > 0 && !replaces)
      job.warn(
        `database ${database} already has ${formatKeyCount(keys)}; keys that Quoin lacks stay, unless you add --replace`,
      );
  }
  if (replaces)
    for (const { database } of buckets)
      for (const master of masters) await master.call(String(database), 'FLUSHDB');
}

export async function exportToServer(
  job: ExportJob,
  buckets: readonly ExportedBucket[],
  server: RedisServer,
  replaces: boolean,
): Promise<void> {
  const masters = server.connect(job.connections);
  await prepareDatabases(job, masters, buckets, replaces);
  const [probe] = await masters[0]!.retry('0', [['HPTTL', 'key', 'FIELDS', '1', 'field']]);
  const hasFieldTtls = !(probe instanceof RespError && probe.message.startsWith('ERR unknown command'));
  const writers = masters.map((master) => new KeyWriter(master));
  await copyBuckets(job, buckets, (database, key, dump, expiresAtMs) => {
    if (!hasFieldTtls && dump[0] === RDB_TYPE.expiringHash)
      throw new QuoinError(
        'NOT_SUPPORTED',
        `fields of ${quoteKey(key)} have TTLs, which ${server.address} does not support; the export is incomplete`,
        {
          remedy: 'Export to Redis 7.4 or Valkey 9, or drop these TTLs with --no-field-ttls.',
        },
      );
    return writers[server.findMaster(key)]!.write(String(database), {
      key,
      expiresAtMs,
      value: readDumpValue(dump),
    });
  });
  for (const writer of writers) await writer.flush();
}
