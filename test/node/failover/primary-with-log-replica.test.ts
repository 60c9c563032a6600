/** A log replica of a `primary` log appends no entries and sends no snapshots, so a data node must take over from it without either. */
import { expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';

const LOG_NODE = 2;

async function startCluster(acks: 0 | 1, options: StartOptions = {}) {
  const world = new NodeWorld('primary with a log replica', 3);
  const buckets: StartOptions['buckets'] = [
    {
      name: 'default',
      replication: 'primary',
      engine: 'lmdb',
      ttlMs: 0,
      keys: 'together',
      primary: { acks },
    },
  ];
  const start = (number: number) =>
    world.start(number, { ...options, buckets, ...(number === LOG_NODE && { roles: ['log'] }) });
  const getNode = (number: number) => world.nodes.get(number)!;
  for (const number of [0, 1, LOG_NODE]) await start(number);
  await world.until('the cluster has formed', () => getNode(0).status.ready() && getNode(1).status.ready());
  expect(await world.run(getNode(0), ['SET', 'key', 'first'])).toBe('+OK');
  await world.pass(1000);
  const slot = getNode(0).data.bucketByName('default')!.slot!;
  const getOwner = (): number => getNode(LOG_NODE).status.map()!.slotOwners[slot]!;
  const isPrimary = (number: number): boolean =>
    getNode(number).status.groupStatus()[getOwner()]?.furtherLogs?.[0]?.local?.role === 'leader';
  const listPrimaryFirst = () => (isPrimary(0) ? ([0, 1] as const) : ([1, 0] as const));
  return { world, start, getNode, slot, getOwner, isPrimary, listPrimaryFirst };
}

test.each([0, 1] as const)(
  'with acks %i, a primary that was cut off during a write serves again when its successor dies',
  async (acks) => {
    const { world, getNode, isPrimary, listPrimaryFirst } = await startCluster(acks);
    const [former, successor] = listPrimaryFirst();
    world.separate([former], [successor, LOG_NODE]);
    world.submit(getNode(former), ['SET', 'other', 'unreplicated']);
    await world.until('the other data node is the primary', () => isPrimary(successor));
    expect(await world.run(getNode(successor), ['SET', 'key', 'second'])).toBe('+OK');
    await world.pass(3000);
    world.crash(successor);
    world.fabric.healAll();

    await world.until('the former primary leads', () => isPrimary(former));
    expect(await world.run(getNode(former), ['GET', 'key'])).toBe('second');
  },
);

test('a data node that has yet to apply an import takes over from a restarted log replica', async () => {
  const { world, start, getNode, slot, getOwner, isPrimary, listPrimaryFirst } = await startCluster(1);
  const group = getOwner() === 1 ? 2 : 1;
  await world.settled(getNode(0).admin.slots.plan([{ first: slot, last: slot, group }]));
  await world.until('the slot has moved', () => getOwner() === group);
  const [primary, replica] = listPrimaryFirst();
  world.crash(replica);
  expect(await world.run(getNode(primary), ['SET', 'key', 'second'])).toBe('+OK');
  world.crash(primary);
  world.crash(LOG_NODE);
  await start(LOG_NODE);
  await start(replica);

  await world.until('the data node leads', () => getNode(replica).status.ready() && isPrimary(replica));
  expect(await world.run(getNode(replica), ['GET', 'key'])).toBe('second');
});

test('with deferred syncs, a primary completes the snapshot of the member that its majority needs', async () => {
  onTestFinished(changeLimits({ retainedLogEntries: 0 }));
  const { world, start, getNode, listPrimaryFirst } = await startCluster(1, { sync: 'never' });
  const [primary, replica] = listPrimaryFirst();
  await world.pass(5000);
  world.ended(replica);
  world.contents[replica]!.wipe();
  expect(await world.run(getNode(primary), ['SET', 'key', 'second'])).toBe('+OK');
  world.ended(LOG_NODE);
  await start(replica);

  expect(await world.run(getNode(primary), ['SET', 'key', 'third'])).toBe('+OK');
});
