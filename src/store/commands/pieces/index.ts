/**
 * The commands that carry a large write into the log in chunks (`server/large-requests/pieced-write.ts`), in the order of their
 * use.
 */
import { DecodeError } from '../../../base/bytes.js';
import { NOT_AN_INTEGER, parseCount } from '../../arguments.js';
import { type CommandDefinition, defineCommand } from '../../command.js';
import type { KeySpace } from '../../key-space-contract.js';
import { decodePiecedCall, encodePiecedCall, headInArgument } from '../../pieces/pieced-call.js';
import { PiecedString } from '../../pieces/pieced-string.js';
import { ErrorReply, OK } from '../../reply.js';
import { ONE_KEY } from '../../shapes.js';

const NO_HEAD = ErrorReply.of('WRONG_ARGUMENTS', 'malformed head of pieces');
const NO_GROUP = ErrorReply.of('NOT_SUPPORTED', 'pieces need the state machine of a group');

const OF_PIECES = {
  ...ONE_KEY,
  flags: ['write', 'denyoom'],
  category: 'string',
  inEventualBuckets: 'control',
  peeks: true,
} as const;

/** Returns undefined if `head` is not valid metadata of a chunked string. */
function stringOf(keyspace: KeySpace, key: Buffer, head: Buffer): PiecedString | undefined {
  try {
    return PiecedString.of(keyspace, key, headInArgument(head));
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/**
 * quoin.reserve key bytes -> OK. It changes nothing: before the first chunk, the leader frees memory for all of them, or rejects
 * the write.
 */
export const quoinReserve = defineCommand({
  ...OF_PIECES,
  name: 'quoin.reserve',
  id: 150,
  arity: 3,
  summary: 'Reserves space for the chunks of a write.',
  announcedBytes: (args) => parseCount(args[1]) ?? 0,
  execute: () => OK,
});

/** quoin.piece key metadata offset keptMs bytes -> OK. The key only names the slot. */
export const quoinPiece = defineCommand({
  ...OF_PIECES,
  name: 'quoin.piece',
  id: 151,
  arity: 6,
  summary: 'Stores a chunk of a string that is not assigned to a key yet.',
  execute({ keyspace, nowMs }, [key, head, offsetText, keptText, bytes]) {
    const string = stringOf(keyspace, key!, head!);
    if (string === undefined) return NO_HEAD;
    const [offset, keptMs] = [parseCount(offsetText), parseCount(keptText)];
    if (offset === undefined || offset >= string.length || keptMs === undefined) return NOT_AN_INTEGER;
    string.receive(offset, bytes!, nowMs + keptMs);
    return OK;
  },
});

/** quoin.with-pieces key call argument... -> the reply of the command in the call (`pieces/pieced-call.ts`), or WRITE_INTERRUPTED */
export const quoinWithPieces: CommandDefinition = defineCommand({
  ...OF_PIECES,
  name: 'quoin.with-pieces',
  id: 152,
  arity: -4,
  summary: 'Executes a command whose large arguments have arrived in chunks.',
  onOtherClock([key, header, ...args], aheadMs) {
    const call = decodePiecedCall(header!);
    const translated = encodePiecedCall({ ...call, aheadMs: call.aheadMs + aheadMs });
    return { definition: quoinWithPieces, args: [key!, translated, ...args] };
  },
  execute: ({ control, bucketId = 0 }, args) =>
    control === undefined ? NO_GROUP : control.executeWithPieces(bucketId, args),
});

/** quoin.drop-pieces key metadata... -> OK. Chunks that already belong to a key are kept. */
export const quoinDropPieces = defineCommand({
  ...OF_PIECES,
  name: 'quoin.drop-pieces',
  id: 153,
  arity: -3,
  flags: ['write'],
  summary: 'Removes the chunks of an abandoned write.',
  execute({ keyspace }, [key, ...heads]) {
    for (const head of heads) stringOf(keyspace, key!, head)?.discard();
    return OK;
  },
});

export const PIECE_COMMANDS = [quoinReserve, quoinPiece, quoinWithPieces, quoinDropPieces];
