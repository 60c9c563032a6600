/**
 * The node's side of the bucket handles. It decodes packets of calls, runs them through `api/operations`, and sends the responses
 * of each loop iteration back as one packet.
 *
 * Invariants: every call is answered once; no error here reaches the node while it completes a request.
 */
import { waitUntilReady } from '../api/operations/blocking.js';
import { pollChangedKeys } from '../api/operations/changed-keys.js';
import { parseCollectionCall, toPlainReply } from '../api/operations/collection-call.js';
import { encodeCommit } from '../api/operations/commit.js';
import { chooseQuorum } from '../api/operations/consistency.js';
import { encodeExpiringIncrement, unwrapSum } from '../api/operations/counters.js';
import {
  checkKey,
  checkValue,
  type EntryLimits,
  type PreparedCommand,
  requireBucket,
  startCommand,
  toQuoinError,
  validateCommand,
} from '../api/operations/gateway.js';
import { LockQueue } from '../api/operations/locks.js';
import { EventStream, pollEvents } from '../api/operations/watch.js';
import type { NodeServer } from '../server/types.js';
import type { WatchEvent } from '../server/watches/watch.js';
import { quoinExec } from '../store/commands/quoin-exec.js';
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
import { decodeSteps } from './transaction-steps.js';

function answeredOf(reply: Reply): Answered | ErrorReply {
  try {
    return reply instanceof ErrorReply ? reply : toPlainReply(reply);
  } catch (error) {
    return ErrorReply.from(error);
  }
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

/** Returns the store command for a call. Throws `QuoinError` if the call is invalid. */
function decodeCommand(
  { command, args }: Call,
  token: number | undefined,
  bucket: BucketDescription,
  limits: EntryLimits,
): PreparedCommand {
  switch (command) {
    case READ_COLLECTION:
    case WRITE_COLLECTION:
      return parseCollectionCall(args, { bucket, token, limits });
    case INCREMENT_WITH_TTL: {
      const [key, by, ttlMs] = args as [Buffer, Buffer, Buffer];
      return prepareCommand(
        'quoin.exec',
        encodeExpiringIncrement(bucket, [checkKey(limits, key), by], ttlMs, token),
      );
    }
    case 'quoin.exec':
      return prepareCommand('quoin.exec', encodeCommit(bucket, decodeSteps(args, limits), { token }));
    default:
      if (command !== 'quoin.list' && command !== 'quoin.range') checkKey(limits, args[0]!);
      if (command === 'quoin.put') checkValue(limits, args[1]!);
      return prepareCommand(command, args);
  }
}

function prepareCommand(name: CommandName, args: readonly Buffer[] | ErrorReply): PreparedCommand {
  if (args instanceof ErrorReply) throw toQuoinError(args);
  const command = { definition: registeredCommand(name), args };
  validateCommand(command);
  return command;
}

export class CallHost {
  readonly #node: NodeServer;
  readonly #locks: LockQueue;
  readonly #limits: EntryLimits;
  readonly #send: (packet: Packet) => void;
  readonly #answers = new AnswerWriter();
  /** One for each call that waits for a lock, an element or a change. */
  readonly #waits = new Set<AbortController>();

  constructor(node: NodeServer, limits: EntryLimits, send: (packet: Packet) => void) {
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
    let bucket: BucketDescription;
    try {
      bucket = requireBucket({ node: this.#node }, call.bucket);
    } catch (error) {
      this.#fail(call.id, error);
      return;
    }
    const answering = this.#answerLater(call, bucket);
    if (answering !== undefined)
      answering.then(
        (answered) => this.#complete(call.id, answered),
        (error: unknown) => this.#fail(call.id, error),
      );
    else if (call.command === FENCED) this.#submit(...fencedCall(call), bucket);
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
    const call = parseCollectionCall(args.slice(1), { bucket, token: undefined, limits: this.#limits });
    const waitMs = Number(args[0]);
    return Number(
      await this.#waiting((signal) => waitUntilReady(this.#node, { bucket, call, waitMs, signal })),
    );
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

  /** Submits without a promise, so that the response leaves at the end of the loop iteration that completes it. */
  #submit(call: Call, token: number | undefined, bucket: BucketDescription): void {
    let command: PreparedCommand;
    let quorum: Call['quorum'];
    try {
      command = decodeCommand(call, token, bucket, this.#limits);
      quorum = chooseQuorum(bucket, call.quorum?.r, call.quorum?.w);
    } catch (error) {
      this.#fail(call.id, error);
      return;
    }
    // A transaction has the token in its arguments.
    const options = { quorum, token: command.definition === quoinExec ? undefined : token };
    startCommand(this.#node, bucket, command, options, {
      complete: (reply) =>
        this.#complete(call.id, call.command === INCREMENT_WITH_TTL ? unwrapSum(reply) : reply),
    });
  }

  async #watch({ args }: Call, bucket: BucketDescription): Promise<Answered> {
    const [prefix, after, waitMs] = args;
    const position = positionIn(after!);
    const stream = new EventStream(this.#node, { bucket, prefix: prefix!, after: position });
    const { events, position: reached } = await this.#waiting((signal) => {
      // A watch that has not begun has no position to return, so it is not aborted.
      if (position !== undefined) signal.addEventListener('abort', () => stream.close());
      return pollEvents(stream, Number(waitMs), position === undefined);
    });
    const changes = events.flatMap((event) => answeredChanges(event, Buffer.from(stream.textOf(event))));
    return [Buffer.from(reached), changes];
  }

  async #changedKeys({ args }: Call, bucket: BucketDescription): Promise<Answered> {
    const after = positionIn(args[0]!);
    const stream = new EventStream(this.#node, { bucket, prefix: NOTHING, after });
    const { keys, position, isComplete, isReset } = await pollChangedKeys(stream, after, Number(args[1]));
    const answered = keys.map(({ key, version }) => [key, version]);
    return [answered, Buffer.from(position), Number(isComplete), Number(isReset)];
  }

  #complete(id: number, reply: Reply): void {
    // Most responses are flushed at the end of the node's loop iteration, before this callback runs.
    if (this.#answers.empty) setImmediate(() => this.flush());
    const answered = answeredOf(reply);
    if (answered instanceof ErrorReply) this.#answers.error(id, toQuoinError(answered));
    else this.#answers.value(id, answered);
  }

  #fail(id: number, error: unknown): void {
    this.#complete(id, ErrorReply.from(error));
  }
}
