/** Packages made for Redis, in `test/packages`. They are not packages of this project, and are installed when they are first needed. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from './checkout.js';
import { runProcess } from './processes.js';

export const PACKAGES_FOLDER = join(ROOT, 'test', 'packages');
/** Git ignores it. */
const INSTALLED = join(PACKAGES_FOLDER, 'node_modules', '.installed-from');

export async function installPackages(): Promise<void> {
  const wanted = readFileSync(join(PACKAGES_FOLDER, 'package-lock.json'), 'utf8');
  if (existsSync(INSTALLED) && readFileSync(INSTALLED, 'utf8') === wanted) return;
  const options = ['--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'];
  await runProcess('npm', ['ci', '--prefix', PACKAGES_FOLDER, ...options]);
  writeFileSync(INSTALLED, wanted);
}
