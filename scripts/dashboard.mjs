/**
 * Builds the dashboard (`src/dashboard`): one HTML file that has its script and its style in it. The node reads from it what the page may do
 * (`src/api/http/routes/dashboard.ts`).
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { build } from 'esbuild';

/** Its path in `dist/src` is also known to the route. */
export const DASHBOARD = 'dist/src/dashboard/page.html';

function textOf(outputFiles, ending) {
  return outputFiles.find(({ path }) => path.endsWith(ending)).text.trim();
}

/** Returns what was bundled, for the list of licences. */
export async function buildDashboard(root) {
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints: ['src/dashboard/main.tsx'],
    inject: ['src/dashboard/structures/node-globals.ts'],
    outdir: 'dist/dashboard',
    bundle: true,
    minify: true,
    platform: 'browser',
    format: 'iife',
    target: ['es2022', 'safari16'],
    tsconfig: 'src/dashboard/tsconfig.json',
    charset: 'utf8',
    legalComments: 'none',
    metafile: true,
    write: false,
    logLevel: 'warning',
  });
  const page = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Quoin</title>
<link rel="icon" href="data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'%3E%3Cpath fill='%235b7be8' d='M1 1h9v6H1zM1 9h5v6H1zM8 9h7v6H8zM12 1h3v6h-3z'/%3E%3C/svg%3E">
<style>${textOf(outputFiles, '.css')}</style>
</head>
<body>
<noscript>The dashboard needs JavaScript. <code>quoin top</code> shows the same in a terminal.</noscript>
<script>${textOf(outputFiles, '.js')}</script>
</body>
</html>
`;
  const path = `${root}/${DASHBOARD}`;
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, page);
  return metafile;
}
