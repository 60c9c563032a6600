/**
 * Writes keys to Quoin or Redis in pipelines, and replaces keys of the same name.
 *
 * Invariant: a pipeline has the same result when it is sent again after any of its commands have run, so it is retried after a failover.
 */
import { QuoinError } from '../../base/errors.js';
import type { CommandArgv } from '../../client/transport/resp-client.js';
import { RespError } from '../../client/transport/resp-reader.js';
import { encodeDump } from '../../types/dump/dump.js';
import type { DumpedStream } from '../../types/dump/stream-dump.js';
import { type DumpedValue, listNames } from '../../types/dump/value-codec.js';
import { formatScore } from '../../types/scores.js';
import { formatStreamId } from '../../types/stream/stream-id.js';
import { listChunks, type RdbKey } from '../rdb/values.js';
import { asArray, type Connection } from './connection.js';
import { quoteKey } from './key-reader.js';
import { toStagingKey } from './staging-keys.js';

const PIPELINE_COMMANDS = 2000;
/** Size limit of a pipeline. Each argument counts 32 bytes besides its length, which also bounds the number of elements. */
const PIPELINE_BYTES = 1024 * 1024;
const ARG_OVERHEAD_BYTES = 32;
/** Maximum number of elements in one command, because a node serves nothing else while it runs a command. */
const COMMAND_ELEMENTS = 1000;
/** Redis allows later expiry times than Quoin can store. They are capped at this one, which is after the year 250,000. */
export const MAX_EXPIRY_MS = 8e15;
const MAX_FIELD_EXPIRY_MS = 2 ** 48 - 1;
/** The replies to an XADD and to a RENAME that are repeated. */
const ALREADY_DONE = /equal or smaller than the target stream top item|no such key/;

function* slice<Item>(items: readonly Item[]): Generator<readonly Item[], void, undefined> {
  for (let at = 0; at < items.length; at += COMMAND_ELEMENTS) yield items.slice(at, at + COMMAND_ELEMENTS);
}

/** Hashes whose fields expire are written with commands, because Redis and Valkey do not read each other's dumps of them. */
function fitsOneRestore(value: DumpedValue): boolean {
  if (value.type === 'stream') return true;
  if (value.type === 'hash' && value.fields.some(({ expiresAtMs }) => expiresAtMs !== 0)) return false;
  return (value.type === 'list' ? value.elements : listNames(value)).length <= COMMAND_ELEMENTS;
}

function fitsOneTransaction(value: RdbKey['value']): boolean {
  return value.type === 'hash' && value.fields.length <= COMMAND_ELEMENTS;
}

/** Returns when the last element of a chunk expires. */
function findLastExpiryMs(chunk: DumpedValue): number {
  if (chunk.type !== 'hash') return Number.POSITIVE_INFINITY;
  return chunk.fields.reduce(
    (lastMs, { expiresAtMs }) => Math.max(lastMs, expiresAtMs || Number.POSITIVE_INFINITY),
    0,
  );
}

interface KeyWriterOptions {
  /** This is for servers whose SET may lack PXAT. */
  readonly restoresStrings?: boolean;
  /**
   * Resolves to whether the user may run a transaction, and rename `stagingKey` if one is given. Otherwise a value that takes
   * several commands is written in place, where readers see it grow.
   */
  readonly mayReplaceAtomically?: (database: string, stagingKey?: Buffer) => Promise<boolean>;
}

type WriterConnection = Pick<Connection, 'retry' | 'toError'>;

export class KeyWriter {
  readonly #connection: WriterConnection;
  readonly #options: KeyWriterOptions;
  #database = '0';
  #commands: CommandArgv[] = [];
  #sizeBytes = 0;

  constructor(connection: WriterConnection, options: KeyWriterOptions = {}) {
    this.#options = options;
    this.#connection = connection;
  }

