/** Routes for locks (`docs/locks.md`). A client holds an entry in a lock's queue, and renews it by repeating the request. */
import { QuoinError } from '../../../base/errors.js';
import { parseDurationMs } from '../../../server/configuration/index.js';
import { MAX_LEASE_MS } from '../../../store/locks.js';
import { EACH_OPERATION } from '../../access/needs.js';
import { checkKey, requireBucket } from '../../operations/gateway.js';
import { LONGEST_LOCK_WAIT_MS, LockQueue } from '../../operations/locks.js';
import { tokenOf } from '../choices.js';
import { SESSION, sessionStamp } from '../conditions.js';
import { guardNeeds } from '../guard.js';
import { endOf, type HttpCall, jsonAnswer, type Route } from '../route.js';
import { about, COUNT, DURATION, FLAG, objectOf, TEXT } from '../schemas.js';

const DEFAULT_LEASE_MS = 10_000;
const KEY = { 'key!': about(TEXT, 'The name of the lock.') };

function durationOf(
  { query }: HttpCall,
  name: 'ttl' | 'wait',
  otherwiseMs: number,
  longestMs: number,
): number {
  const text = query.text(name);
  const durationMs = text === undefined ? otherwiseMs : parseDurationMs(text);
  if (durationMs !== undefined && durationMs <= longestMs) return durationMs;
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    `${name} must be a duration of at most ${longestMs / 1000}s, such as 10s`,
  );
}

/** The lock that a request names. */
function lockOf(call: HttpCall) {
  const { gateway, path, query } = call;
  const bucket = requireBucket(gateway, path.bucket);
  const name = checkKey(gateway, query.required('key'));
  const guard = guardNeeds(call, [{ right: 'set', bucket: bucket.name, key: name }]);
  return { bucket, name, token: tokenOf(query) ?? 0, guard };
}

export const takeLock: Route = {
  method: 'POST',
  path: '/v1/locks/:bucket',
  needs: EACH_OPERATION,
  tag: 'Keys',
  summary: 'Acquire a lock, wait for it, or renew its lease',
  query: {
    ...KEY,
    ttl: about(DURATION, 'The lease of the lock or of the queue entry. Default: 10s.'),
    wait: about(DURATION, 'The maximum time to wait for the lock. Default: no waiting.'),
    token: about(COUNT, 'The fencing token of the queue entry to renew. Default: a new entry at the end of the queue.'),
  },
  headers: SESSION,
  answers: {
    200: jsonAnswer('The fencing token of the queue entry, and whether it holds the lock.', objectOf({ token: COUNT, held: FLAG })),
  },
  async handle(call) {
    const { gateway, request } = call;
    const lock = lockOf(call);
    const leaseMs = durationOf(call, 'ttl', DEFAULT_LEASE_MS, MAX_LEASE_MS);
    const waitMs = durationOf(call, 'wait', 0, LONGEST_LOCK_WAIT_MS);
    const wish = { ...lock, leaseMs, waitMs, session: sessionStamp(request.headers) };
    const { token, isHeld } = await new LockQueue(gateway.node).take(wish, endOf(call));
    return { token, held: isHeld };
  },
};

export const leaveLock: Route = {
  method: 'DELETE',
  path: '/v1/locks/:bucket',
  needs: EACH_OPERATION,
  tag: 'Keys',
  summary: 'Release a lock, or leave its queue',
  query: { ...KEY, 'token!': about(COUNT, 'The fencing token of the queue entry.') },
  answers: { 204: { description: 'Done.' } },
  async handle(call) {
    const { gateway, query, reply } = call;
    query.required('token');
    const { bucket, name, token } = lockOf(call);
    if (await new LockQueue(gateway.node).leave(bucket, name, token)) return reply.code(204).send();
    throw new QuoinError('LOCK_LOST', 'the token is no longer in the queue of this lock');
  },
};
