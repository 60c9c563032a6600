/** The list of planted bugs. */
import { describe, expect, it } from 'vitest';
import { MUTATIONS } from '../../../sim/mutations/index.js';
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
});
