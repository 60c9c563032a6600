/** A watcher in TypeScript keeps its position while a real node joins. */
import { writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { waitFor } from '../../../bench/support/wait.js';
import type { Change } from '../../../src/client/bucket/changes.js';
import { type Client, connect } from '../../../src/client/index.js';
import { Fleet, TIMEOUT_MS } from '../../support/processes/fleet.js';

const FOUNDERS = ['n1', 'n2', 'n3'];
/** In different slots, so that all groups have some. */
const KEYS = Array.from({ length: 12 }, (_, i) => `seen:${i}`);

let fleet: Fleet;
let client: Client;

beforeAll(async () => {
  fleet = await Fleet.prepare({ keys: 'spread', nodes: 4 });
  const join = FOUNDERS.map((id) => fleet.node(id).grpc);
  for (const { id, configuration, configurationPath } of fleet.nodes) {
    // The fourth node gets few slots, because each move takes time.
    const node = { ...(configuration.node as object), weight: FOUNDERS.includes(id) ? 1 : 0.01 };
    writeFileSync(configurationPath, stringify({ ...configuration, node, cluster: { join } }));
  }
  for (const id of FOUNDERS) fleet.startNode(id);
  await fleet.untilReady(FOUNDERS);
  client = connect({
    nodes: FOUNDERS.map((id) => `http://${fleet.node(id).http}`),
    timeoutMs: TIMEOUT_MS,
    attemptTimeoutMs: 30_000,
  });
});

afterAll(async () => {
  client?.close();
  await fleet?.stop();
});

/** Returns the list to which the changes are added, until the client is closed. */
async function watch(prefix: string): Promise<readonly Change[]> {
  const seen: Change[] = [];
  const changes = client.bucket().watch({ prefix });
  await changes.begun;
  void (async () => {
    for await (const change of changes) seen.push(change);
  })().catch(() => {});
  return seen;
}

async function hasJoined(): Promise<true | undefined> {
  const response = await fetch(`http://${fleet.node('n1').http}/v1/cluster/slots`);
  const { owners, moves } = (await response.json()) as { owners: { group: number }[]; moves: unknown[] };
  return (moves.length === 0 && owners.some(({ group }) => group === 4)) || undefined;
}

test('a watcher is not reset by a node that joins', async () => {
  const [busy, quiet] = [await watch('seen:'), await watch('quiet:')];
  const written: string[] = [];
  const write = async (): Promise<void> => {
    const value = String(written.length);
    await Promise.all(KEYS.map((key) => client.bucket().set(key, value)));
    written.push(value);
  };
  await write();
  fleet.startNode('n4');
  await fleet.untilReady(['n4']);
  await waitFor('the slots to move', 2 * TIMEOUT_MS, () => write().then(hasJoined), 200);
  await write();
  await client.bucket().set('quiet:key', 'last');
  const isDone = () => busy.length >= KEYS.length * written.length && quiet.length > 0;
  await waitFor('all changes', TIMEOUT_MS, () => isDone() || undefined);
  expect(quiet.map(({ type }) => type)).toEqual(['put']);
  expect(busy.map(({ type }) => type)).not.toContain('reset');
  for (const key of KEYS)
    expect(busy.filter((change) => change.key === key).map(({ value }) => String(value))).toEqual(written);
}, 400_000);
