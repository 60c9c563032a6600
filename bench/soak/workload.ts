/** The load of the part `soak`. Keys, jobs and connections come and go all the time, while the live data keeps its size. */
import { connect } from '../../src/client/index.js';
import { RespClient } from '../../src/client/transport/resp-client.js';
import { type ClusterNode, parsePort } from '../support/quoin-cluster.js';

export const SESSION_TTL_SECONDS = 10;
export const STREAM_ENTRIES = 10_000;
/** One of this many operations opens a connection of its own. */
export const OPERATIONS_PER_CONNECTION = 100;
const CONNECTIONS_PER_NODE = 8;
const QUEUES = 4;
const QUEUED_JOBS = 1000;
const TIMEOUT_MS = 60_000;
const VALUE = 'v'.repeat(200);

const dial = ({ resp }: ClusterNode): Promise<RespClient> =>
  RespClient.connect({ host: '127.0.0.1', port: parsePort(resp), timeoutMs: TIMEOUT_MS });

export class SoakWorkload {
  readonly #nodes: readonly ClusterNode[];
  readonly #connections: readonly RespClient[];
  readonly #watchers: { close(): void }[] = [];
  #operations = 0;
  #watchCounts = { events: 0, failures: 0 };

  private constructor(nodes: readonly ClusterNode[], connections: readonly RespClient[]) {
    this.#nodes = nodes;
    this.#connections = connections;
    for (const node of nodes) this.#watch(node);
  }

  static async start(nodes: readonly ClusterNode[]): Promise<SoakWorkload> {
    const connections = await Promise.all(
      nodes.flatMap((node) => Array.from({ length: CONNECTIONS_PER_NODE }, () => dial(node))),
    );
    const filling: Promise<unknown>[] = [];
    const send = (...args: string[]): unknown => filling.push(connections[0]!.command(...args));
    for (let number = 0; number < QUEUES * QUEUED_JOBS; number++) {
      send('HSET', `job:first:${number}`, 'state', 'waiting', 'data', VALUE);
      send('RPUSH', `queue:${number % QUEUES}`, `job:first:${number}`);
    }
    for (let number = 0; number < STREAM_ENTRIES; number++) send('XADD', 'events', '*', 'data', VALUE);
    await Promise.all(filling);
    return new SoakWorkload(nodes, connections);
  }

  #watch({ resp }: ClusterNode): void {
    const client = connect({ nodes: [`redis://${resp}`] });
    this.#watchers.push(client);
    const follow = async (): Promise<void> => {
      for await (const { type } of client.bucket().watch({ prefix: 'session:1:' }))
        if (type === 'reset') this.#watchCounts.failures++;
        else this.#watchCounts.events++;
    };
    follow().catch(() => {
      if (this.#watchers.includes(client)) this.#watchCounts.failures++;
    });
  }

  /** Returns what the watchers have received since the last call. A reset counts as a failure. */
  takeWatchCounts(): { readonly events: number; readonly failures: number } {
    const counts = this.#watchCounts;
    this.#watchCounts = { events: 0, failures: 0 };
    return counts;
  }

  /** Replaces the newest watcher. The others stay for the whole run. */
  replaceWatcher(): void {
    this.#watchers.pop()?.close();
    this.#watch(this.#nodes.at(-1)!);
  }

  async runOperation(): Promise<void> {
    const number = this.#operations++;
    const connection = this.#connections[Math.floor(number / 3) % this.#connections.length]!;
    if (number % OPERATIONS_PER_CONNECTION === 0) {
      const own = await dial(this.#nodes[number % this.#nodes.length]!);
      await runJob(own, number, true).finally(() => own.close());
    } else if (number % 3 === 0) await runJob(connection, number, false);
    else if (number % 3 === 1) {
      const key = `session:${number % 10}:${number}`;
      await connection.command('SET', key, VALUE, 'EX', String(SESSION_TTL_SECONDS));
      await connection.command('GET', key);
    } else
      await connection.command('XADD', 'events', 'MAXLEN', '~', String(STREAM_ENTRIES), '*', 'data', VALUE);
  }

  async countKeys(): Promise<number> {
    return Number(await this.#connections[0]!.command('DBSIZE'));
  }

  stop(): void {
    for (const client of [...this.#watchers.splice(0), ...this.#connections]) client.close();
  }
}

/** Adds a job to a queue, and completes the oldest one. */
async function runJob(connection: RespClient, number: number, isBlocking: boolean): Promise<void> {
  const [queue, job] = [`queue:${number % QUEUES}`, `job:${number}`];
  const [, , popped] = await Promise.all([
    connection.command('HSET', job, 'state', 'waiting', 'data', VALUE),
    connection.command('RPUSH', queue, job),
    isBlocking ? connection.command('BLPOP', queue, '1') : connection.command('LPOP', queue),
  ]);
  await connection.command('DEL', String(Array.isArray(popped) ? popped[1] : popped));
}
