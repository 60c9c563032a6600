/** The dashboard in a real browser on other designs: a sharded store with TLS and users, a ring, and a node of the last release. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { LAST_RELEASE, unpackRelease } from '../../../bench/support/releases.js';
import { waitFor } from '../../../bench/support/wait.js';
import { splitAddress } from '../../../src/base/network/address.js';
import { RespClient } from '../../../src/client/transport/resp-client.js';
import { formatShardFile } from '../../../src/config/index.js';
import { quoin } from '../../cli/memory-io.js';
import { collectIssues, launchBrowser, submitLogin } from '../../support/processes/browser.js';
import { Fleet, QuoinProcess, SLOW_ELECTIONS, TIMEOUT_MS, withFleet } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('chromium', 'tar');

/** The rights that the manual names for reading and editing a hash. */
const HASH_EDITOR = '+scan +type +pttl +hlen +hscan +hget +hstrlen +hset'.split(' ');

let directory: string;
let browser: Browser;
let page: Page;
const issues: string[] = [];

const button = (name: string): Locator => page.getByRole('button', { name, exact: true });
const valueField = (): Locator => page.getByLabel('Value', { exact: true });
const see = (text: string | RegExp): Promise<void> => page.getByText(text).first().waitFor();

async function openKey(key: string): Promise<void> {
  await page.getByRole('link', { name: 'Keys' }).click();
  await page.getByRole('searchbox').fill(key);
  await button('Open').click();
}

async function save(text: string, outcome: string): Promise<void> {
  await valueField().fill(text);
  await button('Save').click();
  await see(outcome);
}

/** Runs `quoin dashboard` until the end of the test, and opens its page. */
async function openRelay(url: string): Promise<void> {
  const relay = new QuoinProcess(['dashboard', '--url', url]);
  onTestFinished(async () => {
    relay.signal('SIGKILL');
    await relay.end();
  });
  await page.goto(await waitFor('its address', TIMEOUT_MS, () => /(http\S+)\n/.exec(relay.stdout)?.[1]));
}

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-dashboard-'));
  browser = await launchBrowser();
});

beforeEach(async () => {
  // The browser does not know the authority of the store.
  page = await browser.newPage({ ignoreHTTPSErrors: true });
  page.setDefaultTimeout(TIMEOUT_MS);
  collectIssues(page, issues);
});

afterEach(async () => {
  await page.close();
  expect(issues).toEqual([]);
});

afterAll(async () => {
  await browser?.close();
  rmSync(directory, { recursive: true, force: true });
});

test('over TLS, the page shows the shards of a store and edits a key', async () => {
  const basePort = await freeBasePort(quoinPortOffsets(2));
  const shards = [0, 1].map((n) => ({
    name: `shard${n}`,
    address: `127.0.0.1:${basePort + 1000 + n}`,
    replicas: [],
  }));
  const file = join(directory, 'shards.yaml');
  writeFileSync(file, formatShardFile(shards));
  const init = await quoin(['init', '--shards', file, '--dir', join(directory, 'store'), '--json']);
  const made = JSON.parse(init.out) as Record<'url' | 'ca' | 'password', string> & {
    readonly nodes: readonly { readonly configuration: string }[];
  };
  const nodes = made.nodes.map(({ configuration }) => new QuoinProcess(['start', '--config', configuration]));
  onTestFinished(async () => {
    for (const node of nodes) node.signal('SIGKILL');
    await Promise.all(nodes.map((node) => node.end()));
  });
  await waitFor(
    'the shards',
    TIMEOUT_MS,
    () => nodes.every(({ stderr }) => stderr.includes('the node serves')) || undefined,
  );

  await page.goto(`https://${shards[1]?.address}/`);
  await submitLogin(page, new URL(made.url).username, made.password);
  await page.getByText('Healthy', { exact: true }).waitFor();
  for (const { name } of shards) await page.getByRole('rowheader', { name }).waitFor();
  await openKey('greeting');
  await save('hello', 'Saved.');
  const login = { QUOIN_URL: made.url, QUOIN_CA: made.ca, QUOIN_PASSWORD: made.password };
  expect((await quoin(['get', 'greeting'], login)).out).toBe('hello\n');
  await page.getByRole('link', { name: 'Tables' }).click();
  await see(/no tables|cannot hold tables/);
});

