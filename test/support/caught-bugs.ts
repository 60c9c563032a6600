/** Gives a deterministic run to the planted bugs that the simulator finds only by luck: an ordinary test must fail with each. */
import { expect, type RunnerTask, type RunnerTestCase, TestRunner, test } from 'vitest';
import { mutationByName } from '../../sim/mutations/index.js';

function listTests(task: RunnerTask): RunnerTestCase[] {
  return task.type === 'test' ? [task] : task.tasks.flatMap(listTests);
}

function hasSuiteHooks({ suite }: RunnerTask): boolean {
  if (suite === undefined) return false;
  return Object.values(TestRunner.getSuiteHooks(suite)).flat().length > 0 || hasSuiteHooks(suite);
}

/** Takes for each bug a part of the name of one test in the calling file, and repeats that test with the bug. */
export function testCaughtBugs(testNames: Readonly<Record<string, string>>): void {
  for (const [bug, testName] of Object.entries(testNames))
    test(`the planted bug ${bug} is caught`, async ({ task }) => {
      const matches = listTests(task.file).filter(({ fullTestName }) => fullTestName.includes(testName));
      expect(
        matches.map(({ name }) => name),
        testName,
      ).toHaveLength(1);
      expect(hasSuiteHooks(matches[0]!), 'the test could fail for lack of its hooks').toBe(false);
      const run = TestRunner.getTestFn(matches[0]!);
      const undo = mutationByName(bug)!.apply();
      try {
        // A patch that no longer fits the code throws a TypeError, which proves nothing about the test.
        await expect(async () => run()).rejects.not.toBeInstanceOf(TypeError);
      } finally {
        undo();
      }
    });
}
