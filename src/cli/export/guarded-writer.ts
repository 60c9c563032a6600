/**
 * Writes the keys of an export to one master, and stops at those that another client writes meanwhile.
 *
 * Invariant: a key is read just before the pipeline that first writes it, and must be absent or equal then.
 */
import { QuoinError } from '../../base/errors.js';
import type { RdbKey } from '../rdb/values.js';
import type { Connection } from '../redis/connection.js';
import { fetchFingerprints } from '../redis/file-comparison.js';
import { type Fingerprint, findDifference, takeFingerprint } from '../redis/fingerprint.js';
import { KeyReader, quoteKey } from '../redis/key-reader.js';
import { KeyWriter } from '../redis/key-writer.js';

interface UncheckedKey {
  readonly key: Buffer;
  /** It is not taken if the databases were empty, where any key is another client's. */
  readonly fingerprint: Fingerprint | undefined;
}

export function toDifferingError(
  { address }: Connection,
  database: string,
  key: Buffer,
  outcome: string,
): QuoinError {
  return new QuoinError(
    'BUCKET_NOT_EMPTY',
    `database ${database} of ${address} has keys that differ from Quoin's, such as ${quoteKey(key)}; ${outcome}`,
    { remedy: 'Replace such keys with --overwrite, or empty the database first with --replace.' },
  );
}

export class GuardedWriter {
  readonly #writer: KeyWriter;
  readonly #reader: KeyReader;
  #database: string | undefined;
  #unchecked: UncheckedKey[] = [];
  /** Fields expire, so both sides of a comparison are taken at the same time. */
  #nowMs = 0;

  constructor(connection: Connection, restoresStrings: boolean) {
    this.#reader = new KeyReader(connection);
    this.#writer = new KeyWriter(
      {
        toError: (reply) => connection.toError(reply),
        retry: async (database, commands) => {
          await this.#check(database);
          return await connection.retry(database, commands);
        },
      },
      { restoresStrings },
    );
  }

  /** `twin` is the same key from another reader, because the chunks of a value can be iterated only once. */
  async write(database: string, key: RdbKey, twin: RdbKey | undefined): Promise<void> {
    if (database !== this.#database) await this.flush();
    this.#database = database;
    if (this.#unchecked.length === 0) this.#nowMs = Date.now();
    const fingerprint = takeFingerprint(twin, this.#nowMs);
    this.#unchecked.push({ key: key.key, fingerprint });
    await this.#writer.write(database, key);
  }

  flush(): Promise<void> {
    return this.#writer.flush();
  }

  async #check(database: string): Promise<void> {
    const unchecked = this.#unchecked.splice(0);
    if (unchecked.length === 0) return;
    const keys = unchecked.map(({ key }) => key);
    const counts = await this.#reader.callEach(database, 'EXISTS', keys).catch((error: unknown) => {
      // An export to an empty database needs no right to read.
      if (error instanceof QuoinError && error.code === 'NOT_PERMITTED') return [];
      throw error;
    });
    const existing = unchecked.filter((_, at) => counts[at] === 1);
    const names = existing.map(({ key }) => key);
    const held = await fetchFingerprints(this.#reader, database, names, this.#nowMs);
    for (const [at, { key, fingerprint }] of existing.entries())
      if (held[at] !== undefined && findDifference(fingerprint, held[at]) !== undefined)
        throw toDifferingError(this.#reader.connection, database, key, 'the export is incomplete');
  }
}
