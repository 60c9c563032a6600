/** Users search the troubleshooting page for the text that they see, so its symptoms must quote the source exactly. */
import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

const FIRST_CELL = /^\|[^|]+/gm;
const COMMENT_LINE = /^ *(?:\/\/|\/?\*).*/gm;

test('every code and message among the symptoms of the troubleshooting page is in the source', () => {
  const page = readFileSync(`${ROOT}docs/operate/troubleshooting.md`, 'utf8');
  const symptoms = (page.match(FIRST_CELL) ?? []).join('\n');
  const quotes = [...symptoms.matchAll(/`([^`]+)`/g)].map(([, quote = '']) => quote);
  const source = readdirSync(`${ROOT}src`, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => readFileSync(`${ROOT}src/${name}`, 'utf8').replace(COMMENT_LINE, ''))
    .join('\n');

  expect(quotes).toContain('DIRECTORY_IN_USE');
  expect(quotes.filter((quote) => !source.includes(quote))).toEqual([]);
});
