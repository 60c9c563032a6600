/** These tests run only in a campaign and in `npm run test:release`. Other runs report them as skipped. */
import { describe, test } from 'vitest';
import { IS_CAMPAIGN } from './effort.js';

export const campaignTest = test.runIf(IS_CAMPAIGN);
export const campaignSuite = describe.runIf(IS_CAMPAIGN);
