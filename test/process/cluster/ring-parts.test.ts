/**
 * Two parts of a ring, which version 0.2.0 has run one after the other, merge when they run together.
 * `test/node/topologies/ring-splits.test.ts` proves the same for parts of this version.
 *
 * `fixtures/ring-0.2.tar.gz` has the data directories of three nodes. Together they had the buckets `default` and `ledger` with
 * the keys `early:1` to `early:40`. Then n1 alone made `orders` and `both` with keys `left:*`, the other two `carts` and `both`
 * with `right:*`, and each part was killed. The new buckets have the numbers 5 and 6 in both parts, and `both` has another engine
 * in each.
 */
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { Fleet, type FleetNode, SLOW_ELECTIONS, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('tar');

const FIXTURE = fileURLToPath(new URL('../fixtures/ring-0.2.tar.gz', import.meta.url));
const KEYS = 40;
const RING = { cluster: { topology: 'chord', name: 'ring', ...SLOW_ELECTIONS }, sections: { buckets: [] } };

async function ask(node: FleetNode, path: string): Promise<Response> {
  return await fetch(`http://${node.http}/v1/${path}`, {
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
}

/** Every node has all keys of these parts in a bucket, and no others. */
async function expectParts(fleet: Fleet, bucket: string, parts: readonly string[]): Promise<void> {
  for (const node of fleet.nodes) {
    const keys = await waitFor(`${node.id} to have all of ${bucket}`, TIMEOUT_MS, async () => {
      const answer = await ask(node, `kv/${bucket}?limit=1000`);
      const found = answer.ok ? ((await answer.json()) as { readonly keys: readonly string[] }).keys : [];
      return found.length >= parts.length * KEYS ? found : undefined;
    });
    const wanted = parts.flatMap((part) =>
      Array.from({ length: KEYS }, (_, index) => `${part}:${index + 1}`),
    );
    expect([...keys].sort()).toEqual(wanted.sort());
    // With r = 1 a read may ask a replica that is still behind those that were listed.
    for (const part of parts)
      await expect
        .poll(async () => (await ask(node, `kv/${bucket}/${part}:7`)).text())
        .toBe(`${bucket}-${part}-7`);
  }
}

async function startAll(fleet: Fleet): Promise<void> {
  for (const { id } of fleet.nodes) fleet.startNode(id);
  await fleet.untilReady();
}

async function expectWhole(fleet: Fleet): Promise<void> {
  await expectParts(fleet, 'default', ['early']);
  await expectParts(fleet, 'orders', ['left']);
  await expectParts(fleet, 'carts', ['right']);
  await expectParts(fleet, 'both', ['left', 'right']);
}

async function withRing(work: (fleet: Fleet) => Promise<void>): Promise<void> {
  const fleet = await Fleet.prepare(RING);
  try {
    await work(fleet);
  } catch (error) {
    process.stderr.write(fleet.output());
    throw error;
  } finally {
    await fleet.stop();
  }
}

test('the ring data of version 0.2.0 opens intact, also on other ports', () =>
  withRing(async (fleet) => {
    execFileSync('tar', ['-xzf', FIXTURE, '-C', fleet.directory]);
    await startAll(fleet);
    await expectWhole(fleet);
    await expectParts(fleet, 'ledger', ['early']);
    const { buckets } = (await (await ask(fleet.nodes[0]!, 'buckets')).json()) as {
      readonly buckets: readonly { readonly id: number; readonly name: string }[];
    };
    expect(buckets).toEqual(expect.arrayContaining([expect.objectContaining({ id: 4, name: 'ledger' })]));
    if (!IS_CAMPAIGN) return;
    await fleet.kill('n1', 'n2', 'n3');
    await startAll(fleet);
    await expectWhole(fleet);
  }));
