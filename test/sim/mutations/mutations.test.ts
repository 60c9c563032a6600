/** The list of planted bugs. */
import { describe, expect, it } from 'vitest';
import { MUTATIONS } from '../../../sim/mutations/index.js';

describe('the list of planted bugs', () => {
  it('has ten at least, each with a name of its own and a sentence', () => {
    expect(new Set(MUTATIONS.map(({ name }) => name)).size).toBe(MUTATIONS.length);
    expect(MUTATIONS.length).toBeGreaterThanOrEqual(10);
    for (const { sentence } of MUTATIONS) expect(sentence).toMatch(/^[A-Z].*\.$/);
  });
});
