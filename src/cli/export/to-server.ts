/**
 * Exports to a running server.
 *
 * Invariants:
 * - The server is changed only after all keys have been read into a temporary file, and every master has passed the checks.
 * - Without `--overwrite` or `--replace`, no key that the server has gets other content. Each pipeline checks that again.
 */
import { QuoinError } from '../../base/errors.js';
import { RespError } from '../../client/transport/resp-reader.js';
import { type DumpedValue, listNames, RDB_TYPE } from '../../types/dump/value-codec.js';
import { formatKeyCount, TransferProgress } from '../backup/progress.js';
import { RdbFileReader } from '../rdb/file-reader.js';
import { RdbFileWriter } from '../rdb/file-writer.js';
import { RandomAccessFile } from '../rdb/random-access-file.js';
import { DUMP_FOOTER_BYTES, listChunks, readDumpValue } from '../rdb/values.js';
import { ANY_DATABASE, asArray, type Connection, findInfoField } from '../redis/connection.js';
import { compareFile } from '../redis/file-comparison.js';
import { KeyReader, quoteKey } from '../redis/key-reader.js';
import { KeyWriter } from '../redis/key-writer.js';
import { parseBuckets, type RedisServer } from '../redis/servers.js';
import { checkCapacity, checkRetention, checkWritable, KeySummary } from '../redis/target-checks.js';
import { BUCKET_REMEDY, copyBuckets, type ExportedBucket, type ExportJob } from './export.js';
import { GuardedWriter, toDifferingError } from './guarded-writer.js';

const SPOOL_NAME = 'the temporary file';
/** Compact encodings can make a collection several times smaller in memory than its dump. */
const MAX_DUMP_INFLATION = 4;

interface TargetMaster {
  readonly connection: Connection;
  /** What the master is to receive, by database. */
  readonly summaries: Map<number, KeySummary>;
  /** The databases to flush. */
  readonly flushed: number[];
  /** The databases whose keys must not differ from the exported ones. */
  readonly compared: number[];
}

interface ServerExportOptions {
  /** Whether the databases are emptied first. */
  readonly replaces: boolean;
  /** Whether keys with other content are replaced. */
  readonly overwrites: boolean;
}

async function readInfo({ connection }: TargetMaster): Promise<string> {
  return String((await connection.retry(ANY_DATABASE, [['INFO']]))[0]);
}

function listStrings(value: DumpedValue): readonly Buffer[] {
  if (value.type === 'string') return [value.value];
  if (value.type === 'list') return value.elements;
  if (value.type === 'hash') return value.fields.map((field) => field.value);
  return value.type === 'stream' ? value.stream.entries.flatMap(({ fields }) => fields) : listNames(value);
}

function hasLongerString(dump: Buffer, limitBytes: number): boolean {
  if (dump.length <= limitBytes) return false;
  for (const chunk of listChunks(readDumpValue(dump)))
    if (listStrings(chunk).some(({ length }) => length > limitBytes)) return true;
  return false;
}

class ServerExport {
  readonly #job: ExportJob;
  readonly #server: RedisServer;
  readonly #spool: RandomAccessFile;
  readonly #masters: readonly TargetMaster[];

  constructor(job: ExportJob, server: RedisServer, spool: RandomAccessFile) {
    this.#job = job;
    this.#server = server;
    this.#spool = spool;
    this.#masters = server
      .connect(job.connections)
      .map((connection) => ({ connection, summaries: new Map(), flushed: [], compared: [] }));
  }

