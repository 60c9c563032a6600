/** Runs one node in a separate process with the settings that `quoin up` uses, and measures the resources of a process. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { buildNodeEnvironment, buildNodeFlags } from '../../src/cli/up/node-process.js';
import { RespClient } from '../../src/client/transport/resp-client.js';
import { QUOIN } from './checkout.js';
import { type RunningProcess, startProcess } from './processes.js';
import { waitFor } from './wait.js';

const CLOCK_TICKS_A_SECOND = 100;
const TIMEOUT_MS = 600_000;

export interface SingleNodeOptions {
  /** Directory for the configuration, and also for the data unless `dataDirectory` is given. */
  readonly directory: string;
  readonly dataDirectory?: string;
  /** Port of the Redis protocol. HTTP and gRPC use the ports 1000 and 2000 above. */
  readonly port: number;
  readonly buckets: readonly object[];
  readonly storage?: Readonly<Record<string, unknown>>;
  /** Additional flags for Node.js. */
  readonly flags?: readonly string[];
}

export function startSingleNode(options: SingleNodeOptions): Promise<RunningProcess> {
  const { directory, port, buckets, storage = {}, flags = [] } = options;
  const path = join(directory, 'n1.yaml');
  const address = (offset: number): string => `127.0.0.1:${port + offset}`;
  writeFileSync(
    path,
    stringify({
      node: { id: 'n1', dataDir: options.dataDirectory ?? join(directory, 'data') },
      listen: { resp: address(0), http: address(1000), grpc: address(2000) },
      storage,
      buckets,
    }),
  );
  const environment = buildNodeEnvironment() as Record<string, string>;
  return startProcess(process.execPath, [...buildNodeFlags(), ...flags, QUOIN, 'start', '--config', path], {
    environment,
  });
}

/** Resolves when the node answers a read. */
export async function waitUntilServing(port: number): Promise<void> {
  await waitFor(`an answer on port ${port}`, TIMEOUT_MS, async () => {
    const client = await RespClient.connect({ host: '127.0.0.1', port, timeoutMs: TIMEOUT_MS });
    try {
      await client.command('GET', 'key');
      return true;
    } finally {
      client.close();
    }
  });
}

/** Returns the processor time that a process has used so far. */
export function processorSeconds(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ');
  return (Number(fields[11]) + Number(fields[12])) / CLOCK_TICKS_A_SECOND;
}

function readStatusBytes(pid: number, field: string): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  return Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1]) * 1024;
}

/** Returns the private memory of a process. */
export const readPrivateBytes = (pid: number): number => readStatusBytes(pid, 'RssAnon');

/** Returns the private memory of a process together with the pages of files that it has mapped. */
export const readResidentBytes = (pid: number): number => readStatusBytes(pid, 'VmRSS');
