/** Runs one node in a separate process with the settings that `quoin up` uses, and measures the resources of a process. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { stringify } from 'yaml';
import { buildNodeEnvironment, buildNodeFlags } from '../../src/cli/up/node-process.js';
import { RespClient } from '../../src/client/transport/resp-client.js';
import { formatSize } from '../../src/config/units.js';
import { QUOIN, ROOT } from './checkout.js';
import { type RunningProcess, startProcess } from './processes.js';
import { waitFor } from './wait.js';

const CLOCK_TICKS_A_SECOND = 100;
const TIMEOUT_MS = 600_000;

/** Makes a node collect its garbage at once, as `quiet-collection.ts` does after minutes without work. Other servers ignore this signal. */
export const COLLECT_SIGNAL = 'SIGURG';
const COLLECT_FLAG = `--import=data:text/javascript,process.on('${COLLECT_SIGNAL}',()=>{gc();gc({type:'major',flavor:'last-resort'})})`;

export interface SingleNodeOptions {
  /** Directory for the configuration, and also for the data unless `dataDirectory` is given. */
  readonly directory: string;
  readonly dataDirectory?: string;
  /** Port of the Redis protocol. HTTP and gRPC use the ports 1000 and 2000 above. */
  readonly port: number;
  readonly buckets: readonly object[];
  readonly storage?: Readonly<Record<string, unknown>>;
  /** `limits.memory`. */
  readonly memoryBytes?: number;
  /** The script of the command `quoin`, for a node of another build. */
  readonly script?: string;
  /** Additional flags for Node.js. */
  readonly flags?: readonly string[];
  /** Switches of `bench/without.ts`. */
  readonly without?: 'expiry' | 'expiry,preloading';
}

export const WITHOUT_FLAG = `--import=${pathToFileURL(join(ROOT, 'dist', 'bench', 'without.js')).href}`;

export function startSingleNode(options: SingleNodeOptions): Promise<RunningProcess> {
  const { directory, port, buckets, storage = {}, memoryBytes, without } = options;
  const flags = [...(options.flags ?? []), ...(without === undefined ? [] : [WITHOUT_FLAG])];
  const path = join(directory, 'n1.yaml');
  const address = (offset: number): string => `127.0.0.1:${port + offset}`;
  writeFileSync(
    path,
    stringify({
      node: { id: 'n1', dataDir: options.dataDirectory ?? join(directory, 'data') },
      listen: { resp: address(0), http: address(1000), grpc: address(2000) },
      storage,
      ...(memoryBytes === undefined ? {} : { limits: { memory: formatSize(memoryBytes) } }),
      buckets,
    }),
  );
  const environment = {
    ...(buildNodeEnvironment() as Record<string, string>),
    QUOIN_BENCH_WITHOUT: without ?? '',
  };
  return startProcess(
    process.execPath,
    [
      ...buildNodeFlags(memoryBytes),
      COLLECT_FLAG,
      ...flags,
      options.script ?? QUOIN,
      'start',
      '--config',
      path,
    ],
    {
      environment,
    },
  );
}

/** Resolves when the node answers a read. Rejects at once if its process is given and ends before that. */
export async function waitUntilServing(port: number, server?: RunningProcess): Promise<void> {
  let hasEnded = false;
  void server?.exited.then(() => {
    hasEnded = true;
  });
  const isServing = await waitFor(`an answer on port ${port}`, TIMEOUT_MS, async () => {
    if (hasEnded) return false;
    const client = await RespClient.connect({ host: '127.0.0.1', port, timeoutMs: TIMEOUT_MS });
    try {
      await client.command('GET', 'key');
      return true;
    } finally {
      client.close();
    }
  });
  if (!isServing) throw new Error(`the server on port ${port} has ended: ${server?.output()}`);
}

/** Returns the processor time that a process has used so far. */
export function processorSeconds(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ');
  return (Number(fields[11]) + Number(fields[12])) / CLOCK_TICKS_A_SECOND;
}

/** Returns the bytes that a process has read from a disk, or written for it, so far. Hits of the file cache do not count. */
export function readDiskBytes(pid: number, direction: 'read' | 'write'): number {
  const counters = readFileSync(`/proc/${pid}/io`, 'utf8');
  return Number(new RegExp(`^${direction}_bytes: (\\d+)`, 'm').exec(counters)?.[1]);
}

/** Returns the number of system calls with which a process has written so far, to files and to sockets. */
export function countWriteCalls(pid: number): number {
  return Number(/^syscw: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]);
}

function readStatusBytes(pid: number, field: string): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  return Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1]) * 1024;
}

/** Returns the private memory of a process. */
export const readPrivateBytes = (pid: number): number => readStatusBytes(pid, 'RssAnon');

/** Returns the private memory of a process together with the pages of files that it has mapped. */
export const readResidentBytes = (pid: number): number => readStatusBytes(pid, 'VmRSS');
