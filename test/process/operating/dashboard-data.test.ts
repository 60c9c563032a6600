/** The dashboard's views of data in a real browser: every type of key, a BullMQ queue at work, the console and the slow log. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { installPackages, PACKAGES_FOLDER } from '../../../bench/support/redis-packages.js';
import { waitFor } from '../../../bench/support/wait.js';
import { splitAddress } from '../../../src/base/network/address.js';
import { RespClient } from '../../../src/client/transport/resp-client.js';
import { quoin } from '../../cli/memory-io.js';
import { collectIssues, launchBrowser } from '../../support/processes/browser.js';
import { Fleet, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('chromium', 'redis-packages');

const HTML = '<img src=x onerror=alert(1)>';

interface BullMq {
  readonly Queue: new (
    name: string,
    options: object,
  ) => { add(name: string, data: object): Promise<unknown>; close(): Promise<void> };
  readonly Worker: new (
    name: string,
    work: () => Promise<unknown>,
    options: object,
  ) => { close(): Promise<void> };
}

let fleet: Fleet;
let browser: Browser;
let page: Page;
let redis: RespClient;
/** Errors of the page, and breaches of its policy. */
const issues: string[] = [];

const range = (count: number): string[] => Array.from({ length: count }, (_, index) => String(index));
const button = (name: string, within: Page | Locator = page): Locator =>
  within.getByRole('button', { name, exact: true });
const keyList = (): Locator => page.getByRole('region', { name: 'List of keys' });
const editor = (): Locator => page.locator('.editor');
const read = async (...command: string[]): Promise<string> => String(await redis.command(...command));

async function visit(fragment: string): Promise<void> {
  await page.goto('about:blank');
  await page.goto(`http://${fleet.node('n1').http}/#/${fragment}`);
}

const openKey = (key: string): Promise<void> => visit(`keys/default?key=${encodeURIComponent(key)}`);

const valueField = (): Locator => page.getByLabel('Value', { exact: true });
const storedNow = (): Locator => page.getByRole('region', { name: 'Stored now' });
const see = (text: string): Promise<void> => page.getByText(text).first().waitFor();
const CONFLICT = 'Another client has changed this key';

/** Another client runs the command just before the page's next write of elements reaches the node. */
async function interfere(...command: string[]): Promise<void> {
  await page.route(
    /\/v1\/elements\/default\?version=/,
    async (route) => {
      await redis.command(...command);
      await route.continue();
    },
    { times: 1 },
  );
}

async function createBucket(name: string, keys = 'spread'): Promise<number> {
  const response = await fetch(`http://${fleet.node('n1').http}/v1/buckets`, {
    method: 'POST',
    body: JSON.stringify({ name, keys }),
  });
  return ((await response.json()) as { id: number }).id;
}

/** Presses a button of the element's editor, and waits until the editor has closed. */
async function finish(name: string): Promise<void> {
  const form = page.getByRole('form', { name: 'Element' });
  await button(name, form).click();
  if (name.startsWith('Delete')) await button('Delete permanently', form).click();
  await editor()
    .getByText(name.startsWith('Delete') ? 'Deleted.' : 'Saved.')
    .waitFor();
}

beforeAll(async () => {
  await installPackages();
  [fleet, browser] = await Promise.all([Fleet.start({ nodes: 1 }), launchBrowser()]);
  redis = await RespClient.connect({ ...splitAddress(fleet.node('n1').resp), timeoutMs: TIMEOUT_MS });
  page = await browser.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  collectIssues(page, issues);
}, 600_000);

afterEach(async () => {
  expect(await page.locator('img').count()).toBe(0);
  expect(issues).toEqual([]);
});

afterAll(async () => {
  redis?.close();
  await browser?.close();
  await fleet?.stop();
});

