/**
 * Reads whole tables page by page, as they are now or as of one moment (`quoin.read-rows`).
 *
 * Invariants:
 * - a snapshot never begins again after its first page: it yields one moment, or rejects;
 * - the reader holds one page, which ends after 1,000 rows or a mebibyte.
 */
import type { FollowedEntry } from '../../base/encoding/index-page.js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { checkBucketOptions } from '../bucket/arguments.js';
import type { CallOptions } from '../bucket/inputs.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { decodeBytesReply, decodeListReply } from '../collections/command.js';
import { InvalidValues, reportInvalid } from '../json/invalid-values.js';
import { isThenable } from '../json/values.js';
import { isSameStore } from '../transactions/same-store.js';
import type { StructureBucket } from '../transactions/structures.js';
import { decodePageReply } from './index-pages.js';
import type { TableParts } from './parts.js';

/** The property with which a table gives its parts to a snapshot. */
export const TABLE_PARTS = Symbol('the parts of a table');

type PageRunner = Pick<StructureBucket, 'runCommand'>;

const NOTHING = Buffer.alloc(0);

/** Yields the stored rows of these tables, in the order of their keys. */
export async function* readRowPages(
  runner: PageRunner,
  names: readonly string[],
  mode: 'latest' | 'snapshot',
  signal: AbortSignal | undefined,
): AsyncIterable<readonly FollowedEntry[]> {
  const [key = NOTHING, ...others] = names.map((name) => Buffer.from(`table:${name}:row:`));
  let name: Buffer = NOTHING;
  // In a bucket without a leader, only the node that has begun the snapshot has it.
  const affinity = {};
  const request = (action: string, from: Buffer, options?: CallOptions) => {
    const args = [key, Buffer.from(action), name, from, ...others];
    return runner.runCommand(
      { name: 'QUOIN.READ-ROWS', key, args, isWrite: false, isBulky: true, affinity },
      options,
    );
  };
  try {
    for (let from: Buffer | undefined = NOTHING; from !== undefined;) {
      const action: string = mode === 'latest' ? mode : from === NOTHING ? 'begin' : 'next';
      const reply = decodeListReply(await request(action, from, { signal }));
      const page = decodePageReply(reply);
      name = Buffer.from(decodeBytesReply(reply[2]));
      from = page.next;
      yield page.entries;
    }
  } catch (error) {
    if (mode === 'latest' || !hasErrorCode(error, 'UNKNOWN_COMMAND', 'LEVEL_TOO_LOW')) throw error;
    throw new QuoinError('LEVEL_TOO_LOW', 'a snapshot of tables needs a cluster at level 6', {
      cause: error,
      remedy: 'Upgrade all nodes to 0.10 or later, and let the level rise.',
    });
  } finally {
    // A node that misses this drops the snapshot after its idle time.
    if (name.length > 0) request('end', NOTHING).catch(() => undefined);
  }
}

async function checkTables(
  bucket: StructureBucket,
  tables: unknown,
  signal: AbortSignal | undefined,
): Promise<TableParts[]> {
  const parts = Array.isArray(tables)
    ? tables.map((table: { readonly [TABLE_PARTS]?: TableParts } | undefined) => table?.[TABLE_PARTS])
    : [undefined];
  if (!parts.every((table) => table !== undefined) || parts.length > LIMITS.maxSnapshotTables)
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      `snapshot takes an array of up to ${LIMITS.maxSnapshotTables} tables, as in snapshot([accounts, orders])`,
    );
  for (const [at, { layout, bucket: own }] of parts.entries()) {
    if (parts.findIndex((other) => other.layout.name === layout.name) < at)
      throw new QuoinError('WRONG_ARGUMENTS', `snapshot has got table '${layout.name}' twice`);
    if (own.name !== bucket.name || !(await isSameStore(bucket, own, signal)))
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        `table '${layout.name}' does not belong to bucket '${bucket.name}' of this store`,
        { remedy: 'Call snapshot on the bucket that has declared the tables.' },
      );
  }
  return parts;
}

/** A row that fails validation goes to `onInvalid` of its table. Without one, the loop rejects when it ends or is left. */
export async function* readSnapshot(
  bucket: StructureBucket,
  given: unknown,
  options: CallOptions | undefined,
): AsyncIterable<{ readonly table: string; readonly value: object }> {
  checkBucketOptions('snapshot', options);
  bucket.rejectOuterCall();
  const signal = options?.signal;
  signal?.throwIfAborted();
  const tables = await checkTables(bucket, given, signal);
  if (tables.length === 0) return;
  const names = tables.map(({ layout }) => layout.name);
  const invalid = new InvalidValues(undefined);
  let hasFailed = false;
  try {
    for await (const page of readRowPages(bucket, names, 'snapshot', signal))
      for (const { key, entry } of page) {
        signal?.throwIfAborted();
        const text = key.toString('utf8');
        const { layout, format } = tables.find((table) => text.startsWith(table.layout.rowPrefix))!;
        let value: object;
        try {
          const reading = format.read(text.slice(layout.rowPrefix.length), entry.value);
          value = isThenable(reading) ? await reading : reading;
        } catch (error) {
          const { onInvalid } = format.options;
          await (onInvalid === undefined ? invalid.add(error) : reportInvalid(error, onInvalid));
          continue;
        }
        yield { table: layout.name, value };
      }
  } catch (error) {
    hasFailed = true;
    throw error;
  } finally {
    // Another error comes first, because this one would say that all valid rows were delivered.
    if (!hasFailed) invalid.throwIfAny();
  }
}
