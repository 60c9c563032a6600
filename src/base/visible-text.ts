/**
 * Makes keys, names and messages that other people have chosen safe to read. Control characters, which a terminal would execute
 * instead of showing (ANSI sequences begin with one), and characters that change the direction of a line are written as `\u001b`.
 */

const INVISIBLE = /[\p{Cc}\p{Zl}\p{Zp}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu;
const INVISIBLE_WITHIN_LINES = /(?![\n\t])[\p{Cc}\p{Zl}\p{Zp}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu;
/** Characters that could begin an element or an entity of HTML. */
const MARKUP = /[<>&]/g;

function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
}

/** Escapes text for one line of a log, a table or a message. Escaped JSON still parses to the same value. */
export function visibleLine(text: string): string {
  return text.replace(INVISIBLE, escaped);
}

/** Like `visibleLine`, but keeps line feeds and tabs. */
export function visibleLines(text: string): string {
  return text.replace(INVISIBLE_WITHIN_LINES, escaped);
}

export function isVisibleLine(text: string): boolean {
  return text.search(INVISIBLE) < 0;
}

/** JSON for clients that may show it as a web page. */
export function visibleJson(value: unknown): string {
  return visibleLine(JSON.stringify(value)).replace(MARKUP, escaped);
}
