/** Test files share a process, so a patch that stayed would observe, and keep alive, the nodes of all later tests. */
import { expect, onTestFinished, test } from 'vitest';
import { patchMethod } from '../../../sim/patch.js';
import { markCall } from '../marks.js';

test('a mark does not bring back the patch of a run that has ended', () => {
  const target = { answer: (): string => 'original' };
  // Hooks run in reverse order, so this one follows the mark's.
  onTestFinished(() => expect(target.answer()).toBe('original'));
  const endRun = patchMethod(target, 'answer', () => () => 'patched');
  markCall(target, 'answer')();
  expect(target.answer()).toBe('patched');
  endRun();
});
