/** A log replica sends no snapshots, so a former primary must be able to follow it without one. */
import { expect, test } from 'vitest';
import { NodeWorld } from '../../support/nodes/nodes.js';

test.each([0, 1] as const)(
  'with acks %i, a primary that was cut off during a write serves again when its successor dies',
  async (acks) => {
    const world = new NodeWorld('primary with a log replica', 3);
    const buckets = [
      {
        name: 'default',
        replication: 'primary',
        engine: 'lmdb',
        ttlMs: 0,
        keys: 'together',
        primary: { acks },
      },
    ] as const;
    const nodes = [await world.start(0, { buckets }), await world.start(1, { buckets })];
    await world.start(2, { buckets, roles: ['log'] });
    await world.until('the cluster has formed', () => nodes.every(({ status }) => status.ready()));
    expect(await world.run(nodes[0]!, ['SET', 'key', 'first'])).toBe('+OK');
    await world.pass(1000);
    const group = nodes[0]!.status.map()!.slotOwners[nodes[0]!.data.bucketByName('default')!.slot!]!;
    const isPrimary = (number: number): boolean =>
      nodes[number]!.status.groupStatus()[group]!.furtherLogs![0]!.local!.role === 'leader';
    const [former, successor] = isPrimary(0) ? ([0, 1] as const) : ([1, 0] as const);

    world.separate([former], [successor, 2]);
    world.submit(nodes[former]!, ['SET', 'other', 'unreplicated']);
    await world.until('the other data node is the primary', () => isPrimary(successor));
    expect(await world.run(nodes[successor]!, ['SET', 'key', 'second'])).toBe('+OK');
    await world.pass(3000);
    world.crash(successor);
    world.fabric.healAll();

    await world.until('the former primary leads', () => isPrimary(former));
    expect(await world.run(nodes[former]!, ['GET', 'key'])).toBe('second');
  },
);
