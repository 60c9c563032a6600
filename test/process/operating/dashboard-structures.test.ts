/** The dashboard's tables and queues in a real browser, on data that the client of the last release has written. */
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { waitFor } from '../../../bench/support/wait.js';
import { type Client, connect } from '../../../src/client/index.js';
import { quoin } from '../../cli/memory-io.js';
import {
  addDeadJobs,
  fillHelpDesk,
  HOSTILE_TEXT,
  openMails,
  openTickets,
} from '../../cli/structures/help-desk.js';
import { collectIssues, launchBrowser } from '../../support/processes/browser.js';
import { Fleet, QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { beforeAllWithReleasedClient } from '../../support/released-client.js';
import { requireTools } from '../../support/tools.js';

requireTools('chromium');

const PASSWORD = 'pass wörd: 1';
const SHOWN_TEXT = '<img src=x onerror=alert(1)>\\x1b[2J\\xc2\\x9b\\xe2\\x80\\xae';

const connectReleased = beforeAllWithReleasedClient();
let fleet: Fleet;
let browser: Browser;
let page: Page;
let client: Client;
/** Errors of the page, and breaches of its policy. */
const issues: string[] = [];
const dataRequests: string[] = [];

const press = (name: string, within: Page | Locator = page) =>
  within.getByRole('button', { name, exact: true }).click();
const follow = (name: string) => page.getByRole('link', { name, exact: true }).first().click();
const see = (text: string | RegExp) => page.getByText(text).first().waitFor();
const findRow = (name: string | RegExp) => page.getByRole('row', { name }).first();
const visit = (fragment: string) => page.goto(`http://${fleet.node('n1').http}/#/${fragment}`);

async function expectIds(first: number, length: number, step = 1): Promise<void> {
  await expect
    .poll(() => page.locator('.cells [aria-expanded]').allTextContents(), { timeout: TIMEOUT_MS })
    .toEqual(Array.from({ length }, (_, index) => String(first + index * step)));
}

beforeAll(async () => {
  [fleet, browser] = await Promise.all([Fleet.start({ nodes: 1 }), launchBrowser()]);
  const nodes = [`redis://${fleet.node('n1').resp}`];
  client = connect({ nodes });
  const released = connectReleased({ nodes });
  await fillHelpDesk(released.bucket());
  released.close();
  page = await browser.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  // A page from plain HTTP lacks this function, except on loopback.
  await page.addInitScript('delete Crypto.prototype.randomUUID');
  page.on('request', (request) => {
    if (!/\/v1\/(cluster|rights)/.test(request.url())) dataRequests.push(request.url());
  });
  collectIssues(page, issues);
}, 600_000);

afterEach(async () => {
  expect(await page.locator('img').count()).toBe(0);
  expect(issues).toEqual([]);
});

afterAll(async () => {
  client?.close();
  await browser?.close();
  await fleet?.stop();
});

test('table rows are paged by key or by index, and rendered as plain text', async () => {
  await visit('tables');
  await see('byEmail (email) unique');
  dataRequests.length = 0;
  await follow('tickets');
  await expectIds(1, 50);
  expect(dataRequests).toEqual([expect.stringContaining('catalog'), expect.stringContaining('limit=51')]);
  await press('Next');
  await press('Next');
  await expectIds(101, 20);
  await press('Previous');
  await expectIds(51, 50);
  await page.getByLabel('Order by').selectOption('byStatus');
  await page.getByPlaceholder('status').first().fill('closed');
  await press('Show');
  await page.getByLabel('Last first').check();
  await expectIds(120, 40, -3);
  await page.reload();
  await expectIds(120, 40, -3);
  expect(await page.getByLabel('Equal to').inputValue()).toBe('closed');
  await press('117');
  await see('"email": "user117@example.com"');
  await visit('tables/default?name=tickets.v-2');
  await findRow(`owner part ${SHOWN_TEXT}`).waitFor();
  await findRow(`ä: # 1 ${SHOWN_TEXT}`).waitFor();
});

test('a long row can be seen whole, and a wrong search is explained in the words of the page', async () => {
  const tickets = openTickets(client.bucket());
  const subject = `${'x'.repeat(70_000)} the end`;
  await tickets.set({ id: 500, status: 'long', email: 'long@example.com', subject, tags: [] });
  onTestFinished(async () => void (await tickets.delete(500)));
  await visit('tables/default?name=tickets&equal=500');
  await press('500');
  await page.getByRole('button', { name: /^Show all/ }).click();
  await see('x the end');
  await page.getByLabel('Equal to').fill('[1, 2]');
  await press('Show');
  await see('Check “Equal to”. A search takes at most one value for each field of the order (id)');
});

test('keys of tables and queues are readable, and change only after a confirmed warning', async () => {
  const tickets = openTickets(client.bucket());
  await visit('keys/default?prefix=table:tickets.v-2:row:');
  await see('["ä: #","1"]');
  await visit('keys/default?prefix=table:tickets:row:');
  await press('[2]');
  await see('This key belongs to table tickets');
  const row = await tickets.get(2);
  await page.getByLabel('Value', { exact: true }).fill(JSON.stringify({ ...row, subject: 'edited' }));
  await press('Save');
  await see('Nothing was changed.');
  expect(await tickets.get(2)).toEqual(row);
  await page.getByLabel('Change it anyway').check();
  await press('Save');
  await see('Saved.');
  expect((await tickets.get(2))?.subject).toBe('edited');

  await visit('keys/default?key=queue:mails:dead');
  await see('This key belongs to queue mails');
  await press('Delete key');
  await press('Delete permanently');
  await see('Nothing was changed.');
  expect(await client.bucket().has('queue:mails:dead')).toBe(true);
});

test('the overview links to dead jobs, which can be retried', async () => {
  const bucket = await client.createBucket({ name: 'shop', keys: 'together' });
  await addDeadJobs(
    bucket,
    'orders',
    Array.from({ length: 55 }, (_, index) => String(index)),
  );
  // `quoin dashboard` serves the page below a path.
  const relay = new QuoinProcess(['dashboard', '--url', `redis://${fleet.node('n1').resp}`]);
  onTestFinished(async () => {
    relay.signal('SIGTERM');
    await relay.end();
  });
  await page.goto(await waitFor('its address', TIMEOUT_MS, () => /(http\S+)\n/.exec(relay.stdout)?.[1]));
  await see('55 dead jobs in bucket shop');
  await follow('orders (55)');
  await press('Next');
  await expect.poll(() => page.locator('.retry').count(), { timeout: TIMEOUT_MS }).toBe(5);
  await press('Retry all');
  await press('Run 55 jobs again');
  await see('Retried 55 jobs.');
  expect(await openMails(bucket, 'orders').counts()).toMatchObject({ ready: 55, dead: 0 });

  await visit('overview');
  await follow('mails (3)');
  await press(SHOWN_TEXT);
  await see(`to ${SHOWN_TEXT}@example.com`);
  await press('Retry', findRow(`no mailbox for ${SHOWN_TEXT}`));
  await findRow(SHOWN_TEXT).waitFor({ state: 'detached' });
  expect((await openMails(client.bucket()).get(HOSTILE_TEXT))?.state).toBe('ready');
  await follow('Queues');
  await findRow('mails 2 0 0 0 2').waitFor();
});

test('a double click on Retry runs one job, which is listed again when it dies again', async () => {
  const bucket = await client.createBucket({ name: 'retries', keys: 'together' });
  const queue = openMails(bucket);
  await addDeadJobs(bucket, 'mails', ['x1', 'x2', 'x3']);
  await visit('queues/retries?name=mails');
  // The second click comes when the next row has moved under the pointer.
  await findRow(/^x3/).getByRole('button', { name: 'Retry' }).click();
  await findRow(/^x3/).waitFor({ state: 'detached' });
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  await findRow(/^x1/).getByRole('button', { name: 'Retry' }).click({ trial: true });
  expect(await queue.counts()).toMatchObject({ ready: 1, dead: 2 });
  await addDeadJobs(bucket, 'mails', []);
  await findRow(/^x3/).waitFor();
});

test('a queue whose worker is gone, or accepts no job, is not shown as healthy', async () => {
  const bucket = await client.createBucket({ name: 'stuck', keys: 'together' });
  const queue = bucket.queue('mails', z.unknown());
  await queue.add(1);
  await visit('queues/stuck');
  await findRow(/^mails 1 0 0 0 0 \d+ s ok/).waitFor();
  await see('Healthy');
  await queue.add('refused');
  const crashing = connect({ nodes: [`redis://${fleet.node('n1').resp}`] });
  crashing
    .bucket('stuck')
    .queue('mails', z.number(), { leaseMs: 1000 })
    .work(() => new Promise(() => {}), { concurrency: 2, onError: () => undefined });
  await expect.poll(() => queue.counts(), { timeout: TIMEOUT_MS }).toMatchObject({ running: 1, delayed: 1 });
  crashing.close();
  await findRow(/expired leases, refused jobs$/).waitFor();
  await follow('mails');
  await see('The lease of 1 running job has expired.');
  await see('No worker accepts 1 job.');
  await page.locator('.health').getByText('Needs attention').waitFor();
  await follow('Overview');
  await see('Jobs do not advance in bucket stuck');
});

test('users see and retry only the jobs that their ACL allows', async () => {
  for (const line of [
    'add reader +@read ~queue:mails:* bucket:default --password-file -',
    'add admin --admin --password-file -',
    'remove default',
  ])
    expect(
      (await quoin(['user', ...line.split(' ')], { QUOIN_URL: client.url }, Buffer.from(PASSWORD))).code,
    ).toBe(0);
  const logIn = async (user: string): Promise<void> => {
    await page.getByLabel('User').fill(user);
    await page.getByLabel('Password').fill(PASSWORD);
    await press('Log in');
  };
  await logIn('admin');
  await visit('tables/default?name=tickets');
  await expectIds(1, 50);
  await press('Log out admin');
  await logIn('reader');
  await see(/permission/i);
  await expectIds(1, 0);
  await follow('Queues');
  await findRow(/^mails/).waitFor();
  expect(await page.getByText('Not shown').count()).toBe(0);
  await follow('Overview');
  await follow('mails (2)');
  await findRow(/^ada/).locator('.retry:disabled[title*="may not run"]').waitFor();
  await visit('queues/shop');
  await page.getByRole('alert').getByText('shop').waitFor();
});
