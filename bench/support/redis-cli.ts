/** Asks a server about itself through redis-cli, in the same way for Redis and Quoin. */
import { runProcess } from './processes.js';

/** A range of slots with the nodes that serve it. */
export interface SlotRange {
  readonly first: number;
  readonly last: number;
  /** `host:port` of the master (in Quoin: of the group's leader). */
  readonly leader: string;
  readonly replicas: readonly string[];
}

export async function redisCli(port: number, ...args: string[]): Promise<string> {
  const response = await runProcess('redis-cli', ['-p', String(port), ...args], { timeoutMs: 10_000 });
  return response.trimEnd();
}

/** Returns whether the server answers PING. */
export async function respondsToPing(port: number): Promise<boolean> {
  try {
    return (await redisCli(port, 'PING')) === 'PONG';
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
  const response = await redisCli(port, '--json', 'CLUSTER', 'SLOTS');
  const parsed: unknown = JSON.parse(response);
  if (!Array.isArray(parsed)) throw new Error(`CLUSTER SLOTS answered ${response}`);
  return parsed.map((range: unknown) => {
    if (!Array.isArray(range)) throw new Error(`CLUSTER SLOTS answered ${response}`);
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
  const response = await redisCli(port, 'INFO', section);
  for (const line of response.split(/\r?\n/))
    if (line.startsWith(`${field}:`)) return line.slice(field.length + 1);
  return undefined;
}
