/**
 * Finds the replicated commands that may access a key which Quoin has expired too early.
 *
 * A replica of Redis keeps an expired key until its master deletes it. Quoin expires keys by its clock, and a command arrives some
 * time after the master ran it. An INCR or PERSIST from just before the expiry would then find no key. So a command on a key or
 * field that has ever had a TTL is preceded by a probe of that TTL, and the key is copied again if it was missing or about to
 * expire.
 */

import type { CommandArgv } from '../../client/transport/resp-client.js';
import type { RespValue } from '../../client/transport/resp-reader.js';
import { isKeyword } from '../../keyspace/arguments.js';
import type { DumpedValue } from '../../types/dump/value-codec.js';
import type { RdbKey } from '../rdb/values.js';
import { KeyFilter } from './key-filter.js';
import type { ReplicatedCommand } from './replication-stream.js';

/** Size of the Bloom filter. A false positive costs one probe, and they stay rare up to about ten million names. */
const FILTER_BYTES = 16 * 1024 * 1024;
/**
 * The filter's namespace for hash fields. Names are not tied to their database or hash, so they stay valid when a key is renamed
 * or moved.
 */
const FIELDS = 1;

/** The result of these commands does not depend on what the key held. */
const OVERWRITES = /^(del|unlink|getdel|mset|msetnx|setnx|p?setex|getset)$/;
const SETS_EXPIRY = /^(p?setex|p?expire(at)?|getex|hp?expire(at)?|h[gs]etex|eval(sha)?)$/;
const LISTS_FIELDS = /^(hp?expire(at)?|hpersist|h[gs]etex)$/;

function hasOption({ argv }: ReplicatedCommand, pattern: RegExp): boolean {
  return argv.slice(3).some((arg) => pattern.test(arg.toString('latin1')));
}

function listFields({ name, argv }: ReplicatedCommand): readonly Buffer[] {
  if (name === 'hincrby' || name === 'hincrbyfloat') return argv.slice(2, 3);
  if (!LISTS_FIELDS.test(name)) return [];
  const listed = argv.slice(argv.findIndex((arg, at) => at > 1 && isKeyword(arg, 'FIELDS')) + 2);
  return name === 'hsetex' ? listed.filter((_, at) => at % 2 === 0) : listed;
}

/** Returns whether the reply to a TTL probe shows a key or field that is missing, or expires within `elapsedMs`. */
export function mayHaveExpired(reply: RespValue | undefined, elapsedMs: number): boolean {
  if (Array.isArray(reply)) return reply.some((ttl) => mayHaveExpired(ttl, elapsedMs));
  return reply !== -1 && !(typeof reply === 'number' && reply > elapsedMs);
}

export class ExpiringKeys {
  readonly #filter = new KeyFilter(FILTER_BYTES);

  /**
   * Records the TTLs of a key that is copied. Use the returned key instead of `copied`: it records the TTLs in chunks as they are
   * consumed.
   */
  observe(copied: RdbKey): RdbKey {
    const { key, value, expiresAtMs } = copied;
    if (expiresAtMs !== 0) this.#filter.add(key);
    if (value.type === 'hash') this.#observeFields(key, value);
    if (value.type !== 'chunked') return copied;
    return { ...copied, value: { type: 'chunked', chunks: this.#observeChunks(key, value.chunks) } };
  }

  *#observeChunks(key: Buffer, chunks: Iterable<DumpedValue>): Generator<DumpedValue, void, undefined> {
    for (const chunk of chunks) {
      this.#observeFields(key, chunk);
      yield chunk;
    }
  }

  #observeFields(key: Buffer, chunk: DumpedValue): void {
    if (chunk.type !== 'hash') return;
    const expiring = chunk.fields.filter(({ expiresAtMs }) => expiresAtMs !== 0);
    // A hash disappears with its last field.
    if (expiring.length > 0) this.#filter.add(key);
    for (const { field } of expiring) this.#filter.add(field, FIELDS);
  }

  /** Returns the probes that must precede a command, and notes the TTLs that it sets. */
  prepare(command: ReplicatedCommand, keys: readonly Buffer[]): CommandArgv[] {
    const { name } = command;
    const filter = this.#filter;
    const overwrites = name === 'set' ? !hasOption(command, /^(xx|keepttl)$/i) : OVERWRITES.test(name);
    const expiring = overwrites ? [] : keys.filter((key) => filter.has(key));
    const probes: CommandArgv[] = expiring.map((key) => ['PTTL', key]);
    const fields = listFields(command);
    const expiringFields = expiring.length === 0 ? [] : fields.filter((field) => filter.has(field, FIELDS));
    if (expiringFields.length > 0)
      probes.push(['HPTTL', keys[0]!, 'FIELDS', String(expiringFields.length), ...expiringFields]);

    const carriesExpiry = expiring.length > 0 && /^(rename(nx)?|copy)$/.test(name);
    if (carriesExpiry || SETS_EXPIRY.test(name) || (name === 'set' && hasOption(command, /^[ep]x(at)?$/i))) {
      for (const key of keys) filter.add(key);
      for (const field of fields) filter.add(field, FIELDS);
    }
    return probes;
  }
}
