/**
 * A large write as a series of small requests (`store/commands/pieces`): one that reserves space, then the chunks, and, once all
 * of these are in the log, the command itself, which refers to them.
 *
 * Invariants:
 * - only the last request changes a key. It carries the client's session, so the write happens once, however often its chunks are
 *   sent;
 * - an error before the last request is definite: nothing was written.
 */
import { LIMITS } from '../../base/limits.js';
import type { Random } from '../../env/env.js';
import { type Completion, type Request, sizeOfArguments } from '../../replication/request.js';
import { integerText } from '../../store/arguments.js';
import { asIdOfPieces, ID_BYTES } from '../../store/collections/element-keys.js';
import { storedPieces } from '../../store/collections/stored-value.js';
import type { CommandDefinition } from '../../store/command.js';
import { firstKeyIn, keyCount, keyIndex } from '../../store/command-keys.js';
import {
  quoinDropPieces,
  quoinPiece,
  quoinReserve,
  quoinWithPieces,
} from '../../store/commands/pieces/index.js';
import { quoinDeny } from '../../store/commands/quoin-deny.js';
import { quoinEval } from '../../store/commands/quoin-eval.js';
import { quoinExec } from '../../store/commands/quoin-exec.js';
import { quoinLoadScript } from '../../store/commands/quoin-load-script.js';
import { encodePiecedCall, packArguments } from '../../store/pieces/pieced-call.js';
import { ErrorReply, type Reply } from '../../store/reply.js';
import { isBounded } from '../../store/retention.js';
import { sourceOfCall } from '../../store/scripts/script-call.js';
import { parseTransaction } from '../../store/transaction.js';

/** Maximum number of attempts when the chunks vanish before the last one arrives, as they do when the bucket is flushed. */
const MOST_TRIES = 3;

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
export function goesInPieces(request: Request): boolean {
  const { definition, args } = request;
  if (definition.scope !== 'keys' || !definition.flags.includes('denyoom')) return false;
  if (sizeOfArguments(args) <= LIMITS.maxWholeValueBytes) return false;
  return keysWithLongValues(request).length > 0 || mayBePacked(request);
}

export class PiecedWrite implements Completion {
  /** True once the client has its reply. */
  isOver = false;
  readonly #request: Request;
  readonly #random: Pick<Random, 'hex'>;
  readonly #key: Buffer;
  readonly #steps = this.#run();
  /** The chunked strings of the current attempt. */
  #strings: { readonly head: Buffer; readonly bytes: Buffer }[] = [];
  /** The metadata of the chunked strings of all attempts. */
  readonly #heads: Buffer[] = [];
  #unanswered = 0;
  #tries = 0;
  #isLastInFlight = false;
  #isDenied = false;
  #mayLeavePieces = false;

  constructor(request: Request, random: Pick<Random, 'hex'>) {
    this.#request = request;
    this.#random = random;
    this.#key = firstKeyIn(request.definition, request.args) ?? NOTHING;
  }

  /** Returns the next request to send, or undefined if responses must arrive first. */
  next(): Request | undefined {
    return this.isOver ? undefined : this.#steps.next().value;
  }

