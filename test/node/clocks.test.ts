/** Whole nodes whose wall clocks are wrong, or step: keys live as long as they were given, and writes go on. */
import { describe, expect, test } from 'vitest';
import type { Node } from '../../src/node/node.js';
import { testCaughtBugs } from '../support/caught-bugs.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import type { Word } from '../support/nodes/test-machine.js';

const HOUR_MS = 3_600_000;
const BUCKETS = [SPREAD_BUCKET, EVENTUAL_BUCKET];
/** What elections, messages and ticks may take. */
const LATE_MS = 150;

class ClockWorld extends NodeWorld {
  static async started(seed: string, skewsMs: readonly number[] = [0, 0, 0]): Promise<ClockWorld> {
    const world = new ClockWorld(seed, skewsMs.length);
    for (const [number, skewMs] of skewsMs.entries()) world.setClock(number, skewMs);
    await world.startAll({ buckets: BUCKETS });
    return world;
  }

  setClock(number: number, skewMs: number): void {
    this.machines[number]!.clock.skewMs = skewMs;
  }

  setClocks(skewMs: number): void {
    for (const [number] of this.machines.entries()) this.setClock(number, skewMs);
  }

  wallMs(number: number): number {
    return this.machines[number]!.clock.wallMs(this.scheduler.nowMs);
  }

  get all(): Node[] {
    return [...this.nodes.values()];
  }

  async restart(number: number): Promise<void> {
    const node = await this.start(number, { buckets: BUCKETS });
    await this.until('it is ready again', () => node.status.ready());
  }

  /** Returns how long a key written with a TTL of one second exists, on the node that sees it longest. */
  async lifeOf(bucket: string, at: Node, words: readonly Word[]): Promise<number> {
    expect(await this.run(at, words, { bucket })).toBe('+OK');
    const writtenMs = this.scheduler.nowMs;
    let lastPttl = Number.POSITIVE_INFINITY;
    for (;;) {
      const ttls: number[] = [];
      for (const node of this.all) ttls.push(Number(await this.run(node, ['pttl', words[1]!], { bucket })));
      const aliveMs = this.scheduler.nowMs - writtenMs;
      const highest = Math.max(...ttls);
      if (highest < 0 || aliveMs > 60_000) return aliveMs;
      // It counts down on every node.
      expect(highest).toBeLessThanOrEqual(Math.min(lastPttl, 1000 - aliveMs + LATE_MS));
      lastPttl = highest + LATE_MS;
      await this.pass(20);
    }
  }

  async expectLivesOneSecond(bucket: string, at: Node, key: string): Promise<void> {
    const lifeMs = await this.lifeOf(bucket, at, ['set', key, 'v', 'PX', 1000]);
    expect(lifeMs).toBeGreaterThanOrEqual(1000 - LATE_MS);
    expect(lifeMs).toBeLessThanOrEqual(1000 + LATE_MS);
  }
}

describe.each(['default', 'eventual'])('in bucket %s a key with one second to live', (bucket) => {
  test('is there for a second after all clocks have stepped', async () => {
    const world = await ClockWorld.started(`${bucket} steps`);
    for (const skewMs of [-60_000, HOUR_MS, -HOUR_MS]) {
      await world.run(world.all[0]!, ['set', 'before', 'v'], { bucket });
      world.setClocks(skewMs);
      for (const [number, node] of world.all.entries())
        await world.expectLivesOneSecond(bucket, node, `lock ${skewMs} ${number}`);
    }
  });

  test('is there for a second where clocks have always differed', async () => {
    const world = await ClockWorld.started(`${bucket} differ`, [1500, -1500, 400]);
    for (const [number, node] of world.all.entries())
      await world.expectLivesOneSecond(bucket, node, `lock ${number}`);
  });

  test('is there for a second when a node whose clock is an hour ahead comes back, leads and dies', async () => {
    const world = await ClockWorld.started(`${bucket} ahead`);
    await world.run(world.all[1]!, ['set', 'lasting', 'v', 'PX', HOUR_MS / 2], { bucket });
    for (const number of [0, 1, 2]) {
      world.crash(number);
      world.setClock(number, HOUR_MS);
      // Nothing is written meanwhile.
      await world.pass(3000);
      await world.restart(number);
      await world.pass(3000);
      await world.expectLivesOneSecond(bucket, world.nodes.get(number)!, `lock ${number}`);
      world.crash(number);
      world.setClock(number, 0);
      const other = world.all[0]!;
      await world.until('the others lead', () => world.all.every((node) => node.status.ready()));
      await world.expectLivesOneSecond(bucket, other, `other lock ${number}`);
      expect(await world.run(other, ['get', 'lasting'], { bucket })).toBe('v');
      await world.restart(number);
    }
  });

  test('is there for a second, and old keys can be written, after a restart under clocks that were set back', async () => {
    const world = await ClockWorld.started(`${bucket} restart`);
    for (const name of ['old', 'older']) await world.run(world.all[0]!, ['set', name, 'v'], { bucket });
    world.setClocks(-60_000);
    for (const number of [0, 1, 2]) {
      world.crash(number, 'keep');
      await world.restart(number);
      expect(await world.run(world.nodes.get(number)!, ['set', 'old', `${number}`], { bucket })).toBe('+OK');
    }
    for (const number of [0, 1, 2]) world.crash(number, 'keep');
    await world.startAll({ buckets: BUCKETS });
    expect(await world.run(world.all[0]!, ['set', 'older', 'w'], { bucket })).toBe('+OK');
    expect(await world.run(world.all[1]!, ['get', 'old'], { bucket })).toBe('2');
    await world.expectLivesOneSecond(bucket, world.all[2]!, 'lock');
  });
});

