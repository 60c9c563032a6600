/** The state and options that all steps of an import share. */

import type { CliIo } from '../io.js';
import type { Connections } from '../redis/connection.js';
import type { KeyWriter } from '../redis/key-writer.js';
import type { SkipPolicy } from '../redis/report.js';
import type { QuoinCluster } from '../redis/servers.js';
import type { KeySummary } from '../redis/target-checks.js';
import type { Destination, Destinations } from './destinations.js';
import type { ExpiringKeys } from './expiring-keys.js';

export interface ImportJob extends SkipPolicy {
  readonly io: CliIo;
  readonly quoin: QuoinCluster;
  readonly destinations: Destinations;
  readonly connections: Connections;
  /** With `--json` no progress is shown. */
  readonly isQuiet: boolean;
  /** Whether the buckets are emptied first. */
  readonly replaces: boolean;
  /** Whether the first full copy replaces the keys of other clients that differ from the source's. */
  readonly overwrites: boolean;
  /** Whether the buckets are kept equal to the source. */
  readonly follows: boolean;
  /** Whether to copy by SCAN and DUMP without trying PSYNC. */
  readonly scans: boolean;
}

/** What a copy has written. */
export class CopyResult {
  /** The number of keys by database. */
  readonly keys = new Map<number, number>();
  expired = 0;
  skipped = 0;

  get totalKeys(): number {
    return [...this.keys.values()].reduce((sum, count) => sum + count, 0);
  }

  count(database: number): void {
    this.keys.set(database, (this.keys.get(database) ?? 0) + 1);
  }
}

/** A source that has been inspected, so that keys that cannot be imported are known before anything is written. */
export interface PreparedCopy {
  /** The databases that have keys to import. */
  readonly databases: ReadonlyMap<number, KeySummary>;
  /** The flag is false if the keys are read from the running source while they are written. */
  readonly isSnapshot: boolean;
  /** Reads the names of a database's keys again, page by page. */
  listKeys(database: number): AsyncIterable<readonly Buffer[]>;
  /** Yields the included keys that writing a snapshot would change. Other copies are compared with their server. */
  listChangedKeys?(
    database: number,
    destination: Destination,
    includes: (key: Buffer) => boolean,
  ): AsyncIterable<Buffer>;
  write(writer: KeyWriter, expiring?: ExpiringKeys): Promise<CopyResult>;
}
