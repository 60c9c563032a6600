/** `npm run test:tools`: installs the Debian packages that the full tier needs. Without root it prints the command that does. */
import { listDebianPackages } from '../test/support/tools.js';
import { ensurePackages, runScript } from './ensure.mjs';

await runScript(() => {
  ensurePackages(listDebianPackages());
  return 0;
});
