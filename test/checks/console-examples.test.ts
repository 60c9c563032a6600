/** The checker of the manual's examples, and the comments through which the pages direct it. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { consoleExamples, printsAsExpected } from '../support/console-examples.js';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

const toBlock = (...commands: string[]): string =>
  `\`\`\`console\n${commands.map((command) => `$ ${command}\n`).join('')}\`\`\`\n`;

test('a retry comment applies to the commands that it names, in the next block only', () => {
  const page = `<!-- retry: get -->\n${toBlock('set a', 'get a')}${toBlock('get b')}`;
  expect(consoleExamples(page).map(({ isRetried }) => isRetried)).toEqual([false, true, false]);
});

test('a retry comment that names no command of its block is rejected', () => {
  expect(() => consoleExamples(`${toBlock('get a')}<!-- retry: get -->\n${toBlock('set a')}`)).toThrow(
    "no command of the block begins with 'get'",
  );
});

test('a block inside a comment runs in its place', () => {
  const page = `${toBlock('one')}<!--\n${toBlock('two')}-->\n${toBlock('three')}`;
  expect(consoleExamples(page).map(({ command }) => command)).toEqual(['one', 'two', 'three']);
});

test('three dots within a line match any text, and the rest of the line must be equal', () => {
  const matches = (line: string): boolean => printsAsExpected(['(n1) wrote ... keys.'], [line]);
  expect(matches('(n1) wrote 1,000 keys.')).toBe(true);
  expect(['n1 wrote 5 keys.', '(n1) wrote 5 keys!', '(n1) wrote 5 keys. No'].filter(matches)).toEqual([]);
});

test('every retry comment of the pages names a command, also where only a campaign runs it', () => {
  const pages = execFileSync('git', ['ls-files', '*.md'], { cwd: ROOT, encoding: 'utf8' }).trim().split('\n');
  for (const page of pages)
    expect(() => consoleExamples(readFileSync(join(ROOT, page), 'utf8')), page).not.toThrow();
});
