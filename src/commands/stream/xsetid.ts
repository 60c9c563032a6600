/** XSETID key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id] */
import {
  isKeyword,
  NO_SUCH_KEY,
  NOT_AN_INTEGER,
  parseInteger,
  SYNTAX_ERROR,
} from '../../keyspace/arguments.js';
import { ErrorReply, OK } from '../../keyspace/reply.js';
import { Stream } from '../../types/stream/stream.js';
import { INVALID_ID, parseId, type StreamId } from '../../types/stream/stream-id.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { invalid, toValidationError } from './replies.js';

const NEGATIVE_ADDED = invalid('entries_added must be positive');
const BELOW_DELETED = invalid('The ID specified in XSETID is smaller than the provided max_deleted_entry_id');
const BELOW_TOP = invalid('The ID specified in XSETID is smaller than the target stream top item');
const TOO_FEW_ADDED = invalid(
  'The entries_added specified in XSETID is smaller than the target stream length',
);

interface Wanted {
  readonly lastId: StreamId;
  entriesAdded?: bigint;
  /** 0 leaves it unchanged. */
  maxDeletedId: StreamId;
}

function parse(args: readonly Buffer[]): Wanted | ErrorReply {
  const lastId = parseId(args[1]!);
  if (lastId === undefined) return INVALID_ID;
  const wanted: Wanted = { lastId, maxDeletedId: 0n };
  for (let i = 2; i < args.length; i += 2) {
    const [option, arg] = [args[i]!, args[i + 1]];
    if (arg !== undefined && isKeyword(option, 'ENTRIESADDED')) {
      const added = parseInteger(arg);
      if (added === undefined) return NOT_AN_INTEGER;
      if (added < 0) return NEGATIVE_ADDED;
      wanted.entriesAdded = BigInt(added);
    } else if (arg !== undefined && isKeyword(option, 'MAXDELETEDID')) {
      const id = parseId(arg);
      if (id === undefined) return INVALID_ID;
      if (lastId < id) return BELOW_DELETED;
      wanted.maxDeletedId = id;
    } else return SYNTAX_ERROR;
  }
  return wanted;
}

export const xsetid = defineCommand({
  ...ONE_KEY,
  name: 'xsetid',
  id: 394,
  arity: -3,
  flags: ['write', 'denyoom', 'fast'],
  category: 'stream',
  since: '5.0.0',
  summary: 'Sets the last id of a stream.',
  syntax: 'key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id]',
  complexity: 'O(log N) for N entries',
  validate: (args) => toValidationError(parse(args)),
  execute({ keyspace }, args) {
    const wanted = parse(args);
    if (wanted instanceof ErrorReply) return wanted;
    const stream = Stream.find(keyspace, args[0]!);
    if (stream === undefined) return NO_SUCH_KEY;
    const { lastId, entriesAdded, maxDeletedId } = wanted;
    if (lastId < stream.topId) return BELOW_TOP;
    if (entriesAdded !== undefined && entriesAdded < stream.length) return TOO_FEW_ADDED;
    stream.lastId = lastId;
    if (entriesAdded !== undefined) stream.entriesAdded = entriesAdded;
    if (maxDeletedId !== 0n) stream.maxDeletedId = maxDeletedId;
    stream.save();
    return OK;
  },
});