test('the dashboard follows a working BullMQ queue, and shows its jobs', async () => {
  const { Queue, Worker } = createRequire(join(PACKAGES_FOLDER, 'package.json'))('bullmq') as BullMq;
  const options = {
    connection: { ...splitAddress(fleet.node('n1').resp), db: await createBucket('jobs', 'together') },
  };
  const queue = new Queue('mail', options);
  onTestFinished(() => queue.close());
  await queue.add('welcome', { to: HTML });
  await visit('keys/jobs');
  await button('bull:mail:').click();
  await keyList()
    .getByRole('row', { name: /^wait list 1 element/ })
    .waitFor();
  await button('1', keyList()).click();
  await editor().getByText(`"to": "${HTML}"`).waitFor();
  await page.getByLabel('Follow live').check();
  await page.getByLabel('Follow this key').check();

  const worker = new Worker('mail', async () => ({ sent: true }), options);
  onTestFinished(() => worker.close());
  await editor().getByText('"sent": true').waitFor();
  await keyList()
    .getByRole('row', { name: /^completed zset 1 member/ })
    .waitFor();
  await button('Close').click();
  await queue.add('reminder', {});
  await button('bull:mail:2', page.getByRole('region', { name: 'Latest changes' }))
    .first()
    .waitFor();
  await keyList()
    .getByRole('row', { name: /^completed zset 2 members/ })
    .waitFor();
  await button('wait', keyList()).waitFor({ state: 'detached' });
  await button('events', keyList()).click();
  await editor().getByText('event completed').first().waitFor();
});

test('a large key prefix hides no other key, and is not listed in full', async () => {
  await createBucket('ordered', 'together');
  await redis.command('SELECT', 'ordered');
  await redis.command('MSET', ...range(5000).flatMap((n) => [`tree:big:${n}`, n]));
  await redis.command('SET', 'tree:last', 'hello', 'EX', '7300');
  await redis.command('SELECT', 'default');
  // The previous page still follows its keys.
  await page.goto('about:blank');
  let listings = 0;
  page.on('request', (request) => {
    if (request.url().includes('/v1/entries/')) listings++;
  });
  await visit('keys/ordered?prefix=tree:');
  await keyList()
    .getByRole('row', { name: /^last string 5 B 2 h/ })
    .waitFor();
  await keyList().getByRole('row', { name: 'big: 1,000+ keys' }).waitFor();
  expect(listings).toBe(2);
});

