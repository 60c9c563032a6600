/**
 * Formats answers for Slack. Text from users is only used in rich text elements and plain text, which Slack does not interpret:
 * backticks, `<!channel>` and `:smile:` have no meaning there. The only text that Slack interprets is the fallback for
 * notifications, where its three control characters are escaped.
 *
 * Invariant: no text is empty or longer than Slack's limit.
 */
import { isUtf8 } from 'node:buffer';
import type { types } from '@slack/bolt';
import type { QuoinError } from '../../base/errors.js';
import { visibleLine } from '../../base/visible-text.js';
import { formatDuration } from '../../config/units.js';

export type ResponseType = 'ephemeral' | 'in_channel';

/** A message in Slack's format. */
export interface SlackMessage {
  readonly response_type: ResponseType;
  /** For notifications and readers without blocks. */
  readonly text: string;
  readonly blocks: (types.RichTextBlock | types.ContextBlock)[];
}

/** A fragment of a sentence: plain text or code. */
type Fragment = string | { readonly code: string };

/** Slack refuses a text of more than 3000 characters. */
const SHOWN_CHARACTERS = 2800;
/** Limits for keys, names and messages within a sentence. */
const SHOWN_NAME_CHARACTERS = 200;
const SHOWN_MESSAGE_CHARACTERS = 1000;
const SHOWN_BINARY_BYTES = 64;
/** Characters that a terminal and Slack show as nothing or as a box: all control characters except tab and line ends. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
const CONTROL_CHARACTERS = /[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f-\u009f]/;

function escapeText(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
}

/** The first characters of a text, without splitting a surrogate pair. */
function cut(text: string, characters: number): string {
  if (text.length <= characters) return text;
  const end = /[\ud800-\udbff]/.test(text[characters - 1]!) ? characters - 1 : characters;
  return text.slice(0, end);
}

function shortened(text: string, characters = SHOWN_NAME_CHARACTERS): string {
  return text.length <= characters ? text : `${cut(text, characters)}…`;
}

function formatByteCount(count: number): string {
  return count === 1 ? '1 byte' : `${count} bytes`;
}

function element(fragment: Fragment): types.RichTextText {
  if (typeof fragment === 'string') return { type: 'text', text: visibleLine(fragment) };
  // An element must not be empty.
  return { type: 'text', text: shortened(visibleLine(fragment.code)) || ' ', style: { code: true } };
}

function sentence(fragments: readonly Fragment[]): types.RichTextBlock {
  return {
    type: 'rich_text',
    elements: [{ type: 'rich_text_section', elements: fragments.map(element) }],
  };
}

function codeBlock(text: string): types.RichTextBlock {
  return {
    type: 'rich_text',
    elements: [{ type: 'rich_text_preformatted', elements: [{ type: 'text', text }] }],
  };
}

function context(text: string): types.ContextBlock {
  return { type: 'context', elements: [{ type: 'plain_text', text, emoji: false }] };
}

function message(
  responseType: ResponseType,
  fragments: readonly Fragment[],
  more: SlackMessage['blocks'],
): SlackMessage {
  const plain = fragments
    .map((fragment) => (typeof fragment === 'string' ? fragment : `'${shortened(fragment.code)}'`))
    .join('');
  return {
    response_type: responseType,
    text: escapeText(visibleLine(plain)),
    blocks: [sentence(fragments), ...more],
  };
}

interface ShownValue {
  readonly block: types.RichTextBlock | undefined;
  readonly note: string;
}

