/** XGROUP CREATE | SETID | DESTROY | CREATECONSUMER | DELCONSUMER key group ... */

import { cleansFullBuckets, tracksActiveTime } from '../../base/legacy/entry-rules.js';
import { getLevel } from '../../base/levels.js';
import { isKeyword, NOT_AN_INTEGER, parseInteger } from '../../keyspace/arguments.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply, OK, type Reply } from '../../keyspace/reply.js';
import { checkNameLengths } from '../../types/collections/collection.js';
import { Stream } from '../../types/stream/stream.js';
import { NEVER_ACTIVE, type StreamGroup, UNKNOWN } from '../../types/stream/stream-group.js';
import { INVALID_ID, isSign, parseId, parseIdOrSign } from '../../types/stream/stream-id.js';
import { defineCommand, type ExecutionContext } from '../definition.js';
import { estimatePending } from './estimates.js';
import { STREAM_CHANGE } from './events.js';
import { invalid, noGroup } from './replies.js';
import { withSubcommands, wrongOptions } from './subcommands.js';

const NO_KEY = invalid(
  'The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.',
);
const BUSY_GROUP = new ErrorReply('WRONG_ARGUMENTS', 'BUSYGROUP Consumer Group name already exists');
const NEGATIVE_READ = invalid('value for ENTRIESREAD must be positive or -1');

/** Index of the first option, after the subcommand, key, group and id. */
const OPTIONS_AT = 4;

interface Options {
  createsStream: boolean;
  entriesRead: bigint;
}

function parseOptions(args: readonly Buffer[], isCreating: boolean): Options | ErrorReply {
  const options = { createsStream: false, entriesRead: UNKNOWN };
  for (let i = OPTIONS_AT; i < args.length; i++) {
    if (isCreating && isKeyword(args[i]!, 'MKSTREAM')) options.createsStream = true;
    else if (isKeyword(args[i]!, 'ENTRIESREAD') && i + 1 < args.length) {
      const read = parseInteger(args[++i]!);
      if (read === undefined) return NOT_AN_INTEGER;
      if (read < UNKNOWN) return NEGATIVE_READ;
      options.entriesRead = BigInt(read);
    } else return wrongOptions('XGROUP', args);
  }
  return options;
}

function findGroup(keyspace: KeySpace, args: readonly Buffer[]): readonly [Stream, StreamGroup] | ErrorReply {
  const stream = Stream.find(keyspace, args[1]!);
  if (stream === undefined) return NO_KEY;
  const group = stream.group(args[2]!);
  return group === undefined ? noGroup(args[1]!, args[2]!) : [stream, group];
}

function saveAs(change: keyof typeof STREAM_CHANGE, keyspace: KeySpace, stream: Stream): void {
  keyspace.commandId = STREAM_CHANGE[change];
  stream.save();
}

function create({ keyspace }: ExecutionContext, args: readonly Buffer[]): Reply {
  const options = parseOptions(args, true);
  if (options instanceof ErrorReply) return options;
  const stream = options.createsStream ? Stream.open(keyspace, args[1]!) : Stream.find(keyspace, args[1]!);
  if (stream === undefined) return NO_KEY;
  if (args.length > OPTIONS_AT + 3) return wrongOptions('XGROUP', args);
  const lastId = isSign(args[3]!, '$') ? stream.lastId : parseId(args[3]!);
  if (lastId === undefined) return INVALID_ID;
  if (stream.group(args[2]!) !== undefined) return BUSY_GROUP;
  const group = stream.createGroup(args[2]!);
  group.lastId = lastId;
  group.entriesRead = options.entriesRead;
  group.save();
  saveAs('create', keyspace, stream);
  return OK;
}

