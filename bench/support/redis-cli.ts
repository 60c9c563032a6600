/** Asks a server about itself, in the same way for Redis and Quoin. Only `redisCli` needs the program redis-cli. */

import { RespClient } from '../../src/client/transport/resp-client.js';
import type { RespValue } from '../../src/client/transport/resp-reader.js';
import { runProcess } from './processes.js';

const TIMEOUT_MS = 10_000;

/** A range of slots with the nodes that serve it. */
export interface SlotRange {
  readonly first: number;
  readonly last: number;
  /** `host:port` of the master (in Quoin: of the group's leader). */
  readonly leader: string;
  readonly replicas: readonly string[];
}

export async function redisCli(port: number, ...args: string[]): Promise<string> {
  const response = await runProcess('redis-cli', ['-p', String(port), ...args], { timeoutMs: TIMEOUT_MS });
  return response.trimEnd();
}

/** Sends one command on a connection of its own. */
export async function callOnce(port: number, ...args: string[]): Promise<RespValue> {
  const client = await RespClient.connect({ host: '127.0.0.1', port, timeoutMs: TIMEOUT_MS });
  return await client.command(...args).finally(() => client.close());
}

/** Returns whether the server answers PING. */
export async function respondsToPing(port: number): Promise<boolean> {
  try {
    return (await callOnce(port, 'PING')) === 'PONG';
  } catch {
    return false;
  }
}

const address = (node: unknown): string => {
  if (!Array.isArray(node)) throw new Error(`not a node of CLUSTER SLOTS: ${JSON.stringify(node)}`);
  return `${String(node[0])}:${String(node[1])}`;
};

/** Returns `CLUSTER SLOTS` as one server reports it. */
export async function clusterSlots(port: number): Promise<SlotRange[]> {
  const reply = await callOnce(port, 'CLUSTER', 'SLOTS');
  if (!Array.isArray(reply)) throw new Error(`CLUSTER SLOTS answered ${String(reply)}`);
  return reply.map((range: unknown) => {
    if (!Array.isArray(range)) throw new Error(`CLUSTER SLOTS answered ${String(reply)}`);
    const [first, last, leader, ...replicas] = range as unknown[];
    return {
      first: Number(first),
      last: Number(last),
      leader: address(leader),
      replicas: replicas.map(address),
    };
  });
}

/** Returns one field of `INFO`. */
export async function infoField(port: number, section: string, field: string): Promise<string | undefined> {
  const response = String(await callOnce(port, 'INFO', section));
  for (const line of response.split(/\r?\n/))
    if (line.startsWith(`${field}:`)) return line.slice(field.length + 1);
  return undefined;
}
