/**
 * Workers that write and read random keys over HTTP at one node, each with one request at a time. The results are the mean
 * latency and the number of requests per second.
 */
import { randomInt } from 'node:crypto';
import { Agent, request } from 'node:http';
import { splitAddress } from '../../src/base/network/address.js';

export interface NodeLoad {
  /** HTTP address of the node. */
  readonly address: string;
  readonly workers: number;
  /** Number of operations of each worker. */
  readonly writes: number;
  readonly reads: number;
}

export interface NodeLoadSample {
  readonly operation: 'write' | 'read';
  readonly workers: number;
  readonly operations: number;
  readonly meanMs: number;
  readonly ratePerSecond: number;
}

const KEYS = 1_000_000;

/** Resolves when the answer is complete. */
function sendRequest(agent: Agent, address: string, path: string): Promise<void> {
  const { host, port } = splitAddress(address);
  return new Promise((resolve, reject) => {
    const sent = request({ agent, host, port, path }, (response) => {
      response.resume();
      response.once('error', reject);
      response.once('end', () => {
        if (response.statusCode === 200) resolve();
        else reject(new Error(`${address} answers ${path} with status ${response.statusCode}`));
      });
    });
    sent.once('error', reject);
    sent.end();
  });
}

async function measure(
  { address, workers }: NodeLoad,
  operation: NodeLoadSample['operation'],
  operations: number,
): Promise<NodeLoadSample> {
  const agent = new Agent({ keepAlive: true, maxSockets: workers });
  let totalMs = 0;
  const work = async (): Promise<void> => {
    for (let done = 0; done < operations; done++) {
      const key = `key-${randomInt(KEYS)}`;
      const startedAtMs = performance.now();
      await sendRequest(
        agent,
        address,
        operation === 'write' ? `/put?key=${key}&value=value-${key}` : `/get?key=${key}`,
      );
      totalMs += performance.now() - startedAtMs;
    }
  };
  const startedAtMs = performance.now();
  try {
    await Promise.all(Array.from({ length: workers }, work));
  } finally {
    agent.destroy();
  }
  const seconds = (performance.now() - startedAtMs) / 1000;
  const all = workers * operations;
  return { operation, workers, operations, meanMs: totalMs / all, ratePerSecond: all / seconds };
}

/** Measures the writes first, then the reads. */
export async function loadNode(load: NodeLoad): Promise<NodeLoadSample[]> {
  const samples: NodeLoadSample[] = [];
  if (load.writes > 0) samples.push(await measure(load, 'write', load.writes));
  if (load.reads > 0) samples.push(await measure(load, 'read', load.reads));
  return samples;
}
