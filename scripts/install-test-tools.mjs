/**
 * `npm run test:tools`: installs what the full tier needs from Debian and from npm. Without root it prints the command for Debian's
 * packages.
 */
import { installPackages } from '../bench/support/redis-packages.js';
import { listDebianPackages } from '../test/support/tools.js';
import { ensurePackages, runScript } from './ensure.mjs';
import { nodeOfVersion, TESTED_VERSIONS } from './node-versions.mjs';

await runScript(async () => {
  ensurePackages(listDebianPackages());
  await installPackages();
  nodeOfVersion(TESTED_VERSIONS.at(-1));
  return 0;
});