test('on a ring, the page reads a key again before it saves, and says that it cannot be sure', () =>
  withFleet(
    { nodes: 2, cluster: { topology: 'chord', ...SLOW_ELECTIONS }, sections: { buckets: [] } },
    async (fleet) => {
      const url = `http://${fleet.node('n1').http}/`;
      const put = (body: string) => fetch(`${url}v1/kv/default/note?w=2`, { method: 'PUT', body });
      expect((await put('first')).status).toBe(204);
      await page.goto(url);
      await page.getByText('Healthy', { exact: true }).waitFor();
      await openKey('note');
      await valueField().waitFor();
      await put('theirs');
      await save('mine', 'Another client has changed this key');
      await page.getByRole('region', { name: 'Stored now' }).getByText('theirs').waitFor();
      expect(await (await fetch(`${url}v1/kv/default/note`)).text()).toBe('theirs');
      await save('mine', 'cannot be sure');
      expect(await (await fetch(`${url}v1/kv/default/note?r=2`)).text()).toBe('mine');
    },
  ));

describe.each(['this release', 'the last release'])('with users, on a node of %s', (release) => {
  const isCurrent = release === 'this release';
  let fleet: Fleet;
  let redis: RespClient;
  const setUser = (...rules: string[]) =>
    redis.command('ACL', 'SETUSER', 'app', 'reset', 'on', '>secret', ...rules);

  beforeAll(async () => {
    fleet = await Fleet.prepare({ nodes: 1 });
    fleet.startNode('n1', isCurrent ? {} : unpackRelease(LAST_RELEASE, join(directory, 'released')));
    await fleet.untilReady();
    redis = await RespClient.connect({ ...splitAddress(fleet.node('n1').resp), timeoutMs: TIMEOUT_MS });
  });

  afterAll(async () => {
    redis?.close();
    await fleet?.stop();
  });

  test('with narrow rights a field keeps its TTL, and a changed password leaves only the login form', async () => {
    await redis.command('HSETEX', 'app:item', 'EX', '7300', 'FIELDS', '1', 'stock', 'ten');
    await setUser(...HASH_EDITOR, '~app:*');
    await openRelay(`redis://app:secret@${fleet.node('n1').resp}`);
    await openKey('app:item');
    await button('stock').click();
    if (!isCurrent) {
      await save('fifty', '+hsetex grants it');
      await redis.command('ACL', 'SETUSER', 'app', '+hsetex');
    }
    await save('fifty', 'Saved.');
    expect(String(await redis.command('HGET', 'app:item', 'stock'))).toBe('fifty');
    expect(Number(await redis.command('HTTL', 'app:item', 'FIELDS', '1', 'stock'))).toBeGreaterThan(3600);

    await redis.command('ACL', 'SETUSER', 'app', 'resetpass', '>changed');
    await page.getByLabel('Password').waitFor();
    expect(await page.locator('body').innerText()).not.toMatch(/fifty|does not answer|n1|without a login/);
    await submitLogin(page, 'app', 'changed');
    await see('fifty');
  });

  if (isCurrent)
    test('a user logs in beside `default`, starts in its bucket, and loses an open value with its pattern', async () => {
      const url = `http://${fleet.node('n1').http}/`;
      await fetch(`${url}v1/buckets`, { method: 'POST', body: JSON.stringify({ name: 'shop' }) });
      await redis.command('QUOIN.CALL', 'shop', 'HSET', 'app:item', 'stock', 'eleven');
      await setUser('+@read', '~app:*', 'bucket:shop');
      await page.goto(`${url}#/keys/default`);
      await button('Log in (now default)').click();
      await button('Continue without a login').waitFor();
      await submitLogin(page, 'app', 'secret');
      await page.waitForURL(/#\/keys$/);
      await openKey('app:item');
      await button('stock').click();
      expect(await valueField().inputValue()).toBe('eleven');
      for (const name of ['Save', 'Add field', 'Delete field', 'Delete key'])
        expect(await button(name).isDisabled(), name).toBe(true);

      await redis.command('ACL', 'SETUSER', 'app', 'resetkeys', '~other:*');
      await page.locator('.editor').getByText('no permissions').waitFor();
      expect([await valueField().count(), await page.getByText('eleven').count()]).toEqual([0, 0]);
    });

  if (isCurrent)
    test('a user who may not compare an element gets no button to change it, also for the empty key', async () => {
      await redis.command('ZADD', '', '1', 'ada');
      await setUser('+@all', '-zscore', '~*');
      await page.goto(`http://${fleet.node('n1').http}/#/keys/default?key=`);
      await button('Log in (now default)').click();
      await submitLogin(page, 'app', 'secret');
      await button('Log out app').waitFor();
      await button('ada').click();
      for (const name of ['Save', 'Add member', 'Delete member'])
        expect(await button(name).isDisabled(), name).toBe(true);
    });
});
