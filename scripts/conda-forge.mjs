/** Installs programs that Debian lacks from conda-forge, with `micromamba`. Each gets a folder of its own in `node_modules/.cache`. */
import { execFile } from 'node:child_process';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT, SetupError, withLock } from './ensure.mjs';

/** A folder without this file was left by an installation that was interrupted. */
const COMPLETE = '.complete';

function locatePackage(spec, platform = 'native') {
  return join(ROOT, 'node_modules', '.cache', 'conda-forge', `${spec}-${platform}`.replace(/[^\w.]/g, '-'));
}

/** Resolves to the folder of a package, for this machine or for a platform such as `win-64`. */
export async function ensureCondaPackage(spec, platform) {
  const prefix = locatePackage(spec, platform);
  await withLock('conda-forge', async () => {
    if (existsSync(join(prefix, COMPLETE))) return;
    rmSync(prefix, { recursive: true, force: true });
    const args = ['create', '--yes', '--prefix', prefix, '--override-channels', '--channel', 'conda-forge'];
    if (platform !== undefined) args.push('--platform', platform);
    try {
      await promisify(execFile)('micromamba', [...args, spec]);
    } catch (error) {
      const reason = error.code === 'ENOENT' ? 'micromamba is not on the PATH' : error.message;
      throw new SetupError(`${spec} could not be installed from conda-forge: ${reason}`);
    }
    writeFileSync(join(prefix, COMPLETE), '');
  });
  return prefix;
}
