/** Checks that every relative link in the documentation points to an existing file and heading. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

const pages = execFileSync('git', ['ls-files', '*.md'], { cwd: ROOT, encoding: 'utf8' })
  .split('\n')
  .filter((path) => path !== '');

/** Captures the file (empty for the same page) and the heading. */
const LINK = /\]\((?!https?:|mailto:)([^)#\s]*)(?:#([^)\s]+))?\)/g;

interface Target {
  readonly path: string;
  readonly heading: string | undefined;
}

function linksOf(page: string): readonly Target[] {
  const text = readFileSync(join(ROOT, page), 'utf8');
  return [...text.matchAll(LINK)].map(([, file = '', heading]) => ({
    path: file === '' ? page : join(dirname(page), file),
    heading,
  }));
}

/** Returns a page's heading anchors, as GitHub and most other renderers generate them. */
function headingsOf(page: string): ReadonlySet<string> {
  const text = readFileSync(join(ROOT, page), 'utf8').replace(/^```.*?^```$/gms, '');
  const names = [...text.matchAll(/^#+ (.+)$/gm)].map(([, name = '']) => name);
  return new Set(
    names.map((name) =>
      name
        .toLowerCase()
        .replace(/[^\p{L}\p{N}_ -]/gu, '')
        .replaceAll(' ', '-'),
    ),
  );
}

describe('documentation', () => {
  test('has pages', () => {
    expect(pages).toContain('README.md');
  });

  test('has a README of at most 1,000 words', () => {
    expect(readFileSync(join(ROOT, 'README.md'), 'utf8').trim().split(/\s+/).length).toBeLessThanOrEqual(
      1000,
    );
  });

  test.each(pages)('every link of %s leads to a file, and to a heading in it', (page) => {
    const isBroken = ({ path, heading }: Target): boolean =>
      !existsSync(join(ROOT, path)) ||
      (heading !== undefined && path.endsWith('.md') && !headingsOf(path).has(heading));
    expect(linksOf(page).filter(isBroken)).toEqual([]);
  });

  test.each(pages)('every path of the sources that %s names exists', (page) => {
    const text = readFileSync(join(ROOT, page), 'utf8');
    const paths = [...text.matchAll(/`((?:src|sim|test|scripts)\/[a-z\d/.-]+)`/g)].map(
      ([, path = '']) => path,
    );
    expect(paths.filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
  });

  test('the paths of requests name functions that are where they say', () => {
    const text = readFileSync(join(ROOT, 'docs/architecture.md'), 'utf8');
    const steps = [...text.matchAll(/^\| \d+ \| `(\w+)(?:\.(\w+))?` \| `([\w/.-]+)` \|/gm)];
    expect(steps.length).toBeGreaterThan(20);
    const missing = steps.filter(([, type = '', method = 'constructor', file = '']) => {
      const source = readFileSync(join(ROOT, 'src', file), 'utf8');
      return (
        !new RegExp(`class ${type}\\b`).test(source) || !new RegExp(`\n  (async )?${method}\\(`).test(source)
      );
    });
    expect(missing.map(([step]) => step)).toEqual([]);
  });

  test('every page of the manual is in its index', () => {
    const linked = linksOf('docs/README.md').map(({ path }) => path);
    const manual = pages.filter((page) => /^docs\/(?!README|internals\/\w+\/)/.test(page));
    expect(manual.filter((page) => !linked.includes(page))).toEqual([]);
  });

  test('every decision is in the list of decisions', () => {
    const list = readFileSync(join(ROOT, 'docs/internals/decisions/README.md'), 'utf8');
    const decisions = pages.filter(
      (page) => page.startsWith('docs/internals/decisions/') && !page.endsWith('/README.md'),
    );
    expect(
      decisions.filter((page) => !list.includes(`(${page.slice('docs/internals/decisions/'.length)})`)),
    ).toEqual([]);
  });
});
