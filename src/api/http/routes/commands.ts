/**
 * Runs a Redis command on a collection: `POST /v1/commands/{bucket}` with the name and arguments as a JSON list, such as
 * `["HSET", "user:1", "name", "Ada"]`.
 */
import { QuoinError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { type PlainReply, replyToJson } from '../../../base/plain-reply.js';
import { checkCommandRights } from '../../access/access-control.js';
import { EACH_OPERATION } from '../../access/needs.js';
import { RightsGuard } from '../../access/rights-guard.js';
import { waitUntilReady } from '../../operations/blocking.js';
import {
  authorizeCollectionCall,
  checkWordCount,
  parseCollectionCall,
  toPlainReply,
} from '../../operations/collection-call.js';
import { executeCommand, requireBucket } from '../../operations/gateway.js';
import { TOKEN, tokenOf } from '../choices.js';
import { SESSION, sessionStamp } from '../conditions.js';
import { callerOf } from '../guard.js';
import { jsonList } from '../json.js';
import { bytesOf } from '../operation.js';
import { endOf, type HttpCall, json, jsonAnswer, type Route } from '../route.js';
import { about, DURATION, FLAG, listOf, named, objectOf } from '../schemas.js';
import { waitIn } from './watch.js';

const WORDS = json(listOf({ anyOf: [named('Bytes'), { type: 'number' }] }));
const DEFAULT_WAIT_MS = 10_000;

function wordsIn(body: Buffer | undefined): Buffer[] {
  const items = jsonList(body);
  checkWordCount(items.length);
  return items.map((item, index) => bytesOf(typeof item === 'number' ? String(item) : item, `[${index}]`));
}

function sizeOf(reply: PlainReply): number {
  if (reply === null || typeof reply === 'number') return 0;
  return Buffer.isBuffer(reply) ? reply.length : reply.reduce<number>((sum, item) => sum + sizeOf(item), 0);
}

function headOf({ gateway, path, query, request }: HttpCall) {
  const bucket = requireBucket(gateway, path.bucket);
  return { bucket, token: tokenOf(query), session: sessionStamp(request.headers) };
}

export const runCommand: Route = {
  method: 'POST',
  path: '/v1/commands/:bucket',
  needs: EACH_OPERATION,
  tag: 'Keys',
  summary: 'Run a command on a hash, list, set, sorted set or stream',
  query: TOKEN,
  headers: SESSION,
  body: WORDS,
  maxBodyBytes: LIMITS.maxRequestBytes,
  answers: {
    200: jsonAnswer(
      'The reply of the command.',
      objectOf({ reply: about({}, 'As in RESP2: null, an integer, bytes, or a list of these.') }),
    ),
  },
  checkHead: (call) => {
    headOf(call);
  },
  async handle(call) {
    const { gateway, body, request } = call;
    const { bucket, token, session } = headOf(call);
    const target = { bucket, token, limits: gateway };
    const command = authorizeCollectionCall(gateway.access, callerOf(request), wordsIn(body), target);
    const reply = toPlainReply(await executeCommand(gateway, bucket, command, { token, session }));
    // Only reads are limited: a write has already been applied, so its reply is sent whatever its size.
    if (!command.definition.isWrite && sizeOf(reply) > LIMITS.maxPostedReplyBytes)
      throw new QuoinError(
        'REQUEST_TOO_LARGE',
        `the reply has more than ${LIMITS.maxPostedReplyBytes} bytes`,
        { remedy: 'Request fewer elements at a time.' },
      );
    return { reply: replyToJson(reply) };
  },
};

export const awaitCommand: Route = {
  method: 'POST',
  path: '/v1/commands/:bucket/ready',
  needs: EACH_OPERATION,
  tag: 'Keys',
  summary: 'Wait until a blocking command would return an element, without running it',
  query: { wait: about(DURATION, 'The maximum time to wait. Default: 10s.') },
  body: WORDS,
  // Large enough for the arguments of XREADGROUP: a key, a group and a consumer.
  maxBodyBytes: 32 * LIMITS.maxKeyBytes,
  answers: { 200: jsonAnswer('Whether the command is ready; false if the wait timed out.', objectOf({ ready: FLAG })) },
  async handle(call) {
    const { gateway, path, body, request } = call;
    const bucket = requireBucket(gateway, path.bucket);
    const waitMs = waitIn(call) ?? DEFAULT_WAIT_MS;
    const command = parseCollectionCall(wordsIn(body), { bucket, token: undefined, limits: gateway });
    const { access, node } = gateway;
    const guard = new RightsGuard(access, () =>
      checkCommandRights(access, callerOf(request), bucket.name, command),
    );
    return {
      ready: await waitUntilReady(node, { bucket, call: command, waitMs, signal: endOf(call), guard }),
    };
  },
};
