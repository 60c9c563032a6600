/**
 * Writes the table of all routes, by their rights, into `docs/reference/http.md` from the routes themselves (`npm run docs:routes`). A test keeps the two equal,
 * so a route cannot be added without it.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { ANY_USER, ANYBODY, EACH_OPERATION } from '../../src/api/auth/requirements.js';
import { ROUTES } from '../../src/api/http/routes/index.js';

const DOCUMENT_PATH = fileURLToPath(new URL('../../docs/reference/http.md', import.meta.url));
const HEADER = '| right | routes |\n|---|---|\n';

const RIGHTS: Readonly<Record<string, string>> = {
  [ANYBODY]: 'none, and no login',
  [ANY_USER]: 'none',
  [EACH_OPERATION]: 'that of each operation',
};

function formatRow(right: string, routes: readonly (typeof ROUTES)[string][]): string {
  const requests = routes.map(({ method, path }) => `\`${method} ${path.replace(/:(\w+)/g, '{$1}')}\``);
  return `| ${RIGHTS[right] ?? `\`${right.replace('|', '\\|')}\``} | ${requests.join(', ')} |\n`;
}

/** The table as it must be. */
export function renderRouteTable(): string {
  const byRight = Map.groupBy(Object.values(ROUTES), ({ needs }) => needs);
  return HEADER + [...byRight].map(([right, routes]) => formatRow(right, routes)).join('');
}

/** The page in three parts: what is before the table, the table, and what follows it. */
function readDocument(): readonly [string, string, string] {
  const page = readFileSync(DOCUMENT_PATH, 'utf8');
  const start = page.indexOf(HEADER);
  const end = page.indexOf('\n\n', start) + 1;
  return [page.slice(0, start), page.slice(start, end), page.slice(end)];
}

/** The table as it is. */
export function readRouteTable(): string {
  return readDocument()[1];
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [before, , after] = readDocument();
  writeFileSync(DOCUMENT_PATH, before + renderRouteTable() + after);
}
