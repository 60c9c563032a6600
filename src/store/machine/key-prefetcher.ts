/**
 * Reads the keys of an entry's commands in advance, so that the engine fetches the records of many from main memory at once (see
 * `Engine.prefetch`): applying an entry mostly consists of waiting for them.
 *
 * The first argument is assumed to be the command's key, as it is in nearly all cases. Where it is not, the fetched memory is
 * useless but does no harm.
 */
import { ByteReader } from '../../base/encoding/bytes.js';
import { invariant } from '../../base/errors.js';
import type { KeyMapping } from '../../base/key-mapping.js';
import type { Engine } from '../../engine/types.js';
import { COMMANDS_HEADER_BYTES, SUB_BATCH_COUNT_AT } from './batch.js';

/** Maximum number of keys that are prefetched together. More would evict each other from the CPU cache. */
const MAX_PREFETCH_KEYS = 128;
/** Prefetching fewer keys than this is not worth the cost. */
const MIN_PREFETCH_KEYS = 4;

/** Returned instead of a key hash if the command has no arguments, or its bucket is not open yet. */
export const NO_KEY_HASH = -1;

const NO_BYTES = Buffer.alloc(0);

/** The keys of an open bucket. */
export interface BucketKeys {
  readonly engine: Engine;
  readonly keyMapping: KeyMapping;
}

export class KeyPrefetcher {
  readonly #getBucketKeys: (bucketId: number) => BucketKeys | undefined;
  readonly #keyHashes = new Float64Array(MAX_PREFETCH_KEYS);
  #payload: Buffer = NO_BYTES;
  #reader = new ByteReader(this.#payload);
  /** Number of commands in the current sub-batch that have not been read yet. */
  #remaining = 0;
  /** Number of key hashes in `#keyHashes`, and the index of the next one to return. */
  #count = 0;
  #next = 0;

  constructor(getBucketKeys: (bucketId: number) => BucketKeys | undefined) {
    this.#getBucketKeys = getBucketKeys;
  }

  /** Starts with another payload. */
  begin(payload: Buffer): void {
    this.#hold(payload);
    this.#remaining = 0;
    this.#count = 0;
    this.#next = 0;
  }

  /** Returns the key hash of the next command's first argument, or `NO_KEY_HASH`. Must be called once for each command. */
  next(): number {
    if (this.#next === this.#count) this.#read();
    invariant(this.#next < this.#count, 'a command has no key hash');
    return this.#keyHashes[this.#next++]!;
  }

  #read(): void {
    const reader = this.#reader;
    const keyHashes = this.#keyHashes;
    this.#next = 0;
    this.#count = 0;
    let first = 0;
    let bucketId = -1;
    let keys: BucketKeys | undefined;
    while (this.#count < MAX_PREFETCH_KEYS && reader.remainingBytes > 0) {
      if (this.#remaining === 0) {
        reader.skip(SUB_BATCH_COUNT_AT);
        this.#remaining = reader.u32();
        reader.varint();
        continue;
      }
      this.#remaining--;
      const ofBucket = reader.varint();
      if (ofBucket !== bucketId) {
        this.#fetch(keys, first);
        bucketId = ofBucket;
        keys = this.#getBucketKeys(bucketId);
        first = this.#count;
      }
      reader.varint();
      keyHashes[this.#count++] = this.#firstArgument(reader, keys?.keyMapping);
    }
    this.#fetch(keys, first);
    // The last entry may be large, and it may take long until the next one comes, so the payload is released.
    if (reader.remainingBytes === 0) this.#hold(NO_BYTES);
  }

  #hold(payload: Buffer): void {
    this.#payload = payload;
    this.#reader = new ByteReader(payload, Math.min(COMMANDS_HEADER_BYTES, payload.length));
  }

  /** Returns the key hash of a command's first argument, and skips the other arguments. */
  #firstArgument(reader: ByteReader, keyMapping: KeyMapping | undefined): number {
    const argumentCount = reader.varint();
    if (argumentCount === 0) return NO_KEY_HASH;
    const sizeBytes = reader.varint();
    const start = reader.position;
    reader.skip(sizeBytes);
    for (let i = 1; i < argumentCount; i++) reader.skip(reader.varint());
    return keyMapping === undefined
      ? NO_KEY_HASH
      : keyMapping.computeKeyHash(this.#payload, start, start + sizeBytes);
  }

  #fetch(keys: BucketKeys | undefined, first: number): void {
    if (this.#count - first >= MIN_PREFETCH_KEYS) keys?.engine.prefetch(this.#keyHashes, first, this.#count);
  }
}
