/** Packages made for Redis, in `test/packages`. They are not packages of this project, and are installed when they are first needed. */
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { ROOT } from './checkout.js';
import { runProcess } from './processes.js';

export const PACKAGES_FOLDER = join(ROOT, 'test', 'packages');
/** Git ignores it. */
const INSTALLED = join(PACKAGES_FOLDER, 'node_modules', '.installed-from');

/** Test files run side by side, and `npm ci` begins by removing what another one is installing. */
const LOCK = join(ROOT, 'node_modules', '.cache', 'quoin-packages.lock');
/** An older lock was left by a process that was killed. */
const STALE_LOCK_MS = 300_000;
const LOCK_POLL_MS = 200;

async function takeLock(): Promise<void> {
  // With `recursive`, the call returns undefined when the folder exists.
  while (mkdirSync(LOCK, { recursive: true }) === undefined) {
    const lockedAtMs = statSync(LOCK, { throwIfNoEntry: false })?.mtimeMs ?? Date.now();
    if (Date.now() - lockedAtMs > STALE_LOCK_MS) rmSync(LOCK, { recursive: true, force: true });
    await delay(LOCK_POLL_MS);
  }
}

const readLockFile = (): string => readFileSync(join(PACKAGES_FOLDER, 'package-lock.json'), 'utf8');

export function hasInstalledPackages(): boolean {
  return existsSync(INSTALLED) && readFileSync(INSTALLED, 'utf8') === readLockFile();
}

export async function installPackages(): Promise<void> {
  if (hasInstalledPackages()) return;
  await takeLock();
  try {
    if (hasInstalledPackages()) return;
    const options = ['--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'];
    await runProcess('npm', ['ci', '--prefix', PACKAGES_FOLDER, ...options]);
    writeFileSync(INSTALLED, readLockFile());
  } finally {
    rmSync(LOCK, { recursive: true, force: true });
  }
}
