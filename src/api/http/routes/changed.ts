/** Long-polls for changed keys. The near caches of clients call it in a loop. */
import { pollChangedKeys } from '../../operations/changed-keys.js';
import { bytesToJson } from '../json.js';
import { type HttpRoute, jsonResponse } from '../route.js';
import { DURATION, STRING_SCHEMA, schemaRef, withDescription } from '../schemas.js';
import { openStream, parseWaitParameter } from './watch.js';

export const listChangedKeys: HttpRoute = {
  method: 'GET',
  path: '/v1/changed/:bucket',
  needs: 'scan',
  tag: 'Keys',
  summary: 'Wait for keys that have changed',
  hasNoHead: true,
  query: {
    prefix: withDescription(STRING_SCHEMA, 'Only keys with this prefix. Default: all keys.'),
    after: withDescription(
      STRING_SCHEMA,
      'The position from the previous response. Default: the current position.',
    ),
    wait: withDescription(
      DURATION,
      'How long to wait for a change before responding without keys. Default: no waiting.',
    ),
  },
  responses: { 200: jsonResponse('The changed keys, without duplicates.', schemaRef('ChangedKeys')) },
  async handle(call) {
    const waitMs = parseWaitParameter(call) ?? 0;
    call.reply.isLongPoll = waitMs > 0;
    const { stream, watched } = openStream(call);
    const { keys, position, isComplete, isReset } = await pollChangedKeys(stream, watched.after, waitMs);
    return {
      keys: keys.map(({ key, version }) => ({ key: bytesToJson(key), version })),
      position,
      complete: isComplete,
      reset: isReset,
    };
  },
};
