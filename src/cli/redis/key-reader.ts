/** Reads the keys of a running Redis or Quoin with SCAN and DUMP. */

import { DecodeError } from '../../base/encoding/bytes.js';
import { QuoinError } from '../../base/errors.js';
import { computeSlot } from '../../base/slots.js';
import type { CommandArgv } from '../../client/transport/resp-client.js';
import { RespError, type RespValue } from '../../client/transport/resp-reader.js';
import { FIRST_BUILT_IN_ID } from '../../keyspace/types.js';
import { type RdbKey, readDumpValue } from '../rdb/values.js';
import { ANY_DATABASE, asArray, type Connection, findInfoField } from './connection.js';
import { FullSyncNeeded } from './replication-link.js';
import { parseBuckets } from './servers.js';

const SCAN_COUNT = '1000';
const MAX_BATCH_KEYS = 256;
/** The number of keys in a pipeline adapts to the size of the values, so that its replies have about this size. */
const BATCH_BYTES = 8 * 1024 * 1024;
const MAX_SHOWN_KEY_BYTES = 80;

export interface DumpedKey {
  readonly key: Buffer;
  /** A key that does not exist has no dump. */
  readonly dump: Buffer | undefined;
  /** Milliseconds since 1970, or 0 if the key does not expire. */
  readonly expiresAtMs: number;
}

export interface ReplicationPosition {
  /** Redis has replication ids from 4.0 on. */
  readonly id: string | undefined;
  readonly offset: number;
}

interface PositionedKeys {
  readonly keys: DumpedKey[];
  readonly position: ReplicationPosition;
}

export function parsePosition(info: RespValue | undefined): ReplicationPosition {
  return {
    id: findInfoField(info, 'master_replid'),
    offset: Number(findInfoField(info, 'master_repl_offset')),
  };
}

