/** Upstash's packages, unchanged, on a real node and on `quoin/testing`. `docs/start/upstash.md` lists them. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { installPackages, PACKAGES_FOLDER } from '../../../bench/support/redis-packages.js';
import { waitFor } from '../../../bench/support/wait.js';
import { quoin } from '../../cli/memory-io.js';
import { campaignTest } from '../../support/campaign-test.js';
import { variants } from '../../support/effort.js';
import { cleanUp, newDirectory, ROOT } from '../../support/processes/applications.js';
import { createTestCluster } from '../../support/processes/built-testing.js';
import { QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { INSTALL_TIMEOUT_MS } from '../../support/processes/installation.js';
import { installedVersions } from '../../support/processes/redis-packages.js';
import { requireTools } from '../../support/tools.js';

requireTools('redis-packages');

const PAGE = readFileSync(join(ROOT, 'docs/start/upstash.md'), 'utf8');

beforeAll(installPackages, INSTALL_TIMEOUT_MS);
afterAll(cleanUp);

async function runProgram(args: readonly string[], variables: Record<string, string> = {}): Promise<string> {
  const env = { UPSTASH_DISABLE_TELEMETRY: '1', ...variables };
  const options = { cwd: PACKAGES_FOLDER, env, timeout: TIMEOUT_MS };
  return (await promisify(execFile)(process.execPath, args, options)).stdout;
}

test('Upstash clients work over TLS, as a user from quoin user add', async () => {
  const port = await freeBasePort(quoinPortOffsets(1));
  const options = ['--dir', newDirectory(), '--hosts', '127.0.0.1', '--base-port', String(port), '--json'];
  const made = JSON.parse((await quoin(['init', ...options])).out);
  const node = new QuoinProcess(['start', '--config', made.nodes[0].configuration]);
  onTestFinished(async () => {
    node.signal('SIGKILL');
    await node.end();
  });
  await waitFor('the node to listen', TIMEOUT_MS, () => node.stdout.includes(' ready: ') || undefined);
  const admin = { QUOIN_URL: made.url, QUOIN_CA: made.ca, QUOIN_PASSWORD: made.password };
  const { password } = JSON.parse((await quoin(['user', 'add', 'app', '--json'], admin)).out);
  const variables = {
    KV_REST_API_URL: `https://127.0.0.1:${port + 1000}/v1/upstash/default`,
    KV_REST_API_TOKEN: `app.${password}`,
    NODE_EXTRA_CA_CERTS: made.ca,
  };
  expect(await runProgram(['upstash.mjs'], variables)).toBe('done\n');
});

test.each(variants([1, 3]))(
  'Upstash clients work on %d test nodes, whose httpUrl survives resets and never redirects',
  async (nodes) => {
    const cluster = await createTestCluster({ nodes, buckets: [{ name: 'wide', keys: 'spread' }] });
    onTestFinished(() => cluster.close());
    const base = `${cluster.httpUrl}/v1/upstash`;
    const variables = { KV_REST_API_URL: `${base}/default`, KV_REST_API_TOKEN: 'any' };
    expect(await runProgram(['upstash.mjs'], variables)).toBe('done\n');

    const post = async (path: string, body: unknown): Promise<unknown> =>
      await (await fetch(`${base}/${path}`, { method: 'POST', body: JSON.stringify(body) })).json();
    expect(await post('wide', ['CONFIG', 'SET', 'cluster-redirects', 'yes'])).toEqual({ result: 'OK' });
    for (const key of 'abcdefgh')
      expect(await post('wide/multi-exec', [['INCR', key]])).toEqual([{ result: 1 }]);
    expect(await post('wide', ['DBSIZE'])).toEqual({ result: 8 });

    await cluster.reset();
    expect(await post('wide', ['INCR', 'a'])).toEqual({ result: 1 });
    await cluster.kill('n1');
    await (nodes === 1 ? cluster.restart('n1') : cluster.leader());
    expect(await post('wide', ['INCR', 'a'])).toEqual({ result: 2 });
  },
);

test('the docs name the tested versions of the Upstash packages', () => {
  for (const name of ['@upstash/redis', '@upstash/ratelimit', '@vercel/kv'])
    expect(PAGE).toContain(`| \`${name}\` | ${installedVersions()[name]!.replace(/\.\d+$/, '')} |`);
});

campaignTest('the Upstash example of the docs runs', async () => {
  const built = pathToFileURL(join(ROOT, 'dist/src/testing/index.js')).href;
  const code = /^```js\n(.*?)^```/ms.exec(PAGE)![1]!.replace('quoin/testing', built);
  expect(await runProgram(['--input-type=module', '-e', code])).toBe('null\n');
});
