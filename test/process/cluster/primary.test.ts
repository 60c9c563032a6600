/**
 * Primaries that are killed while clients write: with the `acks` that the bucket `primary` has from the start, no acknowledged
 * write is lost, and the next primary is there without an intervention.
 */
import { expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { type Fleet, QuoinProcess, TIMEOUT_MS, withFleet } from '../../support/processes/fleet.js';

const WRITERS = 8;
/** Acknowledged under each primary, so that there is something to lose. */
const WRITES_PER_PRIMARY = 100;

interface Primary {
  readonly group: number;
  readonly primary: string | null;
}

async function primariesAt(fleet: Fleet, node: string): Promise<readonly Primary[]> {
  const answer = await fetch(`http://${fleet.node(node).http}/v1/cluster/primaries`);
  return ((await answer.json()) as { readonly primaries: readonly Primary[] }).primaries;
}

async function keysAt(fleet: Fleet, node: string): Promise<readonly string[]> {
  const keys: string[] = [];
  let cursor: string | null = '0';
  while (cursor !== null) {
    const url = `http://${fleet.node(node).http}/v1/kv/primary?limit=10000&cursor=${cursor}`;
    const page = (await (await fetch(url)).json()) as {
      readonly keys: string[];
      readonly cursor: string | null;
    };
    keys.push(...page.keys);
    cursor = page.cursor;
  }
  return keys;
}

test('a primary that is killed under load takes no acknowledged write with it', async () => {
  // A killed primary is noticed by its connections. A short election timeout could abort the handover at the end.
  await withFleet({}, async (fleet) => {
    const acknowledged: string[] = [];
    let isOver = false;
    const write = async (writer: number): Promise<void> => {
      for (let n = 0; !isOver; n++) {
        const running = fleet.running();
        const { http } = running[n % running.length]!;
        const key = `${writer}-${n}`;
        try {
          const answer = await fetch(`http://${http}/v1/kv/primary/${key}`, { method: 'PUT', body: key });
          await answer.arrayBuffer();
          if (answer.status === 204) acknowledged.push(key);
        } catch {
          // The node was killed: the outcome is unknown.
        }
      }
    };
    const writers = Array.from({ length: WRITERS }, (_, writer) => write(writer));
    const grow = async (): Promise<void> => {
      const wanted = acknowledged.length + WRITES_PER_PRIMARY;
      await waitFor('writes to go on', TIMEOUT_MS, () => acknowledged.length >= wanted || undefined);
    };
    await grow();
    const killed = (await primariesAt(fleet, 'n1'))[0]?.primary ?? 'n1';
    await fleet.kill(killed);
    await grow();
    fleet.startNode(killed);
    await fleet.untilReady([killed]);
    await grow();
    isOver = true;
    await Promise.all(writers);
    await fleet.untilReady();
    const stored = new Set(await keysAt(fleet, 'n1'));
    expect(acknowledged.filter((key) => !stored.has(key))).toEqual([]);

    const { group, primary } = (await primariesAt(fleet, 'n1'))[0]!;
    const to = fleet.nodes.find(({ id }) => id !== primary)!.id;
    const order = new QuoinProcess([
      ...['cluster', 'failover', String(group), '--to', to],
      ...['--http', fleet.node('n3').http],
    ]);
    expect((await order.end()).code).toBe(0);
    expect(order.stdout).toBe(`${to} is the primary of ${group}\n`);
  });
});
