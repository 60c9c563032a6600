/** Markdown for the generated pages. */

/** Formats a table. A `|` in a cell is escaped, which Markdown requires even in a code span. */
export function formatMarkdownTable(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const formatRow = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  return [formatRow(header), `|${'---|'.repeat(header.length)}`, ...rows.map(formatRow)].join('\n');
}

/** Formats a link to a heading of the same page. */
export function linkToHeading(heading: string, text = heading): string {
  const anchor = heading
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-');
  return `[${text}](#${anchor})`;
}

/** Escapes what Markdown would read as HTML or emphasis in plain text. Code spans stay as they are. */
export function escapeText(text: string): string {
  return text.replace(/`[^`]*`|[<*]/g, (match) => (match.length === 1 ? `\\${match}` : match));
}

/** Breaks a paragraph into lines of about 120 characters. */
export function wrapText(text: string): string {
  return text.replace(/(?=.{121})(.{1,120}) /g, '$1\n');
}
