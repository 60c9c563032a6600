/**
 * Shared by `QUOIN.READ`, `QUOIN.WRITE` and the like, which `quoin/client` uses. They do the same as HTTP requests on one key
 * (`../http/routes/kv.ts`), but can be pipelined. Each names its bucket, so one connection serves all buckets, also after a bucket
 * was dropped and created again.
 */
import type { QuorumChoice } from '../../replication/request.js';
import { EMPTY, parseCount, quotedWord } from '../../store/arguments.js';
import type { CommandDefinition } from '../../store/command.js';
import { quoinExec } from '../../store/commands/quoin-exec.js';
import { ErrorReply } from '../../store/reply.js';
import type { BucketDescription, SessionStamp } from '../../store/types.js';
import { checkQuorum } from '../operations/consistency.js';
import { checkFencingSupport, encodeFencedCommand, unwrapFencedReply } from '../operations/fencing.js';
import { ANSWERED } from './connection-command.js';
import { invalidArgument } from './messages.js';
import { keyTooLarge } from './routing.js';
import type { ServerState } from './server-state.js';
import type { CallTarget, ClientSession } from './session.js';
import type { ReplyTransform } from './transaction.js';
import { lower } from './words.js';

/** The number of arguments in the `STAMP` option, including its name. */
export const STAMP_WORDS = 5;
const SESSION = /^(?!0{16})[0-9a-f]{16}$/;
const BAD_STAMP = invalidArgument(
  'STAMP needs a session of 16 lower-case hex digits, a sequence from 1 on, the lowest one without a reply, and a version or 0',
);

export const BAD_TOKEN = invalidArgument('TOKEN must be a fencing token issued by a lock');

export function findBucket(name: Buffer | undefined, server: ServerState): BucketDescription | ErrorReply {
  const text = name === undefined ? '' : name.toString('latin1');
  return (
    server.node.data.bucketByName(text) ??
    ErrorReply.of('UNKNOWN_BUCKET', `no bucket '${quotedWord(name ?? EMPTY)}'`)
  );
}

/** Reads the values of `STAMP session sequence acknowledged-below version`. */
function stampOf(words: readonly Buffer[], at: number): SessionStamp | ErrorReply {
  const session = words[at]?.toString('latin1') ?? '';
  const sequence = parseCount(words[at + 1]);
  const acknowledgedBelow = parseCount(words[at + 2]);
  const version = parseCount(words[at + 3]);
  if (sequence === undefined || acknowledgedBelow === undefined || version === undefined) return BAD_STAMP;
  if (!SESSION.test(session) || sequence < 1 || acknowledgedBelow > sequence) return BAD_STAMP;
  return { session, sequence, acknowledgedBelow, version: version === 0 ? undefined : version };
}

/** The options that follow the required arguments. */
export class CallOptions {
  ttl: Buffer | undefined;
  condition: Buffer | undefined;
  session: SessionStamp | undefined;
  r: number | undefined;
  w: number | undefined;
  /** Fencing token: the write fails unless the token still holds its lock. */
  token: number | undefined;

  /**
   * Parses the arguments from index `from` on. `known` lists the options that the command accepts. Returns an error for an
   * invalid option.
   */
  read(words: readonly Buffer[], from: number, known: ReadonlySet<string>): ErrorReply | undefined {
    for (let at = from; at < words.length; at += 2) {
      const name = lower(words[at]);
      const value = words[at + 1];
      if (value === undefined || !known.has(name))
        return invalidArgument(`unknown option, or one without its value: '${quotedWord(words[at]!)}'`);
      if (name === 'stamp') {
        const stamp = stampOf(words, at + 1);
        if (stamp instanceof ErrorReply) return stamp;
        this.session = stamp;
        at += STAMP_WORDS - 2;
      } else if (name === 'ttl') this.ttl = value;
      else if (name === 'if') this.condition = value;
      else if (name === 'token') {
        this.token = parseCount(value) ?? 0;
        if (this.token === 0) return BAD_TOKEN;
      } else if (name === 'r') this.r = parseCount(value) ?? 0;
      else this.w = parseCount(value) ?? 0;
    }
    return undefined;
  }
}

const FENCED_REPLY: ReplyTransform = { transform: unwrapFencedReply };

/** Submits the store's command for `QUOIN.…`. The first two entries of `callArgs` are the bucket and the key. */
export function submitCall(
  client: ClientSession,
  server: ServerState,
  definition: CommandDefinition,
  words: readonly Buffer[],
  args: readonly Buffer[],
  options: CallOptions | undefined,
  transform: ReplyTransform | undefined,
): ErrorReply | typeof ANSWERED {
  const bucket = findBucket(words[0], server);
  if (bucket instanceof ErrorReply) return bucket;
  const { length } = words[1]!;
  if (length > server.limits.maxKeyBytes) return keyTooLarge(length, server.limits.maxKeyBytes);
  let quorum: QuorumChoice | undefined;
  if (options !== undefined) {
    const { r, w } = options;
    const error = checkQuorum(bucket, options);
    if (error !== undefined) return error;
    if (r !== undefined || w !== undefined) quorum = { r, w };
  }
  const refusal = definition.validate?.(args);
  if (refusal !== undefined) return refusal;
  const target: CallTarget = { bucket, session: options?.session, quorum };
  const token = options?.token;
  if (token === undefined) client.link.submit(client.lastCommand, definition, args, transform, target);
  else {
    const refusalOfLock = checkFencingSupport(bucket);
    if (refusalOfLock !== undefined) return refusalOfLock;
    const fenced = encodeFencedCommand({ bucket, definition, args }, token);
    client.link.submit(client.lastCommand, quoinExec, fenced, FENCED_REPLY, target);
  }
  return ANSWERED;
}
