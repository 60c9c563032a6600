/**
 * The tour of `distroless.test.ts` on this machine as it is. The workflow runs this file on Windows, macOS, Alpine and arm64.
 * A run that is cut short may leave nodes of `quoin up --detach` behind.
 */
import { requireTools } from '../../support/tools.js';
import { declareTour } from '../../support/tour/tour.js';

requireTools('npm-registry');

declareTour({ prepare: () => ({ buildCommand: () => [process.execPath] }) });
