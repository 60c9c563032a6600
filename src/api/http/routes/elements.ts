/**
 * The elements of a collection for the dashboard. Unlike the reply of `POST /v1/commands/{bucket}`, a page has a bounded size,
 * because long values are truncated. Its version lets a client change an element only if it is still the one that it has read.
 */
import { QuoinError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { ErrorReply } from '../../../keyspace/reply.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import { checkRights } from '../../auth/access-control.js';
import { EACH_OPERATION } from '../../auth/requirements.js';
import {
  authorizeCollectionCall,
  type CollectionCall,
  parseCollectionCall,
  toPlainReply,
} from '../../operations/collection-call.js';
import { commitSteps } from '../../operations/commit.js';
import {
  COLLECTION_TYPES,
  type Element,
  isPagedCollectionType,
  LENGTH_COMMANDS,
  PAGE_COMMANDS,
  type PagedCollectionType,
  readElementPage,
} from '../../operations/element-pages.js';
import {
  checkKeySize,
  executeCommand,
  requireBucket,
  submit,
  toQuoinError,
} from '../../operations/gateway.js';
import { truncateBytes } from '../../quoted-bytes.js';
import type { ElementJson, ElementPageJson, Preview } from '../../status/key-details.js';
import { getCaller, isAllowed } from '../guard.js';
import { bytesToJson } from '../json.js';
import { type HttpRoute, jsonResponse, type RouteContext } from '../route.js';
import {
  arraySchema,
  BOOLEAN_SCHEMA,
  COUNT_SCHEMA,
  enumSchema,
  objectSchema,
  orNull,
  STRING_SCHEMA,
  schemaRef,
  withDescription,
} from '../schemas.js';
import { COMMAND_LIST_BODY, parseCommands } from './console.js';

const PREVIEW_BYTES = 1024;
const PREVIEW_FIELDS = 32;

function toPreview(bytes: Buffer): Preview {
  return { start: bytesToJson(truncateBytes(bytes, PREVIEW_BYTES)), sizeBytes: bytes.length };
}

function toJson({ name, value, fields }: Element): ElementJson {
  return {
    name: bytesToJson(name),
    ...(value !== undefined && { value: toPreview(value) }),
    ...(fields !== undefined && {
      fields: fields.slice(0, PREVIEW_FIELDS).map((pair) => [toPreview(pair[0]), toPreview(pair[1])]),
      fieldCount: fields.length,
    }),
  };
}

/** Throws unless the command is valid and the caller may run it. */
function checkCommand(
  { gateway, request }: RouteContext,
  bucket: BucketDescription,
  argv: readonly Buffer[],
): CollectionCall {
  const target = { bucket, fencingToken: undefined, limits: gateway };
  return authorizeCollectionCall(gateway.access, getCaller(request), argv, target);
}

/** These arguments follow the key of an HSETEX that replaces one field and keeps its TTL. */
const FIELD_UPDATE = ['FXX', 'KEEPTTL', 'FIELDS', '1'].map((word) => Buffer.from(word));

/** Like `checkCommand`. The right to HSET also allows a field update that keeps the TTL, because that changes less than HSET does. */
function checkChange(call: RouteContext, bucket: BucketDescription, argv: readonly Buffer[]): CollectionCall {
  const { gateway, request } = call;
  const command = parseCollectionCall(argv, { bucket, fencingToken: undefined, limits: gateway });
  const { definition, args, key } = command;
  const isFieldUpdate =
    definition.name === 'hsetex' &&
    FIELD_UPDATE.every((word, index) => args[index + 1]?.equals(word) === true);
  if (!isFieldUpdate || isAllowed(request, 'hsetex', bucket.name, key))
    return checkCommand(call, bucket, argv);
  checkRights(gateway.access, getCaller(request), { right: 'hset', bucket: bucket.name, key });
  return command;
}

/** Returns how many elements of average size fit into a page, so that the node does not read a hundred values of 100 MB at once. */
async function estimatePageSize(
  { gateway }: RouteContext,
  bucket: BucketDescription,
  key: Buffer,
  type: PagedCollectionType,
): Promise<number> {
  const [bytes, count] = await Promise.all([
    submit(gateway, 'quoin.size', bucket, [key]),
    submit(gateway, LENGTH_COMMANDS[type], bucket, [key]),
  ]);
  return Math.max(1, Math.floor((LIMITS.maxListedBytes * (Number(count) + 1)) / (Number(bytes) + 1)));
}

const PREVIEW = objectSchema({ start: schemaRef('Bytes'), sizeBytes: COUNT_SCHEMA });

export const listElements: HttpRoute = {
  method: 'GET',
  path: '/v1/elements/:bucket',
  needs: EACH_OPERATION,
  tag: 'Keys',
  summary: 'List the elements of a collection, page by page, with the start of each value',
  query: {
    'key!': STRING_SCHEMA,
    'type!': enumSchema(COLLECTION_TYPES),
    limit: COUNT_SCHEMA,
    cursor: withDescription(
      STRING_SCHEMA,
      'The cursor from the previous page. For a list or a sorted set it is an index.',
    ),
    reverse: withDescription(BOOLEAN_SCHEMA, 'Begin with the last element of a sorted set or a stream.'),
  },
  responses: {
    200: jsonResponse(
      'A page, which may be short.',
      objectSchema({
        elements: arraySchema(
          objectSchema({
            name: schemaRef('Bytes'),
            'value?': PREVIEW,
            'fields?': arraySchema(arraySchema(PREVIEW)),
            'fieldCount?': COUNT_SCHEMA,
          }),
        ),
        cursor: orNull(STRING_SCHEMA),
        version: STRING_SCHEMA,
      }),
    ),
  },
  async handle(call): Promise<ElementPageJson> {
    const { gateway, path, query, request } = call;
    const bucket = requireBucket(gateway, path.bucket);
    const key = checkKeySize(gateway, query.required('key'));
    const type = query.required('type').toString();
    if (!isPagedCollectionType(type))
      throw new QuoinError('WRONG_ARGUMENTS', `type must be one of ${COLLECTION_TYPES.join(', ')}`);
    const wanted = query.integer('limit', { min: 1, max: LIMITS.maxListedElements }, 100);
    checkRights(gateway.access, getCaller(request), { right: PAGE_COMMANDS[type], bucket: bucket.name, key });
    const [version, fitting] = await Promise.all([
      // The version is read before the page, so a write that depends on it fails if the page is any newer.
      submit(gateway, 'quoin.version', bucket, [key]),
      estimatePageSize(call, bucket, key, type),
    ]);
    const limit = Math.min(wanted, fitting);
    const { elements, cursor } = await readElementPage(
      async (name, args) => {
        const command = checkCommand(call, bucket, [Buffer.from(name), ...args]);
        return toPlainReply(await executeCommand(gateway, bucket, command));
      },
      { type, key, limit, cursor: query.text('cursor'), isReverse: query.flag('reverse') },
    );
    return { elements: elements.map(toJson), cursor: cursor ?? null, version: String(Number(version)) };
  },
};

export const changeElements: HttpRoute = {
  method: 'POST',
  path: '/v1/elements/:bucket',
  needs: EACH_OPERATION,
  tag: 'Keys',
  summary: 'Run commands on one collection in a transaction, if it has not changed',
  query: {
    'version!': withDescription(STRING_SCHEMA, 'The version that was returned with a page of the elements.'),
  },
  body: COMMAND_LIST_BODY,
  maxBodyBytes: LIMITS.maxListedBytes,
  responses: { 204: { description: 'Done.' } },
  async handle(call) {
    const { gateway, path, query, body, reply } = call;
    const bucket = requireBucket(gateway, path.bucket);
    const text = query.required('version').toString();
    const version = /^\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
    if (!Number.isSafeInteger(version))
      throw new QuoinError('WRONG_ARGUMENTS', 'version must come from a page of elements');
    const commands = parseCommands(body).map((argv) => checkChange(call, bucket, argv));
    const key = commands[0]?.key;
    const isOnKey = ({ definition, key: other }: CollectionCall): boolean =>
      definition.getKeyShape === undefined && definition.lastKey === 1 && key?.equals(other) === true;
    if (key === undefined || !commands.every(isOnKey))
      throw new QuoinError('WRONG_ARGUMENTS', 'the commands must all have the same single key');
    const replies = await commitSteps(gateway, bucket, [{ key, version, commands }]);
    if (replies === undefined)
      throw new QuoinError('CONDITION_FAILED', `the key is not at version ${version}; nothing was done`);
    const failure = replies.flat().find((one) => one instanceof ErrorReply);
    if (failure !== undefined) throw toQuoinError(failure);
    return reply.code(204).send();
  },
};
