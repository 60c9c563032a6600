/** Runs before each test file, and records the processor time of the file and its child processes for `run-summary.ts`. */
import { afterAll, TestRunner } from 'vitest';
import { readProcessorSeconds } from '../../scripts/processor-time.mjs';

declare module 'vitest' {
  interface TaskMeta {
    processorSeconds?: number;
  }
}

const startSeconds = readProcessorSeconds();
const { file } = TestRunner.getCurrentSuite();

// Hooks run in reverse order, so the file has stopped its nodes by now.
afterAll(() => {
  const endSeconds = readProcessorSeconds();
  if (startSeconds !== undefined && endSeconds !== undefined)
    file.meta.processorSeconds = endSeconds - startSeconds;
});