describe.each(['default', 'eventual'])('in bucket %s a time of day', (bucket) => {
  test.each([-60_000, HOUR_MS])(
    'follows the clock of the receiving node, after a clock step of %i ms',
    async (stepMs) => {
      const world = await ClockWorld.started(`${bucket} times`);
      await world.run(world.all[0]!, ['set', 'before', 'v'], { bucket });
      world.setClocks(stepMs);
      const [asked, other] = world.all;
      const at = world.wallMs(0) + 20_000;
      expect(await world.run(asked!, ['set', 'k', 'v', 'PXAT', at], { bucket })).toBe('+OK');
      expect(await world.run(asked!, ['pexpiretime', 'k'], { bucket })).toBe(at);
      const elsewhere = Number(await world.run(other!, ['pexpiretime', 'k'], { bucket }));
      expect(Math.abs(elsewhere - at)).toBeLessThan(100);
      expect(await world.run(asked!, ['expiretime', 'k'], { bucket })).toBe(Math.floor((at + 500) / 1000));
      expect(await world.run(asked!, ['quoin.get', 'k'], { bucket })).toEqual(['v', expect.anything(), at]);
      await world.pass(19_500);
      expect(await world.run(other!, ['get', 'k'], { bucket })).toBe('v');
      await world.pass(700);
      expect(await world.run(other!, ['get', 'k'], { bucket })).toBe(null);
      expect(await world.run(asked!, ['set', 'before', 'v', 'EXAT', 1], { bucket })).toBe('+OK');
      expect(await world.run(asked!, ['get', 'before'], { bucket })).toBe(null);
    },
  );
});

describe('writes to an eventual bucket', () => {
  test('go through a node whose clock was an hour ahead while it was alone, once it has been put right', async () => {
    const world = await ClockWorld.started('alone');
    world.crash(0, 'keep');
    world.setClock(0, HOUR_MS);
    for (const other of [1, 2]) {
      world.fabric.block(0, other);
      world.fabric.block(other, 0);
    }
    const alone = await world.start(0, { buckets: BUCKETS });
    const one = { bucket: 'eventual', quorum: { w: 1 } };
    await world.until('it serves', () => alone.status.state().phase === 'serving');
    expect(await world.run(alone, ['set', 'alone', 'v'], one)).toBe('+OK');
    world.crash(0, 'keep');
    world.setClock(0, 0);
    world.fabric.healAll();
    await world.restart(0);
    const node = world.nodes.get(0)!;
    expect(await world.run(node, ['set', 'new', 'v'], { bucket: 'eventual', quorum: { w: 3 } })).toBe('+OK');
    await world.expectLivesOneSecond('eventual', node, 'lock');
  });
});

testCaughtBugs({
  'entries-stamped-by-wall-clocks': 'default a key with one second to live > is there for a second after',
  'time-is-not-exchanged': 'eventual a key with one second to live > is there for a second where',
});
