/**
 * One key: `PUT`, `GET`, `HEAD`, `DELETE /v1/kv/{bucket}/{key}`. Values are raw bytes; the version is the ETag.
 */
import { QuoinError } from '../../../base/errors.js';
import type { QuorumChoice } from '../../../replication/request.js';
import { parseDurationMs } from '../../../server/configuration/index.js';
import { quoinPut } from '../../../store/commands/quoin-put.js';
import {
  CONDITION_FAILED,
  type Condition,
  encodeCondition,
  holds,
  parseCondition,
} from '../../../store/condition.js';
import { refusalOf } from '../../../store/quorum/commands.js';
import { replicationOf } from '../../../store/replication/index.js';
import { ErrorReply } from '../../../store/reply.js';
import type { BucketDescription, SessionStamp } from '../../../store/types.js';
import { checkKey, requireBucket, submit, toQuoinError, unexpectedReply } from '../../operations/gateway.js';
import { deleteKeyEntry, getKeyEntry, putKeyEntry } from '../../operations/keys.js';
import { CONSISTENCY, consistencyOf, quorumOf, R, TOKEN, tokenOf, W } from '../choices.js';
import {
  alreadyHas,
  entityTag,
  IF_MATCH,
  SESSION,
  sessionStamp,
  wantsAnother,
  writeCondition,
} from '../conditions.js';
import { ELSEWHERE, REDIRECT, redirectionOf } from '../redirection.js';
import { BYTES, type HttpCall, type Route } from '../route.js';
import { about, DURATION, TEXT } from '../schemas.js';
import { keyOfTarget } from '../url.js';

const NO_BODY = Buffer.alloc(0);

/** Parses a time to live. Without one, the bucket's default applies. */
export function parseTtlMs(text: string | undefined): number | undefined {
  const ttlMs = text === undefined ? undefined : parseDurationMs(text);
  if (text === undefined || ttlMs !== undefined) return ttlMs;
  throw new QuoinError('WRONG_ARGUMENTS', 'ttl must be a duration with its unit, such as 500ms, 30s or 2h');
}

/** The parameters of a `PUT`, parsed from its URL and headers. */
interface PutHead {
  readonly bucket: BucketDescription;
  readonly quorum: QuorumChoice | undefined;
  readonly key: Buffer;
  readonly condition: Condition;
  readonly ttlMs: number | undefined;
  readonly session: SessionStamp | undefined;
  readonly token: number | undefined;
  /** The address to which the client is redirected. */
  readonly elsewhere: string | undefined;
}

function putOf(call: HttpCall): PutHead {
  const { gateway, path, query, request } = call;
  const { originalUrl, headers } = request;
  const bucket = requireBucket(gateway, path.bucket);
  const quorum = quorumOf(query, bucket);
  const key = checkKey(gateway, keyOfTarget(originalUrl));
  // Part of a value would replace all of it (RFC 9110, 14.5).
  if (headers['content-range'] !== undefined)
    throw new QuoinError('WRONG_ARGUMENTS', 'a value is written whole: Content-Range is not supported');
  return {
    bucket,
    quorum,
    key,
    condition: writeCondition(headers),
    ttlMs: parseTtlMs(query.text('ttl')),
    session: sessionStamp(headers),
    token: tokenOf(query),
    elsewhere: redirectionOf(call, bucket, key),
  };
}

/** Refuses a write whose condition does not hold now, so that its value need not be sent. The write itself checks it again. */
async function checkPrecondition(
  { gateway }: HttpCall,
  { bucket, key, condition, session }: PutHead,
): Promise<void> {
  const wanted = parseCondition(encodeCondition(condition));
  // A retried write gets its original response, however the key has changed since.
  if (wanted === 'any' || wanted instanceof ErrorReply || session !== undefined) return;
  if (!replicationOf(bucket).linearizable) throw toQuoinError(refusalOf(quoinPut, bucket));
  const version = await submit(gateway, 'quoin.version', bucket, [key]);
  if (typeof version !== 'number') throw unexpectedReply('quoin.version');
  if (!holds(wanted, version === 0 ? undefined : version)) throw toQuoinError(CONDITION_FAILED);
}

