/**
 * Workloads on the nodes and groups that a fault does not touch. They never reconnect or retry, so a single error or closed
 * connection fails the drill.
 */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { text } from 'node:stream/consumers';
import { connect as connectTls } from 'node:tls';
import { Redis } from 'ioredis';
import { expect, onTestFinished } from 'vitest';
import { splitAddress } from '../../../src/base/network/address.js';
import { type FleetNode, TIMEOUT_MS } from '../processes/fleet.js';
import { useScript } from '../processes/steady-workloads.js';
import { RespSocket } from '../resp-socket.js';
import type { Context, Workload } from './workload.js';

/** Together these replies are more than the kernel buffers for a socket. */
const UNREAD_REPLIES = 24;
const UNREAD_VALUE = 'v'.repeat(256 * 1024);

async function connectOnce({ login, loops }: Context, node: FleetNode, bucket = 'default'): Promise<Redis> {
  const redis = new Redis({
    ...splitAddress(node.resp),
    ...login,
    connectTimeout: TIMEOUT_MS,
    retryStrategy: () => null,
  });
  onTestFinished(() => redis.disconnect());
  for (const event of ['error', 'end'])
    redis.on(event, (error: unknown) =>
      loops.fail(`a connection to ${bucket} at ${node.id}`, error ?? 'closed'),
    );
  await redis.select(bucket);
  return redis;
}

export const BYSTANDERS: Readonly<Record<string, Workload>> = {
  async pipelines(context) {
    const { nodes, buckets, tags, loops } = context;
    for (const [index, { name, model }] of buckets.entries())
      for (const node of name === 'default' ? nodes : [nodes[index % nodes.length]!]) {
        const redis = await connectOnce(context, node, name);
        loops.repeat(`pipelines in ${name} at ${node.id}`, async (round) => {
          const key = `${tags[round % tags.length]}pipelined:${node.id}`;
          const [, written, , deleted] = await Promise.all([
            redis.set(key, round),
            redis.get(key),
            redis.del(key),
            redis.get(key),
          ]);
          if (model !== 'eventual') expect([written, deleted]).toEqual([`${round}`, null]);
        });
      }
    return undefined;
  },

  /** What one node has acknowledged, the next one reads. */
  async http({ nodes, buckets, tags, loops, login }) {
    const agent = new Agent({ ...login.tls, keepAlive: true });
    onTestFinished(() => agent.destroy());
    const send = async (node: number, method: string, path: string, body?: string): Promise<string> => {
      const options = { agent, method, auth: `${login.username}:${login.password}` };
      const sent = request(`https://${nodes[node % nodes.length]!.http}/v1/kv/${path}`, options).end(body);
      const [response] = (await once(sent, 'response')) as [IncomingMessage];
      return `${response.statusCode} ${await text(response)}`;
    };
    loops.repeat('http', async (round) => {
      const { name, model } = buckets[round % buckets.length]!;
      const path = `${name}/${tags[round % tags.length]}http`;
      expect(await send(round, 'PUT', path, `${round}`), path).toBe('204 ');
      if (model !== 'eventual') expect(await send(round + 1, 'GET', path), path).toBe(`200 ${round}`);
    });
    return undefined;
  },

  async script(context) {
    const { linearizable, nodes, loops, tags } = context;
    if (linearizable === undefined) return undefined;
    return useScript(loops, await connectOnce(context, nodes[0]!, linearizable), tags[0]);
  },

  /** Each job reaches exactly one of the blocked consumers. */
  async queue(context) {
    const { linearizable, nodes, loops, tags } = context;
    if (linearizable === undefined) return undefined;
    const [jobs, done] = [`${tags[0]}jobs`, `${tags[0]}done`];
    const pushed: string[] = [];
    const taken: unknown[] = [];
    for (const node of [...nodes, ...nodes]) {
      const consumer = await connectOnce(context, node, linearizable);
      (async () => {
        for (;;) taken.push(await consumer.blmove(jobs, done, 'LEFT', 'RIGHT', 0));
      })().catch((error: unknown) => loops.fail(`queue at ${node.id}`, error));
    }
    const producer = await connectOnce(context, nodes[0]!, linearizable);
    loops.repeat('queue', async (round) => {
      pushed.push(`${round}a`, `${round}b`);
      await producer.rpush(jobs, ...pushed.slice(-2));
      await expect.poll(() => taken.toSorted()).toEqual(pushed.toSorted());
    });
    return async () => expect(await producer.lrange(done, 0, -1)).toEqual(pushed);
  },

  async channel(context) {
    const { nodes, loops, tags } = context;
    const [subscriber, publisher] = [
      await connectOnce(context, nodes[0]!),
      await connectOnce(context, nodes.at(-1)!),
    ];
    const sent: string[] = [];
    const received: string[] = [];
    await subscriber.on('message', (_, message) => received.push(message)).subscribe(tags[0]);
    loops.repeat('channel', async (round) => {
      sent.push(`${round}`);
      await publisher.publish(tags[0], `${round}`);
    });
    return () => expect.poll(() => received).toEqual(sent);
  },

  /** A client stops reading before the fault, and gets all its replies afterwards. */
  async backlog({ nodes, login, tags }) {
    const client = new RespSocket(connectTls({ ...splitAddress(nodes[0]!.resp), ...login.tls }));
    onTestFinished(() => client.close());
    const key = `${tags[0]}unread`;
    expect(await client.command('AUTH', login.username, login.password)).toBe('OK');
    expect(await client.command('SET', key, UNREAD_VALUE)).toBe('OK');
    client.socket.pause();
    for (let count = 0; count < UNREAD_REPLIES; count++) client.send('GET', key);
    return async () => {
      client.socket.resume();
      expect((await client.replies(UNREAD_REPLIES)).filter((reply) => reply !== UNREAD_VALUE)).toEqual([]);
    };
  },
};
