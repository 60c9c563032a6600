/**
 * Replicas of two releases must end the same scripts. `level-1-scripts.br` holds scripts with the replies that Quoin 0.3.0 gave and
 * the steps that it had left. It is never recorded again.
 */
import { readFileSync } from 'node:fs';
import { brotliDecompressSync } from 'node:zlib';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ScriptEngine } from '../../src/lua/engine.js';
import { bucketOf } from '../support/nodes/test-machine.js';
import { ScriptWorld } from './script-world.js';

interface Recorded {
  readonly script: string;
  readonly reply: string;
  /** Absent for a script that does not compile. */
  readonly stepsLeft?: number;
}

test('scripts of level 1 give the replies and pay the steps that they did in Quoin 0.3', () => {
  const file = readFileSync(new URL('level-1-scripts.br', import.meta.url));
  const corpus = JSON.parse(brotliDecompressSync(file).toString()) as readonly Recorded[];
  const run = vi.spyOn(ScriptEngine.prototype, 'run');
  onTestFinished(() => run.mockRestore());
  const shared = new ScriptWorld(bucketOf(0), 1);
  const different = corpus.flatMap((recorded) => {
    run.mockClear();
    // A new store costs more than most scripts, so those that cannot see it share one.
    const world = /redis|random/.test(recorded.script) ? new ScriptWorld(bucketOf(0), 1) : shared;
    const reply = world.show(recorded.script);
    const stepsLeft = (run.mock.contexts[0] as ScriptEngine | undefined)?.budgetLeft.steps;
    return reply === recorded.reply && stepsLeft === recorded.stepsLeft
      ? []
      : [{ recorded, reply, stepsLeft }];
  });
  expect(corpus.length).toBeGreaterThan(700);
  expect(different).toEqual([]);
});
