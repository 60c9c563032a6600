/** A running node has one behaviour up to level 5. The rules of stored entries of lower levels have names, in one file. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ROOT } from '../../bench/support/checkout.js';
import { LOWEST_LEVEL } from '../../src/base/levels.js';

const RULES = 'src/base/legacy/entry-rules.ts';

/** These encode a level, and omit the first one. */
const ENCODERS = new Set([
  'src/cluster/level-changes.ts',
  'src/node/directory/new-cluster/new-state.ts',
  'src/peers/frame.ts',
  'src/services/backup/format.ts',
  'src/store/machine/batch.ts',
  'src/store/machine/state-metadata.ts',
]);

/** Here a level is a depth in a tree or a call stack. */
const DEPTHS = /^src\/(engine\/lmdb\/|protocol\/anti-entropy\/|lua\/call-stack\.ts)/;

const OPERATOR = '(?:[<>]=?|[=!]==)';
const OLD = `[1-${LOWEST_LEVEL}]\\b`;
const LEVEL = String.raw`(?:[lL]evel(?:\([^()]*\))?|\binUse)`;
const WITH_NUMBER = new RegExp(String.raw`${LEVEL} ${OPERATOR} ${OLD}|\b${OLD} ${OPERATOR} [\w.#]*${LEVEL}`);
const WITH_FIRST = new RegExp(`${OPERATOR} FIRST_LEVEL|FIRST_LEVEL ${OPERATOR}`);
const CONSTANT = new RegExp(`\\b(?!FIRST_|LOWEST_|FRAME_VERSION_)[A-Z][A-Z_]*_LEVEL = ${OLD}`);

function isForbidden(path: string, line: string): boolean {
  if (path === RULES || (DEPTHS.test(path) && !line.includes('clusterLevel'))) return false;
  return WITH_NUMBER.test(line) || CONSTANT.test(line) || (WITH_FIRST.test(line) && !ENCODERS.has(path));
}

test(`only ${RULES} compares a level with one that every running node has`, () => {
  const found = globSync('src/**/*.ts', { cwd: ROOT }).flatMap((file) => {
    const path = file.replaceAll('\\', '/');
    const lines = readFileSync(join(ROOT, path), 'utf8').split('\n');
    return lines.filter((line) => isForbidden(path, line)).map((line) => `${path}: ${line.trim()}`);
  });
  expect(found).toEqual([]);
});

test.each([
  ['if (getLevel(map) < 2) return;', true],
  ['return host.level.inUse >= 5;', true],
  ['return 3 <= machine.clusterLevel;', true],
  ['const SPOOL_LEVEL = 3;', true],
  ['if (level === FIRST_LEVEL) return;', true],
  ['const PROOF_LEVEL = 6;', false],
  ['if (storesInline(level)) return;', false],
])('whether `%s` is forbidden is %s', (line, expected) => {
  expect(isForbidden('src/commands/example.ts', line)).toBe(expected);
});
