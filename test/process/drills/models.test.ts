/** The models of the drills reject what their buckets must not reply. */
import { expect, test } from 'vitest';
import { History } from '../../../sim/history.js';
import { findViolation } from '../../support/drills/models.js';

const MODELS = ['linearizable', 'regular', 'eventual'] as const;

// Each operation begins when the one before has returned. One with `?` never returns, and one with `!` is rejected.
test.each([
  ['set 1, set 2, get 2, delete, get', MODELS],
  ['set 1 ?, set 2, get 1', MODELS],
  ['set 1, set 2 ?, get 2, get 1', ['regular', 'eventual']],
  ['set 1, set 2, get 1', ['eventual']],
  ['set 1, delete, get 1', ['eventual']],
  ['set 1, get', ['eventual']],
  ['set 1 !, get 1', []],
  ['get 1, set 1', []],
])('the history "%s" satisfies the consistency models %j', (steps, fitting) => {
  const history = new History();
  for (const step of steps.split(', ')) {
    const [kind, value, mark] = step.split(' ') as ['get' | 'set' | 'delete', string?, string?];
    const operation = history.call('client', 'key', kind, value);
    if (mark === '!') history.failed(operation);
    if (mark === undefined) history.ok(operation, { get: value ?? null, set: undefined, delete: true }[kind]);
  }
  expect(MODELS.filter((model) => findViolation(history.operations, model) === undefined)).toEqual(fitting);
});
