/**
 * The part `soak`: whether memory, disk and latency stay flat under a steady load with faults, on the defaults of `quoin up --tls`, and
 * whether each acknowledged order is shipped once. Only one node is ever killed, because a restart would hide a leak in the others.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { asError } from '../../src/base/errors.js';
import { buildNodeEnvironment, buildNodeFlags } from '../../src/cli/up/node-process.js';
import { localLogin } from '../../src/cli/up/secured.js';
import { computeDefaultBudget } from '../../src/env/real/memory.js';
import type { Part, Run } from '../compare/part.js';
import { LoadStatistics } from '../load/statistics.js';
import { sumFileBytes } from '../support/idle.js';
import { plot } from '../support/plot.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { readPrivateBytes } from '../support/single-node.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import { waitFor } from '../support/wait.js';
import { plotSoak, type SoakFigures, type SoakSample, tabulateSoak } from './figures.js';
import { type SoakWorkload, startSoakWorkload } from './workload.js';

export const SOAK_FAULT_SECONDS = 3;
const OPERATIONS_PER_SECOND = 400;
const MAX_SAMPLES = 60;
const MIN_SAMPLE_MS = 10_000;
/** Most samples have no fault, so that their median shows whether latency drifts. */
const SAMPLES_PER_FAULT = 3;
/** Further operations count as errors, so that a stalled cluster does not fill the memory of this process. */
const MAX_OPERATIONS_IN_FLIGHT = 20_000;
const SEND_EVERY_MS = 5;
const DRAIN_TIMEOUT_MS = 120_000;

/**
 * Starts operations on a schedule, and returns the function that ends them. A latency counts from the scheduled start, so that a stall
 * shows in all that it delays.
 */
function startSteadyLoad(
  workload: SoakWorkload,
  rate: number,
  onEnd: (latencyMs: number, error?: unknown) => void,
): () => Promise<unknown> {
  let nextMs = performance.now();
  let inFlight = 0;
  const timer = setInterval(() => {
    for (const nowMs = performance.now(); nextMs <= nowMs; nextMs += 1000 / rate) {
      const dueMs = nextMs;
      const end = (error?: unknown): void => {
        inFlight--;
        onEnd(performance.now() - dueMs, error);
      };
      if (++inFlight > MAX_OPERATIONS_IN_FLIGHT) end(new Error('the cluster does not keep up'));
      else workload.runOperation().then(end, end);
    }
  }, SEND_EVERY_MS);
  return () => {
    clearInterval(timer);
    return waitFor('the last operations', DRAIN_TIMEOUT_MS, () => inFlight === 0 || undefined);
  };
}

/** Returns each node's peaks until this time. Both figures rise and fall with checkpoints, so single readings would mislead. */
async function measurePeaks(
  cluster: QuoinCluster,
  untilMs: number,
): Promise<Pick<SoakSample, 'memoryMb' | 'diskMb'>> {
  const { nodes } = cluster;
  const [memoryMb, diskMb] = [nodes.map(() => 0), nodes.map(() => 0)];
  do {
    await delay(Math.max(1, Math.min(1000, untilMs - performance.now() + 1)));
    for (const [index, { id, dir }] of nodes.entries()) {
      memoryMb[index] = Math.max(memoryMb[index]!, Math.round(readPrivateBytes(cluster.findPid(id)) / 1e6));
      diskMb[index] = Math.max(diskMb[index]!, Math.ceil(sumFileBytes(dir) / 1e6));
    }
  } while (performance.now() < untilMs);
  return { memoryMb, diskMb };
}

