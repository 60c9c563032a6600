/**
 * Takes the manual's pictures of the dashboard, of a real cluster under load: `npm run build && npx tsx scripts/dashboard-pictures.ts`.
 * It needs a quiet machine for two minutes. The captions name the load and the machine.
 */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { QUOIN, ROOT } from '../bench/support/checkout.js';
import { startProcess } from '../bench/support/processes.js';
import { parsePort, QuoinCluster } from '../bench/support/quoin-cluster.js';
import { installPackages, PACKAGES_FOLDER } from '../bench/support/redis-packages.js';
import { launchBrowser } from '../test/support/processes/browser.js';

const LOAD = ['--rate', '2000', '--read-ratio', '0.8', '--duration', '3m'];
const LOAD_MS = 90_000;
const ADD_JOBS = `
  import { Queue } from 'bullmq';
  const queue = new Queue('mail', { connection: { host: '127.0.0.1', port: Number(process.argv[1]) } });
  for (let order = 1; order <= 6; order++) await queue.add('receipt', { order }, { attempts: 3, delay: order > 4 ? 60_000 : 0 });
  await queue.close();`;

async function takePictures(cluster: QuoinCluster): Promise<void> {
  const { resp, http } = cluster.node('n1');
  const jobs = await startProcess(
    process.execPath,
    ['--input-type=module', '-e', ADD_JOBS, String(parsePort(resp))],
    { directory: PACKAGES_FOLDER },
  );
  if ((await jobs.exited) !== 0) throw new Error(jobs.output());
  const browser = await launchBrowser();
  try {
    const page = await browser.newPage({
      viewport: { width: 1200, height: 800 },
      locale: 'en-GB',
      timezoneId: 'UTC',
      colorScheme: 'dark',
    });
    await page.goto(`http://${http}/#/keys/default?prefix=bull:mail:`);
    await page.getByRole('button', { name: '3', exact: true }).click();
    await page.locator('.editor table').first().waitFor();
    await page.screenshot({ path: join(ROOT, 'docs/images/dashboard-keys.png') });

    await page.emulateMedia({ colorScheme: 'light' });
    await page.goto(`http://${http}/`);
    const load = await startProcess(process.execPath, [QUOIN, 'bench', '--url', `redis://${resp}`, ...LOAD]);
    await delay(LOAD_MS);
    await page.screenshot({ path: join(ROOT, 'docs/images/dashboard.png') }).finally(() => load.stop());
  } finally {
    await browser.close();
  }
}

await installPackages();
const cluster = await QuoinCluster.start();
await takePictures(cluster).finally(() => cluster.stop());
