/** The dashboard's console: runs Redis commands as the caller's user, and returns their replies as text. */
import { QuoinError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { ErrorReply } from '../../../store/reply.js';
import { EACH_OPERATION } from '../../access/needs.js';
import { requireBucket } from '../../operations/gateway.js';
import { callerOf } from '../guard.js';
import { jsonList } from '../json.js';
import { bytesOf } from '../operation.js';
import { formatReply } from '../reply-text.js';
import { endOf, json, jsonAnswer, type Route } from '../route.js';
import { about, listOf, named, objectOf, TEXT } from '../schemas.js';

/** Parses a JSON list of commands, each of which is a list of its name and its arguments. */
export function parseCommands(body: Buffer | undefined): Buffer[][] {
  const commands = jsonList(body);
  if (commands.length > LIMITS.maxConsoleCommands)
    throw new QuoinError('REQUEST_TOO_LARGE', `a request has at most ${LIMITS.maxConsoleCommands} commands`);
  return commands.map((command, index) => {
    if (!Array.isArray(command)) throw new QuoinError('WRONG_ARGUMENTS', `[${index}]: must be a list`);
    return command.map((arg: unknown, position) =>
      bytesOf(typeof arg === 'number' ? String(arg) : arg, `[${index}][${position}]`),
    );
  });
}

export const COMMANDS = json(listOf(listOf({ anyOf: [named('Bytes'), { type: 'number' }] })));

export const runConsoleCommands: Route = {
  method: 'POST',
  path: '/v1/console/:bucket',
  needs: EACH_OPERATION,
  tag: 'Keys',
  // The Redis-protocol server counts each command.
  countsAs: 'nothing',
  summary: 'Run Redis commands, and get their replies as readable text',
  query: {},
  body: COMMANDS,
  maxBodyBytes: LIMITS.maxConsoleRequestBytes,
  answers: {
    200: jsonAnswer(
      'One reply for each command. Long replies are truncated.',
      objectOf({ replies: listOf(objectOf({ text: TEXT, 'error?': about(TEXT, 'The error code.') })) }),
    ),
  },
  async handle(call) {
    const { gateway, path, body, request } = call;
    if (gateway.resp === undefined)
      throw new QuoinError('NOT_SUPPORTED', 'this node does not serve the Redis protocol');
    const replies: { readonly text: string; readonly error?: string }[] = [];
    await gateway.resp.run({
      account: callerOf(request).account,
      ends: request.raw.socket,
      bucket: requireBucket(gateway, path.bucket),
      commands: parseCommands(body),
      signal: endOf(call),
      onReply: (reply) =>
        replies.push({ text: formatReply(reply), ...(reply instanceof ErrorReply && { error: reply.code }) }),
    });
    return { replies };
  },
};
