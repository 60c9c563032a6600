/**
 * OBJECT ENCODING | FREQ | IDLETIME | REFCOUNT key, OBJECT HELP
 *
 * Unlike in Redis, the encoding follows from the value alone (in Redis also from its history), and the reference count is
 * always 1. Idle time and frequency are recorded only in buckets with memory or idle limits, whatever their policy; elsewhere
 * the idle time is 0, and there is no frequency.
 */
import { isKeyword, parseInteger, quoteArg, wrongArgumentCount } from '../../keyspace/arguments.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply, type Reply, SimpleString } from '../../keyspace/reply.js';
import { getCollectionEncoding } from '../../types/collections/description.js';
import { decodeLimits, type EncodingLimits, encodeLimits } from '../../types/collections/encoding-limits.js';
import { decodeChunksMetadata, decodeMetadata, decodeString } from '../../types/collections/stored-value.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

/** Longest string that Redis stores together with its header. */
const MAX_EMBEDDED_BYTES = 44;

const NO_FREQUENCY = ErrorReply.of(
  'WRONG_ARGUMENTS',
  'An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust.',
);

const HELP: readonly Reply[] = [
  'OBJECT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:',
  'ENCODING <key>',
  '    Return how the value of <key> would be represented by Redis.',
  'FREQ <key>',
  '    Return how often the key is used, on a logarithmic scale, in buckets with bounds.',
  'IDLETIME <key>',
  '    Return the seconds since the key was last used; 0 in buckets without bounds.',
  'REFCOUNT <key>',
  '    Return 1: values are not shared.',
  'HELP',
  '    Print this help.',
].map((line) => new SimpleString(line));

const SUBCOMMANDS = ['ENCODING', 'FREQ', 'IDLETIME', 'REFCOUNT', 'HELP'] as const;

function parseSubcommand(args: readonly Buffer[]): (typeof SUBCOMMANDS)[number] | ErrorReply {
  const arg = args[0]!;
  const subcommand = SUBCOMMANDS.find((name) => isKeyword(arg, name));
  if (subcommand === undefined)
    return ErrorReply.of('UNKNOWN_COMMAND', `unknown subcommand '${quoteArg(arg)}'. Try OBJECT HELP.`);
  if (args.length !== (subcommand === 'HELP' ? 1 : 2))
    return wrongArgumentCount(`object|${subcommand.toLowerCase()}`);
  return subcommand;
}

function checkSubcommand(args: readonly Buffer[]): ErrorReply | undefined {
  const subcommand = parseSubcommand(args);
  return subcommand instanceof ErrorReply ? subcommand : undefined;
}

function getEncoding(keyspace: KeySpace, key: Buffer, stored: Buffer, limits: EncodingLimits): string {
  const metadata = decodeMetadata(stored);
  if (metadata !== undefined) return getCollectionEncoding(keyspace, key, metadata, limits);
  if (decodeChunksMetadata(stored) !== undefined) return 'raw';
  const value = decodeString(stored);
  if (parseInteger(value) !== undefined) return 'int';
  return value.length <= MAX_EMBEDDED_BYTES ? 'embstr' : 'raw';
}

export const object = defineCommand({
  ...ONE_KEY,
  firstKey: 2,
  lastKey: 2,
  name: 'object',
  id: 45,
  arity: -2,
  flags: ['readonly'],
  category: 'generic',
  since: '2.2.3',
  summary: 'Returns information about how a value is stored.',
  subcommands: ['encoding', 'freq', 'idletime', 'refcount'],
  syntax: '(ENCODING|FREQ|IDLETIME|REFCOUNT) key',
  complexity: 'O(1)',
  keyAccess: ['none'],
  inEventualBuckets: 'read',
  peeks: true,
  validate: checkSubcommand,
  checkSubcommand,
  withoutKey: () => HELP,
  withLimits: (args, limits) => (args.length === 2 ? [...args, encodeLimits(limits)] : args),
  execute(context, args) {
    const subcommand = parseSubcommand(args.slice(0, 2));
    if (subcommand instanceof ErrorReply) return subcommand;
    if (subcommand === 'HELP') return HELP;
    const record = context.keyspace.find(args[1]!);
    if (record === undefined) return null;
    switch (subcommand) {
      case 'ENCODING':
        return Buffer.from(
          getEncoding(context.keyspace, args[1]!, record.value, decodeLimits(args[2])),
          'latin1',
        );
      case 'FREQ':
        return context.keyspace.getKeyUse?.(args[1]!)?.frequency ?? NO_FREQUENCY;
      case 'IDLETIME':
        return Math.floor((context.keyspace.getKeyUse?.(args[1]!)?.idleMs ?? 0) / 1000);
      case 'REFCOUNT':
        return 1;
    }
  },
});
