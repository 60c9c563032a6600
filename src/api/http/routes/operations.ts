/**
 * Several operations in one request: `POST /v1/kv/{bucket}` with a JSON list. In a linearizable bucket all keys must be in one
 * slot. The list is one command of the log: all operations are carried out, or none if a condition does not hold.
 *
 *   [{"op": "get", "key": "{a}1"},
 *    {"op": "put", "key": "{a}2", "value": "text", "ttl": "30s", "ifAbsent": true},
 *    {"op": "delete", "key": {"base64": "AP8="}, "ifVersion": "4096"}]
 *
 * In an eventual bucket the operations are separate and run concurrently, keys may be in any slots, and conditions are refused.
 */

import type { JsonObject } from '../../../base/encoding/json-values.js';
import { ERRORS, QuoinError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { getReplication } from '../../../keyspace/replication-kinds/index.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import type { QuorumChoice } from '../../../replication/request.js';
import { EACH_OPERATION } from '../../auth/requirements.js';
import { commitSteps } from '../../operations/commit.js';
import { checkFencingSupport } from '../../operations/fencing.js';
import { executeCommand, type Gateway, requireBucket, toQuoinError } from '../../operations/gateway.js';
import { authorizeStep, needsRollback } from '../../operations/translation.js';
import { entityTag, parseRequestIdHeaders, SESSION } from '../conditions.js';
import { getViewer } from '../guard.js';
import { jsonList } from '../json.js';
import { streamIfLong } from '../json-stream.js';
import {
  FENCING_TOKEN_QUERY,
  parseFencingTokenQuery,
  parseQuorumQuery,
  READ_QUORUM_QUERY,
  WRITE_QUORUM_QUERY,
} from '../key-options.js';
import { type PostedOperation, parseOperation, toOperationResult } from '../operation.js';
import { type HttpRoute, json, jsonResponse, type RouteContext } from '../route.js';
import { arraySchema, objectSchema, schemaRef } from '../schemas.js';

/** Carries out the operations separately, for eventual buckets. */
async function runSeparately(
  gateway: Gateway,
  bucket: BucketDescription,
  operations: readonly PostedOperation[],
  quorum: QuorumChoice | undefined,
): Promise<readonly JsonObject[]> {
  if (operations.some(({ version }) => version !== undefined)) {
    throw new QuoinError(
      'READ_MODIFY_WRITE',
      `a condition needs a bucket of raft replication; '${bucket.name}' is eventually consistent`,
    );
  }
  const commands = operations.map((operation) => operation.commands.at(-1)!);
  // Waits for all, also when one fails, to know whether any write may have happened.
  const outcomes = await Promise.allSettled(
    commands.map((command) => executeCommand(gateway, bucket, command, { quorum })),
  );
  const failed = outcomes.find((outcome) => outcome.status === 'rejected');
  if (failed !== undefined) {
    const mayHaveWritten = commands.some(
      ({ definition }, index) => definition.isWrite && !hadNoEffect(outcomes[index]!),
    );
    if (!mayHaveWritten) throw failed.reason;
    throw new QuoinError('OUTCOME_UNKNOWN', `carried out in part: ${getErrorMessage(failed.reason)}`);
  }
  return operations.map((operation, index) => {
    const outcome = outcomes[index]!;
    return toOperationResult(operation, outcome.status === 'fulfilled' ? outcome.value : null);
  });
}

function hadNoEffect(outcome: PromiseSettledResult<unknown>): boolean {
  return (
    outcome.status === 'rejected' &&
    outcome.reason instanceof QuoinError &&
    ERRORS[outcome.reason.code].definite
  );
}

function getErrorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

function parseOptions({ gateway, path, query, request }: RouteContext) {
  const bucket = requireBucket(gateway, path.bucket);
  const fencingToken = parseFencingTokenQuery(query);
  const rejection = fencingToken === undefined ? undefined : checkFencingSupport(bucket);
  if (rejection !== undefined) throw toQuoinError(rejection);
  return {
    bucket,
    quorum: parseQuorumQuery(query, bucket),
    token: fencingToken,
    session: parseRequestIdHeaders(request.headers),
  };
}

export const runOperations: HttpRoute = {
  method: 'POST',
  path: '/v1/kv/:bucket',
  needs: EACH_OPERATION,
  tag: 'Keys',
  summary: 'Run several operations, atomically in linearizable buckets',
  query: { ...READ_QUORUM_QUERY, ...WRITE_QUORUM_QUERY, ...FENCING_TOKEN_QUERY },
  headers: SESSION,
  body: json(arraySchema(schemaRef('Operation'))),
  maxBodyBytes: LIMITS.maxRequestBytes,
  responses: {
    200: jsonResponse(
      'One result for each operation, in order.',
      objectSchema({ results: arraySchema(schemaRef('OperationResult')) }),
    ),
  },
  checkHeaders: (call) => {
    parseOptions(call);
  },
  async handle(call) {
    const { gateway, body } = call;
    const { bucket, quorum, token: fencingToken, session } = parseOptions(call);
    const items = jsonList(body);
    if (items.length > LIMITS.maxPostedOperations)
      throw new QuoinError(
        'REQUEST_TOO_LARGE',
        `at most ${LIMITS.maxPostedOperations} operations in one list`,
      );
    const parsed = items.map((item, index) => parseOperation(gateway, bucket, item, index));
    if (parsed.reduce((sum, { rangeKeys = 0 }) => sum + rangeKeys, 0) > LIMITS.maxPostedOperations)
      throw new QuoinError(
        'REQUEST_TOO_LARGE',
        `at most ${LIMITS.maxPostedOperations} keys in the ranges of one list`,
      );
    const viewer = getViewer(call);
    const operations = parsed.map((operation) => authorizeStep(viewer, bucket.name, operation));
    if (operations.length === 0) return { results: [] };
    if (!getReplication(bucket).linearizable)
      return streamIfLong(call.reply, { results: await runSeparately(gateway, bucket, operations, quorum) });
    const replies = await commitSteps(gateway, bucket, operations, {
      fencingToken,
      session,
      rollsBack: needsRollback(operations),
      describeCrossSlot: (index) => `the keys of [0] and [${index}] lie in different slots`,
    });
    if (replies === undefined) {
      if (operations.some(({ rangeKeys }) => rangeKeys !== undefined))
        throw new QuoinError('CONDITION_FAILED', 'a key or a range is not as expected; nothing was done');
      const versions = operations.flatMap(({ version }) => version ?? []);
      const conditions = versions.map((version) => (version === 0 ? 'absent' : entityTag(version)));
      throw new QuoinError(
        'CONDITION_FAILED',
        `a key is not at the version asked for (${conditions.slice(0, 8).join(', ')}); nothing was done`,
      );
    }
    return streamIfLong(call.reply, {
      results: operations.map((operation, index) => toOperationResult(operation, replies[index]!.at(-1))),
    });
  },
};
