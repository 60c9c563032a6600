/** Workloads on the nodes and groups that a fault does not touch. Each error and closed connection needs a cause (`incidents.ts`). */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { expect, onTestFinished } from 'vitest';
import { splitAddress } from '../../../src/base/network/address.js';
import { RespError, RespReader, type RespValue } from '../../../src/client/transport/resp-reader.js';
import { type Fleet, TIMEOUT_MS } from '../processes/fleet.js';
import type { Incident } from './incidents.js';
import { RETRY_MS, TEMPORARY_ERROR, WaitingClient } from './waiting-client.js';
import type { Workload } from './workload.js';

/** Together these replies are more than the kernel buffers for a socket. */
const UNREAD_REPLIES = 24;
const UNREAD_VALUE = 'v'.repeat(256 * 1024);

/** Returns a function that describes an incident of a request which begins now. */
function beginRequest(fleet: Fleet, id: string): (event: string) => Incident {
  const begun = { process: fleet.process(id), connectedAtMs: Date.now(), waitedSinceMs: Date.now() };
  return (event) => ({ ...begun, description: `${id}: ${event}`, atMs: Date.now() });
}

export const BYSTANDERS: Readonly<Record<string, Workload>> = {
  /** What one node has acknowledged, the next one reads. */
  async http({ fleet, nodes, buckets, tags, loops, login, incidents }) {
    const agent = new Agent({ ...login.tls, keepAlive: true });
    onTestFinished(() => agent.destroy());
    loops.repeat('http', async (round) => {
      const { name, model, mayLackReplicas } = buckets[round % buckets.length]!;
      const path = `${name}/${tags[round % tags.length]}http:${round}`;
      const send = async (node: number, method: string, body?: string): Promise<string> => {
        const { id, http } = nodes[node % nodes.length]!;
        const options = { agent, method, auth: `${login.username}:${login.password}` };
        for (const deadlineMs = Date.now() + TIMEOUT_MS; ; await delay(RETRY_MS)) {
          const describe = beginRequest(fleet, id);
          const sent = request(`https://${http}/v1/kv/${path}`, options).end(body);
          const [response] = (await once(sent, 'response')) as [IncomingMessage];
          const result = `${response.statusCode} ${await text(response)}`;
          if (!/^50[34] /.test(result) || Date.now() > deadlineMs) return result;
          if (!mayLackReplicas) incidents.noteError(describe(`${method} ${path} got ${result}`));
        }
      };
      expect(await send(round, 'PUT', `${round}`), path).toBe('204 ');
      if (model !== 'eventual') expect(await send(round + 1, 'GET'), path).toBe(`200 ${round}`);
    });
    return undefined;
  },

  /** A client stops reading before the fault, and gets all its replies afterwards. */
  async backlog(context) {
    const { fleet, nodes, buckets, login, tags, incidents } = context;
    const key = `${tags[0]}unread`;
    await new WaitingClient(context, nodes[0]!).call('SET', key, UNREAD_VALUE);
    const describe = beginRequest(fleet, nodes[0]!.id);
    const socket = connectTls({ ...splitAddress(nodes[0]!.resp), ...login.tls }).on('error', () => undefined);
    onTestFinished(() => void socket.destroy());
    socket.write(`AUTH ${login.username} ${login.password}\r\n`);
    expect(String(await once(socket, 'data'))).toBe('+OK\r\n');
    socket.pause().write(`GET "${key}"\r\n`.repeat(UNREAD_REPLIES));
    return async () => {
      const replies: RespValue[] = [];
      const reader = new RespReader((reply) => void replies.push(reply));
      socket.on('data', (bytes: Buffer) => reader.push(bytes)).resume();
      await expect
        .poll(() => replies.length === UNREAD_REPLIES || socket.closed, { timeout: TIMEOUT_MS })
        .toBe(true);
      if (replies.length < UNREAD_REPLIES) incidents.noteClose(describe('a slow reader was disconnected'));
      const { model, mayLackReplicas } = buckets.find(({ name }) => name === 'default')!;
      for (const reply of replies)
        if (reply instanceof RespError) {
          expect(reply.message).toMatch(TEMPORARY_ERROR);
          if (!mayLackReplicas) incidents.noteError(describe(`a slow reader got ${reply.message}`));
        } else if (reply !== null || model !== 'eventual')
          expect(Buffer.isBuffer(reply) && reply.toString() === UNREAD_VALUE).toBe(true);
    };
  },
};
