/** What a node reports about its readiness, leaders and log when its cluster is degraded. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { addressOfNode } from '../../../sim/env/addresses.js';
import { changeLimits } from '../../../sim/limits.js';
import type { Node } from '../../../src/node/node.js';
import { effort } from '../../support/effort.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET } from '../../support/nodes/nodes.js';

const BUCKETS = [SPREAD_BUCKET, EVENTUAL_BUCKET];

describe('a node that is left alone', () => {
  test('is not ready and knows no leader until a majority is back', async () => {
    const world = new NodeWorld('alone', 3, { keys: 'spread' });
    const [first] = await world.startAll({ buckets: BUCKETS });
    world.crash(1);
    world.crash(2);
    await world.until('it is not ready', () => !first!.status.ready());
    await world.until('it knows no leader, not even itself', () =>
      first!.status.groupStatus().every(({ leader }) => leader === undefined),
    );
    expect(first!.status.peers.getProblem('n2')).toBe('node-1:9001: nothing listens there');
    const alone = { bucket: 'eventual', quorum: { r: 1, w: 1 } };
    expect(await world.run(first!, ['SET', 'key', 'value'], alone)).toBe('+OK');
    expect(await world.run(first!, ['GET', 'key'], alone)).toBe('value');
    await world.start(1, { buckets: BUCKETS });
    await world.until('it is ready', () => first!.status.ready());
    expect(await world.run(first!, ['SET', 'key', 'value'])).toBe('+OK');
  });

  test('is not ready when it only coordinates and there is no leader any more', async () => {
    const world = new NodeWorld('front', 4, { keys: 'spread' });
    for (const number of [0, 1, 2]) await world.start(number, { buckets: BUCKETS });
    const front = await world.start(3, { buckets: BUCKETS, roles: ['coordinator'] });
    await world.until('it is ready', () => front.status.ready());
    world.crash(1);
    world.crash(2);
    await world.until('it knows no leader', () =>
      front.status.groupStatus().every(({ leader }) => leader === undefined),
    );
    expect(front.status.ready()).toBe(false);
    expect(await world.run(front, ['SET', 'key', 'value'], { bucket: 'eventual', quorum: { w: 1 } })).toBe(
      '+OK',
    );
    await world.start(2, { buckets: BUCKETS });
    await world.until('it is ready again', () => front.status.ready());
  });
});

/** One of each replication. */
const ALL_BUCKETS = [
  SPREAD_BUCKET,
  EVENTUAL_BUCKET,
  { ...SPREAD_BUCKET, name: 'primary', replication: 'primary' },
  { ...SPREAD_BUCKET, name: 'mencius', replication: 'mencius' },
] as const;
const KEY_COUNT = effort(60, 12);

async function writeTo(world: NodeWorld, node: Node, value: string): Promise<void> {
  for (const { name: bucket } of ALL_BUCKETS)
    for (let number = 0; number < KEY_COUNT; number++)
      expect(await world.run(node, ['SET', `k${number}`, value], { bucket }), bucket).toBe('+OK');
}

async function expectIn(world: NodeWorld, node: Node, value: string): Promise<void> {
  for (const { name: bucket } of ALL_BUCKETS)
    for (let number = 0; number < KEY_COUNT; number++)
      expect(await world.run(node, ['GET', `k${number}`], { bucket }), bucket).toBe(value);
}

/** Returns the applied index of every log, in the order of groups and replications. */
function appliedIn(nodes: readonly Node[]): number[] {
  const of = (node: Node): number[] =>
    node.status
      .groupStatus()
      .flatMap(({ local, furtherLogs = [] }) => [
        local?.appliedIndex ?? 0,
        ...furtherLogs.map((log) => log.local?.appliedIndex ?? 0),
      ]);
  const [first = [], ...others] = nodes.map(of);
  return first.map((index, log) => Math.max(index, ...others.map((other) => other[log] ?? 0)));
}

