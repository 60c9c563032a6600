/**
 * Log entries that no longer exist on any node, when the node continues without them (`LogProtocol.commitsAlone`). This class
 * provides replacements for them, and reports them to the operator.
 */
import type { Logger } from '../../base/logger.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { toGroupId } from '../../replication/log/log-protocol.js';
import { encodeOpenBucketsEntry } from '../../replication/log/replica/writes/log-buckets.js';
import type { SalvagedGroup } from '../../wal/salvaged-group.js';

const NOTHING = Buffer.alloc(0);

interface LostRange {
  readonly logNumber: number;
  readonly first: number;
  last: number;
}

/** A damaged part of the log that may or may not have had entries. */
interface LostPart {
  readonly logNumber: number;
  readonly lastEntry: number;
  readonly file: string;
  readonly offset: number;
  readonly held: string;
}

export class LostEntries {
  readonly #ranges: LostRange[] = [];
  readonly #parts: LostPart[] = [];

  /**
   * Returns the payload that replaces a lost entry. The lost entry may have opened buckets to which later entries write, so
   * its replacement opens them.
   */
  replace(logNumber: number, index: number, buckets: readonly BucketDescription[]): Buffer {
    return this.#add(logNumber, index) ? encodeOpenBucketsEntry(buckets) : NOTHING;
  }

  /** Records a lost entry. Returns false when the previous entry is lost too. */
  #add(logNumber: number, index: number): boolean {
    const range = this.#ranges.at(-1);
    const isNew = range?.logNumber !== logNumber || range.last !== index - 1;
    if (isNew) this.#ranges.push({ logNumber, first: index, last: index });
    else range.last = index;
    return isNew;
  }

  /** Records that the log ends with this entry, although there may have been more. `isAlone` means that no other node had this log. */
  noteEnd({ number: logNumber, lossesAtEnd }: SalvagedGroup, lastEntry: number, isAlone: boolean): void {
    let next = lastEntry + 1;
    for (const { path: file, offset, held, entry } of lossesAtEnd) {
      if (entry?.group === logNumber && entry.index === next) this.#add(logNumber, next++);
      else if (isAlone) this.#parts.push({ logNumber, lastEntry, file, offset, held });
    }
  }

  report(logger: Logger): void {
    for (const { logNumber, first, last } of this.#ranges)
      logger.error(
        { group: toGroupId(logNumber), log: logNumber, first, last },
        'entries of the log are lost with the writes in them: they were damaged, and no other node has them; repeat the writes, or restore a backup',
      );
    for (const { logNumber, ...part } of this.#parts)
      logger.error(
        { group: toGroupId(logNumber), log: logNumber, ...part },
        'a part of the log is lost, and no other node has it: acknowledged writes may be lost, so check recent ones',
      );
  }
}
