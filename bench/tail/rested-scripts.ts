/** The rate of scripts right after a rest, beside that of the same cluster a few seconds later. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Contender, Load } from '../compare/rounds.js';
import { encodeRequest } from '../load/connection.js';
import { withPipelinedLoad } from '../load/pipelined-load.js';
import { formatNumber } from '../support/elements.js';
import { loadLimiterScript } from '../support/limiter-script.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { CLIENTS } from '../types/commands.js';
import type { Build } from './builds.js';

const FIRST_MS = 500;
const KEYS = 1000;
/**
 * Lengths of the warm-up, and of the load between the first and the warm rate, as multiples of the load of the warm rate. By default the
 * warm-up outlasts the first checkpoint and the first expiry. V8 compiles the write path again after each, with or without a rest.
 */
const WARM_UP_LOADS = 14;
const RECOVERY_LOADS = 2;

export interface RestSample {
  /** Scripts a second. */
  readonly firstRate: number;
  readonly warmRate: number;
}

interface ScriptCalls {
  readonly port: number;
  readonly pipelines: Buffer[];
}

/** Like an application, the load finds its node and loads its script once. */
async function prepareCalls(cluster: QuoinCluster): Promise<ScriptCalls> {
  const port = await cluster.findLeaderPort();
  const buildCall = await loadLimiterScript(port);
  const pipelines = Array.from({ length: KEYS }, (_, key) =>
    encodeRequest(buildCall(`limit:${formatNumber(key)}`)),
  );
  return { port, pipelines };
}

/** Keeps new clients busy through consecutive periods, and returns the rate of each. */
async function measurePeriods(
  { port, pipelines }: ScriptCalls,
  periodsMs: readonly number[],
): Promise<number[]> {
  const clients = { bucket: 'default', connections: CLIENTS, pipeline: 1 };
  return await withPipelinedLoad(
    [{ target: { host: '127.0.0.1', port }, pipelines }],
    clients,
    async (countReplies) => {
      const rates: number[] = [];
      for (const periodMs of periodsMs) {
        const [before, startedMs] = [countReplies(), performance.now()];
        await delay(periodMs);
        rates.push(((countReplies() - before) * 1000) / (performance.now() - startedMs));
      }
      return rates;
    },
  );
}

function createRestedLoad(cluster: QuoinCluster, restMs: number, loadMs: number): Load<RestSample> {
  let restingSinceMs = 0;
  let calls: ScriptCalls | undefined;
  const load = async (periodsMs: readonly number[]): Promise<number[]> => {
    calls ??= await prepareCalls(cluster);
    const rates = await measurePeriods(calls, periodsMs);
    restingSinceMs = performance.now();
    return rates;
  };
  return {
    name: 'rate limiter',
    prepare: async () => {
      await load([WARM_UP_LOADS * loadMs]);
    },
    run: async () => {
      // The load of the other build is a part of this one's rest.
      await delay(Math.max(0, restingSinceMs + restMs - performance.now()));
      const [firstRate, , warmRate] = await load([FIRST_MS, RECOVERY_LOADS * loadMs, loadMs]);
      return { firstRate: firstRate!, warmRate: warmRate! };
    },
  };
}

export function createRestedScripter(
  { name, script }: Build,
  restMs: number,
  seconds: number,
): Contender<RestSample> {
  return {
    name,
    seconds,
    warmUpSeconds: 0,
    start: async () => {
      const cluster = await QuoinCluster.start({ script });
      return { loads: [createRestedLoad(cluster, restMs, seconds * 1000)], stop: () => cluster.stop() };
    },
  };
}