describe('a node that was away, in a cluster with buckets of every replication', () => {
  const options = { buckets: ALL_BUCKETS };

  async function cluster(name: string): Promise<{ readonly world: NodeWorld; readonly nodes: Node[] }> {
    const world = new NodeWorld(name, 3, { keys: 'spread' });
    const nodes = await world.startAll(options);
    await writeTo(world, nodes[0]!, 'before');
    return { world, nodes };
  }

  /** Checks that a node is ready only once it has all that the others had when it returned, so that the next node can be stopped. */
  async function expectSafe(world: NodeWorld, [first, second]: readonly Node[], third: Node): Promise<void> {
    const missed = appliedIn([first!, second!]);
    await world.until('it is ready', () => third.status.ready());
    for (const [log, index] of appliedIn([third]).entries())
      expect(index).toBeGreaterThanOrEqual(missed[log]!);
    world.crash(0);
    await world.until('the others lead', () => second!.status.ready() && third.status.ready());
    await expectIn(world, third, 'meanwhile');
    await writeTo(world, third, 'after');
    await expectIn(world, second!, 'after');
  }

  test.each(['stopped', 'lost its disk'])('and has %s is ready once another may stop', async (how) => {
    const { world, nodes } = await cluster(how);
    world.crash(2);
    if (how !== 'stopped') {
      world.machines[2]!.disk.wipe();
      world.contents[2]!.wipe();
    }
    await writeTo(world, nodes[0]!, 'meanwhile');
    const third = await world.start(2, options);
    expect(third.status.ready()).toBe(false);
    await expectSafe(world, nodes, third);
  });

  test('and has lost its store, but not its log, is not ready before it has the keys again', async () => {
    const world = new NodeWorld('lost store', 3);
    const [first] = await world.startAll();
    onTestFinished(changeLimits({ retainedLogEntries: 0 }));
    for (let round = 0; round < 4; round++) {
      await world.run(first!, ['SET', 'key', 'value']);
      await world.pass(1500);
    }
    world.crash(2);
    world.contents[2]!.wipe();
    const third = await world.start(2);
    await world.until('it is ready', () => third.status.ready());
    for (const { group, local } of third.status.groupStatus())
      expect(local?.voters, `group ${group}`).toContain('n3');
  });

  test('and was cut off is ready once another may stop', async () => {
    const { world, nodes } = await cluster('cut off');
    for (const other of [0, 1]) {
      world.fabric.block(2, other);
      world.fabric.block(other, 2);
    }
    await world.until('it misses the others', () => !nodes[2]!.status.ready());
    await writeTo(world, nodes[0]!, 'meanwhile');
    await world.pass(2000);
    world.fabric.healAll();
    expect(nodes[2]!.status.ready()).toBe(false);
    await expectSafe(world, nodes, nodes[2]!);
  });

  test('and is gone has a replacement that is ready once another may stop', async () => {
    const world = new NodeWorld('successor', 4, { keys: 'spread' });
    const founding = { ...options, join: [0, 1, 2].map((number) => addressOfNode(number)) };
    const nodes = await Promise.all([0, 1, 2].map((number) => world.start(number, founding)));
    await world.until('all are ready', () => nodes.every((node) => node.status.ready()));
    world.crash(2);
    await writeTo(world, nodes[0]!, 'meanwhile');
    const spare = await world.start(3, { ...founding, spare: true });
    await world.until('the spare is ready', () => spare.status.ready());
    await world.settled(nodes[0]!.admin.nodes.replace('n3', 'n4'));
    await world.until('it knows of its new place', () =>
      spare.status.map()!.groups[1]!.members.includes('n4'),
    );
    expect(spare.status.ready()).toBe(false);
    await expectSafe(world, nodes, spare);
  });
});

describe('a node that is up to date', () => {
  test('stays ready under load, and while others join', async () => {
    const world = new NodeWorld('steady', 4, { keys: 'spread' });
    const options = { buckets: ALL_BUCKETS, join: [0, 1, 2].map((number) => addressOfNode(number)) };
    const nodes = await Promise.all([0, 1, 2].map((number) => world.start(number, options)));
    await world.until('all are ready', () => nodes.every((node) => node.status.ready()));
    const hasLeaders = (node: Node): boolean =>
      node.status.lifecycle.readinessReasons().every(({ isLeaderless }) => isLeaderless);
    for (let round = 0; round < 16; round++) {
      if (round === 4) {
        // It becomes a member of groups all the same.
        await world.settled(nodes[0]!.admin.slots.pause(true));
        await world.start(3, options);
      }
      const replies = ALL_BUCKETS.flatMap(({ name: bucket }) =>
        Array.from({ length: 20 }, (_, key) =>
          world.submit(nodes[round % 3]!, ['SET', `k${key}`, 'x'.repeat(1000)], { bucket }),
        ),
      );
      await world.until('all is written', () => {
        for (const node of nodes)
          if (!hasLeaders(node))
            expect.fail(`${node.id}: ${JSON.stringify(node.status.lifecycle.readinessReasons())}`);
        return replies.every(({ length }) => length > 0);
      });
      await world.pass(500);
    }
  });
});

describe('an eventual bucket', () => {
  test('refuses commands over several keys that read before they write, whatever the slots of the keys', async () => {
    const world = new NodeWorld('several keys', 3, { keys: 'spread' });
    const [node] = await world.startAll({ buckets: BUCKETS });
    const commands = [
      ['RENAME', 'a', 'b'],
      ['RENAMENX', 'a', 'b'],
      ['COPY', 'a', 'b'],
      ['MSETNX', 'a', '1', 'b', '2'],
      ['RENAME', '{t}a', '{t}b'],
    ];
    for (const words of commands)
      expect(await world.run(node!, words, { bucket: 'eventual' }), words.join(' ')).toMatch(
        /reads before it writes/,
      );
    expect(await world.run(node!, ['RENAME', 'a', 'b'])).toMatch(/CROSSSLOT/);
  });
});

describe('the counters of the log', () => {
  test('add up its syncs and what was written, also when the log has become shorter', async () => {
    const world = new NodeWorld('log counters', 3, { keys: 'spread' });
    const [node] = await world.startAll({ checkpointIntervalMs: 100 });
    for (let i = 0; i < 200; i++) expect(await world.run(node!, ['SET', `k${i}`, 'v'])).toBe('+OK');
    const { logSyncs, logSyncMs, logTotalSyncMs, logWrittenBytes } = node!.status.counters();
    expect(logSyncs).toBeGreaterThan(100);
    expect(logSyncMs).toBeGreaterThan(0);
    expect(logTotalSyncMs).toBeGreaterThan(10 * logSyncMs);
    for (let i = 0; i < 20; i++) await world.run(node!, ['SET', `k${i}`, 'w']);
    const later = node!.status.counters();
    expect(later.logTotalSyncMs).toBeGreaterThan(logTotalSyncMs);
    expect(later.logWrittenBytes).toBeGreaterThan(logWrittenBytes);
  });
});
