/**
 * Draws the dashboard in all its states, to review a change of its design: `npm run build && npx tsx scripts/dashboard-states.ts FOLDER`.
 * The data is invented, so these pictures are not for the manual; `dashboard-pictures.ts` takes those.
 */
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { BrowserContextOptions, Page, Route } from 'playwright-core';
import { ROOT } from '../bench/support/checkout.js';
import { answerAboutData } from '../test/support/fakes/example-data.js';
import {
  type ExampleOptions,
  exampleOverview,
  exampleRates,
} from '../test/support/fakes/example-overview.js';
import { launchBrowser } from '../test/support/processes/browser.js';

const PAGE = readFileSync(join(ROOT, 'dist/src/dashboard/page.html'));
/** Only the browser knows this address: all requests are answered here. */
const ADDRESS = 'http://10.0.0.1:8001/';
const DESKTOP = { width: 1200, height: 800 };
const PHONE = { width: 390, height: 844 };
const QUEUE = '#/keys/default?prefix=bull:mail:';

interface Picture extends Partial<ExampleOptions> {
  readonly name: string;
  readonly fragment?: string;
  readonly isDark?: boolean;
  readonly size?: { readonly width: number; readonly height: number };
  /** What the node answers instead. */
  readonly status?: number;
  readonly act?: (page: Page) => Promise<unknown>;
}

const openKey =
  (name: string) =>
  async (page: Page): Promise<void> => {
    await page.getByRole('button', { name, exact: true }).click();
    await page.locator('.editor :is(table, textarea)').first().waitFor();
  };

const PICTURES: readonly Picture[] = [
  { name: 'light' },
  { name: 'dark', isDark: true },
  { name: 'phone', size: PHONE },
  { name: 'phone-dark-down', size: PHONE, isDark: true, down: ['n3'] },
  { name: 'phone-nodes', size: PHONE, fragment: '#/nodes' },
  { name: 'phone-keys', size: PHONE, fragment: QUEUE },
  { name: 'phone-key', size: PHONE, fragment: QUEUE, act: openKey('1042') },
  { name: 'moving', movingSlots: 420 },
  { name: 'two-down', down: ['n2', 'n3'] },
  { name: 'nodes', fragment: '#/nodes', down: ['n4'] },
  { name: 'buckets', fragment: '#/buckets' },
  { name: 'keys', fragment: QUEUE },
  { name: 'key', fragment: QUEUE, act: openKey('1042') },
  { name: 'console', fragment: '#/console' },
  { name: 'slow-log', fragment: '#/slowlog' },
  { name: 'many', nodes: 128, down: ['n40', 'n41'] },
  { name: 'many-nodes', nodes: 128, down: ['n40'], fragment: '#/nodes' },
  { name: 'many-phone', nodes: 128, size: PHONE },
  { name: 'login', status: 401 },
  { name: 'refused', status: 503 },
  { name: 'not-reachable', act: stopAnswering },
];

async function stopAnswering(page: Page): Promise<void> {
  await page.route('**/v1/**', (route) => route.abort());
  await page.getByText('does not answer', { exact: false }).first().waitFor();
}

async function answer(route: Route, picture: Picture): Promise<void> {
  const { pathname } = new URL(route.request().url());
  const options = { nodes: 5, ...picture };
  const json = (value: object): Promise<void> => route.fulfill({ json: value });
  if (pathname === '/') await route.fulfill({ contentType: 'text/html', body: PAGE });
  else if (picture.status !== undefined)
    await route.fulfill({ status: picture.status, json: { detail: 'the node is starting' } });
  else if (pathname === '/v1/cluster/status') await json(exampleOverview(options));
  else if (pathname === '/v1/rights') await route.fulfill({ status: 404 });
  else if (pathname === '/v1/cluster/rates') await json(exampleRates(options, Date.now()));
  else await json(answerAboutData(route.request().url(), route.request().postDataJSON()));
}

async function take(folder: string, pictures: readonly Picture[]): Promise<void> {
  mkdirSync(folder, { recursive: true });
  const browser = await launchBrowser();
  try {
    for (const picture of pictures) {
      const { name, fragment = '', isDark = false, size = DESKTOP, act } = picture;
      const options: BrowserContextOptions = {
        viewport: size,
        colorScheme: isDark ? 'dark' : 'light',
        locale: 'en-GB',
        timezoneId: 'UTC',
      };
      const context = await browser.newContext(options);
      const page = await context.newPage();
      await page.route('**/*', (route) => answer(route, picture));
      await page.goto(ADDRESS + fragment);
      await page.locator('main .card, main .notice').first().waitFor();
      await act?.(page);
      // Charts are drawn in the next frame.
      await page.evaluate(() => new Promise((resolve) => setTimeout(resolve, 300)));
      await page.screenshot({ path: join(folder, `${name}.png`) });
      await context.close();
    }
  } finally {
    await browser.close();
  }
}

const [folder] = process.argv.slice(2);
if (folder === undefined) throw new Error('name the folder for the pictures');
await take(folder, PICTURES);