  /** The key is written at the latest when `flush` has resolved. */
  async write(database: string, { key, value, expiresAtMs }: RdbKey): Promise<void> {
    if (database !== this.#database) await this.#select(database);
    const expiry = String(Math.min(expiresAtMs, MAX_EXPIRY_MS));
    if (value.type === 'string' && (expiresAtMs === 0 || this.#options.restoresStrings !== true))
      this.#add(expiresAtMs === 0 ? ['SET', key, value.value] : ['SET', key, value.value, 'PXAT', expiry]);
    else if (value.type !== 'chunked' && value.type !== 'unsupported' && fitsOneRestore(value))
      this.#add(['RESTORE', key, expiry, encodeDump(value), 'REPLACE', 'ABSTTL']);
    else {
      const isInTransaction = await this.#writeCollection(key, value);
      if (expiresAtMs !== 0) this.#add(['PEXPIREAT', key, expiry]);
      if (isInTransaction) this.#add(['EXEC']);
      // The next key may have the same staging key, which a repeated RENAME must not find.
      if (!fitsOneTransaction(value)) await this.flush();
    }
    if (this.#isFull) await this.flush();
  }

  /** Resolves to whether the key is replaced in a transaction, which the caller must end. */
  async #writeCollection(key: Buffer, value: RdbKey['value']): Promise<boolean> {
    const stagingKey = fitsOneTransaction(value) ? undefined : toStagingKey(key);
    if ((await this.#options.mayReplaceAtomically?.(this.#database, stagingKey)) !== true) {
      await this.#writeChunks(key, listChunks(value));
      return false;
    }
    if (stagingKey === undefined) {
      this.#add(['MULTI']);
      this.#add(['DEL', key]);
      for (const chunk of listChunks(value)) this.#addMembers(key, chunk);
      return true;
    }
    const lastExpiryMs = await this.#writeChunks(stagingKey, listChunks(value));
    // The elements must have succeeded before the rename, and must not be repeated after it.
    await this.flush();
    this.#add(['MULTI']);
    // If all fields have expired by now, there is nothing to rename, and the old value must go too.
    const mayVanish = lastExpiryMs <= MAX_FIELD_EXPIRY_MS;
    if (mayVanish) this.#add(['PEXPIREAT', key, String(lastExpiryMs)]);
    this.#add(['RENAME', stagingKey, key]);
    if (mayVanish) this.#add(['PERSIST', key]);
    return true;
  }

  async remove(database: string, key: Buffer): Promise<void> {
    await this.#select(database);
    this.#add(['DEL', key]);
    if (this.#isFull) await this.flush();
  }

  async flush(): Promise<void> {
    const commands = this.#commands;
    if (commands.length === 0) return;
    this.#commands = [];
    this.#sizeBytes = 0;
    const replies = await this.#connection.retry(this.#database, commands);
    for (const [index, reply] of replies.entries()) {
      const failure = Array.isArray(reply) ? asArray(reply).find(isFailure) : reply;
      if (!isFailure(failure)) continue;
      const { code, message, remedy } = this.#connection.toError(failure);
      // EXEC has no key, so the key of the preceding command is reported.
      const key = commands[index]![1] ?? commands[index - 1]?.[1] ?? '';
      throw new QuoinError(code, `cannot write ${quoteKey(Buffer.from(key))}: ${message}`, { remedy });
    }
  }

  get #isFull(): boolean {
    return this.#commands.length >= PIPELINE_COMMANDS || this.#sizeBytes >= PIPELINE_BYTES;
  }

  async #select(database: string): Promise<void> {
    if (database !== this.#database) await this.flush();
    this.#database = database;
  }

  #add(argv: CommandArgv): void {
    this.#commands.push(argv);
    for (const { length } of argv) this.#sizeBytes += length + ARG_OVERHEAD_BYTES;
  }

  /** Resolves to the time at which the last element expires. */
  async #writeChunks(key: Buffer, chunks: Iterable<DumpedValue>): Promise<number> {
    this.#add(['DEL', key]);
    let listLength = 0;
    let metadata: DumpedStream | undefined;
    let lastExpiryMs = 0;
    for (const chunk of chunks) {
      lastExpiryMs = Math.max(lastExpiryMs, findLastExpiryMs(chunk));
      if (chunk.type === 'list')
        for (const elements of slice(chunk.elements)) {
          // LTRIM removes what an earlier attempt of this pipeline has pushed.
          if (listLength > 0) this.#add(['LTRIM', key, '0', String(listLength - 1)]);
          this.#add(['RPUSH', key, ...elements]);
          listLength += elements.length;
          if (this.#isFull) await this.flush();
        }
      else if (chunk.type !== 'stream') this.#addMembers(key, chunk);
      else if (metadata === undefined) {
        metadata = chunk.stream;
        // XADD accepts only ids above the last one, so the true ids are set at the end.
        const stream = { ...metadata, lastId: 0n, maxDeletedId: 0n };
        this.#add(['RESTORE', key, '0', encodeDump({ type: 'stream', stream }), 'REPLACE']);
        await this.flush();
      } else await this.#writeEntries(key, chunk.stream);
      if (this.#isFull) await this.flush();
    }
    if (metadata === undefined) return lastExpiryMs;
    const { lastId, entriesAdded, maxDeletedId } = metadata;
    const counters = ['ENTRIESADDED', String(entriesAdded), 'MAXDELETEDID', formatStreamId(maxDeletedId)];
    this.#add(['XSETID', key, formatStreamId(lastId), ...(metadata.lacksCounters ? [] : counters)]);
    return lastExpiryMs;
  }

  #addMembers(key: Buffer, chunk: DumpedValue): void {
    if (chunk.type === 'set')
      for (const members of slice(chunk.members)) this.#add(['SADD', key, ...members]);
    else if (chunk.type === 'zset')
      for (const scored of slice(chunk.scored))
        this.#add(['ZADD', key, ...scored.flatMap(({ member, score }) => [formatScore(score), member])]);
    else if (chunk.type === 'hash')
      for (const fields of slice(chunk.fields)) {
        this.#add(['HSET', key, ...fields.flatMap(({ field, value }) => [field, value])]);
        for (const { field, expiresAtMs } of fields)
          if (expiresAtMs !== 0)
            this.#add([
              'HPEXPIREAT',
              key,
              String(Math.min(expiresAtMs, MAX_FIELD_EXPIRY_MS)),
              'FIELDS',
              '1',
              field,
            ]);
      }
  }

  /** Each pipeline has one transaction: an entry that failed could not be added once a later one had succeeded. */
  async #writeEntries(key: Buffer, stream: DumpedStream): Promise<void> {
    for (const entries of slice(stream.entries)) {
      this.#add(['MULTI']);
      for (const { id, fields } of entries) this.#add(['XADD', key, formatStreamId(id), ...fields]);
      this.#add(['EXEC']);
      await this.flush();
    }
  }
}

function isFailure(reply: unknown): reply is RespError {
  return reply instanceof RespError && !ALREADY_DONE.test(reply.message);
}
