/** The dashboard in a real browser, on a real cluster: keys, users, and nodes that die while the page is open. */
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { quoin } from '../../cli/memory-io.js';
import { collectIssues, launchBrowser } from '../../support/processes/browser.js';
import { Fleet, SLOW_ELECTIONS, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('chromium');

const PASSWORD = 'pass wörd: 1';

let fleet: Fleet;
let browser: Browser;
let page: Page;
/** What the browser complained about, such as a breach of the page's policy. */
const issues: string[] = [];
const hosts = new Set<string>();

const urlOf = (id: string): string => `http://${fleet.node(id).http}/`;

async function command(words: readonly string[], input?: string): Promise<string> {
  const outcome = await quoin(
    words,
    { QUOIN_URL: `redis://${fleet.node('n1').resp}` },
    Buffer.from(input ?? ''),
  );
  if (outcome.code !== 0) expect.fail(`${words.join(' ')}: ${outcome.err}`);
  return outcome.out;
}

beforeAll(async () => {
  [fleet, browser] = await Promise.all([Fleet.start({ cluster: SLOW_ELECTIONS }), launchBrowser()]);
  page = await browser.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  collectIssues(page, issues);
  page.on('request', (request) => {
    const { protocol, host } = new URL(request.url());
    if (protocol !== 'data:' && protocol !== 'blob:') hosts.add(host);
  });
});

afterAll(async () => {
  await browser?.close();
  await fleet?.stop();
});

test('a key is found, written and deleted, and HTML in it is not rendered', async () => {
  const key = '<img src=x onerror=alert(1)>';
  await command(['put', key, '<b>old</b>']);
  await command(['put', 'other', '1']);
  await page.goto(urlOf('n1'));
  await page.getByText('Healthy', { exact: true }).waitFor();
  await page.getByRole('link', { name: 'Keys' }).click();
  await page.getByRole('searchbox').fill('<img');
  await page.getByRole('button', { name: 'other' }).waitFor({ state: 'detached' });
  await page.getByRole('button', { name: key }).click();
  const value = page.getByLabel('Value', { exact: true });
  expect(await value.inputValue()).toBe('<b>old</b>');
  await value.fill('new\nvalue');
  await page.getByLabel('Time to live').fill('1h');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByText('Saved.').waitFor();
  await page.getByText('expires in').waitFor();
  expect(await command(['get', key])).toBe('new\nvalue\n');
  // The key keeps its hour although the browser's clock is a day ahead.
  await page.evaluate(
    '{ const now = Date.now; Date.now = () => now() + 86_400_000; window.restoreClock = () => { Date.now = now; }; undefined }',
  );
  await value.fill('newer');
  await Promise.all([
    page.waitForResponse((response) => response.request().method() === 'PUT'),
    page.getByRole('button', { name: 'Save' }).click(),
  ]);
  const saved = await fetch(`${urlOf('n1')}v1/kv/default/${encodeURIComponent(key)}`);
  expect([await saved.text(), Math.round(Number(saved.headers.get('quoin-ttl')) / 3600)]).toEqual([
    'newer',
    1,
  ]);
  await page.evaluate('restoreClock()');
  await page.getByRole('button', { name: 'Delete' }).click();
  await page.getByRole('button', { name: 'Delete permanently' }).click();
  await page.getByText('Deleted.').waitFor();
  await page.getByText('No key has this prefix.').waitFor();
});

test('saving a key does not overwrite a concurrent write', async () => {
  await page.getByRole('searchbox').fill('counter');
  await page.getByRole('button', { name: 'Open' }).click();
  await page.getByRole('region', { name: 'Key counter' }).getByText('There is no such key').waitFor();
  await command(['put', 'counter', '7']);
  await page.getByLabel('Value', { exact: true }).fill('1');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByText('Another client has changed this key').waitFor();
  expect(await command(['get', 'counter'])).toBe('7\n');
});

test('users log in, and see only what their ACL allows', async () => {
  // The last test needs n3 to lead, and cannot ask without a login.
  await fleet.untilPreferredLeaders();
  await command(['user', 'add', 'reader', '+@read', '~*', '--password-file', '-'], PASSWORD);
  await command(['user', 'add', 'admin', '--admin', '--password-file', '-'], PASSWORD);
  await command(['user', 'remove', 'default']);
  await page.getByLabel('User').fill('reader');
  await page.getByLabel('Password').fill('wrong');
  await page.getByRole('button', { name: 'Log in' }).click();
  await page.getByText('The name or the password is wrong.').waitFor();
  await page.getByLabel('Password').fill(PASSWORD);
  await page.getByRole('button', { name: 'Log in' }).click();
  await page.getByRole('searchbox').fill('other');
  await page.getByRole('button', { name: 'other' }).click();
  for (const name of ['Save', 'Delete key'])
    expect(await page.getByRole('button', { name }).isDisabled(), name).toBe(true);
  await page.getByRole('link', { name: 'Console' }).click();
  await page.getByLabel('Command').fill('DEL other');
  await page.keyboard.press('Enter');
  await page.getByText("NOPERM User reader has no permissions to run the 'del' command").waitFor();
  await page.getByRole('button', { name: 'Log out' }).click();
  await page.getByLabel('User').fill('admin');
  await page.getByLabel('Password').fill(PASSWORD);
  await page.getByRole('button', { name: 'Log in' }).click();
  // The next user does not see the replies to the last one.
  expect(await page.getByRole('log').innerText()).not.toContain('NOPERM');
});

test('a dead node is shown as down, and the page survives the death of its own node', async () => {
  await page.getByRole('link', { name: 'Overview' }).click();
  await fleet.kill('n3');
  await page.getByText('n3 is down').first().waitFor();
  await page.getByText('Start a node again').first().waitFor();
  await page.getByText('n3 (down)').first().waitFor();
  await page.getByText(/Last leader change: .* from n3 to .* because n3 had stopped/).waitFor();
  await fleet.kill('n1');
  await page.getByText('n1 does not answer').waitFor();
  expect(await page.getByRole('link', { name: 'n2' }).getAttribute('href')).toContain(fleet.node('n2').http);
  fleet.startNode('n1');
  fleet.startNode('n3');
  await page.getByText('Healthy', { exact: true }).waitFor();
});

test('the page contacts no other host, and violates no content security policy', () => {
  expect([...hosts]).toEqual([fleet.node('n1').http]);
  expect(issues).toEqual([]);
});
