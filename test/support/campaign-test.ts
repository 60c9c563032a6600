import { test } from 'vitest';
import { IS_CAMPAIGN } from './effort.js';

/** Declares a test that takes many seconds, and whose subject has a quicker test too. `npm run campaign` runs it. */
export function campaignTest(name: string, run: () => Promise<void> | void, timeoutMs?: number): void {
  if (IS_CAMPAIGN) test(name, run, timeoutMs);
}
