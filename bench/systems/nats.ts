/**
 * The key-value store of NATS JetStream from Debian, with three servers: a bucket is a stream that keeps the last message of each
 * subject. A majority has written a message before it is acknowledged; the servers sync it later.
 */
import { join } from 'node:path';
import { LoadStatistics } from '../load/statistics.js';
import { freeBasePort } from '../support/ports.js';
import { type RunningProcess, startProcess } from '../support/processes.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import { waitFor } from '../support/wait.js';
import { NatsClient } from './nats-client.js';
import type { Sample, System, Workload } from './system.js';

const SERVERS = 3;
const ROUTE_OFFSET = 1000;
const START_TIMEOUT_MS = 60_000;
/** Clients share connections, as those of the official client do in one process. */
const CONNECTIONS = 12;
const STREAM = 'KV_bench';
const SUBJECT = '$KV.bench';

/** As official clients create a bucket with three replicas. */
const STREAM_OPTIONS = {
  name: STREAM,
  subjects: [`${SUBJECT}.>`],
  max_msgs_per_subject: 1,
  num_replicas: SERVERS,
  storage: 'file',
  discard: 'new',
  allow_rollup_hdrs: true,
  deny_delete: true,
  allow_direct: true,
};

async function load(clients: readonly NatsClient[], workload: Workload): Promise<Sample> {
  const { operation, clients: callers, requests, keys, valueBytes } = workload;
  const value = Buffer.alloc(valueBytes, 'x');
  const statistics = new LoadStatistics();
  let sent = 0;
  const started = performance.now();
  await new Promise<void>((resolve, reject) => {
    let completed = 0;
    const next = (client: NatsClient): void => {
      if (sent >= requests) return;
      sent++;
      const subject = `${SUBJECT}.key-${Math.floor(Math.random() * keys)}`;
      const startedAtMs = performance.now();
      const reply = (payload: Buffer, rejection: string | undefined): void => {
        const isMissing = operation === 'get' && rejection?.startsWith('404') === true;
        if (rejection !== undefined && !isMissing) reject(new Error(`NATS refuses: ${rejection}`));
        else if (operation === 'set' && payload.includes('"error"')) reject(new Error(payload.toString()));
        statistics.record(operation === 'set' ? 'update' : 'read', performance.now() - startedAtMs, false);
        if (++completed === requests) resolve();
        else next(client);
      };
      if (operation === 'set') client.send(subject, value, reply);
      else client.send(`$JS.API.DIRECT.GET.${STREAM}.${subject}`, '', reply);
    };
    for (let caller = 0; caller < callers; caller++) next(clients[caller % clients.length]!);
  });
  const { p50, p99 } = statistics.total().latencyMs;
  return { ratePerSecond: (requests * 1000) / (performance.now() - started), p50Ms: p50, p99Ms: p99 };
}

export const nats: System = {
  name: 'nats',
  description:
    'JetStream key-value store, 3 servers: a majority has written a put before the answer and syncs it later; any replica answers a get',
  packages: ['nats-server'],
  start: async () => {
    const indexes = Array.from({ length: SERVERS }, (_, index) => index);
    const basePort = await freeBasePort(indexes.flatMap((index) => [index, ROUTE_OFFSET + index]));
    const directory = temporaryDirectory('quoin-bench-nats-');
    const processes: RunningProcess[] = [];
    const clients: NatsClient[] = [];
    const stop = async (): Promise<void> => {
      for (const client of clients) client.close();
      await Promise.all(processes.map((each) => each.stop()));
      await directory.remove();
    };
    const formatRouteUrl = (index: number): string => `nats://127.0.0.1:${basePort + ROUTE_OFFSET + index}`;
    try {
      for (const index of indexes)
        processes.push(
          await startProcess('nats-server', [
            ...['--addr', '127.0.0.1', '--port', String(basePort + index), '--name', `n${index}`],
            ...['--jetstream', '--store_dir', join(directory.path, `n${index}`)],
            ...['--cluster_name', 'bench', '--cluster', formatRouteUrl(index)],
            ...['--routes', indexes.map(formatRouteUrl).join(',')],
          ]),
        );
      await waitFor('the NATS servers to take a stream', START_TIMEOUT_MS, async () => {
        const client = await NatsClient.connect(basePort);
        try {
          const reply = await client.request(`$JS.API.STREAM.CREATE.${STREAM}`, STREAM_OPTIONS);
          if (JSON.stringify(reply).includes('"error"')) throw new Error(JSON.stringify(reply));
          return true;
        } finally {
          client.close();
        }
      });
      for (let number = 0; number < CONNECTIONS; number++)
        clients.push(await NatsClient.connect(basePort + (number % SERVERS)));
    } catch (error) {
      await stop();
      throw error;
    }
    return {
      // Clients always know all servers, and have no pipelines of their own.
      run: async (workload) =>
        workload.pipeline > 1 || workload.mode === 'plain' ? undefined : await load(clients, workload),
      stop,
    };
  },
};
