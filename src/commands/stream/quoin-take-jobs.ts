/**
 * quoin.take-jobs queue:NAME:ready count attempts [entryId id version]... -> [outcomes, [[entryId, id, ticket, job?]...], version]
 *
 * One step of a queue's worker (`client/queues/job-store.ts` describes the keys). It completes each listed job that still has its
 * version; `outcomes` has the digit 1 or 0 for each. Then it delivers up to `count` new entries, and starts their jobs with `version`.
 * A job that is outdated, corrupt, out of attempts or too large is delivered without a start, and the worker deals with it.
 *
 * Invariants:
 * - it touches only its stream, and keys that begin with `queue:NAME:job:`;
 * - a session can remember its reply, so a retry gets the jobs that it has started;
 * - it leaves jobs to the worker once it has read `maxReadJobBytes`, so large jobs cannot stall a replica or fill its memory;
 * - after an error it has changed nothing.
 */
import { parseJobRecord, WORKER_CONSUMER, WORKER_GROUP } from '../../base/job-record.js';
import { LIMITS } from '../../base/limits.js';
import { EMPTY, parseCount, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import { estimateReplyBytes, REPLY_MEMBER_BYTES } from '../../keyspace/reply-size.js';
import { allOrNothing, FREE } from '../../keyspace/undo-list.js';
import { decodeChunksMetadata } from '../../types/collections/stored-value.js';
import { Stream } from '../../types/stream/stream.js';
import type { StreamGroup } from '../../types/stream/stream-group.js';
import { formatStreamId, MAX_ID, parseId, type StreamId } from '../../types/stream/stream-id.js';
import { defineCommand, type ExecutionContext } from '../definition.js';
import { del } from '../keys/del.js';
import { ONE_KEY } from '../shapes.js';
import { set } from '../string/set.js';
import { strlen } from '../string/strlen.js';
import { noKeyOrGroup } from './replies.js';
import { xdel } from './xdel.js';
import { recordDeliveries } from './xreadgroup.js';

const GROUP = Buffer.from(WORKER_GROUP);
const CONSUMER = Buffer.from(WORKER_CONSUMER);
const READY = Buffer.from(':ready');
const JOB = Buffer.from(':job:');
const MAX_TICKET_BYTES = 64;
const KEYS_ARE_SPREAD = ErrorReply.of('NOT_SUPPORTED', 'a queue needs a bucket whose keys live together');

interface Completion {
  readonly entryId: StreamId;
  readonly id: Buffer;
  readonly version: number;
}

interface TakeRequest {
  readonly jobPrefix: Buffer;
  readonly count: number;
  readonly maxAttempts: number;
  readonly completions: readonly Completion[];
}

export function toJobPrefix(readyKey: Buffer): Buffer {
  return Buffer.concat([readyKey.subarray(0, -READY.length), JOB]);
}

function parse(args: readonly Buffer[]): TakeRequest | ErrorReply {
  const [count, maxAttempts] = [parseCount(args[1]), parseCount(args[2])];
  if (count === undefined || maxAttempts === undefined || !args[0]!.subarray(-READY.length).equals(READY))
    return SYNTAX_ERROR;
  if (args.length > 3 + 3 * LIMITS.maxCompletedJobs)
    return ErrorReply.of('REQUEST_TOO_LARGE', `a command completes at most ${LIMITS.maxCompletedJobs} jobs`);
  const completions: Completion[] = [];
  for (let at = 3; at < args.length; at += 3) {
    const [entryId, id = EMPTY, version] = [parseId(args[at]!), args[at + 1], parseCount(args[at + 2])];
    if (entryId === undefined || version === undefined || id.length > LIMITS.maxJobIdBytes)
      return SYNTAX_ERROR;
    completions.push({ entryId, id, version });
  }
  return {
    jobPrefix: toJobPrefix(args[0]!),
    count: Math.min(count, LIMITS.maxTakenJobs),
    maxAttempts,
    completions,
  };
}

function completeJobs(
  { keyspace }: ExecutionContext,
  stream: Stream,
  group: StreamGroup,
  { jobPrefix, completions }: TakeRequest,
): Buffer {
  const lengthBefore = stream.length;
  keyspace.commandId = del.id;
  let readBytes = 0;
  const outcomes = completions.map(({ entryId, id, version }) => {
    if (readBytes >= LIMITS.maxReadJobBytes) return 0;
    const key = Buffer.concat([jobPrefix, id]);
    const record = keyspace.find(key);
    if (record === undefined) return 0;
    readBytes += (decodeChunksMetadata(record.value) ?? record.value).length;
    if (record.version !== version) return 0;
    keyspace.remove(key);
    group.acknowledge(entryId);
    stream.remove(entryId);
    return 1;
  });
  keyspace.commandId = xdel.id;
  if (stream.length < lengthBefore) stream.save();
  return Buffer.from(outcomes.join(''));
}

/** Other code may have added the entry, so a field that is missing or too long counts as empty. */
function findField(fields: readonly Buffer[], name: string, maxBytes: number): Buffer {
  for (let at = 0; at < fields.length; at += 2)
    if (fields[at]!.length === name.length && fields[at]!.toString('latin1') === name)
      return fields[at + 1]!.length <= maxBytes ? Buffer.from(fields[at + 1]!) : EMPTY;
  return EMPTY;
}

function readDelivery(stream: Stream, entryId: StreamId): Buffer[] {
  const fields = stream.readFields(entryId) ?? [];
  return [
    formatStreamId(entryId),
    findField(fields, 'id', LIMITS.maxJobIdBytes),
    findField(fields, 'ticket', MAX_TICKET_BYTES),
  ];
}

/** A nested command turns another type or a lost record into an error reply, so that such a job holds back no other. */
function measureJob({ control, bucketId = 0 }: ExecutionContext, key: Buffer): number {
  const sizeBytes = control?.execute(bucketId, strlen.id, [key]);
  return typeof sizeBytes === 'number' ? sizeBytes : 0;
}

/** Returns the job as it is stored after its start, or undefined if it is left to the worker. */
function startJob(
  { keyspace }: ExecutionContext,
  { maxAttempts }: TakeRequest,
  key: Buffer,
  ticket: Buffer,
  maxBytes: number,
): Buffer | undefined {
  const job = parseJobRecord(keyspace.get(key)?.value ?? EMPTY);
  if (job.state !== 'ready' || job.ticket !== ticket.toString('utf8')) return undefined;
  if (job.isStarted === true || job.attempts >= maxAttempts) return undefined;
  // Unknown fields are dropped: deeply nested ones would overflow the stack.
  const started = Buffer.from(
    JSON.stringify({
      raw: job.raw,
      attempts: job.attempts + 1,
      state: 'ready',
      ticket: job.ticket,
      isStarted: true,
    }),
  );
  if (started.length > maxBytes) return undefined;
  keyspace.commandId = set.id;
  keyspace.put(key, started, 0);
  return started;
}

function takeJobs(
  context: ExecutionContext,
  stream: Stream,
  group: StreamGroup,
  request: TakeRequest,
): Reply {
  const outcomes = completeJobs(context, stream, group, request);
  const entryIds = request.count === 0 ? [] : stream.ids(group.lastId + 1n, MAX_ID, request.count);
  if (entryIds.length > 0) recordDeliveries(context, stream, group, CONSUMER, entryIds);
  const deliveries = entryIds.map((entryId) => readDelivery(stream, entryId));
  const reply = [outcomes, deliveries, context.keyspace.version];
  let freeBytes = LIMITS.maxRememberedReplyBytes - estimateReplyBytes(reply);
  let readBytes = 0;
  for (const delivery of deliveries) {
    if (readBytes >= LIMITS.maxReadJobBytes) break;
    const [, id = EMPTY, ticket = EMPTY] = delivery;
    const key = Buffer.concat([request.jobPrefix, id]);
    const sizeBytes = measureJob(context, key);
    readBytes += sizeBytes;
    const maxBytes = freeBytes - REPLY_MEMBER_BYTES;
    if (sizeBytes === 0 || sizeBytes > maxBytes) continue;
    const job = startJob(context, request, key, ticket, maxBytes);
    if (job === undefined) continue;
    delivery.push(job);
    freeBytes -= job.length + REPLY_MEMBER_BYTES;
  }
  return reply;
}

export const quoinTakeJobs = defineCommand({
  ...ONE_KEY,
  name: 'quoin.take-jobs',
  id: 440,
  level: 5,
  arity: -4,
  flags: ['write', 'denyoom'],
  category: 'stream',
  summary: 'Completes jobs of a queue, and starts the next ones.',
  mayGrow: (args) => parseCount(args[1]) !== 0,
  validate(args) {
    const request = parse(args);
    return request instanceof ErrorReply ? request : undefined;
  },
  execute(context, args) {
    const { keyspace } = context;
    const request = parse(args);
    if (request instanceof ErrorReply) return request;
    if (keyspace.keyMapping?.areTogether !== true) return KEYS_ARE_SPREAD;
    const stream = Stream.find(keyspace, args[0]!);
    const group = stream?.group(GROUP);
    if (stream === undefined || group === undefined) return noKeyOrGroup(args[0]!, GROUP);
    return allOrNothing(keyspace, FREE, () => takeJobs(context, stream, group, request));
  },
});
