/** Runs before each in-process test file, so that its outcome depends neither on chance nor on the earlier files of its worker. */
import * as fc from 'fast-check';
import { afterAll, vi } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { EMITTED_WARNINGS } from '../../../src/client/known-options.js';
import { IS_CAMPAIGN } from '../effort.js';

// A property without a seed of its own tries new inputs only in a campaign.
if (!IS_CAMPAIGN) fc.configureGlobal({ seed: 1 });

// A node that fails to start leaves the shares of its memory budget behind, and these differ between machines.
const shippedLimits = { ...LIMITS };
afterAll(() => void Object.assign(LIMITS, shippedLimits));

// A process emits a limited number of warnings, and one file can use them up.
EMITTED_WARNINGS.clear();

// The runner keeps the calls and implementations of all spies, and with them whole clusters, which slow each later garbage collection.
afterAll(() => void vi.resetAllMocks());
