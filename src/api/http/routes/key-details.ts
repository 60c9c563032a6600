/** The type, size and TTL of many keys at once, without their values. */
import { QuoinError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { type Reply, SimpleString } from '../../../keyspace/reply.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import { EACH_OPERATION } from '../../auth/requirements.js';
import { isPagedCollectionType, LENGTH_COMMANDS } from '../../operations/element-pages.js';
import { checkKeySize, requireBucket, submit } from '../../operations/gateway.js';
import type { KeyDetails } from '../../status/key-details.js';
import { isAllowed } from '../guard.js';
import { jsonList } from '../json.js';
import { parseJsonBytes } from '../operation.js';
import { type HttpRoute, json, jsonResponse, type RouteContext } from '../route.js';
import {
  arraySchema,
  COUNT_SCHEMA,
  objectSchema,
  orNull,
  STRING_SCHEMA,
  schemaRef,
  withDescription,
} from '../schemas.js';

async function describeKey(
  { gateway, request }: RouteContext,
  bucket: BucketDescription,
  key: Buffer,
): Promise<KeyDetails> {
  const read = async (right: string, command = right): Promise<Reply | undefined> => {
    if (!isAllowed(request, right, bucket.name, key)) return undefined;
    try {
      return await submit(gateway, command, bucket, [key]);
    } catch (error) {
      // Another client has replaced the key since its type was read.
      if (error instanceof QuoinError && error.code === 'WRONG_TYPE') return undefined;
      throw error;
    }
  };
  const [typeReply, ttlMs] = await Promise.all([read('type'), read('pttl')]);
  const type = typeReply instanceof SimpleString ? typeReply.text : undefined;
  if (type === 'none') return { type };
  let size: Reply | undefined;
  // Unlike STRLEN, `quoin.size` does not count as a use of the key in buckets that evict.
  if (type === 'string') size = await read('strlen', 'quoin.size');
  else if (isPagedCollectionType(type)) size = await read(LENGTH_COMMANDS[type]);
  return {
    ...(type !== undefined && { type }),
    ...(typeof size === 'number' && { size }),
    ...(typeof ttlMs === 'number' && { ttlMs: ttlMs < 0 ? null : ttlMs }),
  };
}

export const describeKeys: HttpRoute = {
  method: 'POST',
  path: '/v1/describe/:bucket',
  needs: EACH_OPERATION,
  tag: 'Keys',
  countsAs: 'read',
  summary: 'Get the type, size and time to live of keys',
  query: {},
  body: json(arraySchema(schemaRef('Bytes'))),
  maxBodyBytes: LIMITS.maxListedBytes,
  responses: {
    200: jsonResponse(
      'One object for each key, in order. Fields that the user may not read are omitted.',
      objectSchema({
        keys: arraySchema(
          objectSchema({
            'type?': withDescription(
              STRING_SCHEMA,
              'The type as TYPE reports it: `none` if the key does not exist.',
            ),
            'size?': withDescription(COUNT_SCHEMA, 'The bytes of a string, or the elements of a collection.'),
            'ttlMs?': withDescription(orNull(COUNT_SCHEMA), 'Null when the key does not expire.'),
          }),
        ),
      }),
    ),
  },
  async handle(call) {
    const { gateway, path, body } = call;
    const bucket = requireBucket(gateway, path.bucket);
    const items = jsonList(body);
    if (items.length > LIMITS.maxDescribedKeys)
      throw new QuoinError(
        'REQUEST_TOO_LARGE',
        `a request describes at most ${LIMITS.maxDescribedKeys} keys`,
      );
    const keys = items.map((item, index) => checkKeySize(gateway, parseJsonBytes(item, `[${index}]`)));
    return { keys: await Promise.all(keys.map((key) => describeKey(call, bucket, key))) };
  },
};
