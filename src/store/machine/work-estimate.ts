/**
 * Estimates how many elements commands will read or write, and how much they will hold in memory, before they run. A command
 * past a limit is rejected (`replication/log/replica/size-limits.ts`).
 *
 * Invariant: an estimate changes nothing, and the result of a logged command never depends on it, so replicas need not agree on it.
 */

import { DecodeError } from '../../base/encoding/bytes.js';
import { checkArity } from '../../commands/arity.js';
import type { BucketCommand, CommandDefinition } from '../../commands/definition.js';
import { quoinWithChunks } from '../../commands/internal/chunks.js';
import { quoinExec } from '../../commands/internal/scripts/quoin-exec.js';
import { quoinExecRo } from '../../commands/internal/scripts/quoin-exec-ro.js';
import { parseTransaction } from '../../commands/internal/transaction.js';
import { commandById } from '../../commands/registry.js';
import { RecordDamaged } from '../../engine/repair/damage.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { CollectionSizes } from '../../types/collections/collection-sizes.js';
import { CommandRejection } from '../../types/collections/command-rejection.js';
import { type KeyChanges, type Measurement, ValueSizes } from '../../types/collections/value-sizes.js';
import type { BucketKeySpace } from '../buckets/bucket-key-space.js';
import { joinCommand } from './chunked-run.js';

/** Arguments that are not counted: a key, a field and a value. Each further argument counts as an element. */
const FREE_ARGUMENTS = 3;

function countArguments(argumentCount: number): number {
  return Math.max(0, argumentCount - FREE_ARGUMENTS);
}

/** Returns whether a command can do more work than its arguments show. */
export function needsEstimate(definition: CommandDefinition): boolean {
  return (
    definition.estimateElements !== undefined ||
    definition === quoinExec ||
    definition === quoinExecRo ||
    definition === quoinWithChunks
  );
}

/** Returns the commands in the arguments of `quoin.exec` or `quoin.exec-ro`, or none if they are invalid. */
export function listTransactionCommands(execArgs: readonly Buffer[]): BucketCommand[] {
  const encoded = execArgs.at(-1);
  const transaction = encoded && parseTransaction(encoded);
  if (transaction === undefined || transaction instanceof ErrorReply) return [];
  const commands: BucketCommand[] = [];
  for (const { bucketId, commandId, args } of transaction.commands) {
    const definition = commandById(commandId);
    if (definition !== undefined) commands.push({ bucketId, definition, args });
  }
  return commands;
}

export interface CommandCost {
  readonly elementCount: number;
  /** The elements and the bytes in memory at the peak. The reads of a transaction run one after the other, so only the largest counts. */
  readonly heldElements: number;
  readonly heldBytes: number;
  /** If false, `heldBytes` says nothing: the request must be measured again when all before it are applied. */
  readonly isFinal: boolean;
  readonly changes: KeyChanges;
}

export interface MeasuringOptions {
  /** The measuring ends once the request holds more than this. */
  readonly maxBytes?: number;
  /** A request with this many elements takes too long to be measured now. */
  readonly longElements?: number;
  readonly pending?: KeyChanges;
}

const NO_CHANGES: KeyChanges = new Map();

/** The estimate for one command, or for the commands of one transaction in their order. */
export class WorkEstimate {
  readonly #openBucket: (bucketId: number) => BucketKeySpace | undefined;
  #sizes: Map<number, CollectionSizes> | undefined;
  #valueSizes: Map<number, ValueSizes> | undefined;

  /** `openBucket` prepares a bucket for reads that do not count as uses. */
  constructor(openBucket: (bucketId: number) => BucketKeySpace | undefined) {
    this.#openBucket = openBucket;
  }

