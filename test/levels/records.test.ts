/** A released level never changes: nodes of that release would not understand what is added to it. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { contentsOf, differencesFrom, RECORDS, readSources } from '../../scripts/levels/level-contents.js';
import { HIGHEST_LEVEL, LOWEST_LEVEL } from '../../src/base/levels.js';
import { COMPILED } from '../support/compiled-sources.js';

const RELEASED = readdirSync(RECORDS).flatMap(
  (name) => /^level-(\d+)\.txt$/.exec(name)?.slice(1).map(Number) ?? [],
);
const SOURCES = readSources();

test.each(RELEASED)('level %i has what it had when it was released', (level) => {
  const recorded = readFileSync(join(RECORDS, `level-${level}.txt`), 'utf8')
    .trimEnd()
    .split('\n');
  const advice =
    'put what is new behind the next level: see "Something new between nodes" in docs/internals/recipes.md';
  expect(differencesFrom(recorded, contentsOf(level, SOURCES)), advice).toEqual([]);
});

test('this release speaks the latest released level, and the levels of all that it has', () => {
  const latest = Math.max(...RELEASED);
  expect(LOWEST_LEVEL, 'the last release must be able to share a cluster with this one').toBeLessThanOrEqual(
    latest,
  );
  expect([latest, latest + 1]).toContain(HIGHEST_LEVEL);
  const beyond = differencesFrom(
    contentsOf(HIGHEST_LEVEL, SOURCES),
    contentsOf(Number.POSITIVE_INFINITY, SOURCES),
  );
  expect(beyond, 'raise HIGHEST_LEVEL').toEqual([]);
});

const TABLE = 'src/node/statistics/reports.ts';

test.each([
  ['a field of a table', TABLE, 'json: rest', '$&, more: u8', '$&, more: fromLevel(2, u8)'],
  [
    'a table',
    TABLE,
    'export class',
    'const x = record({ a: u8 });\n$&',
    '/** @level 2 */ const x = record({ a: u8 });\n$&',
  ],
  [
    'a field of the map',
    'src/cluster/map.ts',
    'readonly zone:',
    'rack: string;\n$&',
    '/** @level 2 */ rack: string;\n$&',
  ],
  [
    'a change of the map',
    'src/cluster/map-change.ts',
    "| { readonly change: 'drop-bucket'",
    "| { readonly change: 'x' }\n$&",
    "/** @level 2 */ | { readonly change: 'x' }\n$&",
  ],
  [
    'a kind of entry',
    'src/store/slots/slot-entries.ts',
    'freeze: 1,',
    '$& x: 99,',
    '$& /** @level 2 */ x: 99,',
  ],
  [
    'a format',
    'src/store/machine/batch.ts',
    'const FORMAT',
    'const X_FORMAT = 9;\n$&',
    '/** @level 2 */ const X_FORMAT = 9;\n$&',
  ],
])('%s is noticed, unless it is behind a level', (_what, path, place, forgotten, behind) => {
  const source = SOURCES.get(path)!;
  const changesBy = (replacement: string, level: number): string[] =>
    differencesFrom(
      contentsOf(level, new Map([[path, source]])),
      contentsOf(level, new Map([[path, source.replace(place, replacement)]])),
    );
  expect(changesBy(forgotten, 1)).not.toEqual([]);
  expect(changesBy(behind, 1)).toEqual([]);
  expect(changesBy(behind, 2)).not.toEqual([]);
});

test.each([
  [
    'in the middle of a table',
    'record({ a: u8, more: fromLevel(2, u8), b: u8 })',
    'record({ a: u8, b: u8 })',
  ],
  ['in a list', 'listOf(record({ a: u8, more: fromLevel(2, u8) }))', 'listOf(record({ a: u8 }))'],
  ['with only a comment', 'record({ a: u8, /** @level 2 */ more: u8 })', 'record({ a: u8 })'],
])('a later field %s changes level 1', (_where, changed, released) => {
  const describeTable = (table: string): string[] =>
    contentsOf(
      1,
      new Map([[TABLE, `import { listOf, record } from '../base/encoding/codec.js';\nconst x = ${table};`]]),
    );
  expect(differencesFrom(describeTable(released), describeTable(changed))).not.toEqual([]);
});

// A table can be nested in one of another file, which only the check in `base/encoding/codec.ts` sees.
test('all tables can be defined', async () => {
  const paths = [...SOURCES].filter(([, text]) => text.includes('encoding/codec.js')).map(([path]) => path);
  expect(paths).toContain(TABLE);
  for (const path of paths) await import(join(COMPILED, path.replace(/\.ts$/, '.js')));
});
