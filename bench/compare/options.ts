/** The command-line options of `npm run bench`. */

import { existsSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { parseDurationMs } from '../../src/config/units.js';
import { ENGINES } from '../../src/engine/engines.js';
import type { SyncMode } from '../../src/wal/types.js';
import { EVALUATION } from '../evaluation/evaluation.js';
import { supervisorLogin } from '../load/machines.js';
import { parseSupervisors, UsageError } from '../load/options.js';
import { RELEASE_ROW_NAMES } from '../release/release.js';
import { DATA_TYPES } from '../support/elements.js';
import { SYSTEM_NAMES } from '../systems/system.js';
import { SCRIPT_MEASURES, THROUGHPUT_MEASURES } from './measures.js';
import { PARTS } from './parts.js';
import { RESULTS_DIRECTORY } from './results.js';
import type { CompareOptions } from './types.js';

/** The names that `--only` accepts, in the order in which they run. */
export const MEASURE_NAMES: readonly string[] = [...THROUGHPUT_MEASURES, ...PARTS].map(({ name }) => name);

/** Aliases that select several benchmarks. */
const MEASURE_SETS: Readonly<Record<string, readonly string[]>> = {
  evaluation: EVALUATION.map(({ name }) => name),
  experiments: ['disk', 'latency', 'shards', 'groups', 'test-cases', 'optimizations', 'repair', 'ring-load'],
  scripts: SCRIPT_MEASURES.map(({ name }) => name),
  'shards-unsynced': ['shards'],
  security: ['users', 'tls'],
  // The manual shows these in `docs/benchmarks.md`.
  manual: [
    ...['limits', 'method', 'strings', 'types', 'valkey', 'deployed', 'failover', 'stalls'],
    ...['ranges-brief', 'sizes-brief', 'footprint-brief', 'scale-out-brief'],
  ],
};

/**
 * With several threads, as in cluster mode, redis-benchmark checks only every quarter of a second whether it has finished. A run
 * of two seconds would report a rate that is 5 % too low on average.
 */
const MIN_SECONDS = 10;

/** The defaults that decide how long a run takes. */
const EFFORTS = {
  quick: { rounds: 1, shortRounds: 1, writeSeconds: 0, seconds: 1, kills: 1 },
  manual: { rounds: 3, shortRounds: 8, writeSeconds: 40, seconds: 3, kills: 7 },
  full: { rounds: 5, shortRounds: 32, writeSeconds: 180, seconds: 10, kills: 30 },
} as const;

const SYNC_MODES: readonly SyncMode[] = ['always', 'interval', 'never'];

export const COMPARE_USAGE = `Usage: npm run bench -- [options]

Measures Quoin on this machine, side by side with other stores. Results are kept in bench/results, from which
docs/benchmarks.md is written: see bench/README.md.

  --quick             one short round, few kills and seeds: does it run, not how fast is it
  --rounds N          rounds (default 5; of runs of 1 s 32)
  --write-seconds N   runs of 1 s that write go on for this long (default 180, or with --rounds 0)
  --requests N        requests of a run (default 200000; four times as many when pipelined); more where that took less than
                      ten seconds, unless --quick or without a warm-up
  --warm-up N         requests of each kind before any are counted (default: as many as are counted; 0: none);
                      in scale-out for each node (default 60000)
  --seconds N         duration of each load of sizes and minimal (default 10);
                      warm-ups and some other loads last a share or a multiple of it
  --duration TIME     duration of the steady load of soak, such as 90s or 2h (default 1h)
  --checkpoint-interval N
                      seconds between Quoin's checkpoints in sizes (default: as long as a load),
                      and in tail (default: six times as long)
  --only LIST         of: ${MEASURE_NAMES.join(',')};
                      evaluation: ${MEASURE_SETS.evaluation!.join(',')}
                      scripts: ${MEASURE_SETS.scripts!.join(',')}
                      experiments: all that docs/designs/experiments.md shows; on its own it has shorter loads
                      manual: all that docs/benchmarks.md shows; on its own it has fewer rounds and seconds
  --systems LIST      of: ${SYSTEM_NAMES.join(',')}
  --rows LIST         rows of release, of: ${RELEASE_ROW_NAMES.join(',')}
  --release DIR       a built checkout or package for release (default: the last release)
  --pairs N           fresh pairs of clusters that share the rounds of a row of release (default: 4)
  --against-itself    release compares that release with itself, which shows the noise
  --keys LIST         sizes of growth (default 100000,1000000,10000000) and of restart (default 300000,3000000)
  --nodes LIST        cluster sizes of the measure scale-out (default 3,6,9,12)
  --engines LIST      of: ${ENGINES.join(',')} (growth; default: all)
  --stores DIR        growth keeps its filled stores there, and reuses those that it finds
  --sync MODE         storage.sync of Quoin's nodes: ${SYNC_MODES.join(', ')} (default always), for
                      rates and failover
  --on ADDRESSES      supervisors, host:port with commas: the evaluation runs on their machines (see quoin bench --help)
  --base-port N       Redis port of the first node there (default 7001)
  --user NAME         user of the supervisors, with the password in QUOIN_PASSWORD
  --ca FILE           certificate of their authority (or QUOIN_CA)
  --results DIR       where results are kept (default bench/results; --quick keeps none)
  --json              all figures as one line of JSON
  --markdown          the tables as Markdown

Clients, value size and key space are fixed for each measure; most have 256 clients, 64 bytes and 100000 keys.`;

/** Undefined: the option was not given. */
function parseSizes(option: string, text: string | boolean | undefined): number[] | undefined {
  if (typeof text !== 'string') return undefined;
  const numbers = text.split(',').map((each) => (/^[1-9]\d{0,8}$/.test(each) ? Number(each) : Number.NaN));
  if (numbers.some((each, index) => !(each > (numbers[index - 1] ?? 0))))
    throw new UsageError(`--${option} must be ascending whole numbers, as in 3,6,9, not '${text}'`);
  return numbers;
}

function parseSoakMs(text: string): number {
  const durationMs = parseDurationMs(text) ?? 0;
  if (durationMs < 3000)
    throw new UsageError(`--duration must be 3s or more, with a unit as in 30m, not '${text}'`);
  return durationMs;
}

function measures(text: string | boolean | undefined): ReadonlySet<string> {
  if (typeof text !== 'string') return new Set(MEASURE_NAMES);
  const names = text.split(',').flatMap((name) => MEASURE_SETS[name] ?? [name]);
  const unknown = names.find((name) => !MEASURE_NAMES.includes(name));
  if (unknown !== undefined)
    throw new UsageError(`--only knows ${MEASURE_NAMES.join(', ')}, not '${unknown}'`);
  return new Set(names);
}

export function parseCompareOptions(args: readonly string[]): CompareOptions | undefined {
  let values: Partial<Record<string, string | boolean>>;
  try {
    ({ values } = parseArgs({
      args: [...args],
      options: {
        quick: { type: 'boolean' },
        rounds: { type: 'string' },
        'write-seconds': { type: 'string' },
        requests: { type: 'string' },
        'warm-up': { type: 'string' },
        seconds: { type: 'string' },
        'checkpoint-interval': { type: 'string' },
        duration: { type: 'string' },
        only: { type: 'string' },
        systems: { type: 'string' },
        rows: { type: 'string' },
        release: { type: 'string' },
        pairs: { type: 'string' },
        'against-itself': { type: 'boolean' },
        keys: { type: 'string' },
        nodes: { type: 'string' },
        engines: { type: 'string' },
        stores: { type: 'string' },
        sync: { type: 'string' },
        on: { type: 'string' },
        'base-port': { type: 'string' },
        user: { type: 'string' },
        ca: { type: 'string' },
        results: { type: 'string' },
        json: { type: 'boolean' },
        markdown: { type: 'boolean' },
        help: { type: 'boolean', short: 'h' },
      },
    }));
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error));
  }
  if (values.help === true) return undefined;
  if (values.json === true && values.markdown === true)
    throw new UsageError('--json and --markdown exclude each other');
  const quick = values.quick === true;
  const count = (name: string, fallback: number): number => {
    const text = values[name];
    if (typeof text !== 'string') return fallback;
    if (!/^[1-9]\d{0,8}$/.test(text))
      throw new UsageError(`--${name} must be a positive whole number, not '${text}'`);
    return Number(text);
  };
  const list = <Name extends string>(option: string, known: readonly Name[]): ReadonlySet<Name> => {
    const text = values[option];
    if (typeof text !== 'string') return new Set(known);
    const names = text.split(',').map((name) => {
      const found = known.find((each) => each === name);
      if (found === undefined) throw new UsageError(`--${option} knows ${known.join(', ')}, not '${name}'`);
      return found;
    });
    return new Set(names);
  };
  const { sync: wanted = 'always' } = values;
  const sync = SYNC_MODES.find((mode) => mode === wanted);
  if (sync === undefined)
    throw new UsageError(`--sync knows ${SYNC_MODES.join(', ')}, not '${String(wanted)}'`);
  const text = (name: string): string | undefined => {
    const value = values[name];
    return typeof value === 'string' ? value : undefined;
  };
  const on = text('on');
  const machines =
    on === undefined
      ? undefined
      : {
          supervisors: parseSupervisors(on),
          login: supervisorLogin({ user: text('user'), ca: text('ca') ?? process.env.QUOIN_CA }),
          basePort: count('base-port', 7001),
        };
  const requests = count('requests', quick ? 20_000 : 200_000);
  const countWarmUp = (fallback: number): number =>
    values['warm-up'] === '0' ? 0 : count('warm-up', fallback);
  const effort = quick ? EFFORTS.quick : EFFORTS[values.only === 'manual' ? 'manual' : 'full'];
  const seconds = count('seconds', effort.seconds);
  return {
    only: measures(values.only),
    machines,
    loadMs: quick ? 1000 : values.only === 'experiments' ? 2000 : 3000,
    seconds,
    checkpointSeconds: count('checkpoint-interval', seconds),
    overwrittenKeys: quick ? 10_000 : 100_000,
    // An installed package has no results directory.
    results: text('results') ?? (quick || !existsSync(RESULTS_DIRECTORY) ? undefined : RESULTS_DIRECTORY),
    systems: list('systems', SYSTEM_NAMES),
    sync,
    rounds: count('rounds', effort.rounds),
    shortRuns: {
      rounds: count('rounds', effort.shortRounds),
      writeSeconds: count('write-seconds', values.rounds === undefined ? effort.writeSeconds : 0),
    },
    dataTypes: DATA_TYPES,
    requests,
    leastSeconds: quick ? 0 : MIN_SECONDS,
    warmUpRequests: countWarmUp(requests),
    clientRoundMs: quick ? 300 : 3000,
    kills: effort.kills,
    repairKeys: quick ? 4000 : 20_000,
    repairLimitMs: quick ? 8000 : 30_000,
    slowReplicaSeconds: quick ? 4 : 10,
    movingKeys: quick ? 20_000 : 1_000_000,
    engineKeys: quick ? 5000 : 100_000,
    typeElements: quick ? 10_000 : 1_000_000,
    soakMs: parseSoakMs(text('duration') ?? (quick ? '6s' : '1h')),
    ranges: quick ? { timesCache: 0.1, unionMembers: 10_000 } : { timesCache: 10, unionMembers: 1_000_000 },
    tail: {
      keys: quick ? 10_000 : 300_000,
      checkpointSeconds: count('checkpoint-interval', quick ? 2 : 6 * seconds),
      // A node looks every ten seconds whether it was idle, so this rest has at least one whole interval.
      restSeconds: quick ? 1 : 22,
    },
    release: {
      rows: list('rows', RELEASE_ROW_NAMES),
      folder: text('release'),
      isAgainstItself: values['against-itself'] === true,
      pairs: count('pairs', quick ? 1 : 4),
      largeRangeBytes: quick ? 1e6 : 50e6,
    },
    coldKeys: quick ? 30_000 : 150_000,
    restart: quick
      ? { sizes: [10_000], storage: { checkpointInterval: '2s' } }
      : { sizes: parseSizes('keys', values.keys) ?? [300_000, 3_000_000], storage: {} },
    growth: {
      sizes: parseSizes('keys', values.keys) ?? (quick ? [1000, 20_000] : [100_000, 1_000_000, 10_000_000]),
      engines: [...list('engines', ENGINES)],
      storesDirectory: text('stores'),
    },
    footprint: quick ? { checkpointMs: 500, restMs: 400 } : { checkpointMs: 10_000, restMs: 6000 },
    scale: quick
      ? { connections: 500, buckets: 50, simulatedNodes: [3, 9], simulatedSteps: 1000, idleMs: 1000 }
      : {
          connections: 10_000,
          buckets: 1000,
          simulatedNodes: [5, 100],
          simulatedSteps: 1000,
          idleMs: 20_000,
        },
    scaleOut: {
      nodeCounts: parseSizes('nodes', values.nodes) ?? (quick ? [3, 4] : [3, 6, 9, 12]),
      keysPerNode: quick ? 1000 : 10_000,
      warmUpRequests: countWarmUp(quick ? 2000 : 60_000),
    },
    seeds: quick ? 2 : 20,
    seedSteps: quick ? 10_000 : 100_000,
    format: values.json === true ? 'json' : values.markdown === true ? 'markdown' : 'text',
    progress: process.stderr.isTTY === true || values.json !== true,
  };
}
