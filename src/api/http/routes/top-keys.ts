/** The busiest and the largest keys, for `quoin top --keys` and `--big-keys`. */
import { QuoinError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { EMPTY } from '../../../keyspace/arguments.js';
import { requireBucket, submit } from '../../operations/gateway.js';
import { isListCursor } from '../../operations/listing.js';
import { readVisibleKeys } from '../../operations/visible-listing.js';
import { type BigKeyPage, selectLargestKeys } from '../../status/top-keys.js';
import { getCaller, getViewer, isAllowed } from '../guard.js';
import { bytesToJson } from '../json.js';
import { getOverview } from '../overview.js';
import { type HttpRoute, jsonResponse } from '../route.js';
import {
  arraySchema,
  BOOLEAN_SCHEMA,
  COUNT_SCHEMA,
  objectSchema,
  orNull,
  STRING_SCHEMA,
  schemaRef,
  withDescription,
} from '../schemas.js';

export const listHotKeys: HttpRoute = {
  method: 'GET',
  path: '/v1/cluster/hot-keys',
  needs: 'info',
  tag: 'Cluster',
  summary: 'List the keys with the most requests, from samples',
  query: {},
  responses: {
    200: jsonResponse(
      'Requests per second, for keys that the user may list and read. The busiest key comes first.',
      objectSchema({
        keys: arraySchema(
          objectSchema({
            bucket: STRING_SCHEMA,
            key: schemaRef('Bytes'),
            isTruncated: BOOLEAN_SCHEMA,
            reads: { type: 'number' },
            writes: { type: 'number' },
          }),
        ),
        missingNodes: withDescription(
          arraySchema(STRING_SCHEMA),
          'Nodes that are down, or run an older release.',
        ),
      }),
    ),
  },
  handle: ({ gateway, request }) => getOverview(gateway).hotKeys(getCaller(request).account),
};

export const listBigKeys: HttpRoute = {
  method: 'GET',
  path: '/v1/big-keys/:bucket',
  needs: 'scan',
  tag: 'Keys',
  summary: 'Measure a page of keys, and list the largest',
  query: { cursor: withDescription(STRING_SCHEMA, 'The cursor from the previous page.') },
  responses: {
    200: jsonResponse(
      'Only keys that the user may read are measured. The size of a collection is an estimate.',
      objectSchema({
        keys: arraySchema(objectSchema({ key: schemaRef('Bytes'), sizeBytes: COUNT_SCHEMA })),
        measuredKeys: COUNT_SCHEMA,
        cursor: orNull(STRING_SCHEMA),
      }),
    ),
  },
  async handle(call): Promise<BigKeyPage> {
    const { gateway, path, query, request } = call;
    const bucket = requireBucket(gateway, path.bucket);
    const cursor = query.text('cursor');
    if (cursor !== undefined && !isListCursor(cursor))
      throw new QuoinError('WRONG_ARGUMENTS', 'cursor must come from a previous page');
    const page = await readVisibleKeys(
      gateway,
      bucket,
      { cursor, prefix: EMPTY, limit: LIMITS.maxDescribedKeys },
      getViewer(call),
    );
    const readable = page.keys.filter((key) => isAllowed(request, 'get', bucket.name, key));
    // `quoin.size` does not count as a use of the key, so the search does not change what a bucket evicts.
    const sizes = await Promise.all(readable.map((key) => submit(gateway, 'quoin.size', bucket, [key])));
    const measured = readable.flatMap((key, index) => {
      const sizeBytes = sizes[index];
      return typeof sizeBytes === 'number' ? [{ key: bytesToJson(key), sizeBytes }] : [];
    });
    return { keys: selectLargestKeys(measured), measuredKeys: measured.length, cursor: page.cursor ?? null };
  },
};
