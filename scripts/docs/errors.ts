/**
 * Writes `docs/reference/errors.md` from the registry of errors (`npm run docs:errors`). A test keeps the two equal, so an error
 * cannot be added without its documentation.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { ERRORS, LOST_DATA_REMEDY } from '../../src/base/errors.js';
import { formatMarkdownTable, linkToHeading, wrapText } from './markdown.js';

const DOCUMENT_PATH = fileURLToPath(new URL('../../docs/reference/errors.md', import.meta.url));

const yesNo = (value: boolean): string => (value ? 'yes' : 'no');

/** Returns the page that the registry describes. */
export function renderErrorDocument(): string {
  const rows = Object.entries(ERRORS).map(([code, error]) => [
    `\`${code}\``,
    `\`${error.resp}\``,
    String(error.http),
    yesNo(error.definite),
    yesNo(error.retriable),
    error.remedy.replace(LOST_DATA_REMEDY, `Otherwise see ${linkToHeading('the last resort')}.`),
  ]);
  return `# Errors

Every error has a stable code. It is \`code\` in an HTTP problem document and \`error.code\` in TypeScript, and the command
line prints it on stderr. A Redis client gets the error prefix and the message, followed by the code after
[\`CLIENT ERRORS CODES\`](redis.md#error-codes).

- **definite**: yes means that the request certainly had no effect; no means that it may have happened, or may yet happen.
- **retriable**: yes means that the same request may succeed later.

Codes are never renamed or reused. This page is generated from \`src/base/errors.ts\` by \`npm run docs:errors\`.

${formatMarkdownTable(['code', 'Redis error prefix', 'HTTP status', 'definite', 'retriable', 'what to do next'], rows)}

## The last resort

Several errors say that a node has lost data, and ask you to put it back.
${wrapText(LOST_DATA_REMEDY)}
`;
}

/** Returns the page in the repository. */
export function readErrorDocument(): string {
  return readFileSync(DOCUMENT_PATH, 'utf8');
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(DOCUMENT_PATH, renderErrorDocument());
