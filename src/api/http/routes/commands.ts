/** One of Redis's commands on a collection: `POST /v1/commands/{bucket}` with its words as a JSON list, such as `["HSET", "user:1", "name", "Ada"]`. */
import { QuoinError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { type PlainReply, replyToJson } from '../../../base/plain-reply.js';
import { checkCommandRights } from '../../access/access-control.js';
import { EACH_OPERATION } from '../../access/needs.js';
import { checkWordCount, collectionCallOf, plainReplyOf } from '../../collection-call.js';
import { bucketNamed, submit } from '../../gateway.js';
import { TOKEN, tokenOf } from '../choices.js';
import { SESSION, sessionStamp } from '../conditions.js';
import { callerOf } from '../guard.js';
import { jsonList } from '../json.js';
import { bytesOf } from '../operation.js';
import { type HttpCall, json, jsonAnswer, type Route } from '../route.js';
import { about, listOf, named, objectOf } from '../schemas.js';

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
  const bucket = bucketNamed(gateway, path.bucket);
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
  body: json(listOf({ anyOf: [named('Bytes'), { type: 'number' }] })),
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
    const command = collectionCallOf(wordsIn(body), { bucket, token, limits: gateway });
    checkCommandRights(gateway.access, callerOf(request), bucket.name, command);
    const { definition, args } = command;
    const reply = plainReplyOf(await submit(gateway, definition.name, bucket, args, { token, session }));
    // A write has happened by now, so its reply is sent whatever its size.
    if (!definition.isWrite && sizeOf(reply) > LIMITS.maxPostedReplyBytes)
      throw new QuoinError(
        'REQUEST_TOO_LARGE',
        `the reply has more than ${LIMITS.maxPostedReplyBytes} bytes`,
        { remedy: 'Ask for fewer elements at a time.' },
      );
    return { reply: replyToJson(reply) };
  },
};