/** Quotes a key for a message. Bytes that are not printable ASCII are escaped as redis-cli does. */
export function quoteKey(key: Buffer): string {
  const text = key
    .toString('latin1', 0, MAX_SHOWN_KEY_BYTES)
    .replace(/[^ !#-[\]-~]/g, (letter) => `\\x${letter.charCodeAt(0).toString(16).padStart(2, '0')}`);
  return `"${text}"${key.length > MAX_SHOWN_KEY_BYTES ? '...' : ''}`;
}

/** Returns undefined for a key that does not exist. */
export function decodeKey({ key, dump, expiresAtMs }: DumpedKey): RdbKey | undefined {
  try {
    return dump && { key, expiresAtMs, value: readDumpValue(dump) };
  } catch (cause) {
    if (!(cause instanceof DecodeError)) throw cause;
    return { key, expiresAtMs, value: { type: 'unsupported', reason: 'a dump that cannot be read' } };
  }
}

export class KeyReader {
  readonly connection: Connection;
  #batchKeys = 8;
  /** Redis has PEXPIRETIME from 7.0 on. */
  #expiryCommand: 'PEXPIRETIME' | 'PTTL' | undefined;

  constructor(connection: Connection) {
    this.connection = connection;
  }

  /** Returns the numbers of the databases that hold keys. */
  async listDatabases(): Promise<number[]> {
    const info = String(await this.connection.call(ANY_DATABASE, 'INFO', 'keyspace'));
    const databases = [...info.matchAll(/^db(\d+):/gm)].map(([, number]) => Number(number));
    // INFO of Quoin leaves out a bucket that it could not count in time.
    for (const id of parseBuckets(info).keys())
      if (
        id < FIRST_BUILT_IN_ID &&
        !databases.includes(id) &&
        (await this.countPermittedKeys(String(id))) > 0
      )
        databases.push(id);
    return databases;
  }

  /** Returns the number of keys in a database, or 0 if the user has no right to it. */
  async countPermittedKeys(database: string): Promise<number> {
    try {
      return Number(await this.connection.call(database, 'DBSIZE'));
    } catch (error) {
      if (error instanceof QuoinError && error.code === 'NOT_PERMITTED') return 0;
      throw error;
    }
  }

  /** Yields every key that exists throughout the scan. Redis may list a key twice; Quoin does not. */
  async *scan(database: string): AsyncGenerator<Buffer[], void, undefined> {
    let cursor = '0';
    do {
      const [next, keys] = asArray(await this.connection.call(database, 'SCAN', cursor, 'COUNT', SCAN_COUNT));
      cursor = String(next);
      yield asArray(keys).filter((key) => Buffer.isBuffer(key));
    } while (cursor !== '0');
  }

  /** Runs a command for each key, and returns the replies. */
  async callEach(database: string, command: string, keys: readonly Buffer[]): Promise<RespValue[]> {
    const replies = await this.connection.retry(
      database,
      keys.map((key) => [command, key]),
    );
    return replies.map((reply, index) => this.#check(reply, keys[index]!));
  }

  /** Yields the keys in the given order, including those that do not exist. */
  async *read(database: string, keys: readonly Buffer[]): AsyncGenerator<DumpedKey, void, undefined> {
    for (let at = 0; at < keys.length;) {
      const batch = keys.slice(at, at + this.#batchKeys);
      const replies = await this.connection.retry(
        database,
        await this.#buildReads(database, batch),
        batch.length > 1,
      );
      // A small node may lack the memory for all these values at once, however often they are requested.
      const rejectedAt = replies.findIndex((reply) => this.connection.isOverload(reply));
      const answered = rejectedAt < 0 ? batch : batch.slice(0, Math.floor(rejectedAt / 2));
      if (rejectedAt < 0) this.#resizeBatch(replies);
      else this.#batchKeys = 1;
      at += answered.length;
      yield* this.#parseReads(answered, replies);
    }
  }

  /**
   * Reads keys in transactions, and yields them with the position of the replication stream that their values reflect.
   * In a Redis Cluster a transaction has the keys of one slot. Keys whose position could not be determined are left out.
   */
  async *readAtPosition(
    database: string,
    keys: readonly Buffer[],
    isCluster: boolean,
  ): AsyncGenerator<PositionedKeys, void, undefined> {
    const findSlot = (key: Buffer): number => (isCluster ? computeSlot(key) : 0);
    const sorted = keys.toSorted((left, right) => findSlot(left) - findSlot(right));
    for (let at = 0; at < sorted.length;) {
      const groups = new Map<number, Buffer[]>();
      for (const key of sorted.slice(at, at + this.#batchKeys)) {
        if (groups.get(findSlot(key))?.push(key) === undefined) groups.set(findSlot(key), [key]);
        at++;
      }
      const commands: CommandArgv[] = [];
      for (const group of groups.values())
        commands.push(['MULTI'], ['INFO', 'replication'], ...(await this.#buildReads(database, group)), [
          'EXEC',
        ]);
      const replies = await this.connection.retry(database, commands);
      if (replies.some((reply) => reply instanceof RespError && /^(OOM|MISCONF) /.test(reply.message))) {
        yield* this.#readWithoutTransaction(database, [...groups.values()].flat());
        continue;
      }
      this.#resizeBatch(replies.flat());
      for (const group of groups.values()) {
        const own = replies.splice(0, 2 * group.length + 3).map((reply) => this.#check(reply, group[0]!));
        const [info, ...results] = asArray(own.at(-1));
        yield { keys: this.#parseReads(group, results), position: parsePosition(info) };
      }
    }
  }

  /**
   * A server at its `maxmemory` rejects transactions. The keys reflect a position too if it is the same before and after reading
   * them, which is likely for a short pipeline.
   */
  async *#readWithoutTransaction(
    database: string,
    keys: readonly Buffer[],
  ): AsyncGenerator<PositionedKeys, void, undefined> {
    const info = ['INFO', 'replication'];
    const replies = await this.connection.retry(database, [
      info,
      ...(await this.#buildReads(database, keys)),
      info,
    ]);
    const position = parsePosition(this.#check(replies[0], keys[0]!));
    if (position.offset !== parsePosition(replies.at(-1)).offset) {
      this.#batchKeys = Math.ceil(this.#batchKeys / 2);
      return;
    }
    this.#resizeBatch(replies);
    yield { keys: this.#parseReads(keys, replies.slice(1)), position };
  }

  async #buildReads(database: string, keys: readonly Buffer[]): Promise<CommandArgv[]> {
    if (this.#expiryCommand === undefined) {
      const [reply] = await this.connection.retry(database, [['PEXPIRETIME', keys[0]!]]);
      this.#expiryCommand = reply instanceof RespError ? 'PTTL' : 'PEXPIRETIME';
    }
    const expiryCommand = this.#expiryCommand;
    return keys.flatMap((key) => [
      ['DUMP', key],
      [expiryCommand, key],
    ]);
  }

  #parseReads(keys: readonly Buffer[], replies: readonly RespValue[]): DumpedKey[] {
    const baseMs = this.#expiryCommand === 'PTTL' ? Date.now() : 0;
    return keys.map((key, index) => {
      const dump = this.#check(replies[2 * index], key);
      const expiry = Number(this.#check(replies[2 * index + 1], key));
      const exists = Buffer.isBuffer(dump) && expiry !== -2;
      return { key, dump: exists ? dump : undefined, expiresAtMs: expiry < 0 ? 0 : baseMs + expiry };
    });
  }

  #resizeBatch(replies: readonly RespValue[]): void {
    const sizeBytes = replies.reduce<number>(
      (sum, reply) => sum + (Buffer.isBuffer(reply) ? reply.length : 0),
      1,
    );
    const factor = Math.min(2, BATCH_BYTES / sizeBytes);
    this.#batchKeys = Math.min(Math.ceil(this.#batchKeys * factor), MAX_BATCH_KEYS);
  }

  #check(reply: RespValue | undefined, key: Buffer): RespValue {
    if (!(reply instanceof RespError)) return reply ?? null;
    if (/^(MOVED|ASK) /.test(reply.message))
      throw new FullSyncNeeded(`the slot of ${quoteKey(key)} has moved to another master`);
    const { code, message, remedy } = this.connection.toError(reply);
    throw new QuoinError(code, `cannot read ${quoteKey(key)}: ${message}`, { cause: reply, remedy });
  }
}
