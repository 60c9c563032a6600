/** The entries of a bucket in the order of their keys, page by page: `GET /v1/entries/{bucket}`. */
import { QuoinError } from '../../../base/errors.js';
import { rangeOf, restOfRange } from '../../../base/key-range.js';
import { LIMITS } from '../../../base/limits.js';
import { checkRights } from '../../access/access-control.js';
import { requireBucket } from '../../operations/gateway.js';
import { readRangePage } from '../../operations/listing.js';
import { CONSISTENCY, consistencyOf } from '../choices.js';
import { callerOf } from '../guard.js';
import { jsonBytes } from '../json.js';
import { jsonAnswer, type Route } from '../route.js';
import { about, COUNT, FLAG, named, TEXT } from '../schemas.js';
import type { Query } from '../url.js';

/** Decodes the cursor to the key at which the page starts. Returns undefined for the first page. */
function keyOfCursor(query: Query): Buffer | undefined {
  const cursor = query.text('cursor');
  if (cursor === undefined || /^[\w-]*$/.test(cursor))
    return cursor === undefined ? undefined : Buffer.from(cursor, 'base64url');
  throw new QuoinError('WRONG_ARGUMENTS', 'cursor must come from a previous page');
}

export const listEntries: Route = {
  method: 'GET',
  path: '/v1/entries/:bucket',
  needs: 'scan',
  tag: 'Keys',
  summary: 'List keys with their values, in the order of the keys, page by page',
  query: {
    from: about(TEXT, 'The first key.'),
    to: about(TEXT, 'The end of the range (exclusive).'),
    prefix: TEXT,
    reverse: about(FLAG, 'Begin with the last key.'),
    keysOnly: about(FLAG, 'Omit the values.'),
    limit: COUNT,
    cursor: about(TEXT, 'The cursor from the previous page.'),
    ...CONSISTENCY,
  },
  answers: { 200: jsonAnswer('A page, which may be short.', named('Entries')) },
  async handle({ gateway, path, query, request }) {
    const bucket = requireBucket(gateway, path.bucket);
    const consistency = consistencyOf(query, bucket);
    const [isReverse, withValues] = [query.flag('reverse'), !query.flag('keysOnly')];
    const limit = query.integer('limit', { min: 1, max: LIMITS.maxListedKeys }, 1000);
    const whole = rangeOf({
      from: query.bytes('from'),
      to: query.bytes('to'),
      prefix: query.bytes('prefix'),
    });
    const first = keyOfCursor(query);
    const range = first === undefined ? whole : restOfRange(whole, first, isReverse);

    const { entries, next } = await readRangePage(
      gateway,
      bucket,
      { range, isReverse, limit, withValues },
      { consistency, authorize: (need) => checkRights(gateway.access, callerOf(request), need) },
    );
    return {
      entries: entries.map(({ key, value, version }) => ({
        key: jsonBytes(key),
        ...(value === undefined ? {} : { value: jsonBytes(value) }),
        version: String(version),
      })),
      cursor: next === undefined ? null : next.toString('base64url'),
    };
  },
};
