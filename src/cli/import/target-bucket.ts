/**
 * A bucket that an import writes to. Every write gives a key a new version, so a key whose version is not the recorded one is
 * *foreign*: another client has created, changed or deleted it.
 *
 * Invariants:
 * - A key is recorded as pending before a write to it is sent, so a run that is killed leaves no unrecorded keys.
 * - The versions are checked before each batch, and the import stops instead of changing a foreign key. Only a single copy with
 *   `--overwrite` is not checked.
 */

import { setImmediate as nextTick } from 'node:timers/promises';
import { invariant, QuoinError } from '../../base/errors.js';
import type { CommandArgv } from '../../client/transport/resp-client.js';
import { RespError, type RespValue } from '../../client/transport/resp-reader.js';
import { highestVersionAt } from '../../protocol/time/hybrid-clock.js';
import { type Connection, isTransient } from '../redis/connection.js';
import { KeyReader, quoteKey } from '../redis/key-reader.js';
import { isStagingKey } from '../redis/staging-keys.js';
import type { Destination } from './destinations.js';
import type { ImportJob } from './job.js';
import { KeyFilter } from './key-filter.js';
import type { MasterPosition } from './source-history.js';
import type { RecordEntry, WriteRecord, WrittenKey } from './write-record.js';

/** Allows for the difference between this clock and the cluster's, and for the time that a write takes to reach the log. */
const CLOCK_TOLERANCE_MS = 2000;

export interface BatchWrite {
  readonly argv: CommandArgv;
  readonly keys: readonly Buffer[];
}

/** A key of a batch. */
interface BatchKey {
  readonly key: Buffer;
  readonly fieldExpiryMs: number;
  /** The flag is false if the last command leaves the key without a TTL, which saves reading it. */
  readonly mayExpire: boolean;
}

const toId = (key: Buffer): string => key.toString('latin1');
const hasPassed = (timeMs: number): boolean => timeMs !== 0 && timeMs <= Date.now() + CLOCK_TOLERANCE_MS;

/** Returns the expiry that a command gives to fields, or 0. Masters replicate it as an absolute time in milliseconds. */
function findFieldExpiry(name: string, argv: CommandArgv): number {
  if (!/^(hp?expire(at)?|h[gs]etex)$/.test(name)) return 0;
  const option = name.endsWith('etex')
    ? argv.slice(0, 6).findIndex((arg, at) => at > 1 && /^[ep]x(at)?$/i.test(String(arg)))
    : 1;
  return option < 0 ? 0 : Number(String(argv[option + 1])) || 0;
}

export class TargetBucket {
  readonly database: number;
  readonly destination: Destination;
  readonly record: WriteRecord;
  readonly #job: Pick<ImportJob, 'follows' | 'overwrites'>;
  /** Foreign keys that a single copy may write, each with its version as the namespace. */
  #accepted: KeyFilter | undefined;
  /** The keys whose last write has an unknown outcome. They are written again at once, and have any version until then. */
  readonly #unconfirmed = new Set<string>();
  #generation = 0;
  #positions: readonly MasterPosition[] = [];

  constructor(database: number, destination: Destination, record: WriteRecord, job: ImportJob) {
    this.database = database;
    this.destination = destination;
    this.record = record;
    this.#job = job;
  }

  /** Begins a full copy. `positions` advance with the source, and are recorded with each write. */
  async begin(positions: readonly MasterPosition[], forgetsKeys: boolean): Promise<void> {
    this.#positions = positions;
    this.#generation = await this.record.takeOver(positions, forgetsKeys);
  }

  /** `isExtra` says that the source lacks the key, so that `--overwrite` would not help. */
  toForeignError(key: Buffer, outcome: string, isExtra = false): QuoinError {
    const overwrite = isExtra ? '' : "replace such keys by the source's with --overwrite, ";
    const origin =
      this.record.header === undefined
        ? 'differ from the source and that this import has no record of'
        : 'another client has written or deleted';
    return new QuoinError(
      'BUCKET_NOT_EMPTY',
      `the bucket ${this.destination.name} has keys that ${origin}, such as ${quoteKey(key)}; ${outcome}`,
      {
        remedy: `If the application has moved to Quoin, do not import again. Otherwise ${overwrite}discard all keys of the bucket with --replace, or name another bucket with --bucket ${this.database}=NAME.`,
      },
    );
  }