/** Converts only the part that is shown: a value may have a hundred megabytes. */
function shownValue(value: Buffer): ShownValue {
  if (value.length === 0) return { block: undefined, note: 'an empty value' };
  const size = formatByteCount(value.length);
  // In UTF-8 no character has more than three bytes for each of its UTF-16 units.
  const prefix = value.subarray(0, 3 * (SHOWN_CHARACTERS + 1));
  const text = isUtf8(value)
    ? new TextDecoder('utf-8', { ignoreBOM: true }).decode(prefix, { stream: true })
    : undefined;
  if (text === undefined || CONTROL_CHARACTERS.test(text)) {
    const bytes = value.subarray(0, SHOWN_BINARY_BYTES);
    const shown = bytes.length < value.length ? `; its first ${bytes.length} are shown in hex` : ' in hex';
    return {
      block: codeBlock(bytes.toString('hex').replace(/(..)(?=.)/g, '$1 ')),
      note: `binary, ${size}${shown}`,
    };
  }
  const shown = cut(text, SHOWN_CHARACTERS);
  if (Buffer.byteLength(shown) === value.length) return { block: codeBlock(shown), note: size };
  return {
    block: codeBlock(shown),
    note: `${size}; cut here after ${shown.length} characters; the whole value is available over HTTP`,
  };
}

export function valueMessage(
  responseType: ResponseType,
  location: { readonly bucket: string; readonly key: string },
  stored: { readonly value: Buffer; readonly version: number | bigint; readonly expiresAtMs: number },
  nowMs: number,
): SlackMessage {
  const { block, note } = shownValue(stored.value);
  const facts = [`version ${stored.version}`, note];
  if (stored.expiresAtMs > 0) {
    const seconds = Math.ceil(Math.max(1, stored.expiresAtMs - nowMs) / 1000);
    facts.splice(1, 0, `expires in ${seconds}s (${formatTime(stored.expiresAtMs)})`);
  }
  return message(
    responseType,
    [{ code: location.key }, ' in bucket ', { code: location.bucket }],
    [...(block === undefined ? [] : [block]), context(facts.join(' · '))],
  );
}

/** Formats a time as ISO 8601, or as 'far away' if it is outside the range of `Date`. */
function formatTime(timeMs: number): string {
  const date = new Date(timeMs);
  return Number.isNaN(date.getTime()) ? 'far away' : date.toISOString();
}

export function storedMessage(
  responseType: ResponseType,
  location: { readonly bucket: string; readonly key: string },
  stored: { readonly sizeBytes: number; readonly version: number | bigint; readonly ttlMs: number },
): SlackMessage {
  const facts = [`version ${stored.version}`, formatByteCount(stored.sizeBytes)];
  if (stored.ttlMs > 0) facts.splice(1, 0, `expires in ${formatDuration(stored.ttlMs)}, as the bucket says`);
  return message(
    responseType,
    ['Stored ', { code: location.key }, ' in bucket ', { code: location.bucket }, '.'],
    [context(facts.join(' · '))],
  );
}

export function deletedMessage(
  responseType: ResponseType,
  location: { readonly bucket: string; readonly key: string },
): SlackMessage {
  return message(
    responseType,
    ['Deleted ', { code: location.key }, ' from bucket ', { code: location.bucket }, '.'],
    [],
  );
}

/** An error, with its remedy; only the person who sent the command sees it. `name`: the slash command's name. */
export function errorMessage(error: QuoinError, name: string): SlackMessage {
  const { remedy, definite } = error;
  const help = error.code === 'WRONG_ARGUMENTS' ? ` Type ${shortened(name)} help to see the commands.` : '';
  const outcome = definite ? '' : ' Whether it was carried out is not known.';
  return message(
    'ephemeral',
    [{ code: error.code }, ` ${shortened(error.message, SHOWN_MESSAGE_CHARACTERS)}`],
    [context(`${remedy}${help}${outcome}`)],
  );
}

/** The possible commands; `name`: the slash command's name. */
export function helpMessage(name: string): SlackMessage {
  const lines = [
    `${name} get KEY            shows a value`,
    `${name} put KEY VALUE      stores a value: the rest of the line, or "a text in quotes"`,
    `${name} del KEY            deletes a key`,
    `${name} help               shows this`,
    '',
    '--bucket NAME              another bucket than default; after the verb, the key or the value',
    '"KEY WITH SPACES"          \\" \\\\ \\n \\t stand for themselves in quotes',
    '--                         what follows is taken as it is',
  ];
  return message('ephemeral', ['Keys and values in Quoin:'], [codeBlock(lines.join('\n'))]);
}
