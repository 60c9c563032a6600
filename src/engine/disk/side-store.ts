/** The contract of disk engines beside the home store: see `disk-stores.ts`. */

import type { KeyHashRange } from '../record.js';
import type { BatchThrottle, DiskTable, DiskWrite, EngineKind } from '../types.js';

export interface SideWrite extends DiskWrite {
  readonly table: string;
}

/** A side store's part of a checkpoint. */
export interface SideBatch {
  /** One more than the number of the previous batch; the first batch of a new store may have any number. */
  readonly number: number;
  /** Tables to remove first. */
  readonly dropped: readonly string[];
  /** Ranges to remove before the writes. */
  readonly cleared: ReadonlyMap<string, readonly KeyHashRange[]>;
  /** Read in slices; a store that waits for disk space reads them again for each attempt. */
  readonly writes: Iterable<SideWrite>;
  /** Rate limit for the writes. Absent: they are written as fast as possible. */
  readonly throttle?: BatchThrottle;
}

/**
 * The caller keeps a batch until the store has all of it: after a crash the last batch is applied again, from its beginning. So a
 * batch need not be one transaction, and reads may show a part of one that is being applied.
 */
export interface SideStore {
  readonly kind: EngineKind;
  /** Resolves when the store can be read. Until then reads find nothing. */
  readonly opened: Promise<void>;
  /** Why the store cannot be used, once that is known. */
  readonly failure: Error | undefined;
  /** The out-of-space error that is blocking the batch in flight, if any. */
  readonly blockingError?: Error | undefined;
  /** Makes a batch without disk space fail instead of waiting from now on. */
  stopWaiting?(): void;
  /** The number of the last batch that is completely durable; 0: none. */
  readonly applied: number;
  /** Names of the tables that are not empty. */
  tables(): string[];
  openTable(name: string): DiskTable;
  /** Applies one batch at a time. Resolves when the batch and its number are durable. */
  apply(batch: SideBatch): Promise<void>;
  close(): Promise<void>;
}