export const getKey: Route = {
  method: 'GET',
  path: '/v1/kv/:bucket/:key',
  needs: 'get',
  tag: 'Keys',
  summary: 'Read a value',
  query: { ...CONSISTENCY, ...R, ...REDIRECT },
  headers: { 'If-None-Match': about(TEXT, 'The version that the caller has.') },
  answers: {
    200: {
      description: 'The value.',
      content: BYTES,
      headers: {
        ETag: 'The version.',
        'Quoin-TTL': 'Seconds until the key expires.',
        'Quoin-Expires-At': 'When it expires, in milliseconds since 1970.',
      },
    },
    304: { description: 'The caller has this version.' },
    307: ELSEWHERE,
  },
  async handle(call) {
    const { gateway, path, query, request, reply } = call;
    const bucket = requireBucket(gateway, path.bucket);
    const consistency = consistencyOf(query, bucket);
    const quorum = quorumOf(query, bucket);
    const key = checkKey(gateway, keyOfTarget(request.originalUrl));
    const elsewhere = redirectionOf(call, bucket, key);
    if (elsewhere !== undefined) return reply.redirect(elsewhere, 307);
    const stored = await getKeyEntry(gateway, bucket, key, { consistency, quorum });
    if (stored === undefined) throw new QuoinError('NOT_FOUND', `no such key in bucket '${bucket.name}'`);
    if (wantsAnother(request.headers, stored.version))
      throw new QuoinError('CONDITION_FAILED', `the key is at version ${entityTag(stored.version)}`);
    // A cache may keep the value, but must revalidate it for each use.
    reply.header('etag', entityTag(stored.version)).header('cache-control', 'no-cache');
    if (stored.expiresAtMs > 0) {
      const remainingMs = Math.max(1, stored.expiresAtMs - Date.now());
      reply.header('quoin-ttl', String(Math.ceil(remainingMs / 1000)));
      reply.header('quoin-expires-at', String(stored.expiresAtMs));
    }
    if (alreadyHas(request.headers, stored.version))
      // For HEAD the framework derives the length from the payload: it must be the length of the value (RFC 9110, 8.6).
      return reply.code(304).send(request.method === 'HEAD' ? stored.value : undefined);
    return reply.type('application/octet-stream').send(stored.value);
  },
};

export const putKey: Route = {
  method: 'PUT',
  path: '/v1/kv/:bucket/:key',
  needs: 'set',
  tag: 'Keys',
  summary: 'Write a value',
  query: {
    ttl: about(DURATION, 'The time to live, or `0` for no expiry. Default: the TTL of the bucket.'),
    ...W,
    ...TOKEN,
    ...REDIRECT,
  },
  headers: {
    ...IF_MATCH,
    'If-None-Match': about(TEXT, 'With `*`, the write fails if the key exists.'),
    ...SESSION,
  },
  body: BYTES,
  answers: { 204: { description: 'Written.', headers: { ETag: 'The new version.' } }, 307: ELSEWHERE },
  async checkHead(call) {
    const head = putOf(call);
    if (head.elsewhere !== undefined) return call.reply.redirect(head.elsewhere, 307);
    await checkPrecondition(call, head);
    return undefined;
  },
  async handle(call) {
    const { gateway, body, reply } = call;
    const { bucket, quorum, key, condition, ttlMs, session, token, elsewhere } = putOf(call);
    if (elsewhere !== undefined) return reply.redirect(elsewhere, 307);
    const put = { key, value: body ?? NO_BODY, ttlMs, condition };
    const version = await putKeyEntry(gateway, bucket, put, { session, quorum, token });
    return reply.code(204).header('etag', entityTag(version)).send();
  },
};

export const deleteKey: Route = {
  method: 'DELETE',
  path: '/v1/kv/:bucket/:key',
  needs: 'del',
  tag: 'Keys',
  summary: 'Delete a key',
  query: { ...W, ...TOKEN, ...REDIRECT },
  headers: { ...IF_MATCH, ...SESSION },
  answers: { 204: { description: 'Deleted.' }, 307: ELSEWHERE },
  async handle(call) {
    const { gateway, path, query, request, reply } = call;
    const bucket = requireBucket(gateway, path.bucket);
    const quorum = quorumOf(query, bucket);
    const key = checkKey(gateway, keyOfTarget(request.originalUrl));
    const elsewhere = redirectionOf(call, bucket, key);
    if (elsewhere !== undefined) return reply.redirect(elsewhere, 307);
    const condition = writeCondition(request.headers);
    const options = { session: sessionStamp(request.headers), quorum, token: tokenOf(query) };
    const existed = await deleteKeyEntry(gateway, bucket, { key, condition }, options);
    if (!existed) throw new QuoinError('NOT_FOUND', `no such key in bucket '${bucket.name}'`);
    return reply.code(204).send();
  },
};
