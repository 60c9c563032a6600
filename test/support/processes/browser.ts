/** Debian's Chromium, for tests of the dashboard and for its pictures. */
import { type Browser, chromium, type Page } from 'playwright-core';

export function launchBrowser(): Promise<Browser> {
  // Without a sandbox of its own it also runs for root, as in containers. It opens pages of this machine alone.
  return chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox'] });
}

/** Adds to `issues` each error of the page's script, and each breach of its policy. A refused request is not a fault of the page. */
export function collectIssues(page: Page, issues: string[]): void {
  page.on('pageerror', (error) => issues.push(error.message));
  page.on('console', (message) => {
    if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
      issues.push(message.text());
  });
}

export async function submitLogin(page: Page, user: string, password: string): Promise<void> {
  await page.getByLabel('User').fill(user);
  await page.getByLabel('Password').fill(password);
  await page.getByRole('button', { name: 'Log in', exact: true }).click();
}
