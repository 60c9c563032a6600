/**
 * `npm run test:tools`: installs what the full tier needs from Debian and npm. Without root it prints the command for
 * Debian's packages.
 */
import { installPackages } from '../bench/support/redis-packages.js';
import { listDebianPackages } from '../test/support/tools.js';
import { ensurePackages, runScript } from './ensure.mjs';

await runScript(async () => {
  ensurePackages(listDebianPackages());
  await installPackages();
  return 0;
});
