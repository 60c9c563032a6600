/** The list of planted bugs. */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { MUTATIONS } from '../../../sim/mutations/index.js';
import { MENCIUS_MUTATIONS } from '../../../sim/mutations/mencius.js';
import { TEST_FILES } from '../../tiers.js';
import { needsLuck } from '../planted-bugs.js';
import { SCRIPTED_RUNS } from '../scripted-runs.js';

describe('the list of planted bugs', () => {
  it('has ten at least, each with a name of its own and a sentence', () => {
    expect(new Set(MUTATIONS.map(({ name }) => name)).size).toBe(MUTATIONS.length);
    expect(MUTATIONS.length).toBeGreaterThanOrEqual(10);
    for (const { sentence } of MUTATIONS) expect(sentence).toMatch(/^[A-Z].*\.$/);
  });

  it('has each bug for which there is a scripted run', () => {
    expect(MUTATIONS.map(({ name }) => name)).toEqual(expect.arrayContaining(Object.keys(SCRIPTED_RUNS)));
  });

  it('has no bug that only a campaign finds', () => {
    const calls = TEST_FILES.filter(({ project }) => !project.startsWith('campaign:'))
      .flatMap(({ path }) => /^testCaughtBugs\(.*/ms.exec(readFileSync(path, 'utf8')) ?? [])
      .join();
    // `test/protocol/mencius/mutations.virtual.test.ts` seeks all bugs of Mencius.
    const lucky = MUTATIONS.filter(
      (mutation) => needsLuck(mutation) && !MENCIUS_MUTATIONS.includes(mutation),
    );
    expect(lucky.map(({ name }) => name).filter((name) => !calls.includes(`'${name}':`))).toEqual([]);
  });
});
