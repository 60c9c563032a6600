/** Debian's Chromium, for tests of the dashboard and for its pictures. */
import { type Browser, chromium } from 'playwright-core';

export function launchBrowser(): Promise<Browser> {
  // Without a sandbox of its own it also runs for root, as in containers. It opens pages of this machine alone.
  return chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox'] });
}
