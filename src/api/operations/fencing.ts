/**
 * Writes with a fencing token: the store applies them only while the token holds its lock (`src/commands/internal/locks.ts`). The check and
 * the write are one command in the log.
 */

import { getKeyMapping } from '../../base/key-mapping.js';
import { quoinExec } from '../../commands/internal/scripts/quoin-exec.js';
import { encodeTransaction } from '../../commands/internal/transaction.js';
import { unpackOutermost } from '../../keyspace/packed-replies.js';
import { ErrorReply, isArrayReply, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { NodeServer } from '../../node/types.js';
import type { Completion, Request } from '../../replication/request.js';

/** Returns an error if the bucket cannot check fencing tokens, otherwise undefined. */
export function checkFencingSupport(bucket: BucketDescription): ErrorReply | undefined {
  if (getKeyMapping(bucket).areTogether) return undefined;
  return ErrorReply.of(
    'NOT_SUPPORTED',
    `bucket '${bucket.name}' cannot check a fencing token with a write, because its keys do not live together`,
  );
}

/** Returns the arguments of `quoin.exec` for one command with a fencing token. */
export function encodeFencedCommand(
  { bucket, definition, args }: Pick<Request, 'bucket' | 'definition' | 'args'>,
  fencingToken: number,
): readonly Buffer[] {
  return encodeTransaction(args[0]!, [], [{ bucketId: bucket.id, definition, args }], fencingToken);
}

/** Extracts the fenced command's reply from the reply of `quoin.exec`. */
export function unwrapFencedReply(reply: Reply): Reply {
  const replies = unpackOutermost(reply);
  return isArrayReply(replies) ? (replies[0] ?? null) : replies;
}

class FencedCompletion implements Completion {
  readonly #completion: Completion;

  constructor(completion: Completion) {
    this.#completion = completion;
  }

  complete(reply: Reply): void {
    this.#completion.complete(unwrapFencedReply(reply));
  }
}

/** Submits a request, fenced by `fencingToken` if one is given. `request` must not be a transaction, which carries its own token. */
export function submitFenced(
  node: Pick<NodeServer, 'data'>,
  fencingToken: number | undefined,
  request: Request,
): void {
  if (fencingToken === undefined) {
    node.data.submit(request);
    return;
  }
  const error = checkFencingSupport(request.bucket);
  const completion = new FencedCompletion(request.completion);
  if (error !== undefined) completion.complete(error);
  else
    node.data.submit({
      ...request,
      definition: quoinExec,
      args: encodeFencedCommand(request, fencingToken),
      completion,
    });
}