function setId({ keyspace }: ExecutionContext, args: readonly Buffer[]): Reply {
  const options = parseOptions(args, false);
  if (options instanceof ErrorReply) return options;
  const found = findGroup(keyspace, args);
  if (found instanceof ErrorReply) return found;
  if (args.length > OPTIONS_AT + 2) return wrongOptions('XGROUP', args);
  const [stream, group] = found;
  const lastId = isSign(args[3]!, '$') ? stream.lastId : parseIdOrSign(args[3]!);
  if (lastId === undefined) return INVALID_ID;
  group.lastId = lastId;
  group.entriesRead = options.entriesRead;
  group.save();
  saveAs('setid', keyspace, stream);
  return OK;
}

function destroy({ keyspace }: ExecutionContext, args: readonly Buffer[]): Reply {
  const stream = Stream.find(keyspace, args[1]!);
  if (stream === undefined) return NO_KEY;
  const group = stream.group(args[2]!);
  if (group === undefined) return 0;
  group.destroy();
  saveAs('destroy', keyspace, stream);
  return 1;
}

function createConsumer(context: ExecutionContext, args: readonly Buffer[]): Reply {
  const { keyspace, nowMs } = context;
  const found = findGroup(keyspace, args);
  if (found instanceof ErrorReply) return found;
  const [stream, group] = found;
  if (group.consumer(args[3]!) !== undefined) return 0;
  group.touchConsumer(args[3]!, nowMs, tracksActiveTime(getLevel(context)) ? NEVER_ACTIVE : nowMs);
  saveAs('createconsumer', keyspace, stream);
  return 1;
}

function removeConsumer({ keyspace }: ExecutionContext, args: readonly Buffer[]): Reply {
  const found = findGroup(keyspace, args);
  if (found instanceof ErrorReply) return found;
  const [stream, group] = found;
  const consumer = group.consumer(args[3]!);
  if (consumer === undefined) return 0;
  const pendingCount = group.removeConsumer(consumer);
  saveAs('delconsumer', keyspace, stream);
  return pendingCount;
}

const container = withSubcommands('xgroup', [
  {
    name: 'create',
    arity: -5,
    usage: '<key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <count>]',
    summary: 'Create a group that delivers the entries after the id. MKSTREAM creates a missing stream.',
    execute: create,
  },
  {
    name: 'createconsumer',
    arity: 5,
    usage: '<key> <group> <consumer>',
    summary: 'Create a consumer in the group.',
    execute: createConsumer,
  },
  {
    name: 'delconsumer',
    arity: 5,
    usage: '<key> <group> <consumer>',
    summary: 'Remove a consumer and its pending entries.',
    execute: removeConsumer,
  },
  { name: 'destroy', arity: 4, usage: '<key> <group>', summary: 'Remove the group.', execute: destroy },
  {
    name: 'setid',
    arity: -5,
    usage: '<key> <group> <id|$> [ENTRIESREAD <count>]',
    summary: 'Set the last id that the group has delivered.',
    execute: setId,
  },
]);

export const xgroup = defineCommand({
  ...container,
  id: 388,
  flags: ['write', 'denyoom'],
  mayGrow: ([name], level) =>
    !cleansFullBuckets(level) ||
    name === undefined ||
    !['DELCONSUMER', 'DESTROY', 'SETID'].some((keyword) => isKeyword(name, keyword)),
  category: 'stream',
  since: '5.0.0',
  summary: 'Creates, changes and removes the consumer groups of a stream, and their consumers.',
  syntax: '(CREATE|CREATECONSUMER|DELCONSUMER|DESTROY|SETID) key group [argument...]',
  complexity:
    'O(log N) for N records of the stream; DELCONSUMER takes that for each pending entry of the consumer',
  validate: (args) => container.validate(args) ?? checkNameLengths(args.slice(2, OPTIONS_AT)),
  estimateElements: (sizes, args) =>
    args.length === 4 && isKeyword(args[0]!, 'DELCONSUMER')
      ? estimatePending(sizes, args[1]!, args[2]!, args[3])
      : 0,
});
