/** Workloads of Redis clients that wait for their node. Each command must run once, except where `WaitingClient` has lost a reply. */
import { setTimeout as delay } from 'node:timers/promises';
import { expect } from 'vitest';
import { TIMEOUT_MS } from '../processes/fleet.js';
import { RETRY_MS, WaitingClient } from './waiting-client.js';
import type { Workload } from './workload.js';

const CALLS_IN_FLIGHT = 10;
const CALLS_IN_SERIES = 3;
const INCREMENT = "return redis.call('INCR', KEYS[1])";
const POLLING = { timeout: TIMEOUT_MS };

export const WAITERS: Readonly<Record<string, Workload>> = {
  /** Each node has a counter, with INCRs and a script in flight on one connection. */
  async counter(context) {
    const { linearizable, nodes, loops, tags } = context;
    if (linearizable === undefined) return undefined;
    const checks = nodes.map((node, index) => {
      const client = new WaitingClient(context, node, linearizable);
      const key = `${tags[index % tags.length]}counter:${node.id}`;
      const counts = new Set<unknown>();
      const count = async (_: unknown, caller: number): Promise<void> => {
        for (let call = 0; call < CALLS_IN_SERIES; call++) {
          const reply = await (caller === 0
            ? client.call('EVAL', INCREMENT, 1, key)
            : client.call('INCR', key));
          if (counts.has(reply)) expect.fail(`two calls got ${String(reply)}`);
          counts.add(reply);
        }
      };
      loops.repeat(`counter at ${node.id}`, async () => {
        await Promise.all(Array.from({ length: CALLS_IN_FLIGHT }, count));
      });
      return async () => {
        const excess = Number(await client.call('GET', key)) - counts.size;
        expect(excess, `the excess at ${node.id}`).toBeGreaterThanOrEqual(0);
        expect(excess, `the excess at ${node.id}`).toBeLessThanOrEqual(client.countIndeterminate());
      };
    });
    return async () => void (await Promise.all(checks.map((check) => check())));
  },

  async pipelines(context) {
    const { nodes, buckets, tags, loops } = context;
    for (const [index, { name, model }] of buckets.entries())
      for (const node of name === 'default' ? nodes : [nodes[index % nodes.length]!]) {
        const client = new WaitingClient(context, node, name);
        loops.repeat(`pipelines in ${name} at ${node.id}`, async (round) => {
          const key = `${tags[round % tags.length]}pipelined:${node.id}:${round}`;
          const { incidentCount } = client;
          const [, written, , deleted] = await Promise.all([
            client.call('SET', key, round),
            client.call('GET', key),
            client.call('DEL', key),
            client.call('GET', key),
          ]);
          // A command that is sent again may run after those that followed it.
          if (model !== 'eventual' && client.incidentCount === incidentCount)
            expect([written, deleted]).toEqual([`${round}`, null]);
        });
      }
    return undefined;
  },

  /** Each job reaches exactly one of the blocked consumers. */
  async queue(context) {
    const { linearizable, nodes, loops, tags } = context;
    if (linearizable === undefined) return undefined;
    const [jobs, done] = [`${tags[0]}jobs`, `${tags[0]}done`];
    const pushed: string[] = [];
    const taken: unknown[] = [];
    const consumers = [...nodes, ...nodes].map((node) => new WaitingClient(context, node, linearizable));
    for (const consumer of consumers)
      (async () => {
        for (;;) taken.push(await consumer.call('BLMOVE', jobs, done, 'LEFT', 'RIGHT', 0));
      })().catch((error: unknown) => loops.fail('queue', error));
    const countTaken = (): number =>
      consumers.reduce((sum, each) => sum + each.countIndeterminate(), taken.length);
    const producer = new WaitingClient(context, nodes[0]!, linearizable);
    loops.repeat('queue', async (round) => {
      pushed.push(`${round}a`, `${round}b`);
      await producer.call('RPUSH', jobs, ...pushed.slice(-2));
      await expect.poll(countTaken, POLLING).toBeGreaterThanOrEqual(pushed.length);
    });
    return async () => {
      await expect.poll(() => producer.call('LLEN', jobs), POLLING).toBe(0);
      const moved = (await producer.call('LRANGE', done, 0, -1)) as unknown[];
      expect([...new Set(moved)]).toEqual(pushed);
      expect(moved.length - pushed.length, 'repeated jobs').toBeLessThanOrEqual(
        2 * producer.countIndeterminate(),
      );
      await expect.poll(countTaken, POLLING).toBeGreaterThanOrEqual(moved.length);
      for (const job of taken) {
        expect(moved).toContain(job);
        moved.splice(moved.indexOf(job), 1);
      }
    };
  },

  /** Messages arrive in order and at most once. A node that seems unreachable is skipped, and then PUBLISH does not count it. */
  async channel(context) {
    const { nodes, loops, tags } = context;
    const subscriber = new WaitingClient(context, nodes[0]!);
    const publisher = new WaitingClient(context, nodes.at(-1)!);
    const counted: number[] = [];
    const received: number[] = [];
    let sentCount = 0;
    subscriber.redis.on('message', (_, message) => received.push(Number(message)));
    await subscriber.call('subscribe', tags[0]);
    loops.repeat('channel', async () => {
      while ((await publisher.call('PUBLISH', tags[0], ++sentCount)) === 0) await delay(RETRY_MS);
      counted.push(sentCount);
    });
    return async () => {
      const listMissing = (): number[] =>
        subscriber.incidentCount > 0 ? [] : counted.filter((number) => !received.includes(number));
      await expect.poll(listMissing, POLLING).toEqual([]);
      expect(received).toEqual(received.toSorted((one, other) => one - other));
      expect(received.length - new Set(received).size).toBeLessThanOrEqual(publisher.countIndeterminate());
    };
  },
};
