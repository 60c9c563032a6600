/** Streams a backup; `docs/formats/backup.md` describes its bytes. */
import { Readable } from 'node:stream';
import { EVERY_BUCKET } from '../../../access/rights.js';
import { QuoinError } from '../../../base/errors.js';
import type { BackupRequest } from '../../../server/backup/index.js';
import { parseDurationMs } from '../../../server/configuration/index.js';
import { checkRights } from '../../access/access-control.js';
import { callerOf } from '../guard.js';
import { BYTES, type Route } from '../route.js';
import { about, DURATION, listOf, TEXT } from '../schemas.js';
import type { Query } from '../url.js';

const SHORTEST_MS = 100;

function requestIn(query: Query): BackupRequest {
  const every = query.text('every');
  const everyMs = every === undefined ? undefined : parseDurationMs(every);
  if (every !== undefined && !(everyMs !== undefined && everyMs >= SHORTEST_MS))
    throw new QuoinError('WRONG_ARGUMENTS', 'every must be a duration of at least 100ms, such as 2s');
  return { buckets: query.texts('bucket'), everyMs };
}

/**
 * Yields the first chunk, which the handler has already awaited so that early failures get an HTTP status, and then the rest.
 * `check` throws once the caller has lost its right, which matters because a backup with `every` never ends.
 */
async function* beginningWith(
  first: IteratorResult<Buffer, void>,
  rest: AsyncGenerator<Buffer, void, undefined>,
  check: () => void,
): AsyncGenerator<Buffer, void, undefined> {
  try {
    if (first.done !== true) yield first.value;
    for await (const piece of rest) {
      check();
      yield piece;
    }
  } finally {
    await rest.return();
  }
}

export const backUp: Route = {
  method: 'GET',
  path: '/v1/backup',
  needs: 'quoin.backup',
  tag: 'Cluster',
  summary: 'Make a backup',
  query: {
    bucket: about(listOf(TEXT), 'Default: all.'),
    every: about(DURATION, 'Keep streaming all later changes, at this interval.'),
  },
  answers: { 200: { description: 'A backup. Its last chunk says whether it is complete.', content: BYTES } },
  async handle({ gateway, query, request, reply }) {
    const wanted = requestIn(query);
    const check = (): void => {
      for (const bucket of wanted.buckets ?? [EVERY_BUCKET])
        checkRights(gateway.access, callerOf(request), { right: 'quoin.backup', bucket });
    };
    check();
    reply.type(BYTES.type);
    // A HEAD response has no body, so no backup is started.
    if (request.method === 'HEAD') return reply.send();
    const pieces = gateway.node.admin.backups.make(wanted);
    const first = await pieces.next();
    return reply.send(Readable.from(beginningWith(first, pieces, check), { objectMode: false }));
  },
};
