/** The entries of a bucket in the order of their keys, page by page: `GET /v1/entries/{bucket}`. */
import { QuoinError } from '../../../base/errors.js';
import { restOfRange, toKeyRange } from '../../../base/key-range.js';
import { LIMITS } from '../../../base/limits.js';
import { requireBucket } from '../../operations/gateway.js';
import { readVisibleRange } from '../../operations/visible-listing.js';
import { getViewer } from '../guard.js';
import { bytesToJson } from '../json.js';
import { deferValue, streamIfLong } from '../json-stream.js';
import { CONSISTENCY_QUERY, parseConsistencyQuery } from '../key-options.js';
import { type HttpRoute, jsonResponse, toRequestClient } from '../route.js';
import { BOOLEAN_SCHEMA, COUNT_SCHEMA, STRING_SCHEMA, schemaRef, withDescription } from '../schemas.js';
import type { Query } from '../url.js';

/** Decodes the cursor to the key at which the page starts. Returns undefined for the first page. */
function decodeCursor(query: Query): Buffer | undefined {
  const cursor = query.text('cursor');
  if (cursor === undefined || /^[\w-]*$/.test(cursor))
    return cursor === undefined ? undefined : Buffer.from(cursor, 'base64url');
  throw new QuoinError('WRONG_ARGUMENTS', 'cursor must come from a previous page');
}

export const listEntries: HttpRoute = {
  method: 'GET',
  path: '/v1/entries/:bucket',
  needs: 'scan',
  tag: 'Keys',
  summary: 'List keys with their values, in the order of the keys, page by page',
  query: {
    from: withDescription(STRING_SCHEMA, 'The first key.'),
    to: withDescription(STRING_SCHEMA, 'The end of the range (exclusive).'),
    prefix: STRING_SCHEMA,
    reverse: withDescription(BOOLEAN_SCHEMA, 'Begin with the last key.'),
    keysOnly: withDescription(BOOLEAN_SCHEMA, 'Omit the values.'),
    limit: COUNT_SCHEMA,
    cursor: withDescription(STRING_SCHEMA, 'The cursor from the previous page.'),
    ...CONSISTENCY_QUERY,
  },
  responses: { 200: jsonResponse('A page, which may be short.', schemaRef('Entries')) },
  async handle(call) {
    const { gateway, path, query, reply } = call;
    const bucket = requireBucket(gateway, path.bucket);
    const consistency = parseConsistencyQuery(query, bucket);
    const [isReverse, withValues] = [query.flag('reverse'), !query.flag('keysOnly')];
    const limit = query.integer('limit', { min: 1, max: LIMITS.maxListedKeys }, 1000);
    const whole = toKeyRange({
      from: query.bytes('from'),
      to: query.bytes('to'),
      prefix: query.bytes('prefix'),
    });
    const first = decodeCursor(query);
    const range = first === undefined ? whole : restOfRange(whole, first, isReverse);

    const { entries, next } = await readVisibleRange(
      gateway,
      bucket,
      { range, isReverse, limit, withValues },
      getViewer(call),
      { consistency, hasLeft: () => toRequestClient(call).hasLeft === true },
    );
    return streamIfLong(reply, {
      entries: entries.map(({ key, value, version }) => ({
        key: bytesToJson(key),
        ...(value === undefined ? {} : { value: deferValue(value) }),
        version: String(version),
      })),
      cursor: next === undefined ? null : next.toString('base64url'),
    });
  },
};
