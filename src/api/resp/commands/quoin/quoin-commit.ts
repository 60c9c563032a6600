/**
 * QUOIN.COMMIT bucket operations [TOKEN token] [STAMP ...] -> 1, or 0 if a condition has failed
 *
 * `base/encoding/commit-operations.ts` has the format. An eventual bucket does nothing and replies nil: it has no atomic commits,
 * so the client posts the operations over HTTP, which runs them separately.
 */
import { LIMITS } from '../../../../base/limits.js';
import { getReplication } from '../../../../keyspace/replication-kinds/index.js';
import { ErrorReply } from '../../../../keyspace/reply.js';
import { parseClientCommit, toCommitOutcome } from '../../../operations/client-commit.js';
import { allowsStaleReads } from '../../session/cut-off.js';
import type { ReplyTransform } from '../../session/transaction.js';
import { type ConnectionCommand, KEYLESS, SUBMITTED } from '../connection-command.js';
import { BucketCallOptions, findBucket } from './bucket-call.js';
import { WRITE_OPTIONS } from './quoin-on-key.js';

const OUTCOME: ReplyTransform = { transform: toCommitOutcome };
/** Decoded operations take many times their size, and the memory budget sees only the request. */
const TOO_LARGE = ErrorReply.of(
  'REQUEST_TOO_LARGE',
  `the operations of QUOIN.COMMIT have at most ${LIMITS.maxPipelinedValueBytes} bytes; post larger ones over HTTP`,
);

export const quoinCommit: ConnectionCommand = {
  ...KEYLESS,
  name: 'quoin.commit',
  arity: -3,
  flags: ['write'],
  category: 'transactions',
  since: '0.7.0',
  summary: 'Commits a transaction of the TypeScript client; retries with the same STAMP are applied once.',
  syntax: 'bucket operations [TOKEN token] [STAMP session sequence acknowledged-below version]',
  complexity: 'That of the operations',
  inTransaction: 'refused',
  run(client, callArgs, server) {
    const options = new BucketCallOptions();
    const bucket = options.read(callArgs, 2, WRITE_OPTIONS) ?? findBucket(callArgs[0], server);
    if (bucket instanceof ErrorReply) return bucket;
    if (!getReplication(bucket).linearizable) return null;
    if (callArgs[1]!.length > LIMITS.maxPipelinedValueBytes) return TOO_LARGE;
    const { access, limits } = server;
    const caller = { account: client.account, from: client.link.remoteAddress, staysLoggedIn: true };
    const { definition, args } = parseClientCommit(callArgs[1]!, {
      bucket,
      limits,
      fencingToken: options.fencingToken,
      needsLog: allowsStaleReads(client),
      login: { access, caller },
    });
    const session = definition.isWrite ? options.session : undefined;
    client.link.submit(client.lastCommand, definition, args, OUTCOME, { bucket, session, quorum: undefined });
    return SUBMITTED;
  },
};
