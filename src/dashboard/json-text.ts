/**
 * Changes the whitespace of JSON text, and nothing else. `JSON.parse` followed by `JSON.stringify` would round large integers, reorder numeric
 * names and drop repeated ones, and the user would save that.
 */

/** Deeper JSON is not formatted, because its indentation would grow with the square of its size. */
const MAX_DEPTH = 32;

/** Returns the tokens of an object or an array, and undefined for any other text. */
function tokenize(text: string): readonly string[] | undefined {
  if (!/^\s*[[{]/.test(text)) return undefined;
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  return text.match(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g) ?? [];
}

const isOpening = (token: string | undefined): boolean => token === '{' || token === '[';
const isClosing = (token: string | undefined): boolean => token === '}' || token === ']';

/** Indents by two spaces. Returns undefined unless the text is a JSON object or array of a readable depth. */
export function formatJson(text: string): string | undefined {
  const tokens = tokenize(text);
  if (tokens === undefined) return undefined;
  let formatted = '';
  let depth = 0;
  for (const [index, token] of tokens.entries()) {
    const previous = tokens[index - 1];
    if (isClosing(token)) depth--;
    const isEmpty = isOpening(previous) && isClosing(token);
    if (!isEmpty && (isOpening(previous) || previous === ',' || isClosing(token)))
      formatted += `\n${'  '.repeat(depth)}`;
    formatted += token === ':' ? ': ' : token;
    if (isOpening(token) && ++depth > MAX_DEPTH) return undefined;
  }
  return formatted;
}

/** Returns undefined unless the text is a JSON object or array. */
export function compactJson(text: string): string | undefined {
  return tokenize(text)?.join('');
}
