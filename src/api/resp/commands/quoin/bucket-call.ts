/**
 * Shared by `QUOIN.READ`, `QUOIN.WRITE` and the like, which `quoin/client` uses. They do the same as HTTP requests on one key
 * (`api/http/routes/kv.ts`), but can be pipelined. Each names its bucket, so one connection serves all buckets, also after a bucket
 * was dropped and created again.
 */

import type { CommandDefinition } from '../../../../commands/definition.js';
import { quoinExec } from '../../../../commands/internal/scripts/quoin-exec.js';
import { EMPTY, parseCount, quoteArg } from '../../../../keyspace/arguments.js';
import { ErrorReply } from '../../../../keyspace/reply.js';
import type { BucketDescription, RequestId } from '../../../../keyspace/types.js';
import type { QuorumChoice } from '../../../../replication/request.js';
import { checkQuorum } from '../../../operations/consistency.js';
import { checkFencingSupport, encodeFencedCommand, unwrapFencedReply } from '../../../operations/fencing.js';
import type { ServerState } from '../../server-state.js';
import { keyTooLarge } from '../../session/routing.js';
import type { CallTarget, ClientSession } from '../../session/session.js';
import type { ReplyTransform } from '../../session/transaction.js';
import { lower } from '../../wire/args.js';
import { invalidArgument } from '../../wire/messages.js';
import { SUBMITTED } from '../connection-command.js';

/** The number of arguments in the `STAMP` option, including its name. */
export const REQUEST_ID_ARGS = 5;
const SESSION = /^(?!0{16})[0-9a-f]{16}$/;
const BAD_REQUEST_ID = invalidArgument(
  'STAMP needs a session of 16 lower-case hex digits, a sequence from 1 on, the lowest one without a reply, and a version or 0',
);

export const BAD_FENCING_TOKEN = invalidArgument('TOKEN must be a fencing token issued by a lock');

export function findBucket(name: Buffer | undefined, server: ServerState): BucketDescription | ErrorReply {
  const text = name === undefined ? '' : name.toString('latin1');
  return (
    server.node.data.bucketByName(text) ??
    ErrorReply.of('UNKNOWN_BUCKET', `no bucket '${quoteArg(name ?? EMPTY)}'`)
  );
}

/** Reads the values of `STAMP session sequence acknowledged-below version`. */
function parseRequestId(callArgs: readonly Buffer[], at: number): RequestId | ErrorReply {
  const session = callArgs[at]?.toString('latin1') ?? '';
  const sequence = parseCount(callArgs[at + 1]);
  const acknowledgedBelow = parseCount(callArgs[at + 2]);
  const version = parseCount(callArgs[at + 3]);
  if (sequence === undefined || acknowledgedBelow === undefined || version === undefined)
    return BAD_REQUEST_ID;
  if (!SESSION.test(session) || sequence < 1 || acknowledgedBelow > sequence) return BAD_REQUEST_ID;
  return { session, sequence, acknowledgedBelow, version: version === 0 ? undefined : version };
}

/** The options that follow the required arguments. */
export class BucketCallOptions {
  ttl: Buffer | undefined;
  condition: Buffer | undefined;
  session: RequestId | undefined;
  r: number | undefined;
  w: number | undefined;
  /** Fencing token: the write fails unless the token still holds its lock. */
  fencingToken: number | undefined;

  /**
   * Parses the arguments from index `from` on. `known` lists the options that the command accepts. Returns an error for an
   * invalid option.
   */
  read(callArgs: readonly Buffer[], from: number, known: ReadonlySet<string>): ErrorReply | undefined {
    for (let at = from; at < callArgs.length; at += 2) {
      const name = lower(callArgs[at]);
      const value = callArgs[at + 1];
      if (value === undefined || !known.has(name))
        return invalidArgument(`unknown option, or one without its value: '${quoteArg(callArgs[at]!)}'`);
      if (name === 'stamp') {
        const requestId = parseRequestId(callArgs, at + 1);
        if (requestId instanceof ErrorReply) return requestId;
        this.session = requestId;
        at += REQUEST_ID_ARGS - 2;
      } else if (name === 'ttl') this.ttl = value;
      else if (name === 'if') this.condition = value;
      else if (name === 'token') {
        this.fencingToken = parseCount(value) ?? 0;
        if (this.fencingToken === 0) return BAD_FENCING_TOKEN;
      } else if (name === 'r') this.r = parseCount(value) ?? 0;
      else this.w = parseCount(value) ?? 0;
    }
    return undefined;
  }
}

const FENCED_REPLY: ReplyTransform = { transform: unwrapFencedReply };

/** Submits the store's command for `QUOIN.…`. The first two entries of `callArgs` are the bucket and the key. */
export function submitBucketCall(
  client: ClientSession,
  server: ServerState,
  definition: CommandDefinition,
  callArgs: readonly Buffer[],
  args: readonly Buffer[],
  options: BucketCallOptions | undefined,
  transform: ReplyTransform | undefined,
): ErrorReply | typeof SUBMITTED {
  const bucket = findBucket(callArgs[0], server);
  if (bucket instanceof ErrorReply) return bucket;
  const { length } = callArgs[1]!;
  if (length > server.limits.maxKeyBytes) return keyTooLarge(length, server.limits.maxKeyBytes);
  let quorum: QuorumChoice | undefined;
  if (options !== undefined) {
    const { r, w } = options;
    const error = checkQuorum(bucket, options);
    if (error !== undefined) return error;
    if (r !== undefined || w !== undefined) quorum = { r, w };
  }
  const rejection = definition.validate?.(args);
  if (rejection !== undefined) return rejection;
  const target: CallTarget = { bucket, session: options?.session, quorum };
  const fencingToken = options?.fencingToken;
  if (fencingToken === undefined) client.link.submit(client.lastCommand, definition, args, transform, target);
  else {
    const fencingError = checkFencingSupport(bucket);
    if (fencingError !== undefined) return fencingError;
    const fenced = encodeFencedCommand({ bucket, definition, args }, fencingToken);
    client.link.submit(client.lastCommand, quoinExec, fenced, FENCED_REPLY, target);
  }
  return SUBMITTED;
}