  *#run(): Generator<Request | undefined, undefined> {
    // The group does not see a script's source inside packed arguments, so load it separately: later calls may send only its hash.
    const source = this.#request.definition === quoinEval ? sourceOfCall(this.#request.args) : undefined;
    if (source !== undefined) yield { ...this.#step(quoinLoadScript, []), args: [source] };
    while (this.#tries++ < MOST_TRIES) {
      const args = this.#divide();
      const totalBytes = sizeOfArguments(this.#strings.map(({ bytes }) => bytes));
      yield this.#step(quoinReserve, [integerText(totalBytes)]);
      while (this.#unanswered > 0) yield;
      yield* this.#pieces(totalBytes);
      while (this.#unanswered > 0) yield;
      yield this.#isDenied ? this.#last(quoinDeny, []) : this.#last(quoinWithPieces, args);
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
    const cutting = { maxWholeBytes: LIMITS.maxWholeValueBytes, pieceBytes: LIMITS.valuePieceBytes };
    const call = { ...cutting, commandId: definition.id, aheadMs: 0, isPacked, keyNumbers };
    return [encodePiecedCall(call), ...args];
  }

  /** Registers a string to send in chunks, and returns the metadata that identifies them. */
  #addString(bytes: Buffer): Buffer {
    const id = asIdOfPieces(Buffer.from(this.#random.hex(ID_BYTES), 'hex'));
    const head = storedPieces({ id, length: bytes.length, pieceBytes: LIMITS.valuePieceBytes });
    this.#strings.push({ head, bytes });
    this.#heads.push(head);
    return head;
  }

  *#pieces(totalBytes: number): Generator<Request> {
    // The first string of a write must be kept until the last one has arrived.
    const keptMs = integerText(LIMITS.unfinishedWriteMs + Math.ceil(totalBytes / LIMITS.slowestBytesPerMs));
    for (const { head, bytes } of this.#strings)
      for (let at = 0; at < bytes.length && !this.#isDenied; at += LIMITS.valuePieceBytes) {
        this.#mayLeavePieces = true;
        yield this.#step(quoinPiece, [
          head,
          integerText(at),
          keptMs,
          bytes.subarray(at, at + LIMITS.valuePieceBytes),
        ]);
      }
  }

  #requestOf(definition: CommandDefinition, args: readonly Buffer[], completion: Completion): Request {
    return {
      definition,
      bucket: this.#request.bucket,
      args: [this.#key, ...args],
      completion,
      consistency: 'linearizable',
      ordered: false,
      session: undefined,
    };
  }

  #step(definition: CommandDefinition, args: readonly Buffer[]): Request {
    this.#unanswered++;
    return this.#requestOf(definition, args, this);
  }

  /** Handles the response to any request but the last one. */
  complete(reply: Reply): void {
    this.#unanswered--;
    if (!(reply instanceof ErrorReply)) return;
    // An earlier attempt of the client may have succeeded, which only the log can tell (`quoin.deny`).
    if (reply.code === 'OUT_OF_MEMORY') this.#isDenied = true;
    else this.#end(reply.code === 'OUTCOME_UNKNOWN' ? TOO_SLOW : reply);
  }

  #last(definition: CommandDefinition, args: readonly Buffer[]): Request {
    this.#isLastInFlight = true;
    const completion = { complete: (reply: Reply) => this.#answered(reply) };
    return { ...this.#requestOf(definition, args, completion), session: this.#request.session };
  }

  #answered(reply: Reply): void {
    this.#isLastInFlight = false;
    // The group remembers the outcome for a client's session, so a retry would get the same one.
    const hasSession = this.#request.session !== undefined;
    const isError = reply instanceof ErrorReply;
    const isInterrupted = isError && reply.code === 'WRITE_INTERRUPTED';
    if (isInterrupted && !hasSession && this.#tries < MOST_TRIES) return;
    // If an earlier attempt of the client has succeeded, these chunks were never used.
    this.#mayLeavePieces &&= isError || hasSession || this.#tries > 1;
    this.#end(reply);
  }

  #end(reply: Reply): void {
    if (this.isOver) return;
    this.isOver = true;
    this.#request.completion.complete(reply);
  }

  /** Fails the write because the node is stopping. If the last request is in flight, its route completes it. */
  stop(): void {
    if (!this.#isLastInFlight) this.#end(STOPPING);
  }

  /** Returns the request that removes unused chunks once the write is over. If that request fails, they expire. */
  cleanUp(): Request | undefined {
    return this.#mayLeavePieces ? this.#requestOf(quoinDropPieces, this.#heads, IGNORED) : undefined;
  }
}