test('a long list is fetched one page at a time', async () => {
  await redis.command('RPUSH', 'long', ...range(5000).map((n) => `item ${n}`));
  const firstPage = page.waitForResponse(/\/v1\/elements\//);
  await openKey('long');
  expect(((await (await firstPage).json()) as { elements: unknown[] }).elements).toHaveLength(50);
  await button('Next').click();
  await editor().getByText('item 99', { exact: true }).waitFor();
  await button('Last').click();
  await editor().getByText('item 4999').waitFor();
  await editor().getByText('4,951–5,000 of 5,000').waitFor();
  expect(await editor().locator('tbody tr').count()).toBe(50);
});

test('a hash is created, edited without changing its other bytes, and deleted', async () => {
  await openKey(HTML);
  await page.getByLabel('Type').selectOption('hash');
  await button('Add field').click();
  await page.getByLabel('Field', { exact: true }).fill(`${HTML}\\xff`);
  const value = page.getByLabel('Value', { exact: true });
  await value.fill('{"id":9007199254740993,"n":1}');
  await finish('Save');
  await button(String.raw`<img\x20src=x\x20onerror=alert(1)>\xff`, editor()).click();
  await value.fill((await value.inputValue()).replace('"n": 1', '"n": 2'));
  await finish('Save');
  expect(await read('HVALS', HTML)).toBe('{"id":9007199254740993,"n":2}');
  await page.getByLabel('Time to live').fill('1h');
  await button('Set').click();
  await editor().getByText('expires in').waitFor();
  await button('Delete key').click();
  await button('Delete permanently').click();
  await editor().getByText('There is no such key').waitFor();
  expect(await read('EXISTS', HTML)).toBe('0');
});

test('the selected list element is deleted, and an edit is rejected if the list has shifted', async () => {
  await redis.command('RPUSH', 'list', 'a', HTML, 'a', 'b');
  await openKey('list');
  await button('2', editor()).click();
  await finish('Delete element');
  expect(await read('LRANGE', 'list', '0', '-1')).toBe(`a,${HTML},b`);
  await button('1', editor()).click();
  await page.getByLabel('Value', { exact: true }).fill('edited');
  await redis.command('LPOP', 'list');
  await button('Save').click();
  await editor().getByText('Another client has changed this key').waitFor();
  expect(await read('LRANGE', 'list', '0', '-1')).toBe(`${HTML},b`);
});

test('a field that changes while it is saved is shown next to the typed value, and keeps its TTL', async () => {
  await redis.command('HSET', 'item', 'stock', '10', 'views', '0');
  await redis.command('HEXPIRE', 'item', '7300', 'FIELDS', '1', 'stock');
  await openKey('item');
  await button('stock', editor()).click();
  await see('This field expires in 2 h');
  await valueField().fill('50');
  await interfere('HINCRBY', 'item', 'stock', '1');
  await button('Save').click();
  await storedNow().getByText('11').waitFor();
  expect([await valueField().inputValue(), await read('HGET', 'item', 'stock')]).toEqual(['50', '11']);
  // A change of another field is no conflict.
  await interfere('HINCRBY', 'item', 'views', '1');
  await finish('Save');
  expect(await read('HMGET', 'item', 'stock', 'views')).toBe('50,1');
  expect(Number(await read('HTTL', 'item', 'FIELDS', '1', 'stock'))).toBeGreaterThan(3600);
});

test('a field or a hash that has changed is not deleted, and an expired hash is not created again', async () => {
  await redis.command('HSET', 'cart', 'tea', '1');
  await redis.command('EXPIRE', 'cart', '3600');
  await openKey('cart');
  await button('tea', editor()).click();
  await button('Delete field').click();
  await redis.command('HINCRBY', 'cart', 'tea', '1');
  await button('Delete permanently').click();
  await storedNow().getByText('2', { exact: true }).waitFor();
  await see(CONFLICT);
  await button('Cancel').click();
  await redis.command('HSET', 'cart', 'milk', '1');
  await button('Delete key').click();
  await button('Delete permanently').click();
  await button('milk', editor()).waitFor();
  expect(await read('HMGET', 'cart', 'tea', 'milk')).toBe('2,1');

  await button('Add field').click();
  await page.getByLabel('Field', { exact: true }).fill('sugar');
  await redis.command('PEXPIREAT', 'cart', '1');
  await button('Save').click();
  await see('This key has expired or been deleted');
  expect(await read('EXISTS', 'cart')).toBe('0');
});

test('a score that the page has not shown is overwritten neither by an edit nor by a new member', async () => {
  await redis.command('ZADD', 'ranks', '10', 'ada', '20', 'bob');
  await openKey('ranks');
  await button('ada', editor()).click();
  await page.getByLabel('Score').fill('50');
  await redis.command('ZINCRBY', 'ranks', '1', 'ada');
  await button('Save').click();
  await storedNow().getByText('11').waitFor();
  await button('Add member').click();
  await page.getByLabel('Member', { exact: true }).fill('bob');
  await button('Save').click();
  await see('This name already exists');
  await storedNow().getByText('20').waitFor();
  expect(await read('ZMSCORE', 'ranks', 'ada', 'bob')).toBe('11,20');
});

test('the typed text survives a conflict and a loss of the network', async () => {
  await redis.command('SET', 'note', 'first');
  await openKey('note');
  await valueField().fill('mine');
  await redis.command('SET', 'note', 'theirs');
  // The network fails when the page wants to read the other value.
  await page.route(
    '**/v1/kv/default/note*',
    async (route) => {
      await page.route('**/v1/describe/*', (read) => read.abort());
      await route.continue();
    },
    { times: 1 },
  );
  await button('Save').click();
  await editor().getByText('the node does not answer').waitFor();
  await see(CONFLICT);
  await page.unrouteAll();
  await button('Save').click();
  await storedNow().getByText('theirs').waitFor();
  expect([await valueField().inputValue(), await read('GET', 'note')]).toEqual(['mine', 'theirs']);
  await button('Save').click();
  await see('Saved.');
  expect([await storedNow().count(), await read('GET', 'note')]).toEqual([0, 'mine']);
});

test('a double click on a delete button only asks for the confirmation', async () => {
  await redis.command('HSET', 'kept', 'field', '1');
  await openKey('kept');
  await button('field', editor()).click();
  for (const name of ['Delete field', 'Delete key']) {
    await button(name).dblclick();
    await button('Keep').click();
  }
  expect(await read('HGET', 'kept', 'field')).toBe('1');
});

test('an Enter key that is held on a delete button only asks for the confirmation', async () => {
  await redis.command('SET', 'held', '1');
  await openKey('held');
  await button('Delete key').focus();
  for (let repeat = 0; repeat < 5; repeat++) await page.keyboard.down('Enter');
  await page.keyboard.up('Enter');
  expect(await read('GET', 'held')).toBe('1');
  await page.keyboard.press('Enter');
  await see('Deleted.');
});

test('a collection whose elements could not be read can be neither deleted nor given a TTL', async () => {
  await redis.command('HSET', 'unread', 'field', '1');
  await page.route('**/v1/elements/**', (route) => route.abort(), { times: 1 });
  await openKey('unread');
  await editor().getByText('the node does not answer').waitFor();
  expect([await button('Delete key').count(), await button('Set').count()]).toEqual([0, 0]);
  await page.getByLabel('Follow this key').check();
  await button('Delete key').waitFor();
});

test('a transaction goes on after the console is cleared', async () => {
  await visit('console/default');
  const send = async (line: string): Promise<string> => {
    await page.getByLabel('Command').fill(line);
    await button('Send').click();
    const exchange = page.getByRole('log').locator('div', { hasText: line });
    return await exchange.locator('pre').last().innerText();
  };
  await send('MULTI');
  await button('Clear').click();
  expect(await send('SET queued 1')).toBe('QUEUED');
  await send('DISCARD');
  expect(await read('EXISTS', 'queued')).toBe('0');
});

test('members of sets and sorted sets are found and edited', async () => {
  await redis.command('SADD', 'set', HTML);
  await openKey('set');
  await button(HTML, editor()).click();
  await page.getByLabel('Member', { exact: true }).fill('renamed');
  await finish('Save');
  expect(await read('SMEMBERS', 'set')).toBe('renamed');

  await redis.command('ZADD', 'zset', ...range(200).flatMap((n) => [n, `m${n}`]));
  await openKey('zset');
  await page.getByLabel('Find member').fill('m150');
  await page.keyboard.press('Enter');
  await page.getByLabel('Score').fill('-1.5');
  await finish('Save');
  expect(await read('ZRANGE', 'zset', '0', '0', 'WITHSCORES')).toBe('m150,-1.5');
});

test('a stream shows its groups and consumers, and entries can be added and deleted', async () => {
  await redis.command('XADD', 'stream', '1-1', HTML, HTML);
  await redis.command('XGROUP', 'CREATE', 'stream', HTML, '0');
  await redis.command('XREADGROUP', 'GROUP', HTML, 'packer', 'STREAMS', 'stream', '>');
  await openKey('stream');
  const groups = page.getByRole('region', { name: 'Consumer groups' });
  await groups.getByRole('row', { name: `${HTML} 1 1 0 1-1` }).waitFor();
  await button(HTML, groups).click();
  await groups.getByRole('row', { name: /^packer 1/ }).waitFor();
  await button('Add entry').click();
  await page.getByLabel('Fields').fill('note "no milk"');
  await finish('Save');
  await button('1-1', editor()).click();
  await finish('Delete entry');
  expect(await read('XRANGE', 'stream', '-', '+')).toMatch(/^\d+-0,note,no milk$/);
});

test('an entry is not deleted if a new stream has another one under its id', async () => {
  await redis.command('XADD', 'orders', '5-0', 'item', 'tea');
  await openKey('orders');
  await button('5-0', editor()).click();
  await button('Delete entry').click();
  await redis.command('DEL', 'orders');
  await redis.command('XADD', 'orders', '5-0', 'item', 'milk');
  await button('Delete permanently').click();
  await see(CONFLICT);
  await storedNow().getByText('milk').waitFor();
  expect(await read('XLEN', 'orders')).toBe('1');
});

test('a long value under the key .. is deleted only if it is still the one that was opened', async () => {
  await redis.command('SET', '..', 'x'.repeat(300_000));
  await openKey('..');
  await button('Delete key').click();
  await redis.command('APPEND', '..', 'y');
  await button('Delete permanently').click();
  await see(CONFLICT);
  expect(await read('EXISTS', '..')).toBe('1');
  await openKey('..');
  await button('Delete key').click();
  await button('Delete permanently').click();
  await see('Deleted.');
  expect(await read('EXISTS', '..')).toBe('0');
});

test('a long value is truncated, and its escape sequences are shown as text', async () => {
  const value = `\u001b[2J${HTML}`.padEnd(3_000_000, 'x');
  await redis.command('SET', 'large', value);
  await redis.command('HSET', 'large-field', 'f', value);
  for (const key of ['large', 'large-field']) {
    await openKey(key);
    await editor().getByText('2.9 MB in all').waitFor();
    const text = await editor().innerText();
    expect([text.includes(`\\x1b[2J${HTML}`), text.length < 5000]).toEqual([true, true]);
  }
});

test('buckets with keys are listed first, with their key count and size', async () => {
  for (const name of ['empty', 'used']) await createBucket(name);
  await redis.command('QUOIN.CALL', 'used', 'HSET', 'k', 'f', 'x'.repeat(100 * 1024));
  await visit('buckets');
  const cards = page.locator('.bucket');
  // The first overview may be one that the node has shared since before these buckets existed.
  const texts = await waitFor('the keys of both buckets to be counted', TIMEOUT_MS, async () => {
    const shown = await cards.allInnerTexts();
    return shown.filter((text) => /^(used|empty).*\d keys?\s/s.test(text)).length === 2 ? shown : undefined;
  });
  const used = texts.findIndex((text) => text.startsWith('used'));
  expect(texts[used]).toMatch(/1 key\s+100 kB in all copies/);
  expect(texts.findIndex((text) => /\b0 keys/.test(text))).toBeGreaterThan(used);
});

test('the console runs commands and transactions, and the slow log lists them', async () => {
  await visit('console');
  const send = async (line: string, reply: string): Promise<void> => {
    await page.getByLabel('Command').fill(line);
    await page.keyboard.press('Enter');
    await page
      .getByRole('log')
      .locator('div')
      .last()
      .filter({ hasText: line })
      .getByText(reply, { exact: true })
      .waitFor();
  };
  await send('CONFIG SET slowlog-log-slower-than 0', 'OK');
  await send('SELECT used', 'OK');
  await send('MULTI', 'OK');
  await send(`SET typed "${HTML}"`, 'QUEUED');
  expect(await read('QUOIN.READ', 'used', 'typed')).toBe('null');
  await page.getByLabel('Bucket').selectOption('default');
  await see('The transaction runs in bucket used');
  await send('EXEC', '1) OK');
  await send('SELECT used', 'OK');
  await send('GET typed', `"${HTML}"`);
  await send(`ECHO '${HTML}'`, `"${HTML}"`);
  expect(await read('QUOIN.READ', 'used', 'typed')).toBe(HTML);
  await page.getByRole('link', { name: 'Slow log' }).click();
  await page.getByRole('cell', { name: `echo "${HTML}"` }).waitFor();
});

test('after an interrupted restore, the overview names the bucket and the remedy', async () => {
  const variables = { QUOIN_URL: `redis://${fleet.node('n1').resp}` };
  const file = join(fleet.directory, 'used.backup');
  expect((await quoin(['backup', file, '--bucket', 'used'], variables)).code).toBe(0);
  await quoin(['restore', '-', '--bucket', 'used=empty'], variables, readFileSync(file).subarray(0, -10));
  await visit('overview');
  const notice = page.getByRole('alert');
  await notice.getByText('quoin restore --abandon --bucket empty --keep').waitFor();
  expect(await notice.innerText()).toContain('Currently empty is partly restored;');
});
