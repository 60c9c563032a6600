/**
 * Estimates how many elements commands will read or write, before they run. Long work is announced to peers, and a command past
 * `LIMITS.maxCommandElements` is rejected (`replication/log/replica/long-entries.ts`).
 *
 * Invariant: an estimate changes nothing, and the result of a logged command never depends on it, so replicas need not agree on it.
 */
import { ByteReader, DecodeError } from '../../base/encoding/bytes.js';
import { checkArity } from '../../commands/arity.js';
import type { CommandDefinition } from '../../commands/definition.js';
import { quoinWithChunks } from '../../commands/internal/chunks.js';
import { quoinExec } from '../../commands/internal/scripts/quoin-exec.js';
import { parseTransaction } from '../../commands/internal/transaction.js';
import { commandById } from '../../commands/registry.js';
import { RecordDamaged } from '../../engine/repair/damage.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { CollectionSizes } from '../../types/collections/collection-sizes.js';
import { CommandRejection } from '../../types/collections/command-rejection.js';
import type { BucketKeySpace } from '../buckets/bucket-key-space.js';
import { COMMANDS_HEADER_BYTES, SUB_BATCH_COUNT_AT } from './batch.js';
import { joinCommand } from './chunked-run.js';

/** Arguments that are not counted: a key, a field and a value. Each further argument counts as an element. */
const FREE_ARGUMENTS = 3;

function countArguments(argumentCount: number): number {
  return Math.max(0, argumentCount - FREE_ARGUMENTS);
}

/** Returns whether a command can do more work than its arguments show. */
export function needsEstimate(definition: CommandDefinition): boolean {
  return (
    definition.estimateElements !== undefined || definition === quoinExec || definition === quoinWithChunks
  );
}

/** The estimate for one command, or for the commands of one entry in their order. */
export class WorkEstimate {
  readonly #openBucket: (bucketId: number) => BucketKeySpace | undefined;
  #sizes: Map<number, CollectionSizes> | undefined;
  #readElements = 0;
  #largestRead = 0;

  /** `openBucket` prepares a bucket for reads that do not count as uses. */
  constructor(openBucket: (bucketId: number) => BucketKeySpace | undefined) {
    this.#openBucket = openBucket;
  }

  /** How many of the counted elements need no memory at the peak, because the reads of a transaction run one after the other. */
  get transientElements(): number {
    return this.#readElements - this.#largestRead;
  }

  countCommand(bucketId: number, definition: CommandDefinition, args: readonly Buffer[]): number {
    if (definition !== quoinWithChunks) return this.#countWhole(bucketId, definition, args);
    const keyspace = this.#openBucket(bucketId);
    const joined = keyspace && unlessInvalid(() => joinCommand(keyspace, args));
    return joined === undefined ? 0 : this.#countWhole(bucketId, joined.definition, joined.args);
  }

  #countWhole(bucketId: number, definition: CommandDefinition, args: readonly Buffer[]): number {
    if (definition !== quoinExec) return this.#countSingle(bucketId, definition, args);
    const transaction = args[1] && parseTransaction(args[1]);
    if (transaction === undefined || transaction instanceof ErrorReply) return 0;
    let count = 0;
    for (const queued of transaction.commands) {
      const nested = commandById(queued.commandId);
      if (nested === undefined) continue;
      const elementCount = this.#countSingle(queued.bucketId, nested, queued.args);
      count += elementCount;
      if (nested.isWrite) continue;
      this.#readElements += elementCount;
      this.#largestRead = Math.max(this.#largestRead, elementCount);
    }
    return count;
  }

  #countSingle(bucketId: number, definition: CommandDefinition, args: readonly Buffer[]): number {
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

  /** Every entry passes through here, so the arguments of ordinary commands are skipped and not decoded. */
  countEntry(payload: Buffer, includesReads: boolean): number {
    return unlessInvalid(() => this.#countBatch(payload, includesReads)) ?? 0;
  }

  #countBatch(payload: Buffer, includesReads: boolean): number {
    const reader = new ByteReader(payload, COMMANDS_HEADER_BYTES);
    let count = 0;
    while (reader.remainingBytes > 0) {
      reader.skip(SUB_BATCH_COUNT_AT);
      const commandCount = reader.u32();
      reader.varint();
      for (let left = commandCount; left > 0; left--) count += this.#countNext(reader, includesReads);
    }
    return count;
  }

  #countNext(reader: ByteReader, includesReads: boolean): number {
    const bucketId = reader.varint();
    const definition = commandById(reader.varint());
    const argumentCount = reader.varint();
    const runs = definition !== undefined && (definition.isWrite || includesReads);
    if (runs && needsEstimate(definition)) {
      const args: Buffer[] = [];
      while (args.length < argumentCount) args.push(reader.bytes());
      return this.countCommand(bucketId, definition, args);
    }
    for (let i = 0; i < argumentCount; i++) reader.skip(reader.varint());
    return runs ? countArguments(argumentCount) : 0;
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
