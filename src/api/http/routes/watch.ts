/**
 * Serves the changes of a bucket as server-sent events, which browsers read with `EventSource`, or as single responses for
 * clients that poll.
 */
import { Readable } from 'node:stream';
import { QuoinError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { SHARED_PORT_HEADER } from '../../../base/network/shared-port.js';
import { parseDurationMs } from '../../../config/index.js';
import type { WatchEvent } from '../../../services/watch/watch.js';
import { requireBucket } from '../../operations/gateway.js';
import { EventStream, listWatchNeeds, pollEvents, type WatchedKeys } from '../../operations/watch.js';
import { guardNeeds } from '../guard.js';
import { bytesToJson } from '../json.js';
import {
  type DeferredValue,
  deferValue,
  encodeJsonParts,
  joinIntoSteps,
  LongValue,
  streamIfLong,
} from '../json-stream.js';
import { noteStreamedBytes } from '../listener.js';
import { createAbortSignal, type HttpRoute, type RouteContext } from '../route.js';
import { DURATION, STRING_SCHEMA, withDescription } from '../schemas.js';

const MAX_WAIT_MS = 60_000;

export function parseWaitParameter({ query }: RouteContext): number | undefined {
  const text = query.text('wait');
  const waitMs = text === undefined ? undefined : parseDurationMs(text);
  if (text === undefined || (waitMs !== undefined && waitMs <= MAX_WAIT_MS)) return waitMs;
  throw new QuoinError('WRONG_ARGUMENTS', 'wait must be a duration of at most 60s, such as 10s');
}

export interface CallerStream {
  readonly watched: WatchedKeys;
  readonly stream: EventStream;
}

/** Begins to watch what the caller asks for, until it disconnects or the server closes. */
export function openStream(call: RouteContext): CallerStream {
  const { gateway, path, query, request } = call;
  const bucket = requireBucket(gateway, path.bucket);
  const prefix = query.bytes('prefix') ?? Buffer.alloc(0);
  const resumed = request.headers['last-event-id'];
  const after = typeof resumed === 'string' && resumed !== '' ? resumed : query.text('after');
  const watched = { bucket, prefix, after };
  const stream = new EventStream(gateway.node, watched, guardNeeds(call, listWatchNeeds(watched)));
  createAbortSignal(call).addEventListener('abort', () => stream.close());
  return { watched, stream };
}

interface ChangeJson {
  readonly type: string;
  readonly key?: ReturnType<typeof bytesToJson>;
  readonly value?: DeferredValue;
  readonly version?: number;
  readonly position: string;
  readonly endsCommit: boolean;
}

/** JSON needs up to this many bytes for one byte of text. */
const ESCAPE_BYTES = 6;

/** Like `deferValue`, but a value whose escapes would exceed what a client reads, such as a large bitmap, goes in base64. */
function toJsonValue(value: Buffer): DeferredValue {
  if (value.length * ESCAPE_BYTES <= LIMITS.maxRequestBytes) return deferValue(value);
  let sizeBytes = value.length;
  for (let at = 0; at < value.length && sizeBytes <= LIMITS.maxRequestBytes; at++) {
    const byte = value[at]!;
    if (byte === 0x0a || byte === 0x22 || byte === 0x5c) sizeBytes++;
    else if (byte < 0x20) sizeBytes += ESCAPE_BYTES - 1;
  }
  return sizeBytes <= LIMITS.maxRequestBytes ? deferValue(value) : new LongValue(value, false);
}

function jsonChanges({ kind, changes }: WatchEvent, positions: readonly string[]): readonly ChangeJson[] {
  if (kind === 'reset') return [{ type: 'reset', position: positions[0]!, endsCommit: true }];
  return changes.map(({ type, key, value, version }, at) => ({
    type,
    key: bytesToJson(key),
    ...(type === 'put' ? { value: toJsonValue(value) } : {}),
    version,
    position: positions[at]!,
    endsCommit: at === changes.length - 1,
  }));
}

/**
 * Quoin's own client gets the end of the commit for each change. It computes the positions inside a commit itself, and before 0.10 it
 * recognizes a commit by equal positions. Other programs that use a Redis port name their user agent.
 */
function listPolledPositions(
  stream: EventStream,
  event: WatchEvent,
  { request }: RouteContext,
): readonly string[] {
  const isOwnClient = SHARED_PORT_HEADER in request.headers && !('user-agent' in request.headers);
  if (!isOwnClient || event.changes.length < 2) return stream.formatChangePositions(event);
  return Array<string>(event.changes.length).fill(stream.formatPosition(event));
}

/** One event for each transaction, with a line of data for each of its changes. */
function* encodeEvents(stream: EventStream, events: readonly WatchEvent[]): Generator<string> {
  for (const event of events) {
    yield `id: ${stream.formatPosition(event)}\n`;
    for (const change of jsonChanges(event, stream.formatChangePositions(event))) {
      yield 'data: ';
      yield* encodeJsonParts(change);
      yield '\n';
    }
    yield '\n';
  }
}

async function* serverSentEvents(
  stream: EventStream,
  { request }: RouteContext,
): AsyncGenerator<string, void> {
  try {
    while (!stream.isClosed) {
      const events = await stream.next(LIMITS.watchProgressMs);
      const changes = events.flatMap((event) => event.changes);
      noteStreamedBytes(
        request.raw,
        changes.reduce((sum, { key, value }) => sum + key.length + value.length, 0),
      );
      yield* joinIntoSteps(encodeEvents(stream, events));
      const { position } = stream;
      // A stream that the server closes ends with its position, so that the client continues from a recent one.
      if (events.length === 0) yield position === undefined ? ': waiting\n\n' : `id: ${position}\n\n`;
    }
  } finally {
    stream.close();
  }
}

export const watchKeys: HttpRoute = {
  method: 'GET',
  path: '/v1/watch/:bucket',
  needs: 'scan',
  tag: 'Keys',
  summary: 'Watch the changes of keys',
  // A watch lasts as long as its client wants.
  countsAs: 'nothing',
  hasNoHead: true,
  query: {
    prefix: withDescription(STRING_SCHEMA, 'Only keys with this prefix. Default: all keys.'),
    after: withDescription(
      STRING_SCHEMA,
      'The position to resume after, or 0 to begin with a snapshot. Default: the current position.',
    ),
    wait: withDescription(
      DURATION,
      'Long-poll: respond once, in JSON, when there are changes or after this time.',
    ),
  },
  headers: {
    'last-event-id': withDescription(
      STRING_SCHEMA,
      'The same as `after`. Browsers send it when they reconnect.',
    ),
  },
  responses: {
    200: {
      description: 'Events until the client ends the stream, each with a change in JSON.',
      content: { type: 'text/event-stream', schema: STRING_SCHEMA },
    },
  },
  async handle(call) {
    const { reply } = call;
    const waitMs = parseWaitParameter(call);
    const { stream, watched } = openStream(call);
    if (waitMs !== undefined) {
      const { events, position } = await pollEvents(stream, waitMs, watched.after === undefined);
      return streamIfLong(reply, {
        changes: events.flatMap((event) => jsonChanges(event, listPolledPositions(stream, event, call))),
        position,
      });
    }
    reply.type('text/event-stream').header('cache-control', 'no-store').header('x-accel-buffering', 'no');
    return reply.send(Readable.from(serverSentEvents(stream, call), { objectMode: false }));
  },
};
