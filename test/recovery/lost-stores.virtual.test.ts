/** The stores of most nodes are gone at once, their logs are whole, and one node has all. */
import { afterAll, expect, test } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { computeSlot } from '../../src/base/slots.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import { decodeGroupNote, groupNoteName } from '../../src/replication/group-note.js';
import { toLogNumber } from '../../src/replication/log/log-protocol.js';
import { LOG_PROTOCOLS } from '../../src/replication/log/protocols.js';
import { variants } from '../support/effort.js';
import { NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import { bytes } from '../support/nodes/test-machine.js';

/** Logs are truncated up to the last checkpoint. */
afterAll(changeLimits({ retainedLogEntries: 0 }));

/** Mencius keeps this many entries more than others do. */
const WRITES = 500;
const KEY = 'n';

test('a node gets the state of the cluster map back although the map does not change', async () => {
  const world = new NodeWorld('idle map', 3);
  const options = { checkpointIntervalMs: 200 };
  const [node] = await world.startAll(options);
  await world.settled(node!.admin.buckets.create({ ...SPREAD_BUCKET, name: 'other' }));
  await world.pass(1000);
  world.crash(2, 'keep');
  world.contents[2]!.wipe();
  const restarted = await world.start(2, options);
  await world.until(
    'it votes again',
    () => restarted.status.groupStatus()[0]?.local?.voters.length === 3,
    10_000,
  );
  await world.until('it is ready', () => restarted.status.ready(), 10_000);
});

test.each(variants(['mencius', 'raft'] as const))(
  'groups of every replication go on, where %s decides the cluster map',
  async (first) => {
    const buckets: BucketSpecification[] = [
      { ...SPREAD_BUCKET, replication: first },
      ...LOG_PROTOCOLS.map(({ replication }) => ({
        ...SPREAD_BUCKET,
        name: replication === first ? 'same' : replication,
        replication,
      })),
    ];
    const names = buckets.map(({ name }) => name);
    const world = new NodeWorld('lost stores', 3);
    const options = { buckets, checkpointIntervalMs: 200 };
    const [node] = await world.startAll(options);
    for (let i = 1; i <= WRITES; i++)
      for (const bucket of names) expect(await world.run(node!, ['INCR', KEY], { bucket })).toBe(i);
    const slot = computeSlot(bytes(KEY));
    const { group } = node!.data.locate(slot);
    await world.until('all states reflect the writes durably', () =>
      LOG_PROTOCOLS.every((protocol) => {
        const name = groupNoteName(toLogNumber(protocol, group));
        return world.contents.every(
          ({ notes }) => decodeGroupNote(group, notes.get(name) ?? Buffer.alloc(0)).appliedIndex >= WRITES,
        );
      }),
    );

    for (const number of [0, 1, 2]) world.crash(number, 'keep');
    for (const number of [1, 2]) world.contents[number]!.wipe();
    const nodes = await world.startAll(options);
    for (const [i, restarted] of nodes.entries())
      for (const bucket of names)
        expect(await world.run(restarted, ['INCR', KEY], { bucket })).toBe(WRITES + i + 1);
    await world.until(
      'all have their states',
      () => new Set(nodes.map((restarted) => restarted.status.digestOfSlot(slot))).size === 1,
    );
    world.crash(0);
    for (const bucket of names)
      expect(await world.run(nodes[1]!, ['INCR', KEY], { bucket })).toBe(WRITES + nodes.length + 1);
  },
);
