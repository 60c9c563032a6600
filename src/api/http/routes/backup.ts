/** Streams a backup; `docs/internals/formats/backup.md` describes its bytes. */
import { Readable } from 'node:stream';
import { EVERY_BUCKET } from '../../../access/rights.js';
import { QuoinError } from '../../../base/errors.js';
import { parseDurationMs } from '../../../config/index.js';
import type { BackupRequest } from '../../../services/backup/index.js';
import { checkRights } from '../../auth/access-control.js';
import { getCaller } from '../guard.js';
import { BINARY_CONTENT, type HttpRoute } from '../route.js';
import { arraySchema, DURATION, STRING_SCHEMA, withDescription } from '../schemas.js';
import type { Query } from '../url.js';

const MIN_INTERVAL_MS = 100;

function parseBackupRequest(query: Query): BackupRequest {
  const every = query.text('every');
  const everyMs = every === undefined ? undefined : parseDurationMs(every);
  if (every !== undefined && !(everyMs !== undefined && everyMs >= MIN_INTERVAL_MS))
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
    for await (const chunk of rest) {
      check();
      yield chunk;
    }
  } finally {
    await rest.return();
  }
}

export const backUp: HttpRoute = {
  method: 'GET',
  path: '/v1/backup',
  needs: 'quoin.backup',
  tag: 'Cluster',
  summary: 'Make a backup',
  query: {
    bucket: withDescription(arraySchema(STRING_SCHEMA), 'Default: all.'),
    every: withDescription(DURATION, 'Keep streaming all later changes, at this interval.'),
  },
  responses: {
    200: { description: 'A backup. Its last chunk says whether it is complete.', content: BINARY_CONTENT },
  },
  async handle({ gateway, query, request, reply }) {
    const wanted = parseBackupRequest(query);
    const check = (): void => {
      for (const bucket of wanted.buckets ?? [EVERY_BUCKET])
        checkRights(gateway.access, getCaller(request), { right: 'quoin.backup', bucket });
    };
    check();
    reply.type(BINARY_CONTENT.type);
    // A HEAD response has no body, so no backup is started.
    if (request.method === 'HEAD') return reply.send();
    const chunks = gateway.node.admin.backups.make(wanted);
    const first = await chunks.next();
    return reply.send(Readable.from(beginningWith(first, chunks, check), { objectMode: false }));
  },
};
