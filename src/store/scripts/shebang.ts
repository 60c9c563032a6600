/** The first line of a script in Redis 7, such as `#!lua flags=no-writes,allow-stale`, with Redis's errors. */

import { forLongText } from '../../base/encoding/long-text-pattern.js';
import { acceptsUpstashFlags, followsRedis7 } from '../../base/legacy/entry-rules.js';
import { ErrorReply } from '../../keyspace/reply.js';

const FLAGS = ['no-writes', 'allow-oom', 'allow-stale', 'no-cluster', 'allow-cross-slot-keys'] as const;
type ScriptFlag = (typeof FLAGS)[number];

/** Longest part of the line that an error repeats. */
const MAX_QUOTED_LENGTH = 128;

function isFlag(name: string): name is ScriptFlag {
  return FLAGS.some((flag) => flag === name);
}

function invalid(message: string, quoted = ''): ErrorReply {
  return ErrorReply.of('WRONG_ARGUMENTS', message + quoted.slice(0, MAX_QUOTED_LENGTH).replaceAll('\r', ' '));
}

/** Splits a line at its spaces; a word may end with a part in quotes. Returns undefined if the quotes are unbalanced. */
function splitWords(line: string): string[] | undefined {
  const pattern = forLongText(/([^\s"']*)(?:"([^"]*)"|'([^']*)')?(?:\s+|$)/y);
  const words: string[] = [];
  while (pattern.lastIndex < line.length) {
    const match = pattern.exec(line);
    if (match === null) return undefined;
    words.push(match[1]! + (match[2] ?? match[3] ?? ''));
  }
  return words;
}

/** Returns the flags of a script, or undefined if it has no shebang. At level 1 such a line is a syntax error instead. */
export function parseShebang(
  source: Buffer,
  level: number,
): ReadonlySet<ScriptFlag> | ErrorReply | undefined {
  if (!followsRedis7(level) || source[0] !== 0x23 || source[1] !== 0x21) return undefined;
  const end = source.indexOf(0x0a);
  if (end === -1) return invalid('Invalid script shebang');
  const words = splitWords(source.toString('utf8', 0, end));
  if (words === undefined) return invalid('Invalid engine in script shebang');
  const [engine, ...options] = words;
  if (engine !== '#!lua') return invalid('Unexpected engine in script shebang: ', engine);
  const flags = new Set<ScriptFlag>();
  for (const option of options) {
    if (acceptsUpstashFlags(level) && option.startsWith('script_name=')) continue;
    if (!option.startsWith('flags=')) return invalid('Unknown lua shebang option: ', option);
    const list = option.slice('flags='.length);
    for (const name of list === '' ? [] : list.split(',')) {
      if (acceptsUpstashFlags(level) && name === 'allow-key-locking') continue;
      if (!isFlag(name)) return invalid('Unexpected flag in script shebang: ', name);
      flags.add(name);
    }
  }
  return flags;
}
