/**
 * A large write as a series of small requests (`commands/internal/pieces`): one that reserves space, then the chunks, and, once all
 * of these are in the log, the command itself, which refers to them.
 *
 * Invariants:
 * - only the last request changes a key. It carries the client's session, so the write happens once, however often its chunks are
 *   sent;
 * - an error before the last request is definite: nothing was written.
 */
import { LIMITS } from '../../base/limits.js';
import { findFirstKey, keyCount, keyIndex } from '../../commands/command-keys.js';
import type { CommandDefinition } from '../../commands/definition.js';
import { quoinDeny } from '../../commands/internal/buckets/quoin-deny.js';
import {
  quoinChunk,
  quoinDropChunks,
  quoinReserve,
  quoinWithChunks,
} from '../../commands/internal/chunks.js';
import { quoinEval } from '../../commands/internal/scripts/quoin-eval.js';
import { quoinExec } from '../../commands/internal/scripts/quoin-exec.js';
import { quoinLoadScript } from '../../commands/internal/scripts/quoin-load-script.js';
import { getCallSource } from '../../commands/internal/scripts/script-call.js';
import { parseTransaction } from '../../commands/internal/transaction.js';
import type { Random } from '../../env/env.js';
import { encodeInteger } from '../../keyspace/arguments.js';
import { ID_BYTES, toChunksId } from '../../keyspace/element-keys.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import { checkWriteBytes } from '../../keyspace/reply-admission.js';
import { type Completion, type Request, sizeOfArguments } from '../../replication/request.js';
import { isBounded } from '../../store/expiry/retention.js';
import { encodeChunksMetadata } from '../../types/collections/stored-value.js';
import { encodeChunkedCall, packArguments } from '../../types/large-strings/chunked-call.js';

/** Maximum number of attempts when the chunks vanish before the last one arrives, as they do when the bucket is flushed. */
const MAX_ATTEMPTS = 3;

export const TOO_SLOW = ErrorReply.of('TIMEOUT', 'no answer in time; nothing was written');
export const STOPPING = ErrorReply.of('SHUTTING_DOWN', 'the node is stopping');
const IGNORED: Completion = { complete: () => {} };
const NOTHING = Buffer.alloc(0);

/** Returns the ordinals of the keys whose values are too long to be stored unchunked, in a command that only stores them. */
function keysWithLongValues({ definition, args }: Request): number[] {
  const { valueAfterKey } = definition;
  const numbers: number[] = [];
  if (valueAfterKey === undefined) return numbers;
  for (let n = 0; n < keyCount(definition, args.length); n++)
    if ((args[keyIndex(definition, n) + valueAfterKey]?.length ?? 0) > LIMITS.maxWholeValueBytes)
      numbers.push(n);
  return numbers;
}

/**
 * Returns whether the arguments may be packed into one chunked string. The leader cannot see packed arguments, but must see those
 * of a command on a bounded bucket.
 */
function mayBePacked({ definition, args, bucket }: Request): boolean {
  if (isBounded(bucket.retention)) return false;
  const transaction = definition === quoinExec ? parseTransaction(args[1]!) : undefined;
  if (transaction instanceof ErrorReply) return false;
  return transaction?.commands.every(({ bucketId }) => bucketId === bucket.id) ?? true;
}

/**
 * Returns whether a request on the keys of one slot is sent in chunks. One that needs no free space is never chunked, so that it
 * works on a full disk.
 */
export function needsChunking(request: Request): boolean {
  const { definition, args } = request;
  if (definition.scope !== 'keys' || !definition.flags.includes('denyoom')) return false;
  if (sizeOfArguments(args) <= LIMITS.maxWholeValueBytes) return false;
  return keysWithLongValues(request).length > 0 || mayBePacked(request);
}

/** Returns the bytes of the arguments that replicas join and hold at once. Long values of strings stay in their chunks. */
function countHeldBytes(request: Request): number {
  const { definition, args } = request;
  const valueBytes = keysWithLongValues(request).reduce(
    (sum, number) => sum + args[keyIndex(definition, number) + (definition.valueAfterKey ?? 0)]!.length,
    0,
  );
  return sizeOfArguments(args) - valueBytes;
}

export class ChunkedWrite implements Completion {
  /** True once the client has its reply. */
  isOver = false;
  readonly #request: Request;
  readonly #random: Pick<Random, 'hex'>;
  readonly #key: Buffer;
  readonly #steps = this.#run();
  /** The chunked strings of the current attempt. */
  #strings: { readonly metadata: Buffer; readonly bytes: Buffer }[] = [];
  /** The metadata of the chunked strings of all attempts. */
  readonly #allMetadata: Buffer[] = [];
  #pending = 0;
  #tries = 0;
  #isLastInFlight = false;
  #isDenied = false;
  #mayLeaveChunks = false;

  constructor(request: Request, random: Pick<Random, 'hex'>) {
    this.#request = request;
    this.#random = random;
    this.#key = findFirstKey(request.definition, request.args) ?? NOTHING;
  }

  /** Returns the next request to send, or undefined if responses must arrive first. */
  next(): Request | undefined {
    return this.isOver ? undefined : this.#steps.next().value;
  }

