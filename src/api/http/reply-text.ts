/** Formats a reply of the Redis protocol for people, in the layout of `redis-cli`. The text has a bounded size, whatever the reply holds. */

import { visibleLines } from '../../base/visible-text.js';
import { readPackedMembers } from '../../keyspace/packed-replies.js';
import {
  DoubleReply,
  ErrorReply,
  PackedReply,
  type Reply,
  SimpleString,
  splitAggregate,
  VerbatimReply,
} from '../../keyspace/reply.js';
import { formatScore } from '../../types/scores.js';
import { quoteBytes, truncateBytes } from '../quoted-bytes.js';

const MAX_LINES = 1000;
const MAX_CHARACTERS = 64 * 1024;
const MAX_STRING_BYTES = 8 * 1024;

/** For a reply that is an array in RESP2, returns its length and more of its first items than can be shown. */
function toItems(reply: Reply): { readonly first: readonly Reply[]; readonly length: number } | undefined {
  const aggregate = reply instanceof PackedReply ? reply : splitAggregate(reply);
  if (aggregate === undefined) return undefined;
  const isPacked = aggregate instanceof PackedReply;
  const count = isPacked ? aggregate.count : aggregate.members.length;
  const first: Reply[] = [];
  for (const member of isPacked ? readPackedMembers(aggregate) : aggregate.members)
    if (first.push(member) > MAX_LINES) break;
  const isFlattened = aggregate.shape === 'map' || aggregate.shape === 'pairs';
  return isFlattened ? { first: first.flat(), length: 2 * count } : { first, length: count };
}

function formatText(text: string): string {
  const shown = visibleLines(text.slice(0, MAX_CHARACTERS).replaceAll('\r\n', '\n')).trimEnd();
  return text.length > MAX_CHARACTERS ? `${shown} … (${text.length} characters)` : shown;
}

function formatScalar(reply: Reply): string {
  if (Buffer.isBuffer(reply)) {
    const quoted = quoteBytes(truncateBytes(reply, MAX_STRING_BYTES));
    return reply.length > MAX_STRING_BYTES ? `${quoted} … (${reply.length} bytes)` : quoted;
  }
  if (typeof reply === 'number' || typeof reply === 'bigint') return `(integer) ${reply}`;
  if (typeof reply === 'boolean') return `(integer) ${Number(reply)}`;
  if (reply instanceof DoubleReply) return `"${formatScore(reply.value)}"`;
  if (reply instanceof ErrorReply) return `(error) ${formatText(reply.text)}`;
  if (reply instanceof SimpleString || reply instanceof VerbatimReply) return formatText(reply.text);
  return '(nil)';
}

export function formatReply(whole: Reply): string {
  const lines: string[] = [];
  let characters = 0;
  const add = (reply: Reply, label: string): void => {
    const items = toItems(reply);
    if (items === undefined || items.length === 0) {
      const line = label + (items === undefined ? formatScalar(reply) : '(empty array)');
      characters += line.length;
      lines.push(line);
      return;
    }
    const indent = ' '.repeat(label.length);
    const width = String(Math.min(items.length, MAX_LINES)).length;
    for (const [index, item] of items.first.entries()) {
      const start = index === 0 ? label : indent;
      if (lines.length >= MAX_LINES || characters >= MAX_CHARACTERS) {
        lines.push(`${start}… (${items.length - index} more)`);
        return;
      }
      add(item, `${start}${String(index + 1).padStart(width)}) `);
    }
  };
  add(whole, '');
  return lines.join('\n');
}