/** The faults form a cycle: each node is paused, the last one is killed, and all are paused together. */
async function injectFault(cluster: QuoinCluster, number: number): Promise<void> {
  const { nodes } = cluster;
  const step = number % (nodes.length + 2);
  if (step === nodes.length) {
    await cluster.kill(nodes.at(-1)!);
    await delay(SOAK_FAULT_SECONDS * 1000);
    // With other settings than those of `quoin up`, the node's memory could not be compared with its earlier one.
    const { GLIBC_TUNABLES = '' } = buildNodeEnvironment();
    await cluster.revive(nodes.at(-1)!, buildNodeFlags(computeDefaultBudget(nodes.length)), {
      GLIBC_TUNABLES,
      QUOIN_LOCAL_NODES: String(nodes.length),
    });
    return;
  }
  const pids = (step < nodes.length ? [nodes[step]!] : nodes).map(({ id }) => cluster.findPid(id));
  for (const pid of pids) process.kill(pid, 'SIGSTOP');
  await delay(SOAK_FAULT_SECONDS * 1000);
  for (const pid of pids) process.kill(pid, 'SIGCONT');
}

function storeProgress({ options: { results }, say, keep }: Run, figures: SoakFigures): void {
  say(JSON.stringify(figures.samples.at(-1)));
  keep?.({ soak: figures });
  if (results === undefined) return;
  for (const [name, drawn] of Object.entries(plotSoak(figures)))
    writeFileSync(join(results, `${name}.svg`), plot(drawn));
}

async function measureSoak(run: Run, cluster: QuoinCluster, directory: string): Promise<SoakFigures> {
  const { soakMs } = run.options;
  let statistics = new LoadStatistics();
  let lastError: unknown;
  const record = (latencyMs: number, error?: unknown): void => {
    statistics.record('update', latencyMs, error !== undefined);
    lastError = error ?? lastError;
  };
  const nodes = cluster.nodes.map(({ resp }) => `rediss://${resp}`);
  const tls = { ca: readFileSync(join(directory, 'ca.crt')) };
  const { username = '', password = '' } = localLogin(directory);
  const workload = await startSoakWorkload({ nodes, tls, username, password }, (error) => record(0, error));
  const endLoad = startSteadyLoad(workload, OPERATIONS_PER_SECOND, record);
  const startedMs = performance.now();
  const count = Math.min(MAX_SAMPLES, Math.ceil(soakMs / MIN_SAMPLE_MS));
  const figures = { faults: 0, samples: [] as SoakSample[] };
  try {
    for (let number = 1; number <= count; number++) {
      const [elapsedMs, eventsBefore] = [(number * soakMs) / count, workload.countEvents()];
      if (number % SAMPLES_PER_FAULT === 0) await injectFault(cluster, figures.faults++);
      const peaks = await measurePeaks(cluster, startedMs + elapsedMs);
      const { requests, errors, latencyMs } = statistics.total();
      statistics = new LoadStatistics();
      if (errors > 0) run.say(`last error: ${asError(lastError).message}`);
      figures.samples.push({
        seconds: Math.round(elapsedMs / 1000),
        operationsPerSecond: Math.round((1000 * (requests - errors) * count) / soakMs),
        p99Ms: Math.round(10 * latencyMs.p99) / 10,
        errors,
        jobs: await workload.countJobs(),
        events: workload.countEvents() - eventsBefore,
        ...peaks,
      });
      storeProgress(run, figures);
    }
    await endLoad();
    // A job that never completes must not hide the audit, which counts it as lost.
    await run.attempt('the end of the soak', async () => {
      await waitFor(
        'the last jobs',
        DRAIN_TIMEOUT_MS,
        async () => (await workload.countJobs()) === 0 || undefined,
      );
    });
    const audited = { ...figures, orders: await workload.audit() };
    storeProgress(run, audited);
    const { lost, repeated } = audited.orders;
    if (lost + repeated > 0) throw new Error(`${lost} orders were lost, and ${repeated} were repeated`);
    return audited;
  } finally {
    await endLoad().finally(() => workload.stop());
  }
}

export const soak: Part<SoakFigures> = {
  name: 'soak',
  async measure(run) {
    const directory = temporaryDirectory('quoin-bench-soak-');
    const cluster = await QuoinCluster.start({ directory: directory.path, args: ['--tls'] });
    try {
      return await measureSoak(run, cluster, directory.path);
    } catch (error) {
      process.stderr.write(cluster.output());
      throw error;
    } finally {
      await cluster.stop();
      await directory.remove();
    }
  },
  tables: tabulateSoak,
  plots: plotSoak,
};