  *#run(): Generator<Request | undefined, undefined> {
    const error = checkWriteBytes(countHeldBytes(this.#request));
    if (error !== undefined) {
      this.#end(error);
      return undefined;
    }
    // The group does not see a script's source inside packed arguments, so load it separately: later calls may send only its hash.
    const source = this.#request.definition === quoinEval ? getCallSource(this.#request.args) : undefined;
    if (source !== undefined) yield { ...this.#step(quoinLoadScript, []), args: [source] };
    while (this.#tries++ < MAX_ATTEMPTS) {
      const args = this.#divide();
      const totalBytes = sizeOfArguments(this.#strings.map(({ bytes }) => bytes));
      yield this.#step(quoinReserve, [encodeInteger(totalBytes)]);
      while (this.#pending > 0) yield;
      yield* this.#chunks(totalBytes);
      while (this.#pending > 0) yield;
      yield this.#isDenied ? this.#last(quoinDeny, []) : this.#last(quoinWithChunks, args);
      // The response completes the write, unless the write was interrupted and is retried.
      while (this.#isLastInFlight) yield;
    }
    return undefined;
  }

  /** Chooses the strings to send in chunks, and returns the arguments of `quoin.with-pieces` that follow the key. */
  #divide(): Buffer[] {
    const { definition } = this.#request;
    const keyNumbers = keysWithLongValues(this.#request);
    let args = [...this.#request.args];
    this.#strings = [];
    for (const number of keyNumbers) {
      const at = keyIndex(definition, number) + (definition.valueAfterKey ?? 0);
      args[at] = this.#addString(args[at]!);
    }
    const isPacked = sizeOfArguments(args) > LIMITS.maxWholeValueBytes && mayBePacked(this.#request);
    if (isPacked) args = [this.#addString(packArguments(args))];
    const cutting = { maxWholeBytes: LIMITS.maxWholeValueBytes, chunkBytes: LIMITS.valueChunkBytes };
    const call = { ...cutting, commandId: definition.id, aheadMs: 0, isPacked, keyNumbers };
    return [encodeChunkedCall(call), ...args];
  }

  /** Registers a string to send in chunks, and returns the metadata that identifies them. */
  #addString(bytes: Buffer): Buffer {
    const id = toChunksId(Buffer.from(this.#random.hex(ID_BYTES), 'hex'));
    const metadata = encodeChunksMetadata({ id, length: bytes.length, chunkBytes: LIMITS.valueChunkBytes });
    this.#strings.push({ metadata, bytes });
    this.#allMetadata.push(metadata);
    return metadata;
  }

  *#chunks(totalBytes: number): Generator<Request> {
    // The first string of a write must be kept until the last one has arrived.
    const keptMs = encodeInteger(LIMITS.unfinishedWriteMs + Math.ceil(totalBytes / LIMITS.slowestBytesPerMs));
    for (const { metadata, bytes } of this.#strings)
      for (let at = 0; at < bytes.length && !this.#isDenied; at += LIMITS.valueChunkBytes) {
        this.#mayLeaveChunks = true;
        yield this.#step(quoinChunk, [
          metadata,
          encodeInteger(at),
          keptMs,
          bytes.subarray(at, at + LIMITS.valueChunkBytes),
        ]);
      }
  }

  #createRequest(definition: CommandDefinition, args: readonly Buffer[], completion: Completion): Request {
    return {
      definition,
      bucket: this.#request.bucket,
      args: [this.#key, ...args],
      completion,
      consistency: 'linearizable',
      ordered: false,
      caller: this.#request.client,
      session: undefined,
    };
  }

  #step(definition: CommandDefinition, args: readonly Buffer[]): Request {
    this.#pending++;
    return { ...this.#createRequest(definition, args, this), isPreparation: true };
  }

  /** Handles the response to any request but the last one. */
  complete(reply: Reply): void {
    this.#pending--;
    if (!(reply instanceof ErrorReply)) return;
    // An earlier attempt of the client may have succeeded, which only the log can tell (`quoin.deny`).
    if (reply.code === 'OUT_OF_MEMORY') this.#isDenied = true;
    else this.#end(reply.code === 'OUTCOME_UNKNOWN' ? TOO_SLOW : reply);
  }

  #last(definition: CommandDefinition, args: readonly Buffer[]): Request {
    this.#isLastInFlight = true;
    const completion = { complete: (reply: Reply) => this.#onFinalReply(reply) };
    // With its client, the request names its predecessor, which the leader may not have received yet.
    const { session, client } = this.#request;
    return { ...this.#createRequest(definition, args, completion), session, client };
  }

  #onFinalReply(reply: Reply): void {
    this.#isLastInFlight = false;
    // The group remembers the outcome for a client's session, so a retry would get the same one.
    const hasSession = this.#request.session !== undefined;
    const isError = reply instanceof ErrorReply;
    const isInterrupted = isError && reply.code === 'WRITE_INTERRUPTED';
    if (isInterrupted && !hasSession && this.#tries < MAX_ATTEMPTS) return;
    // If an earlier attempt of the client has succeeded, these chunks were never used.
    this.#mayLeaveChunks &&= isError || hasSession || this.#tries > 1;
    this.#end(reply);
  }

  #end(reply: Reply): void {
    if (this.isOver) return;
    this.isOver = true;
    this.#request.completion.complete(reply);
  }

  /** Fails the write. If the last request is in flight, its route completes it. */
  stop(error: ErrorReply): void {
    if (!this.#isLastInFlight) this.#end(error);
  }

  /** Returns the request that removes unused chunks once the write is over. If that request fails, they expire. */
  cleanUp(): Request | undefined {
    return this.#mayLeaveChunks
      ? { ...this.#createRequest(quoinDropChunks, this.#allMetadata, IGNORED), caller: undefined }
      : undefined;
  }
}