  countCommand(bucketId: number, definition: CommandDefinition, args: readonly Buffer[]): number {
    let count = 0;
    for (const command of this.#listCommands({ bucketId, definition, args }))
      count += this.#countSingle(command);
    return count;
  }

  /** Like `countCommand`, and also measures the memory, which may visit each element that the commands will hold. */
  computeCost(
    request: BucketCommand,
    {
      maxBytes = Number.POSITIVE_INFINITY,
      longElements = Number.POSITIVE_INFINITY,
      pending = NO_CHANGES,
    }: MeasuringOptions = {},
  ): CommandCost {
    const measurement: Measurement = { maxBytes, isFinal: true, pending, changes: new Map() };
    let elementCount = 0;
    const writes = { elements: 0, bytes: 0 };
    const largestRead = { elements: 0, bytes: 0 };
    for (const command of this.#listCommands(request)) {
      const elements = this.#countSingle(command);
      elementCount += elements;
      if (elementCount >= longElements && command.definition.estimateBytes !== undefined)
        measurement.isFinal = false;
      measurement.maxBytes = measurement.isFinal ? maxBytes - writes.bytes : 0;
      const bytes = this.#measureBytes(command, elements, measurement);
      if (command.definition.isWrite) {
        writes.elements += elements;
        writes.bytes += bytes;
      } else {
        largestRead.elements = Math.max(largestRead.elements, elements);
        largestRead.bytes = Math.max(largestRead.bytes, bytes);
      }
    }
    return {
      elementCount,
      heldElements: writes.elements + largestRead.elements,
      heldBytes: writes.bytes + largestRead.bytes,
      isFinal: measurement.isFinal,
      changes: measurement.changes,
    };
  }

  /** Returns the commands of a transaction, or else the command itself with its chunks joined. */
  #listCommands(request: BucketCommand): readonly BucketCommand[] {
    const command = request.definition === quoinWithChunks ? this.#join(request) : request;
    if (command === undefined) return [];
    if (command.definition !== quoinExec && command.definition !== quoinExecRo) return [command];
    return listTransactionCommands(command.args);
  }

  #join({ bucketId, args }: BucketCommand): BucketCommand | undefined {
    const keyspace = this.#openBucket(bucketId);
    const joined = keyspace && unlessInvalid(() => joinCommand(keyspace, args));
    return joined && { bucketId, definition: joined.definition, args: joined.args };
  }

  #measureBytes(
    { bucketId, definition, args }: BucketCommand,
    elementCount: number,
    measurement: Measurement,
  ): number {
    const { estimateBytes } = definition;
    if (estimateBytes === undefined || checkArity(definition, args.length) !== undefined) return 0;
    const counts = this.#openSizes(bucketId);
    if (counts === undefined) return 0;
    this.#valueSizes ??= new Map();
    const sizes = this.#valueSizes.get(bucketId) ?? new ValueSizes(bucketId, counts, measurement);
    this.#valueSizes.set(bucketId, sizes);
    return unlessInvalid(() => estimateBytes(sizes, args, elementCount)) ?? 0;
  }

  #countSingle({ bucketId, definition, args }: BucketCommand): number {
    const { estimateElements } = definition;
    const fromArguments = countArguments(args.length);
    if (estimateElements === undefined || checkArity(definition, args.length) !== undefined)
      return fromArguments;
    const sizes = this.#openSizes(bucketId);
    return Math.max(fromArguments, (sizes && unlessInvalid(() => estimateElements(sizes, args))) ?? 0);
  }

  #openSizes(bucketId: number): CollectionSizes | undefined {
    this.#sizes ??= new Map();
    const keyspace = this.#sizes.has(bucketId) ? undefined : this.#openBucket(bucketId);
    if (keyspace !== undefined) this.#sizes.set(bucketId, new CollectionSizes(keyspace));
    return this.#sizes.get(bucketId);
  }
}

/** Returns undefined for a wrong type, a damaged record or malformed input. The command reports these when it runs. */
function unlessInvalid<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof CommandRejection || error instanceof RecordDamaged || error instanceof DecodeError)
      return undefined;
    throw error;
  }
}
