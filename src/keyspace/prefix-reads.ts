/** A read of all keys with some prefixes, page by page, as `quoin.read-rows` asks its key space for it. */
import type { EngineRecord } from '../engine/record.js';

export interface PrefixQuery {
  /** They are sorted, and none begins with another. */
  readonly prefixes: readonly Buffer[];
  /** `latest` reads the current state. `begin` also keeps it as a snapshot, which `next` reads, and `end` releases. */
  readonly action: 'latest' | 'begin' | 'next' | 'end';
  /** The name of the snapshot, for `next` and `end`. */
  readonly name: string;
  /** The page begins at this key. A snapshot forgets the keys before it. */
  readonly from: Buffer;
}

export interface PrefixPage {
  /** A string has its whole value, and a collection an empty one. */
  readonly records: readonly (readonly [key: Buffer, record: EngineRecord])[];
  /** The next page begins at this key. A page may be empty without being the last. */
  readonly next: Buffer | undefined;
  /** It is empty if the node keeps no snapshot. */
  readonly name: string;
}
