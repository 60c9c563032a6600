/** Long-polls for changed keys. The near caches of clients call it in a loop. */
import { pollChangedKeys } from '../../operations/changed-keys.js';
import { jsonBytes } from '../json.js';
import { jsonAnswer, type Route } from '../route.js';
import { about, DURATION, named, TEXT } from '../schemas.js';
import { openStream, waitIn } from './watch.js';

export const listChangedKeys: Route = {
  method: 'GET',
  path: '/v1/changed/:bucket',
  needs: 'scan',
  tag: 'Keys',
  summary: 'Wait for keys that have changed',
  hasNoHead: true,
  query: {
    prefix: about(TEXT, 'Only keys with this prefix. Default: all keys.'),
    after: about(TEXT, 'The position from the previous response. Default: the current position.'),
    wait: about(DURATION, 'How long to wait for a change before responding without keys. Default: no waiting.'),
  },
  answers: { 200: jsonAnswer('The changed keys, without duplicates.', named('ChangedKeys')) },
  async handle(call) {
    const waitMs = waitIn(call) ?? 0;
    const { stream, watched } = openStream(call);
    const { keys, position, isComplete, isReset } = await pollChangedKeys(stream, watched.after, waitMs);
    return {
      keys: keys.map(({ key, version }) => ({ key: jsonBytes(key), version })),
      position,
      complete: isComplete,
      reset: isReset,
    };
  },
};
