/**
 * The node's side of the bucket handles: receives packets of calls, submits them, and sends the responses of each loop iteration
 * back as one packet.
 *
 * Invariants: every call is answered once; no error here reaches the node while it completes a request.
 */

import { waitUntilReady as awaitTurn } from '../api/operations/blocking.js';
import { pollChangedKeys as changedKeys } from '../api/operations/changed-keys.js';
import {
  parseCollectionCall as collectionCallOf,
  toPlainReply as plainReplyOf,
} from '../api/operations/collection-call.js';
import { checkReplicaCount as refusalOfReplicas } from '../api/operations/consistency.js';
import { encodeExpiringIncrement, unwrapSum as findSum } from '../api/operations/counters.js';
import {
  checkFencingSupport as refusalOfToken,
  submitFenced as submitUnder,
} from '../api/operations/fencing.js';
import { toQuoinError as errorOfReply } from '../api/operations/gateway.js';
import { LockQueue } from '../api/operations/locks.js';
import { EventStream, pollEvents as eventsOnce } from '../api/operations/watch.js';
import type { QuorumChoice, Request } from '../replication/request.js';
import type { NodeConfiguration } from '../server/configuration/types.js';
import type { NodeServer } from '../server/types.js';
import type { WatchEvent } from '../server/watches/watch.js';
import { registeredCommand } from '../store/registry.js';
import { ErrorReply, type Reply } from '../store/reply.js';
import type { BucketDescription } from '../store/types.js';
import {
  type Answered,
  AnswerWriter,
  AWAIT_TURN,
  type Call,
  CHANGED,
  type CommandName,
  FENCED,
  INCREMENT_WITH_TTL,
  LEAVE_PLACE,
  type Packet,
  READ_COLLECTION,
  readCalls,
  TAKE_PLACE,
  WATCH,
  WRITE_COLLECTION,
} from './packet.js';
import { stepsIn, transactionOf } from './transaction-steps.js';

type Limits = Pick<NodeConfiguration['limits'], 'maxKeyBytes' | 'maxValueBytes'>;

function answeredOf(reply: Reply): Answered | ErrorReply {
  try {
    return reply instanceof ErrorReply ? reply : plainReplyOf(reply);
  } catch (error) {
    return ErrorReply.from(error);
  }
}

/** Checks `r` and `w` by the same rules as the HTTP server. */
function refusalOfChoice(
  quorum: QuorumChoice | undefined,
  bucket: BucketDescription,
): ErrorReply | undefined {
  const refusal = refusalOfReplicas('r', quorum?.r, bucket) ?? refusalOfReplicas('w', quorum?.w, bucket);
  return refusal === undefined ? undefined : ErrorReply.of('WRONG_ARGUMENTS', refusal);
}

const RESET = Buffer.from('reset');
const NOTHING = Buffer.alloc(0);

/** Decodes a watch position. An empty argument becomes undefined, which means from now on. */
function positionIn(argument: Buffer): string | undefined {
  return argument.length === 0 ? undefined : argument.toString('latin1');
}

/** Encodes the changes of an event in the form that `WorkerTransport` decodes. */
function answeredChanges({ kind, changes }: WatchEvent, position: Buffer): readonly Answered[] {
  if (kind === 'reset') return [[RESET, NOTHING, null, 0, position]];
  return changes.map(({ type, key, value, version }) => [
    Buffer.from(type),
    key,
    type === 'put' ? value : null,
    version,
    position,
  ]);
}

/** Unwraps a `FENCED` call into the inner call and its fencing token. */
function fencedCall({ args, ...call }: Call): [call: Call, token: number] {
  const [token, command, ...rest] = args;
  return [{ ...call, command: command!.toString('latin1') as CommandName, args: rest }, Number(token)];
}

export class CallHost {
  readonly #node: NodeServer;
  readonly #locks: LockQueue;
  readonly #limits: Limits;
  readonly #send: (packet: Packet) => void;
  readonly #answers = new AnswerWriter();
  /** One for each call that waits for a lock, an element or a change. */
  readonly #waits = new Set<AbortController>();

  constructor(node: NodeServer, limits: Limits, send: (packet: Packet) => void) {
    this.#node = node;
    this.#locks = new LockQueue(node);
    this.#limits = limits;
    this.#send = send;
    node.data.loop.invite({ beginTurn: () => {}, endTurn: () => this.flush() });
  }

