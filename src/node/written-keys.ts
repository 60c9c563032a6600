/**
 * Lists the keys of a bucket that were written, in the order of the logs that this node leads. Replicas that are not nodes use
 * the list to copy the keys one by one.
 */

import { keyCount, keyIndex, resolveKeyShape } from '../commands/command-keys.js';
import { quoinEffects } from '../commands/internal/scripts/quoin-effects.js';
import { commandById } from '../commands/registry.js';
import { isConfigurationPayload } from '../protocol/configuration-codec.js';
import type { LastEntry, LogEntry } from '../protocol/log-core.js';
import { isUnconfirmed, isUnreadable } from '../protocol/unconfirmed-entry.js';
import type { DataReplica } from '../replication/log/replica/data-replica.js';
import { BatchCursor } from '../store/machine/batch.js';
import { applyEffects, type Effect } from '../store/scripts/trial/effects.js';
import { isSlotEntry } from '../store/slots/slot-entries.js';

/** Amount of the log that is examined at once. */
const MAX_BYTES = 1024 * 1024;

/** A reader's position in each log. */
export type LogPositions = ReadonlyMap<number, LastEntry>;

export interface WrittenKeys {
  readonly keys: readonly Buffer[];
  readonly positions: LogPositions;
}

/** Returns the current ends of the logs. */
export function getLogEnds(led: readonly DataReplica[]): LogPositions {
  return new Map(
    led.map(({ logNumber, appliedIndex, groupLog }) => [
      logNumber,
      { index: appliedIndex, term: groupLog.term(appliedIndex) },
    ]),
  );
}

/** Returns undefined when the logs do not go back that far, or when this node leads other logs now. Then all keys have to be read again. */
export function keysWrittenSince(
  led: readonly DataReplica[],
  bucketId: number,
  since: LogPositions,
): WrittenKeys | undefined {
  const keys: Buffer[] = [];
  const positions = new Map<number, LastEntry>();
  if (since.size !== led.length) return undefined;
  for (const { logNumber, groupLog, appliedIndex } of led) {
    const known = since.get(logNumber);
    if (known === undefined || known.index > appliedIndex || groupLog.term(known.index) !== known.term)
      return undefined;
    const entries =
      known.index < appliedIndex ? groupLog.entries(known.index + 1, appliedIndex + 1, MAX_BYTES) : [];
    for (const { payload } of entries) {
      // Keys have arrived from another group, or the written keys are unknown.
      if (isSlotEntry(payload) || isUnconfirmed(payload) || isUnreadable(payload)) return undefined;
      collectKeys(payload, bucketId, keys);
    }
    positions.set(logNumber, toLogPosition(entries.at(-1)) ?? known);
  }
  return { keys, positions };
}

function toLogPosition(entry: LogEntry | undefined): LastEntry | undefined {
  return entry && { index: entry.index, term: entry.term };
}

function collectKeys(payload: Buffer, bucketId: number, keys: Buffer[]): void {
  if (payload.length === 0 || isConfigurationPayload(payload)) return;
  const cursor = new BatchCursor(payload);
  while (cursor.next()) {
    const definition = commandById(cursor.commandId);
    if (definition === quoinEffects && cursor.args[1] !== undefined) {
      const bucket = { applyEffect: ({ key }: Effect) => keys.push(Buffer.from(key)) };
      applyEffects(cursor.args[1], {
        noteRemoval: () => {},
        openBucket: (id) => (id === bucketId ? bucket : undefined),
      });
      continue;
    }
    if (cursor.bucketId !== bucketId || definition?.isWrite !== true) continue;
    const shape = resolveKeyShape(definition, cursor.args);
    for (let n = 0; n < keyCount(shape, cursor.args.length); n++)
      keys.push(Buffer.from(cursor.args[keyIndex(shape, n)]!));
  }
}
