/** The dashboard and the metrics of a directory, whose program calls its node directly. */
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { fillHelpDesk } from '../../cli/structures/help-desk.js';
import {
  cleanUp,
  newDirectory,
  quoin,
  ROOT,
  runNode,
  TIMEOUT_MS,
} from '../../support/processes/applications.js';
import { launchBrowser } from '../../support/processes/browser.js';
import { requireTools } from '../../support/tools.js';

requireTools('chromium');

afterEach(cleanUp);

test("the overview of a directory shows its program's writes, its tables and its queues", async () => {
  const directory = newDirectory();
  await using store = await quoin.open(directory, { shared: true, buckets: [{ name: 'desk' }] });
  const tool = await runNode([join(ROOT, 'dist/src/cli/main.js'), 'dashboard', '--url', directory]);
  const url = await waitFor('the address', TIMEOUT_MS, () => /(http\S+)\n/.exec(tool.output())?.[1]);
  await Promise.all(Array.from({ length: 200 }, (_, index) => store.bucket().set(`key${index}`, 'value')));
  expect(await (await fetch(`${url}metrics`)).text()).toMatch(
    /^quoin_client_request_duration_seconds_count\{.*server="embedded",kind="write".*\} 200$/m,
  );
  await fillHelpDesk(store.bucket('desk'));
  await waitFor('the writes in the rates', TIMEOUT_MS, async () => {
    const { writes } = (await (await fetch(`${url}v1/cluster/rates`)).json()) as { writes: number[] };
    return writes.find((rate) => rate > 0);
  });

  await using browser = await launchBrowser();
  const page = await browser.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  await page.goto(url);
  await page
    .getByRole('region', { name: 'Queues' })
    .getByRole('row', { name: /^mails in desk/ })
    .waitFor();
  const tickets = page
    .getByRole('region', { name: 'Tables' })
    .getByRole('link', { name: 'tickets', exact: true });
  await tickets.waitFor();
  expect(await page.getByRole('heading', { name: 'Slots' }).count()).toBe(0);
  await tickets.click();
  await page.getByLabel('Order by').waitFor();
});
