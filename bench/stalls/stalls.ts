/**
 * The part `stalls`: what an application suffers from slow disks and pauses, on Quoin and on Valkey. Its callers append numbers to a
 * list through ioredis with the manual's options, and the list then shows which were lost or repeated. Each fault meets new servers.
 */
import { rmSync, symlinkSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Redis } from 'ioredis';
import type { Part } from '../compare/part.js';
import { ROOT } from '../support/checkout.js';
import { runProcess } from '../support/processes.js';
import { installPackages, PACKAGES_FOLDER } from '../support/redis-packages.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import { findReasonToSkipValkey } from '../valkey/valkey.js';
import { deployQuoin, deployValkey, type SentinelDeployment } from './deployments.js';

const CALLERS = 10;
const THINK_MS = 10;
const BEFORE_MS = 1500;
const FAULT_MS = 5000;
const AFTER_MS = 3000;
/** With the manual's options alone, a store that never recovers would hang the run. */
const GIVE_UP_MS = 60_000;

interface Fault {
  /** Indexes into the machines of a deployment. */
  readonly machines: readonly number[];
  /** The duration of each sync. Without it, the machines are paused. */
  readonly syncMs?: number;
}

const FAULTS: Readonly<Record<string, Fault>> = {
  'every fsync takes 50 ms': { machines: [0, 1, 2], syncMs: 50 },
  "the leader's disk stalls": { machines: [0], syncMs: FAULT_MS },
  'the leader is paused': { machines: [0] },
  'all are paused': { machines: [0, 1, 2] },
};

interface Harm {
  readonly longestMs: number;
  readonly failed: number;
  readonly lost: number;
  readonly repeated: number;
}

/** The outcomes by fault and system. */
export type StallFigures = Record<string, Record<string, Harm>>;

function connectThroughSentinels({ sentinelPorts }: SentinelDeployment): Redis {
  const Client = createRequire(join(PACKAGES_FOLDER, 'package.json'))('ioredis') as typeof Redis;
  const client = new Client({
    name: 'mymaster',
    sentinels: sentinelPorts.map((port) => ({ host: '127.0.0.1', port })),
    failoverDetector: true,
    connectTimeout: 1000,
    disconnectTimeout: 100,
    socketTimeout: 30_000,
    sentinelCommandTimeout: 1000,
    sentinelReconnectStrategy: () => 1000,
    retryStrategy: () => 100,
    maxRetriesPerRequest: null,
    commandTimeout: GIVE_UP_MS,
  });
  // The client reconnects by itself, and a call that fails is counted.
  return client.on('error', () => {});
}

async function inject(
  { machines, syncMs }: Fault,
  deployment: SentinelDeployment,
  delays: string,
): Promise<void> {
  const pids = machines.flatMap((index) => deployment.machines[index]!);
  await delay(BEFORE_MS);
  for (const pid of pids)
    if (syncMs === undefined) process.kill(pid, 'SIGSTOP');
    else symlinkSync(String(syncMs), join(delays, String(pid)));
  await delay(FAULT_MS);
  for (const pid of pids)
    if (syncMs === undefined) process.kill(pid, 'SIGCONT');
    else rmSync(join(delays, String(pid)));
  await delay(AFTER_MS);
}

async function measureHarm(deployment: SentinelDeployment, disturb: () => Promise<void>): Promise<Harm> {
  const client = connectThroughSentinels(deployment);
  const acknowledged: string[] = [];
  const ended = new AbortController();
  let [calls, longestMs] = [0, 0];
  const append = async (): Promise<void> => {
    while (!ended.signal.aborted) {
      const [number, startedMs] = [String(calls++), performance.now()];
      const [{ status }] = await Promise.allSettled([client.rpush('numbers', number)]);
      if (status === 'fulfilled') acknowledged.push(number);
      longestMs = Math.max(longestMs, performance.now() - startedMs);
      await delay(THINK_MS);
    }
  };
  try {
    await client.del('numbers');
    await Promise.all([disturb().finally(() => ended.abort()), ...Array.from({ length: CALLERS }, append)]);
  } finally {
    client.disconnect();
  }
  // The first client could still be connected to a master that was replaced.
  const reader = connectThroughSentinels(deployment);
  const stored = await reader.lrange('numbers', 0, -1).finally(() => reader.disconnect());
  const distinct = new Set(stored);
  return {
    longestMs,
    failed: calls - acknowledged.length,
    lost: acknowledged.filter((number) => !distinct.has(number)).length,
    repeated: stored.length - distinct.size,
  };
}

export const stalls: Part<StallFigures> = {
  name: 'stalls',
  peers: ['Valkey', 'ioredis'],
  packages: () => ['gcc', 'redis-tools'],
  findReasonToSkip: findReasonToSkipValkey,
  async measure({ attempt, say }) {
    await installPackages();
    const directory = temporaryDirectory('quoin-bench-stalls-');
    const environment = {
      LD_PRELOAD: join(directory.path, 'slow-fsync.so'),
      QUOIN_BENCH_DELAYS: directory.path,
    };
    const source = join(ROOT, 'bench', 'stalls', 'slow-fsync.c');
    await runProcess('gcc', ['-shared', '-fPIC', '-o', environment.LD_PRELOAD, source]);
    const figures: StallFigures = {};
    for (const [name, fault] of Object.entries(FAULTS))
      for (const [system, deploy] of Object.entries({ quoin: deployQuoin, valkey: deployValkey }))
        await attempt(`${system}: ${name}`, async () => {
          const deployment = await deploy(environment);
          const disturb = () => inject(fault, deployment, directory.path);
          const harm = await measureHarm(deployment, disturb).finally(() => deployment.stop());
          figures[name] = { ...figures[name], [system]: harm };
          say(`${system}: ${name}: ${JSON.stringify(harm)}`);
        });
    await directory.remove();
    return figures;
  },
  tables: (figures) => [
    {
      title: `One fault of ${FAULT_MS / 1000} s under ${CALLERS} writers: Quoin / Valkey`,
      rows: [
        ['', 'longest call, ms', 'failed', 'lost', 'repeated'],
        ...Object.entries(figures).map(([name, { quoin, valkey }]) => [
          name,
          ...(['longestMs', 'failed', 'lost', 'repeated'] as const).map((field) =>
            [quoin, valkey].map((harm) => harm?.[field].toFixed(0) ?? '–').join(' / '),
          ),
        ]),
      ],
    },
  ],
};
