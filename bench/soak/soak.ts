/**
 * The part `soak`: whether memory, disk and latency stay flat under a steady load, on the defaults of `quoin up`.
 *
 * The highest rate is measured on a cluster of its own, because files and heaps that had grown under it would hide later growth.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { asError } from '../../src/base/errors.js';
import type { Part } from '../compare/part.js';
import { LoadStatistics } from '../load/statistics.js';
import { sumFileBytes } from '../support/idle.js';
import { plot } from '../support/plot.js';
import { type ClusterNode, QuoinCluster } from '../support/quoin-cluster.js';
import { readPrivateBytes } from '../support/single-node.js';
import { plotSoak, type SoakFigures, type SoakSample, tabulateSoak } from './figures.js';
import { SoakWorkload } from './workload.js';

const MAX_SAMPLES = 30;
const FULL_LOAD_OPERATIONS = 256;
/** Further operations count as errors, so that a stalled cluster does not fill the memory of this process. */
const MAX_OPERATIONS_IN_FLIGHT = 20_000;
const SEND_EVERY_MS = 5;

async function withWorkload<Result>(
  use: (workload: SoakWorkload, nodes: readonly ClusterNode[]) => Promise<Result>,
): Promise<Result> {
  const cluster = await QuoinCluster.start();
  try {
    const workload = await SoakWorkload.start(cluster.nodes);
    return await use(workload, cluster.nodes).finally(() => workload.stop());
  } catch (error) {
    process.stderr.write(cluster.output());
    throw error;
  } finally {
    await cluster.stop();
  }
}

/** Keeps a number of operations in flight, and returns how many completed a second. */
async function measureRate(workload: SoakWorkload, inFlight: number, seconds: number): Promise<number> {
  const startedMs = performance.now();
  let completed = 0;
  const runClient = async (): Promise<void> => {
    for (; performance.now() < startedMs + 1000 * seconds; completed++) await workload.runOperation();
  };
  await Promise.all(Array.from({ length: inFlight }, runClient));
  return Math.round((1000 * completed) / (performance.now() - startedMs));
}

/** Starts operations on a schedule. A latency counts from the scheduled start, so that a stall shows in all that it delays. */
function startSteadyLoad(
  workload: SoakWorkload,
  rate: number,
  onEnd: (latencyMs: number, error?: unknown) => void,
): NodeJS.Timeout {
  let nextMs = performance.now();
  let inFlight = 0;
  return setInterval(() => {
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
}

/** Returns each node's peaks until this time. Both figures rise and fall with checkpoints, so single readings would mislead. */
async function measurePeaks(
  nodes: readonly ClusterNode[],
  untilMs: number,
): Promise<Pick<SoakSample, 'memoryMb' | 'diskMb'>> {
  const [memoryMb, diskMb] = [nodes.map(() => 0), nodes.map(() => 0)];
  do {
    await delay(Math.max(1, Math.min(1000, untilMs - performance.now() + 1)));
    for (const [index, { pid, dir }] of nodes.entries()) {
      memoryMb[index] = Math.max(memoryMb[index]!, Math.round(readPrivateBytes(pid) / 1e6));
      diskMb[index] = Math.max(diskMb[index]!, Math.ceil(sumFileBytes(dir) / 1e6));
    }
  } while (performance.now() < untilMs);
  return { memoryMb, diskMb };
}

export const soak: Part<SoakFigures> = {
  name: 'soak',
  async measure({ options: { soakMs, seconds, results }, say, keep }) {
    const highestRate = await withWorkload(async (workload) => {
      // After this warm-up the code is compiled, and sessions expire as fast as they are written.
      await measureRate(workload, FULL_LOAD_OPERATIONS, 2 * seconds);
      return await measureRate(workload, FULL_LOAD_OPERATIONS, seconds);
    });
    say(`highest rate: ${highestRate} operations a second`);
    const samples: SoakSample[] = [];
    const figures = { highestRate, samples };
    const store = (sample: SoakSample): void => {
      samples.push(sample);
      say(JSON.stringify(sample));
      keep?.({ soak: figures });
      if (results === undefined) return;
      for (const [name, drawn] of Object.entries(plotSoak(figures)))
        writeFileSync(join(results, `${name}.svg`), plot(drawn));
    };
    await withWorkload(async (workload, nodes) => {
      await measureRate(workload, FULL_LOAD_OPERATIONS / 8, seconds);
      let statistics = new LoadStatistics();
      let lastError: unknown;
      const load = startSteadyLoad(workload, highestRate / 2, (latencyMs, error) => {
        statistics.record('update', latencyMs, error !== undefined);
        lastError = error ?? lastError;
      });
      const startedMs = performance.now();
      const count = Math.min(MAX_SAMPLES, Math.floor(soakMs / 1000));
      try {
        for (let number = 1; number <= count; number++) {
          const elapsedMs = (number * soakMs) / count;
          const peaks = await measurePeaks(nodes, startedMs + elapsedMs);
          const { requests, errors, latencyMs } = statistics.total();
          statistics = new LoadStatistics();
          if (errors > 0) say(`last error: ${asError(lastError).message}`);
          const { events, failures } = workload.takeWatchCounts();
          store({
            seconds: Math.round(elapsedMs / 1000),
            operationsPerSecond: Math.round((1000 * (requests - errors) * count) / soakMs),
            p99Ms: Math.round(10 * latencyMs.p99) / 10,
            errors: errors + failures,
            keys: await workload.countKeys(),
            events,
            ...peaks,
          });
          workload.replaceWatcher();
        }
      } finally {
        clearInterval(load);
      }
    });
    return figures;
  },
  tables: tabulateSoak,
  plots: plotSoak,
};