  receive(packet: Packet): void {
    readCalls(packet, (call) => this.#carryOut(call));
  }

  /** Sends the buffered responses without waiting for the end of the loop iteration. */
  flush(): void {
    if (!this.#answers.empty) this.#send(this.#answers.take());
  }

  /** Completes all waiting calls as if they had timed out. The handles resend those that they still need. */
  endWaits(): void {
    for (const wait of this.#waits) wait.abort();
  }

  async #waiting<Result>(work: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    const wait = new AbortController();
    this.#waits.add(wait);
    try {
      return await work(wait.signal);
    } finally {
      this.#waits.delete(wait);
    }
  }

  #carryOut(call: Call): void {
    const bucket = this.#node.data.bucketByName(call.bucket);
    if (bucket === undefined) {
      this.#complete(call.id, this.#unknownBucket(call.bucket));
      return;
    }
    const answering = this.#answerLater(call, bucket);
    if (answering !== undefined) {
      answering.then(
        (answered) => {
          if (this.#answers.empty) setImmediate(() => this.flush());
          this.#answers.value(call.id, answered);
        },
        (error: unknown) => this.#complete(call.id, ErrorReply.from(error)),
      );
      return;
    }
    if (call.command === FENCED) this.#submit(...fencedCall(call), bucket);
    else this.#submit(call, undefined, bucket);
  }

  /** Starts a call that completes asynchronously. Returns undefined if the call is a command of the store. */
  #answerLater(call: Call, bucket: BucketDescription): Promise<Answered> | undefined {
    switch (call.command) {
      case WATCH:
        return this.#watch(call, bucket);
      case CHANGED:
        return this.#changedKeys(call, bucket);
      case TAKE_PLACE:
        return this.#takePlace(call, bucket);
      case LEAVE_PLACE:
        return this.#leavePlace(call, bucket);
      case AWAIT_TURN:
        return this.#awaitTurn(call, bucket);
      default:
        return undefined;
    }
  }

  async #awaitTurn({ args }: Call, bucket: BucketDescription): Promise<Answered> {
    const call = collectionCallOf(args.slice(1), { bucket, token: undefined, limits: this.#limits });
    const waitMs = Number(args[0]);
    return Number(await this.#waiting((signal) => awaitTurn(this.#node, { bucket, call, waitMs, signal })));
  }

  async #takePlace({ args }: Call, bucket: BucketDescription): Promise<Answered> {
    const [token = 0, leaseMs = 0, waitMs = 0] = args.slice(1).map(Number);
    const wish = { bucket, name: Buffer.from(args[0]!), token, leaseMs, waitMs };
    const place = await this.#waiting((signal) => this.#locks.take(wish, signal));
    return [place.token, place.isHeld ? 1 : 0];
  }

  async #leavePlace({ args }: Call, bucket: BucketDescription): Promise<Answered> {
    return (await this.#locks.leave(bucket, Buffer.from(args[0]!), Number(args[1]))) ? 1 : 0;
  }

  /** `token` is the fencing token of a lock that must be held. */
  #submit(call: Call, token: number | undefined, bucket: BucketDescription): void {
    const command = this.#commandOf(call, token, bucket);
    if (command instanceof ErrorReply) {
      this.#complete(call.id, command);
      return;
    }
    const { definition, args } = command;
    const isExpiring = call.command === INCREMENT_WITH_TTL;
    // A transaction has the token in its arguments.
    submitUnder(this.#node, call.command === 'quoin.exec' || isExpiring ? undefined : token, {
      definition,
      bucket,
      args,
      consistency: 'linearizable',
      ordered: false,
      session: undefined,
      quorum: call.quorum,
      completion: { complete: (reply) => this.#complete(call.id, isExpiring ? findSum(reply) : reply) },
    });
  }

  /** Returns the command for the store, or the error that rejects it. */
  #commandOf(
    call: Call,
    token: number | undefined,
    bucket: BucketDescription,
  ): Pick<Request, 'definition' | 'args'> | ErrorReply {
    if (call.command === READ_COLLECTION || call.command === WRITE_COLLECTION) {
      try {
        return collectionCallOf(call.args, { bucket, token, limits: this.#limits });
      } catch (error) {
        return ErrorReply.from(error);
      }
    }
    if (call.command === INCREMENT_WITH_TTL) {
      const [key, by, ttlMs] = call.args as [Buffer, Buffer, Buffer];
      const args = this.#tooLarge(key, undefined) ?? encodeExpiringIncrement(bucket, [key, by], ttlMs, token);
      return args instanceof ErrorReply ? args : { definition: registeredCommand('quoin.exec'), args };
    }
    const definition = registeredCommand(call.command);
    const args = this.#argumentsOf(call, token, bucket);
    if (args instanceof ErrorReply) return args;
    return definition.validate?.(args) ?? refusalOfChoice(call.quorum, bucket) ?? { definition, args };
  }

  async #watch({ args }: Call, bucket: BucketDescription): Promise<Answered> {
    const [prefix, after, waitMs] = args;
    const position = positionIn(after!);
    const stream = new EventStream(this.#node, { bucket, prefix: prefix!, after: position });
    const { events, position: reached } = await this.#waiting((signal) => {
      // A watch that has not begun has no position to return, so it is not aborted.
      if (position !== undefined) signal.addEventListener('abort', () => stream.close());
      return eventsOnce(stream, Number(waitMs), position === undefined);
    });
    const changes = events.flatMap((event) => answeredChanges(event, Buffer.from(stream.textOf(event))));
    return [Buffer.from(reached), changes];
  }

