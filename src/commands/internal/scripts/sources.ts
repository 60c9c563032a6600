/**
 * The sources of scripts that a group knows, by the SHA-1 of each. The first call carries the source, and later calls only its
 * hash. When the table is full, the least recently used script is evicted. A slot migration brings the scripts of the source
 * group along: a client that has loaded a script need not know where its keys are.
 *
 * Invariants:
 * - the table is a function of the log: each entry changes it in the same way on every replica, whatever happens to its commands;
 * - a command of an earlier entry that is applied late finds the sources that were known at its version (`slots/late-slots.ts`).
 */

import { createHash } from 'node:crypto';
import type { ByteReader, ByteWriter } from '../../../base/encoding/bytes.js';
import { buffer, type Codec, listOf, record, varint } from '../../../base/encoding/codec.js';
import { LIMITS } from '../../../base/limits.js';
import { copyUnpooled } from '../../../base/memory/retained-bytes.js';

interface KnownSource {
  /** The version of the command that added the source. */
  readonly version: number;
  readonly source: Buffer;
}

/** In the order of their last use. */
export const SOURCES: Codec<readonly KnownSource[]> = listOf(
  record<KnownSource>({ version: varint, source: buffer }),
);

interface ForgottenSource extends KnownSource {
  readonly hash: string;
  /** The version of the command that removed the source. */
  readonly until: number;
}

export function computeScriptHash(source: Buffer): string {
  return createHash('sha1').update(source).digest('hex');
}

export class ScriptSources {
  /** In the order of their last use. */
  readonly #known = new Map<string, KnownSource>();
  #sizeBytes = 0;
  /** The known sources that were used since the last one was added. Replicas need not agree on them. */
  readonly #recent = new Set<string>();
  /** Removed sources that commands of earlier entries may still need. */
  #forgotten: ForgottenSource[] = [];
  readonly #keepsForgotten: () => boolean;

  /** `keepsForgotten` returns whether commands of earlier entries may still be applied. */
  constructor(keepsForgotten: () => boolean) {
    this.#keepsForgotten = keepsForgotten;
  }

  get isEmpty(): boolean {
    return this.#known.size === 0;
  }

  has(hash: string): boolean {
    return this.#known.has(hash);
  }

  /** Returns whether the table needs no record of another use: it has the source, and is not about to evict it. */
  isRetained(hash: string): boolean {
    const isHalfEmpty =
      2 * this.#sizeBytes <= LIMITS.maxKnownScriptBytes && 2 * this.#known.size <= LIMITS.maxKnownScripts;
    return this.has(hash) && (isHalfEmpty || this.#recent.has(hash));
  }

  /** The source as it was known to the command with this version. */
  find(hash: string, version: number): Buffer | undefined {
    const known = this.#known.get(hash);
    if (known !== undefined && known.version <= version) return known.source;
    return this.#forgotten.find((one) => one.hash === hash && one.version <= version && version <= one.until)
      ?.source;
  }

  /** Records a use by the command with this version, and adds the source if the command carries it. */
  use(hash: string, source: Buffer | undefined, version: number): void {
    const known = this.#known.get(hash);
    if (known !== undefined) {
      this.#known.delete(hash);
      this.#known.set(hash, known);
      this.#recent.add(hash);
    } else if (source !== undefined) {
      // Copy the source, so that it does not keep the whole log entry in memory.
      this.#known.set(hash, { version, source: copyUnpooled(source) });
      this.#sizeBytes += source.length;
      this.#recent.clear();
      this.#recent.add(hash);
      this.#evictOldest(version);
    }
  }

  /** Imports the sources of another group, as part of the entry with this version. */
  importSources(reader: ByteReader, version: number): void {
    for (const { source } of SOURCES.read(reader)) this.use(computeScriptHash(source), source, version);
  }

  /** Copies what another group has written, without the scripts that are known here. */
  copyUnknown(reader: ByteReader, writer: ByteWriter): void {
    SOURCES.write(
      writer,
      SOURCES.read(reader).filter(({ source }) => !this.has(computeScriptHash(source))),
    );
  }

  #evictOldest(version: number): void {
    for (const hash of this.#known.keys()) {
      if (this.#sizeBytes <= LIMITS.maxKnownScriptBytes && this.#known.size <= LIMITS.maxKnownScripts) return;
      this.#forget(hash, version);
    }
  }

  #forget(hash: string, version: number): void {
    const known = this.#known.get(hash);
    if (known === undefined) return;
    this.#known.delete(hash);
    this.#sizeBytes -= known.source.length;
    if (this.#keepsForgotten()) this.#forgotten.push({ ...known, hash, until: version });
    else if (this.#forgotten.length > 0) this.#forgotten = [];
  }

  /** Forgets all of them (SCRIPT FLUSH). */
  flush(version: number): void {
    for (const hash of [...this.#known.keys()]) this.#forget(hash, version);
  }

  clear(): void {
    this.#known.clear();
    this.#recent.clear();
    this.#sizeBytes = 0;
    this.#forgotten = [];
  }

  write(writer: ByteWriter): void {
    SOURCES.write(writer, [...this.#known.values()]);
  }

  read(reader: ByteReader): void {
    this.clear();
    for (const { version, source } of SOURCES.read(reader)) {
      this.#known.set(computeScriptHash(source), { version, source: copyUnpooled(source) });
      this.#sizeBytes += source.length;
    }
  }
}
