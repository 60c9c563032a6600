/** For each limit on load: clients that bring a node to the limit, and one step past it. */
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { expect, onTestFinished } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { splitAddress } from '../../../src/base/network/address.js';
import { connect as connectClient } from '../../../src/client/index.js';
import { TIMEOUT_MS } from '../../support/processes/fleet.js';
import type { ProbedNode } from './probed-node.js';
import { type ByLimit, filled, MIB, times } from './probes.js';

interface LoadProbe {
  /** The node's `limits.memory`, if the probe needs more than the others. */
  readonly budgetMb?: number;
  /** An in-process test proves the limit at a small size, so only a campaign runs the probe. */
  readonly isVariant?: true;
  /** `limit` is the value that the node derives from its memory budget. */
  run(node: ProbedNode, limit: number): Promise<void>;
  /** Checks after the restart what `run` has stored. */
  verify?(node: ProbedNode, limit: number): Promise<void>;
}

export const SLACK_SECRET = 'secret';

/** The Slack server takes the ports of the fleet's second node, which does not run. */
export const getSlackAddress = ({ fleet }: ProbedNode): string => fleet.node('n2').http;

const OPEN_SOCKETS = new Set<Socket>();

/** A reset leaves no port in TIME_WAIT. */
function closeSockets(): void {
  for (const socket of OPEN_SOCKETS) if (!socket.destroyed) socket.resetAndDestroy();
  OPEN_SOCKETS.clear();
}

/** A connection that keeps what it receives, and is closed at the end of the test. */
class RawConnection {
  readonly socket: Socket;
  input = '';
  #onChange = (): void => {};

  static async open(address: string): Promise<RawConnection> {
    const connection = new RawConnection(connect(splitAddress(address)));
    await once(connection.socket, 'connect');
    return connection;
  }

