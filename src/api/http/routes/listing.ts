/**
 * The keys of a bucket, page by page: `GET /v1/kv/{bucket}?prefix=&limit=&cursor=`. Keys are ordered by slot, not by name. A key that
 * exists during the whole listing is listed at least once.
 */
import { QuoinError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { bytesToJson } from '../../http/json.js';
import { requireBucket } from '../../operations/gateway.js';
import { isListCursor } from '../../operations/listing.js';
import { readVisibleKeys } from '../../operations/visible-listing.js';
import { getViewer } from '../guard.js';
import { CONSISTENCY_QUERY, parseConsistencyQuery } from '../key-options.js';
import { type HttpRoute, jsonResponse } from '../route.js';
import { COUNT_SCHEMA, STRING_SCHEMA, schemaRef, withDescription } from '../schemas.js';

/** A page ends after this time, also when it is short or empty because few keys match. */
const PAGE_TIME_MS = 2000;

export const listKeys: HttpRoute = {
  method: 'GET',
  path: '/v1/kv/:bucket',
  needs: 'scan',
  tag: 'Keys',
  summary: 'List keys, page by page',
  query: {
    prefix: STRING_SCHEMA,
    limit: COUNT_SCHEMA,
    cursor: withDescription(STRING_SCHEMA, 'The cursor from the previous page.'),
    ...CONSISTENCY_QUERY,
  },
  responses: { 200: jsonResponse('A page, which may be short or empty.', schemaRef('Keys')) },
  async handle(call) {
    const { gateway, path, query } = call;
    const bucket = requireBucket(gateway, path.bucket);
    const consistency = parseConsistencyQuery(query, bucket);
    const prefix = query.bytes('prefix') ?? Buffer.alloc(0);
    const limit = query.integer('limit', { min: 1, max: LIMITS.maxListedKeys }, 1000);
    let cursor = query.text('cursor');
    if (cursor !== undefined && !isListCursor(cursor))
      throw new QuoinError('WRONG_ARGUMENTS', 'cursor must come from a previous page');

    const keys: Buffer[] = [];
    let sizeBytes = 0;
    const closesAtMs = performance.now() + PAGE_TIME_MS;
    do {
      const page = await readVisibleKeys(
        gateway,
        bucket,
        { cursor, prefix, limit: limit - keys.length },
        getViewer(call),
        { consistency },
      );
      for (const key of page.keys) {
        keys.push(key);
        sizeBytes += key.length;
      }
      cursor = page.cursor;
    } while (
      cursor !== undefined &&
      keys.length < limit &&
      sizeBytes < LIMITS.maxListedBytes &&
      performance.now() < closesAtMs
    );
    return { keys: keys.map(bytesToJson), cursor: cursor ?? null };
  },
};
