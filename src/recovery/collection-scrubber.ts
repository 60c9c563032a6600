/**
 * Checks the collections that the scrubber visits, and corrects inconsistent ones through the log of their group.
 *
 * Every replica checks its own copy. QUOIN.RECOUNT checks again when it is applied, so a stale or repeated finding does no harm.
 */

import { getKeyMapping } from '../base/key-mapping.js';
import type { Logger } from '../base/logger.js';
import { RESTORE_MARK_KEY } from '../base/restore-mark.js';
import type { CommandDefinition } from '../commands/definition.js';
import { registeredCommand } from '../commands/registry.js';
import { formatWholeKey } from '../engine/repair/damage.js';
import type { Reply } from '../keyspace/reply.js';
import type { BucketDescription } from '../keyspace/types.js';
import type { Route } from '../replication/request.js';
import type { GroupStateMachine } from '../store/machine/group-state-machine.js';
import { findMiscount, type Miscount, mayHaveLostElements } from '../types/collections/recount.js';

const RECOUNT = registeredCommand('quoin.recount');
const EXISTS = registeredCommand('exists');
/** The scrubber pauses while this many corrections are in flight. */
const MAX_IN_FLIGHT = 64;

export interface CollectionScrubberParts {
  readonly logs: { allData(): Iterable<{ readonly machine: GroupStateMachine }> };
  readonly router: Route;
  readonly logger: Logger;
}

interface Finding extends Miscount {
  readonly isDamaged: boolean;
}

export class CollectionScrubber {
  readonly #parts: CollectionScrubberParts;
  #inFlight = 0;

  constructor(parts: CollectionScrubberParts) {
    this.#parts = parts;
  }

  get isBusy(): boolean {
    return this.#inFlight >= MAX_IN_FLIGHT;
  }

  check(bucketId: number, key: Buffer): void {
    for (const { machine } of this.#parts.logs.allData()) {
      const bucket = machine.buckets.get(bucketId);
      if (bucket === undefined || !machine.slots.has(getKeyMapping(bucket).computeSlot(key))) continue;
      const miscount = readMiscount(machine, bucketId, key);
      if (miscount !== undefined) this.#correct(bucket, key, miscount);
    }
  }

  #correct(bucket: BucketDescription, key: Buffer, { isDamaged, ...miscount }: Finding): void {
    const { logger } = this.#parts;
    const fields = { bucket: bucket.name, key: formatWholeKey(key), ...miscount };
    // A correction would end the errors that tell readers of the loss, so it is left to the operator.
    if (isDamaged) {
      logger.warn(
        fields,
        'a collection has lost elements; delete or restore it, or keep the rest with QUOIN.RECOUNT',
      );
      return;
    }
    this.#inFlight++;
    const finish = (reply: Reply): void => {
      this.#inFlight--;
      if (reply === 1)
        logger.warn(
          fields,
          'the metadata of a collection disagreed with its elements, and was corrected; no action is needed',
        );
      else if (reply !== 0)
        logger.warn(
          fields,
          'the metadata of a collection disagrees with its elements; the next scrub retries the repair',
        );
    };
    // A restore by an earlier version writes the metadata of a collection before its elements.
    this.#submit(bucket, EXISTS, Buffer.from(RESTORE_MARK_KEY), (isRestoring) => {
      if (isRestoring === 0) this.#submit(bucket, RECOUNT, key, finish);
      else finish(null);
    });
  }

  #submit(
    bucket: BucketDescription,
    definition: CommandDefinition,
    key: Buffer,
    complete: (reply: Reply) => void,
  ): void {
    this.#parts.router.submit({
      definition,
      bucket,
      args: [key],
      completion: { complete },
      consistency: 'linearizable',
      ordered: false,
      session: undefined,
    });
  }
}

/** Runs as a read of the state machine, which skips slots that are missing, migrating or damaged here. */
function readMiscount(machine: GroupStateMachine, bucketId: number, key: Buffer): Finding | undefined {
  let finding: Finding | undefined;
  const probe: CommandDefinition = {
    ...EXISTS,
    peeks: true,
    execute: ({ keyspace }) => {
      const miscount = findMiscount(keyspace, key);
      finding = miscount && { ...miscount, isDamaged: mayHaveLostElements(keyspace, key) };
      return null;
    },
  };
  machine.read(probe, bucketId, [key], machine.logTimeMs);
  return finding;
}
