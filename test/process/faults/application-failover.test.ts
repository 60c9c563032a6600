/** BullMQ on ioredis, node-redis and redis-py lose their own node, through Sentinel and through `deploy/haproxy`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ROOT } from '../../../bench/support/checkout.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { FailoverDrill, SERVER_FAULTS } from '../../support/failover/drill.js';
import { DEADLINE_MS, Site } from '../../support/failover/site.js';
import { QUOIN_STORE } from '../../support/failover/stores.js';
import { requireTools } from '../../support/tools.js';

requireTools(
  'curl',
  'haproxy',
  'iproute2',
  'namespaces',
  'nftables',
  'python3-redis',
  'redis-cli',
  'redis-packages',
  'util-linux',
);

/** Each client still sends a write to a silent node before it gives up on that node. */
const PAUSE_MS = IS_CAMPAIGN ? 100 : 300;
const timeout = 3 * DEADLINE_MS;

let site: Site;
let drill: FailoverDrill;

beforeAll(async () => {
  site = await Site.open();
  drill = new FailoverDrill(site, QUOIN_STORE, PAUSE_MS);
  await drill.start();
}, timeout);

afterAll(() => site.close());

test('the tested clients use the options from failover.md', () => {
  const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
  const programs = ['sentinel-options.mjs', 'failover.mjs', 'failover.py', 'failover.php']
    .map((name) => read(`test/packages/${name}`))
    .join('');
  const examples = [...read('docs/start/failover.md').matchAll(/```(?:js|python|php)\n(.*?)```/gs)];
  expect(examples).toHaveLength(5);
  for (const [, example] of examples) expect(programs).toContain(example);
});

// `cut-off.full.test.ts` and `late-writes.full.test.ts` of `test/api/resp` prove the node's part of the other faults in virtual time.
test.each(SERVER_FAULTS.filter((fault) => IS_CAMPAIGN || fault === 'killed' || fault === 'unplugged'))(
  'all clients fail over to another node when theirs is %s',
  { timeout },
  async (fault) => {
    const stuck = [...(await drill.run(fault))].filter(([, gapMs]) => gapMs === Infinity);
    expect(stuck, site.listComplaints().join('\n')).toEqual([]);
  },
);

test('no acknowledged job is lost', { timeout }, async () => {
  expect(await drill.listLostJobs()).toEqual([]);
});

test('no restarted node has undone an overwrite or a delete', { timeout }, async () => {
  expect(await drill.listUndoneChanges()).toEqual([]);
});
