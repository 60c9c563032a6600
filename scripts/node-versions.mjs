/**
 * The versions of Node.js on which Quoin is tested, beside the one that runs the tests: `node scripts/node-versions.mjs 26` prints where the program is, and
 * installs it from npm's registry when it is not there.
 */

import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ROOT, runScript, SetupError } from './ensure.mjs';

/** Oldest first. `docs/operate/production.md` names them. */
export const TESTED_VERSIONS = ['22', '24', '26'];

function locateNode(version) {
  const name = `node-${process.platform}-${process.arch}`;
  const folder = join(ROOT, 'node_modules', '.cache', `node-${version}`);
  return { name, folder, program: join(folder, 'node_modules', name, 'bin', 'node') };
}

/** Returns the path of the newest tested `node` if it is installed, and otherwise that of the running one. */
export function findNewestNode() {
  const { program } = locateNode(TESTED_VERSIONS.at(-1));
  return existsSync(program) ? program : process.execPath;
}

/** The path of `node` in this version. */
export function nodeOfVersion(version) {
  const { name, folder, program } = locateNode(version);
  if (existsSync(program)) return program;
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'package.json'), '{ "private": true }\n');
  try {
    const options = ['--no-audit', '--no-fund', '--no-package-lock', '--ignore-scripts'];
    execFileSync('npm', ['install', ...options, `${name}@${version}`], {
      cwd: folder,
      stdio: ['ignore', 2, 2],
    });
  } catch (error) {
    throw new SetupError(`Node.js ${version} could not be installed: ${error.message}`);
  }
  return program;
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  await runScript(() => {
    const [version = TESTED_VERSIONS.at(-1)] = process.argv.slice(2);
    process.stdout.write(`${nodeOfVersion(version)}\n`);
    return 0;
  });