  async #changedKeys({ args }: Call, bucket: BucketDescription): Promise<Answered> {
    const after = positionIn(args[0]!);
    const stream = new EventStream(this.#node, { bucket, prefix: NOTHING, after });
    const { keys, position, isComplete, isReset } = await changedKeys(stream, after, Number(args[1]));
    const answered = keys.map(({ key, version }) => [key, version]);
    return [answered, Buffer.from(position), Number(isComplete), Number(isReset)];
  }

  #unknownBucket(name: string): ErrorReply {
    const { phase, reason } = this.#node.status.state();
    switch (phase) {
      case 'serving':
        return ErrorReply.of('UNKNOWN_BUCKET', `no bucket '${name}'`);
      case 'starting':
        return ErrorReply.of('STARTING', reason);
      case 'stopping':
        return ErrorReply.of('SHUTTING_DOWN', reason);
      case 'failed':
        return ErrorReply.of('SYNC_FAILED', reason);
    }
  }

  /** Returns the arguments for the store, or the error that rejects them. */
  #argumentsOf(
    { command, args }: Call,
    token: number | undefined,
    bucket: BucketDescription,
  ): readonly Buffer[] | ErrorReply {
    if (command === 'quoin.list' || command === 'quoin.range') return args;
    if (command !== 'quoin.exec')
      return this.#tooLarge(args[0], command === 'quoin.put' ? args[1] : undefined) ?? args;
    const steps = stepsIn(args);
    for (const { key, write } of steps) {
      const refusal = this.#tooLarge(key, typeof write === 'object' ? write.value : undefined);
      if (refusal !== undefined) return refusal;
    }
    return (token === undefined ? undefined : refusalOfToken(bucket)) ?? transactionOf(steps, bucket, token);
  }

  #tooLarge(key: Buffer | undefined, value: Buffer | undefined): ErrorReply | undefined {
    const { maxKeyBytes, maxValueBytes } = this.#limits;
    if (key !== undefined && key.length > maxKeyBytes)
      return ErrorReply.of(
        'KEY_TOO_LARGE',
        `the key has ${key.length} bytes, at most ${maxKeyBytes} are allowed`,
      );
    if (value !== undefined && value.length > maxValueBytes)
      return ErrorReply.of(
        'VALUE_TOO_LARGE',
        `the value has ${value.length} bytes, at most ${maxValueBytes} are allowed`,
      );
    return undefined;
  }

  #complete(id: number, reply: Reply): void {
    // Most responses are flushed at the end of the node's loop iteration, before this callback runs.
    if (this.#answers.empty) setImmediate(() => this.flush());
    const answered = answeredOf(reply);
    if (answered instanceof ErrorReply) this.#answers.error(id, errorOfReply(answered));
    else this.#answers.value(id, answered);
  }
}
