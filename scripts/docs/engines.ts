/** Writes the end of `docs/reference/engines.md` from the stored result of the benchmark `growth`: `npm run docs:engines`. */
import { readFileSync, writeFileSync } from 'node:fs';
import { storedResult } from '../../bench/compare/results.js';
import { renderMarkdownTable } from '../../bench/compare/table.js';
import { type GrowthFigures, growth } from '../../bench/growth/growth.js';

const PAGE = new URL('../../docs/reference/engines.md', import.meta.url);
const MARKER = '<!-- The rest is written by `npm run docs:engines`. -->';

const result = storedResult(growth.name);
if (result === undefined) throw new Error('there is no stored result: run npm run bench -- --only growth');
const [text = ''] = readFileSync(PAGE, 'utf8').split(MARKER);
const paragraphs = [
  `${text}${MARKER}`,
  ...growth.tables(result.figures as GrowthFigures[]).map(renderMarkdownTable),
  `Measured by \`${result.command}\`\nwith Quoin ${result.version} on ${result.machine}.`,
];
writeFileSync(PAGE, `${paragraphs.join('\n\n')}\n`);