  /** Yields the foreign keys, page by page. A page may have none. No write may be in flight. */
  async *listForeignKeys(connection: Connection): AsyncGenerator<Buffer[], void, undefined> {
    this.#unconfirmed.clear();
    for await (const keys of new KeyReader(connection).scan(this.destination.name))
      yield keys.filter((key) => this.record.find(key) === undefined);
    for (const page of this.record.list())
      yield await this.#findForeign(
        connection,
        page.map(([key]) => key),
      );
  }

  async isForeign(connection: Connection, key: Buffer): Promise<boolean> {
    return (await this.#findForeign(connection, [key])).length > 0;
  }

  /** Records keys as the import's own if `verify` passes. Their versions are read first, so a later write still shows. */
  async acquire(connection: Connection, keys: readonly Buffer[], verify: () => Promise<void>): Promise<void> {
    const batch = keys.map((key) => ({ key, fieldExpiryMs: 0, mayExpire: true }));
    const replies = await this.#read(connection, this.#buildReads(batch));
    await verify();
    this.#confirm(batch, replies, this.#generation - 1);
  }

  /** Lets a single copy write these foreign keys while they have their current versions. The caller then compares their values. */
  async accept(connection: Connection, keys: readonly Buffer[], expectedCount: number): Promise<void> {
    const versions = await this.#readVersions(connection, keys);
    this.#accepted ??= KeyFilter.forKeys(expectedCount);
    for (const [at, key] of keys.entries()) this.#accepted.add(key, versions[at]);
  }

  /** Sends `commands`, which contain `writes`, and returns their replies. Only idempotent ones may use `retry`. */
  async write(
    connection: Connection,
    mode: 'send' | 'retry',
    commands: readonly CommandArgv[],
    writes: readonly BatchWrite[],
  ): Promise<RespValue[]> {
    invariant(this.#generation > 0, 'a bucket is written only after it has passed the checks');
    const batch = this.#listKeys(writes);
    const { follows, overwrites } = this.#job;
    const keys = batch.map(({ key }) => key);
    const [foreign] = follows || !overwrites ? await this.#findForeign(connection, keys, this.#accepted) : [];
    if (foreign !== undefined)
      throw this.toForeignError(
        foreign,
        follows ? 'the source is no longer followed' : 'the import is incomplete',
      );
    const version = highestVersionAt(Date.now(), CLOCK_TOLERANCE_MS);
    const generation = this.#generation;
    this.record.update(
      batch.map(({ key, fieldExpiryMs }) => [
        key,
        { version, isPending: true, expiresAtMs: 0, fieldExpiryMs, generation },
      ]),
      this.#positions,
    );
    for (const { key } of batch) this.#unconfirmed.add(toId(key));
    const replies = await connection[mode](this.destination.name, [...commands, ...this.#buildReads(batch)]);
    const failure = replies.find(
      (reply, at) =>
        reply instanceof RespError && (at >= commands.length || isTransient(connection.toError(reply))),
    );
    if (failure instanceof RespError) throw connection.toError(failure);
    this.#confirm(batch, replies.splice(commands.length), generation);
    return replies;
  }

  /** Returns whether the user may run a transaction, and rename the staging key if there is one. */
  async mayReplaceAtomically(connection: Connection, stagingKey: Buffer | undefined): Promise<boolean> {
    const { name, allowsMulti } = this.destination;
    if (!allowsMulti || stagingKey === undefined) return allowsMulti;
    // Renaming a key to itself changes nothing.
    const [reply] = await connection.retry(name, [['RENAME', stagingKey, stagingKey]]);
    return !(reply instanceof RespError && connection.toError(reply).code === 'NOT_PERMITTED');
  }

  /** Deletes the import's own keys: all of them, those that the current full copy has not written, or its staging keys. */
  async removeKeys(connection: Connection, which: 'all' | 'outdated' | 'staging'): Promise<void> {
    invariant(this.#job.follows || which === 'staging', 'only an import that follows deletes copied keys');
    for (const page of this.record.list()) {
      const writes = page
        .filter(([key]) => which !== 'staging' || isStagingKey(key))
        .filter(([, { generation }]) => which === 'all' || generation !== this.#generation)
        .map(([key]) => ({ argv: ['DEL', key], keys: [key] }));
      // Signals and replication links are served between pages.
      if (writes.length === 0) await nextTick();
      else
        throwFirstError(
          connection,
          await this.write(
            connection,
            'retry',
            writes.map(({ argv }) => argv),
            writes,
          ),
        );
    }
  }

  #listKeys(writes: readonly BatchWrite[]): BatchKey[] {
    const batch = new Map<string, BatchKey>();
    for (const { argv, keys } of writes) {
      const name = String(argv[0]).toLowerCase();
      const resets = name === 'del' || (name === 'set' && argv.length === 3);
      let fieldExpiryMs = findFieldExpiry(name, argv);
      for (const key of keys) {
        const earlierMs = resets ? 0 : ((batch.get(toId(key)) ?? this.record.find(key))?.fieldExpiryMs ?? 0);
        // The time passes on to the command's later keys, because RENAME and COPY carry the fields there.
        fieldExpiryMs = Math.min(fieldExpiryMs || earlierMs, earlierMs || fieldExpiryMs);
        batch.set(toId(key), { key, fieldExpiryMs, mayExpire: !resets });
      }
    }
    return [...batch.values()];
  }

  #buildVersionRead(key: Buffer): CommandArgv {
    return ['QUOIN.KEYVERSION', this.destination.name, key];
  }

  #buildReads(batch: readonly BatchKey[]): CommandArgv[] {
    return [
      ...batch.map(({ key }) => this.#buildVersionRead(key)),
      ...batch.filter(({ mayExpire }) => mayExpire).map(({ key }) => ['PEXPIRETIME', key]),
    ];
  }

  /** Records the replies to `#buildReads`. */
  #confirm(batch: readonly BatchKey[], replies: readonly RespValue[], generation: number): void {
    let expiryIndex = batch.length;
    const entries = batch.map(({ key, fieldExpiryMs, mayExpire }, index): RecordEntry => {
      this.#unconfirmed.delete(toId(key));
      const version = Number(replies[index]);
      const expiry = mayExpire ? Number(replies[expiryIndex++]) : -1;
      if (version === 0 || expiry === -2) return [key, undefined];
      return [
        key,
        { version, isPending: false, expiresAtMs: Math.max(0, expiry), fieldExpiryMs, generation },
      ];
    });
    this.record.update(entries, this.#positions);
  }

  async #read(connection: Connection, commands: readonly CommandArgv[]): Promise<RespValue[]> {
    const replies = await connection.retry(this.destination.name, commands);
    throwFirstError(connection, replies);
    return replies;
  }

  async #readVersions(connection: Connection, keys: readonly Buffer[]): Promise<number[]> {
    const reads = keys.map((key) => this.#buildVersionRead(key));
    return (await this.#read(connection, reads)).map(Number);
  }

  async #findForeign(
    connection: Connection,
    keys: readonly Buffer[],
    accepted?: KeyFilter,
  ): Promise<Buffer[]> {
    const versions = await this.#readVersions(connection, keys);
    return keys.filter(
      (key, at) =>
        !isUnchanged(this.record.find(key), versions[at]!) &&
        !this.#unconfirmed.has(toId(key)) &&
        accepted?.has(key, versions[at]) !== true,
    );
  }
}

function throwFirstError(connection: Connection, replies: readonly RespValue[]): void {
  const failure = replies.find((reply) => reply instanceof RespError);
  if (failure !== undefined) throw connection.toError(failure);
}

/** Returns whether the import's writes and expiry explain a key's version, which is 0 for an absent key. */
function isUnchanged(written: WrittenKey | undefined, version: number): boolean {
  if (written === undefined) return version === 0;
  if (version === written.version || hasPassed(written.fieldExpiryMs)) return true;
  return written.isPending ? version < written.version : version === 0 && hasPassed(written.expiresAtMs);
}
