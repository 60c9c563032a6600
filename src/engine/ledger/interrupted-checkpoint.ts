/**
 * A checkpoint that had reached its commit point when the last process ended. Its redo is loaded as the frozen generations of the
 * ledgers, so the node is where that process was: it serves while the checkpoint is written back.
 */
import { recordChecksum } from '../checksum.js';
import type { DiskWrite, InterruptedCommit, WriteThrottle } from '../types.js';
import { LedgerGeneration } from './ledger.js';

export class InterruptedCheckpoint {
  /** The frozen generations, by table name. */
  readonly generations: ReadonlyMap<string, LedgerGeneration>;
  readonly #commit: InterruptedCommit;

  constructor(commit: InterruptedCommit) {
    this.#commit = commit;
    this.generations = new Map([...commit.tables].map(([name, writes]) => [name, loadGeneration(writes)]));
  }

  complete(throttle: WriteThrottle, onDurable: (error: Error | undefined) => void): void {
    const tables = new Map<string, Iterable<DiskWrite>>();
    let writeCount = 0;
    for (const [name, generation] of this.generations) {
      const writeBack = generation.writeBack(new Map());
      tables.set(name, writeBack.writes);
      writeCount += writeBack.writeCount;
    }
    const dueShare = (doneShare?: number): number => throttle.dueShare(doneShare);
    this.#commit.complete({ tables, throttle: { writeCount, dueShare } }, onDurable);
  }
}

function loadGeneration(writes: Iterable<DiskWrite>): LedgerGeneration {
  const generation = new LedgerGeneration();
  for (const { keyHash, key, value, version, expiresAtMs, checksum } of writes) {
    if (value === undefined) generation.putTombstone(keyHash, key);
    else
      generation.table.put(keyHash, key, value, version, expiresAtMs, checksum ?? recordChecksum(key, value));
  }
  return generation;
}
