/** Routes for locks (`docs/develop/locks.md`). A client holds an entry in a lock's queue, and renews it by repeating the request. */
import { QuoinError } from '../../../base/errors.js';
import { MAX_LEASE_MS } from '../../../commands/internal/locks.js';
import { parseDurationMs } from '../../../config/index.js';
import { EACH_OPERATION } from '../../auth/requirements.js';
import { checkKeySize, requireBucket } from '../../operations/gateway.js';
import { LockQueue, MAX_LOCK_WAIT_MS } from '../../operations/locks.js';
import { parseRequestIdHeaders, SESSION } from '../conditions.js';
import { guardNeeds } from '../guard.js';
import { parseFencingTokenQuery } from '../key-options.js';
import { createAbortSignal, type HttpRoute, jsonResponse, type RouteContext } from '../route.js';
import {
  BOOLEAN_SCHEMA,
  COUNT_SCHEMA,
  DURATION,
  objectSchema,
  STRING_SCHEMA,
  withDescription,
} from '../schemas.js';

const DEFAULT_LEASE_MS = 10_000;
const KEY = { 'key!': withDescription(STRING_SCHEMA, 'The name of the lock.') };

function parseDurationParameter(
  { query }: RouteContext,
  name: 'ttl' | 'wait',
  defaultMs: number,
  maxMs: number,
): number {
  const text = query.text(name);
  const durationMs = text === undefined ? defaultMs : parseDurationMs(text);
  if (durationMs !== undefined && durationMs <= maxMs) return durationMs;
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    `${name} must be a duration of at most ${maxMs / 1000}s, such as 10s`,
  );
}

/** The lock that a request names. */
function parseLock(call: RouteContext) {
  const { gateway, path, query } = call;
  const bucket = requireBucket(gateway, path.bucket);
  const name = checkKeySize(gateway, query.required('key'));
  const guard = guardNeeds(call, [{ right: 'set', bucket: bucket.name, key: name }]);
  return { bucket, name, fencingToken: parseFencingTokenQuery(query) ?? 0, guard };
}

export const takeLock: HttpRoute = {
  method: 'POST',
  path: '/v1/locks/:bucket',
  needs: EACH_OPERATION,
  tag: 'Keys',
  summary: 'Acquire a lock, wait for it, or renew its lease',
  query: {
    ...KEY,
    ttl: withDescription(DURATION, 'The lease of the lock or of the queue entry. Default: 10s.'),
    wait: withDescription(DURATION, 'The maximum time to wait for the lock. Default: no waiting.'),
    token: withDescription(
      COUNT_SCHEMA,
      'The fencing token of the queue entry to renew. Default: a new entry at the end of the queue.',
    ),
  },
  headers: SESSION,
  responses: {
    200: jsonResponse(
      'The fencing token of the queue entry, and whether it holds the lock.',
      objectSchema({ token: COUNT_SCHEMA, held: BOOLEAN_SCHEMA }),
    ),
  },
  async handle(call) {
    const { gateway, request } = call;
    const lock = parseLock(call);
    const leaseMs = parseDurationParameter(call, 'ttl', DEFAULT_LEASE_MS, MAX_LEASE_MS);
    const waitMs = parseDurationParameter(call, 'wait', 0, MAX_LOCK_WAIT_MS);
    call.reply.isLongPoll = waitMs > 0;
    const lockRequest = { ...lock, leaseMs, waitMs, session: parseRequestIdHeaders(request.headers) };
    const { fencingToken, isHeld } = await new LockQueue(gateway.node).take(
      lockRequest,
      createAbortSignal(call),
    );
    return { token: fencingToken, held: isHeld };
  },
};

export const leaveLock: HttpRoute = {
  method: 'DELETE',
  path: '/v1/locks/:bucket',
  needs: EACH_OPERATION,
  tag: 'Keys',
  summary: 'Release a lock, or leave its queue',
  query: { ...KEY, 'token!': withDescription(COUNT_SCHEMA, 'The fencing token of the queue entry.') },
  responses: { 204: { description: 'Done.' } },
  async handle(call) {
    const { gateway, query, reply } = call;
    query.required('token');
    const { bucket, name, fencingToken } = parseLock(call);
    if (await new LockQueue(gateway.node).leave(bucket, name, fencingToken)) return reply.code(204).send();
    throw new QuoinError('LOCK_LOST', 'the token is no longer in the queue of this lock');
  },
};