  async run(buckets: readonly ExportedBucket[], options: ServerExportOptions): Promise<void> {
    for (const bucket of buckets) await this.#planDatabase(bucket, options);
    if (!(await this.#hasCommand('XLEN')))
      throw new QuoinError(
        'NOT_SUPPORTED',
        `${this.#server.address} is older than Redis 5.0; nothing was written`,
        {
          remedy: 'Export to a newer server.',
        },
      );
    const isBeforeRedis7 = !(await this.#hasCommand('PEXPIRETIME'));
    await this.#readKeys(buckets, isBeforeRedis7);
    for (const master of this.#masters) await this.#check(master);
    for (const master of this.#masters)
      for (const database of master.compared) await this.#checkEqual(master, database);

    for (const { connection, flushed } of this.#masters)
      for (const database of flushed) await connection.call(String(database), 'FLUSHDB');
    const evictedBefore = await this.#countEvictions();
    await this.#writeKeys(isBeforeRedis7, !options.replaces && !options.overwrites);
    const evicted = (await this.#countEvictions()) - evictedBefore;
    if (evicted > 0)
      throw new QuoinError(
        'OUT_OF_MEMORY',
        `${this.#server.address} has evicted ${formatKeyCount(evicted)}, so the export is incomplete`,
        {
          remedy: 'Raise its maxmemory, and export again. Quoin still has all keys.',
        },
      );
  }

  /** Returns whether all masters know a command. It is sent without arguments, which needs no rights. */
  async #hasCommand(name: string): Promise<boolean> {
    for (const { connection } of this.#masters) {
      const [reply] = await connection.retry(ANY_DATABASE, [[name]]);
      if (reply instanceof RespError && reply.message.startsWith('ERR unknown command')) return false;
    }
    return true;
  }

  /** Returns the length of the longest string that all masters accept, as far as they tell. */
  async #readStringLimit(): Promise<number> {
    let limitBytes = Number.POSITIVE_INFINITY;
    for (const { connection } of this.#masters) {
      const [reply] = await connection.retry(ANY_DATABASE, [['CONFIG', 'GET', 'proto-max-bulk-len']]);
      limitBytes = Math.min(limitBytes, Number(String(asArray(reply)[1])) || limitBytes);
    }
    return limitBytes;
  }

  async #countEvictions(): Promise<number> {
    const infos = await Promise.all(this.#masters.map(readInfo));
    return infos.reduce((sum, info) => sum + Number(findInfoField(info, 'evicted_keys') ?? 0), 0);
  }

  async #planDatabase(
    { name, database, isImplied }: ExportedBucket,
    { replaces, overwrites }: ServerExportOptions,
  ): Promise<void> {
    let keys = 0;
    for (const { connection, flushed, compared } of this.#masters)
      try {
        const count = Number(await connection.call(String(database), 'DBSIZE'));
        keys += count;
        if (replaces && (count > 0 || !isImplied)) flushed.push(database);
        if (!replaces && !overwrites && count > 0) compared.push(database);
      } catch (error) {
        if (!(error instanceof QuoinError)) throw error;
        const isMissing = /DB index|SELECT is not allowed/.test(error.message);
        if (isImplied && (isMissing || error.code === 'NOT_PERMITTED')) return;
        if (!isMissing) throw error;
        throw new QuoinError(
          'NOT_SUPPORTED',
          `${connection.address} has no database ${database} for the bucket ${name}`,
          { remedy: BUCKET_REMEDY },
        );
      }
    if (keys === 0) return;
    if (!replaces)
      this.#job.warn(
        `database ${database} already has ${formatKeyCount(keys)}; keys that Quoin lacks stay, unless you add --replace`,
      );
    else if (isImplied)
      this.#job.warn(`the bucket ${name} is empty, so --replace empties database ${database}`);
  }

  async #readKeys(buckets: readonly ExportedBucket[], isBeforeRedis7: boolean): Promise<void> {
    const { address } = this.#server;
    const hasFieldTtls = await this.#hasCommand('HPTTL');
    const maxStringBytes = await this.#readStringLimit();
    const file = new RdbFileWriter(this.#spool);
    const job = isBeforeRedis7 ? { ...this.#job, keepsStreamCounters: false } : this.#job;
    await copyBuckets(job, buckets, 'reading', (database, key, dump, expiresAtMs) => {
      const isString = dump[0] === RDB_TYPE.string;
      const valueBytes = dump.length - DUMP_FOOTER_BYTES;
      if (!hasFieldTtls && dump[0] === RDB_TYPE.expiringHash)
        throw new QuoinError(
          'NOT_SUPPORTED',
          `fields of ${quoteKey(key)} have TTLs, which ${address} does not support; nothing was written`,
          {
            remedy: 'Export to Redis 7.4 or Valkey 9, or drop these TTLs with --no-field-ttls.',
          },
        );
      if (hasLongerString(dump, maxStringBytes))
        throw new QuoinError(
          'VALUE_TOO_LARGE',
          `${quoteKey(key)} has a value that is too long for ${address}; nothing was written`,
          {
            remedy: 'Raise its proto-max-bulk-len.',
          },
        );
      const { summaries } = this.#masters[this.#server.findMaster(key)]!;
      const summary = summaries.get(database) ?? new KeySummary();
      summaries.set(database, summary);
      summary.add(
        key,
        isString ? valueBytes : Math.floor(valueBytes / MAX_DUMP_INFLATION),
        isString,
        expiresAtMs === 0,
      );
      file.add(database, key, dump, expiresAtMs);
    });
    await file.finish();
  }

  async #check(master: TargetMaster): Promise<void> {
    const { connection, summaries, flushed } = master;
    const info = await readInfo(master);
    for (const database of new Set([...summaries.keys(), ...flushed])) {
      const summary = summaries.get(database);
      // The target may be another Quoin cluster.
      const bucket = parseBuckets(info).get(database);
      if (bucket !== undefined && summary !== undefined) checkRetention(bucket, summary.hasPersistentKeys);
      await checkWritable(connection, String(database), {
        summary,
        flushes: flushed.includes(database),
        listKeys: () =>
          new RdbFileReader(this.#spool, SPOOL_NAME).listNames(
            database,
            (key) => this.#masters[this.#server.findMaster(key)] === master,
          ),
      });
    }
    if (this.#server.isQuoin) return;
    if (findInfoField(info, 'evicted_keys') === undefined)
      this.#job.warn(`INFO of ${connection.address} is not available, so keys that it evicts go unnoticed`);
    const maxBytes = Number(findInfoField(info, 'maxmemory') ?? 0);
    const capacityBytes = Math.max(0, maxBytes - Number(findInfoField(info, 'used_memory_startup') ?? 0));
    const neededBytes = [...summaries.values()].reduce((sum, { minMemoryBytes }) => sum + minMemoryBytes, 0);
    checkCapacity(
      `the maxmemory of ${connection.address}`,
      neededBytes,
      maxBytes === 0 ? undefined : capacityBytes,
    );
  }

  /** Redis has no versions, so a key of an earlier export cannot be told from one that an application has written. */
  async #checkEqual(master: TargetMaster, database: number): Promise<void> {
    const { connection, summaries } = master;
    if (!summaries.has(database)) return;
    const differing = compareFile(new RdbFileReader(this.#spool, SPOOL_NAME), {
      database,
      includes: ({ key }) => this.#masters[this.#server.findMaster(key)] === master,
      server: new KeyReader(connection),
      selected: String(database),
    });
    try {
      for await (const { key, difference } of differing)
        if (difference !== 'missing')
          throw toDifferingError(connection, String(database), key, 'nothing was written');
    } catch (error) {
      if (!(error instanceof QuoinError) || error.code !== 'NOT_PERMITTED') throw error;
      throw new QuoinError(error.code, `${error.message}; nothing was written`, {
        cause: error,
        remedy: 'Give the user +@read, or replace keys of the same name unseen with --overwrite.',
      });
    }
  }

  async #writeKeys(isBeforeRedis7: boolean, isGuarded: boolean): Promise<void> {
    const writers = this.#masters.map(({ connection }) =>
      isGuarded
        ? new GuardedWriter(connection, isBeforeRedis7)
        : new KeyWriter(connection, { restoresStrings: isBeforeRedis7 }),
    );
    const reader = new RdbFileReader(this.#spool, SPOOL_NAME);
    const hadKeys = this.#masters.some(({ compared }) => compared.length > 0);
    const twins = hadKeys ? new RdbFileReader(this.#spool, SPOOL_NAME).keys() : undefined;
    const amounts = new TransferProgress(this.#job.io, this.#job.isQuiet, 'exporting');
    try {
      for (const key of reader.keys()) {
        const twin = twins?.next().value ?? undefined;
        await writers[this.#server.findMaster(key.key)]!.write(String(reader.database), key, twin);
        amounts.keys++;
        amounts.sizeBytes = reader.doneShare * this.#spool.sizeBytes;
        amounts.show(reader.doneShare);
      }
      for (const writer of writers) await writer.flush();
    } finally {
      amounts.end();
    }
  }
}

export async function exportToServer(
  job: ExportJob,
  buckets: readonly ExportedBucket[],
  server: RedisServer,
  options: ServerExportOptions,
): Promise<void> {
  const spool = RandomAccessFile.createTemporary();
  await new ServerExport(job, server, spool).run(buckets, options).finally(() => spool.close());
}
