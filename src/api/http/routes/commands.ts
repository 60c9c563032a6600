/**
 * Runs a Redis command on a collection: `POST /v1/commands/{bucket}` with the name and arguments as a JSON list, such as
 * `["HSET", "user:1", "name", "Ada"]`.
 */

import { replyToJson } from '../../../base/encoding/plain-reply.js';
import { QuoinError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { unpackReply } from '../../../keyspace/packed-replies.js';
import { isLongerThan } from '../../../keyspace/reply-parts.js';
import { estimateReplyBytes } from '../../../keyspace/reply-size.js';
import { checkCommandRights } from '../../auth/access-control.js';
import { EACH_OPERATION } from '../../auth/requirements.js';
import { RightsGuard } from '../../auth/rights-guard.js';
import { waitUntilReady } from '../../operations/blocking.js';
import {
  authorizeCollectionCall,
  checkArgCount,
  parseCollectionCall,
  toPlainReply,
} from '../../operations/collection-call.js';
import { executeCommand, requireBucket } from '../../operations/gateway.js';
import { parseRequestIdHeaders, SESSION } from '../conditions.js';
import { getCaller } from '../guard.js';
import { jsonList } from '../json.js';
import { sendJsonParts } from '../json-stream.js';
import { FENCING_TOKEN_QUERY, parseFencingTokenQuery } from '../key-options.js';
import { parseJsonBytes } from '../operation.js';
import { encodeReplyDocument } from '../reply-json.js';
import {
  createAbortSignal,
  type HttpRoute,
  json,
  jsonResponse,
  type RouteContext,
  toRequestClient,
} from '../route.js';
import {
  arraySchema,
  BOOLEAN_SCHEMA,
  DURATION,
  objectSchema,
  schemaRef,
  withDescription,
} from '../schemas.js';
import { parseWaitParameter } from './watch.js';

const ARGV_BODY = json(arraySchema({ anyOf: [schemaRef('Bytes'), { type: 'number' }] }));
const MAX_UNSTREAMED_BYTES = 64 * 1024;
const DEFAULT_WAIT_MS = 10_000;

function parseArgv(body: Buffer | undefined): Buffer[] {
  const items = jsonList(body);
  checkArgCount(items.length);
  return items.map((item, index) =>
    parseJsonBytes(typeof item === 'number' ? String(item) : item, `[${index}]`),
  );
}

function parseOptions({ gateway, path, query, request }: RouteContext) {
  const bucket = requireBucket(gateway, path.bucket);
  return { bucket, token: parseFencingTokenQuery(query), session: parseRequestIdHeaders(request.headers) };
}

export const runCommand: HttpRoute = {
  method: 'POST',
  path: '/v1/commands/:bucket',
  needs: EACH_OPERATION,
  tag: 'Keys',
  summary: 'Run a command on a hash, list, set, sorted set or stream',
  query: FENCING_TOKEN_QUERY,
  headers: SESSION,
  body: ARGV_BODY,
  maxBodyBytes: LIMITS.maxRequestBytes,
  responses: {
    200: jsonResponse(
      'The reply of the command.',
      objectSchema({
        reply: withDescription({}, 'As in RESP2: null, an integer, bytes, or a list of these.'),
      }),
    ),
  },
  checkHeaders: (call) => {
    parseOptions(call);
  },
  async handle(call) {
    const { gateway, body, request } = call;
    const { bucket, token: fencingToken, session } = parseOptions(call);
    const target = { bucket, fencingToken, limits: gateway };
    const command = authorizeCollectionCall(gateway.access, getCaller(request), parseArgv(body), target);
    const reply = await executeCommand(gateway, bucket, command, {
      fencingToken,
      session,
      takesPackedReply: true,
      caller: command.definition.isWrite ? undefined : toRequestClient(call),
    });
    // Only reads are limited: a write has already been applied, so its reply is sent whatever its size.
    if (!command.definition.isWrite && isLongerThan(reply, LIMITS.maxPostedReplyBytes))
      throw new QuoinError(
        'REQUEST_TOO_LARGE',
        `the reply has more than ${LIMITS.maxPostedReplyBytes} bytes`,
        { remedy: 'Request fewer elements at a time.' },
      );
    if (!isLongerThan(reply, MAX_UNSTREAMED_BYTES))
      return { reply: replyToJson(toPlainReply(unpackReply(reply))) };
    return sendJsonParts(call.reply, encodeReplyDocument(reply), estimateReplyBytes(reply));
  },
};

export const awaitCommand: HttpRoute = {
  method: 'POST',
  path: '/v1/commands/:bucket/ready',
  needs: EACH_OPERATION,
  tag: 'Keys',
  summary: 'Wait until a blocking command would return an element, without running it',
  // The request lasts as long as its client wants.
  countsAs: 'nothing',
  query: { wait: withDescription(DURATION, 'The maximum time to wait. Default: 10s.') },
  body: ARGV_BODY,
  // Large enough for the arguments of XREADGROUP: a key, a group and a consumer.
  maxBodyBytes: 32 * LIMITS.maxKeyBytes,
  responses: {
    200: jsonResponse(
      'Whether the command is ready; false if the wait timed out.',
      objectSchema({ ready: BOOLEAN_SCHEMA }),
    ),
  },
  async handle(call) {
    const { gateway, path, body, request } = call;
    const bucket = requireBucket(gateway, path.bucket);
    const waitMs = parseWaitParameter(call) ?? DEFAULT_WAIT_MS;
    const command = parseCollectionCall(parseArgv(body), {
      bucket,
      fencingToken: undefined,
      limits: gateway,
    });
    const { access, node } = gateway;
    const guard = new RightsGuard(access, () =>
      checkCommandRights(access, getCaller(request), bucket.name, command),
    );
    return {
      ready: await waitUntilReady(node, {
        bucket,
        call: command,
        waitMs,
        signal: createAbortSignal(call),
        guard,
      }),
    };
  },
};