  private constructor(socket: Socket) {
    this.socket = socket;
    socket.setEncoding('latin1');
    socket.on('data', (text: string) => {
      this.input += text;
      this.#onChange();
    });
    socket.on('close', () => this.#onChange());
    // The node may reset a connection that it rejects.
    socket.on('error', () => undefined);
    if (OPEN_SOCKETS.size === 0) onTestFinished(closeSockets);
    OPEN_SOCKETS.add(socket);
  }

  /** Returns the input as soon as it matches, or the connection is closed. */
  async read(pattern = /\r\n/): Promise<string> {
    while (!pattern.test(this.input) && !this.socket.closed)
      await new Promise<void>((resolve) => {
        this.#onChange = resolve;
      });
    return this.input;
  }
}

/** Runs `work` for each number below `count`, a hundred at a time. */
async function inBatches<Result>(count: number, work: (index: number) => Promise<Result>): Promise<Result[]> {
  const results: Result[] = [];
  while (results.length < count)
    results.push(
      ...(await Promise.all(times(Math.min(100, count - results.length), (at) => work(results.length + at)))),
    );
  return results;
}

/** Sends to a paused node, so that it finds all requests in one loop iteration. */
async function sendAtOnce(
  node: ProbedNode,
  connections: readonly RawConnection[],
  build: (index: number) => string,
): Promise<void> {
  const process = node.fleet.process('n1');
  await process.pause();
  await Promise.all(
    connections.map(({ socket }, index) => new Promise((resolve) => socket.write(build(index), resolve))),
  );
  process.signal('SIGCONT');
}

function buildSlackRequest(text: string): string {
  // Without `response_url` a late answer is posted nowhere.
  const body = new URLSearchParams({
    team_id: 'T01',
    channel_id: 'C01',
    user_id: 'U01',
    command: '/kv',
    text,
  }).toString();
  const time = Math.floor(Date.now() / 1000);
  const signature = createHmac('sha256', SLACK_SECRET).update(`v0:${time}:${body}`).digest('hex');
  return [
    'POST /slack/events HTTP/1.1',
    'host: localhost',
    'content-type: application/x-www-form-urlencoded',
    `content-length: ${body.length}`,
    `x-slack-request-timestamp: ${time}`,
    `x-slack-signature: v0=${signature}`,
    '',
    body,
  ].join('\r\n');
}

/** Appends to a list in a session that acknowledges no reply. */
async function pushInSession(node: ProbedNode, count: number): Promise<number[]> {
  const responses = await inBatches(count, (index) =>
    node.http('/v1/commands/default', ['RPUSH', 'session', `${index}`], {
      'quoin-session': '00000000000000ab',
      'quoin-sequence': `${index + 1}`,
    }),
  );
  return responses.map((response) => (response as { reply: number }).reply);
}

interface Poll {
  readonly changes: readonly { readonly type: string }[];
  readonly position: string;
}

const pollChanges = (node: ProbedNode, after?: string): Promise<Poll> =>
  node.http(
    `/v1/watch/default?prefix=first&wait=10s${after === undefined ? '' : `&after=${after}`}`,
  ) as Promise<Poll>;

/** What the node counts for an argument of a blocked command, a tracked key and a change, besides their bytes. */
const OVERHEAD_BYTES = { argument: 256, trackedKey: 100, change: 200 };
const LARGE_REQUESTS = 8;
const CLIENT_INFLIGHT = 100;

/** The probes run in this order on one node. Where a limit counts bytes they use small items, which take the most heap. */
export const LOAD_PROBES: ByLimit<LoadProbe> = {
  maxChangeHistoryBytes: {
    isVariant: true,
    async run(node, limit) {
      const { position } = await pollChanges(node);
      const valueBytes = 1024 - OVERHEAD_BYTES.change - 'first'.length;
      const keys = times(limit / 1024, (index) =>
        index === 0 ? 'first' : index.toString(36).padStart(5, '0'),
      );
      for (let at = 0; at < keys.length; at += 1024)
        await node.send(['MSET', ...keys.slice(at, at + 1024).flatMap((key) => [key, filled(valueBytes)])]);
      expect((await pollChanges(node, position)).changes).toMatchObject([{ type: 'put' }]);
      await node.send(['SET', 'one more', 'v']);
      // A change that a watcher has read stays for some seconds beyond the limit.
      const isDropped = async () =>
        (await pollChanges(node, position)).changes[0]?.type === 'reset' || undefined;
      await waitFor('the oldest change to be dropped', TIMEOUT_MS, isDropped, 7000);
    },
    verify: async (node) => expect(await node.send(['EXISTS', 'first', 'one more'])).toBe(2),
  },
  maxWaitingCommandBytes: {
    async run(node, limit) {
      // Each command counts as 256 KiB.
      const keys = times(960, (index) => `${index}`.padStart(16, 'k'));
      const restBytes =
        MIB / 4 - keys.length * (16 + OVERHEAD_BYTES.argument) - 2 * OVERHEAD_BYTES.argument - 1;
      const words = ['BLPOP', ...keys, filled(restBytes), '0'];
      const waits = times(limit / (MIB / 4), () => node.send(words));
      await node.untilInfo('blocked_clients', (count) => count === waits.length);
      await expect(node.send(['BLPOP', 'k', '0'])).rejects.toThrow('too many commands wait');
      await node.send(['RPUSH', keys[0]!, ...waits.map(() => 'v')]);
      expect((await Promise.all(waits)).map(String)).toEqual(waits.map(() => `${keys[0]},v`));
    },
  },
  maxTrackedKeyBytes: {
    async run(node, limit) {
      const count = limit / 128;
      const toKey = (index: number): string => `${index}`.padStart(128 - OVERHEAD_BYTES.trackedKey, 'k');
      const reader = await RawConnection.open(node.description.resp);
      const { socket } = reader;
      socket.write('HELLO 3\r\nCLIENT TRACKING ON\r\n');
      for (let at = 0; at < count; at += 1024)
        socket.write(`EXISTS ${times(1024, (index) => toKey(at + index)).join(' ')}\r\n`);
      socket.write('ECHO full\r\n');
      expect(await reader.read(/full/)).not.toContain('invalidate');
      expect(await node.readInfo('tracking_total_keys')).toBe(count);
      // All buckets share the limit.
      const other = await RawConnection.open(node.description.resp);
      other.socket.write(
        `HELLO 3\r\nSELECT 1\r\nCLIENT TRACKING ON\r\nEXISTS ${toKey(count)}\r\nECHO past\r\n`,
      );
      expect(await other.read(/past/)).not.toContain('invalidate');
      expect(await node.readInfo('tracking_total_keys')).toBe(count);
      expect(await reader.read(/k0\r\n/)).toContain(toKey(0));
    },
  },
  maxSubscriberBacklogBytes: {
    async run(node, limit) {
      const subscriber = await RawConnection.open(node.description.resp);
      subscriber.socket.write('SUBSCRIBE news\r\n');
      await subscriber.read();
      subscriber.socket.pause();
      let publishedBytes = 0;
      const message = filled(MIB / 4);
      const client = await node.connect();
      onTestFinished(() => client.close());
      while (publishedBytes < 2 * limit && (await client.command('PUBLISH', 'news', message)) === 1)
        publishedBytes += message.length;
      // The buffers of the two sockets hold some more.
      expect(publishedBytes).toBeGreaterThanOrEqual(limit - message.length);
      expect(publishedBytes).toBeLessThan(1.5 * limit);
    },
  },
  maxSessionWindow: {
    isVariant: true,
    async run(node, limit) {
      expect(new Set(await pushInSession(node, limit)).size).toBe(limit);
    },
    async verify(node, limit) {
      expect(Math.max(...(await pushInSession(node, limit)))).toBe(limit);
      expect(await node.send(['LLEN', 'session'])).toBe(limit);
    },
  },
  maxClientQueue: {
    async run(node, limit) {
      const nodes = [`redis://${node.description.resp}`];
      const client = connectClient({ nodes, maxInflight: CLIENT_INFLIGHT, timeoutMs: TIMEOUT_MS });
      onTestFinished(() => client.close());
      const bucket = client.bucket();
      const calls = times(CLIENT_INFLIGHT + limit, () => bucket.increment('queued'));
      await expect(bucket.increment('queued')).rejects.toThrow('too many calls are queued');
      await Promise.all(calls);
    },
    verify: async (node, limit) =>
      expect(Number(await node.send(['GET', 'queued']))).toBe(CLIENT_INFLIGHT + limit),
  },
  maxSlackCommands: {
    isVariant: true,
    async run(node, limit) {
      // A connection carries one command at a time, so the server has as many connections.
      const connections = await inBatches(limit, () => RawConnection.open(getSlackAddress(node)));
      expect(await (await RawConnection.open(getSlackAddress(node))).read()).toBe('');
      await sendAtOnce(node, connections, (index) => buildSlackRequest(`put slack${index} v`));
      for (const connection of connections) expect(await connection.read()).toMatch(/^HTTP\/1.1 200/);
      const exists = ['EXISTS', ...times(limit, (index) => `slack${index}`)];
      await waitFor(
        'all keys',
        TIMEOUT_MS,
        async () => (await node.send(exists)) === limit || undefined,
        100,
      );
    },
    verify: async (node, limit) =>
      expect(await node.send(['EXISTS', ...times(limit, (index) => `slack${index}`)])).toBe(limit),
  },
  maxConnections: {
    isVariant: true,
    async run(node, stated) {
      // A process that may open too few files lowers the limit.
      const limit = Math.min(stated, await node.readInfo('maxclients'));
      await node.untilInfo('connected_clients', (count) => count === 1);
      const increment = async (): Promise<string> => {
        const connection = await RawConnection.open(node.description.resp);
        connection.socket.write('INCR connections\r\n');
        return await connection.read();
      };
      expect((await inBatches(limit, increment)).filter((reply) => !reply.startsWith(':'))).toEqual([]);
      expect(await increment()).toContain('max number of clients');
    },
    verify: async (node, stated) =>
      expect(Number(await node.send(['GET', 'connections']))).toBe(
        Math.min(stated, await node.readInfo('maxclients')),
      ),
  },
  maxWaitingRequestBytes: {
    isVariant: true,
    budgetMb: 2048,
    async run(node, limit) {
      // The node counts four bytes for the length of each argument.
      const value = filled(limit / LARGE_REQUESTS - 'large'.length - 8);
      const connections = await inBatches(LARGE_REQUESTS, () => RawConnection.open(node.description.resp));
      const readBytes = await node.readInfo('total_net_input_bytes');
      for (const { socket } of connections) {
        socket.write(`*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n$${value.length}\r\n`);
        await new Promise((resolve) => socket.write(value, resolve));
      }
      // Short arguments do not count as being read, so the node takes this request too.
      const last = await RawConnection.open(node.description.resp);
      last.socket.write(`*5\r\n$6\r\nEXISTS${`\r\n$50000\r\n${'k'.repeat(50_000)}`.repeat(4)}`);
      await node.untilInfo(
        'total_net_input_bytes',
        (bytes) => bytes >= readBytes + connections.length * value.length + 200_000,
      );
      connections.push(last);
      await sendAtOnce(node, connections, () => '\r\n');
      const replies = await Promise.all(connections.map((connection) => connection.read()));
      expect(replies.filter((reply) => reply.startsWith('-'))).toEqual([
        expect.stringContaining('too many large requests'),
      ]);
    },
    verify: async (node, limit) =>
      expect(await node.send(['STRLEN', 'large'])).toBe(limit / LARGE_REQUESTS - 'large'.length - 8),
  },
};
