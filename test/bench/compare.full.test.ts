/** The comparison's parts that need no load: reading figures, statistics, tables, options, and the accounting of outages. */
import { readFileSync } from 'node:fs';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { listComparePackages, runCompareCommand } from '../../bench/compare/main.js';
import { MEASURE_NAMES, parseCompareOptions } from '../../bench/compare/options.js';
import { estimateDeferredCpuSeconds } from '../../bench/compare/pauses.js';
import { type Results, renderResults, storedResult, storeResults } from '../../bench/compare/results.js';
import { type Contender, measureInRounds, sizeRunsByRate } from '../../bench/compare/rounds.js';
import { compareRates, type TalliedContender } from '../../bench/compare/totals.js';
import { enginesTable } from '../../bench/engines/engines.js';
import { linesPlot, linesTable } from '../../bench/evaluation/lines.js';
import { type Acknowledgement, measureFailover } from '../../bench/failover/failover.js';
import { UsageError } from '../../bench/load/options.js';
import { measureRingLoad, ringLoadTable } from '../../bench/placement/ring-load.js';
import { plot } from '../../bench/support/plot.js';
import { parseRedisBenchmark, redisBenchmarkArgs } from '../../bench/support/redis-benchmark.js';
import { estimate, median, percentile } from '../../bench/support/statistics.js';
import { checkWaitAofReply } from '../../bench/valkey/durable-writes.js';
import { renderBenchmarks } from '../../scripts/benchmark-docs.js';
import { MANUAL_SECTIONS } from '../../scripts/benchmark-manual.js';
import { createTestDirectory } from '../support/test-directory.js';

describe('statistics', () => {
  test('the median of an even number of samples lies between the two in the middle', () => {
    expect(median([4, 1, 3, 2])).toBe(2.5);
    expect(median([3, 1, 2])).toBe(2);
  });

  test('the mean of few samples has a wider 95 % interval than that of many', () => {
    expect(estimate([1, 3])).toEqual({ mean: 2, margin: expect.closeTo(12.706, 3) });
    const many = estimate(Array.from({ length: 31 }, (_, index) => index % 2));
    expect(many.margin).toBeCloseTo((2.042 * Math.sqrt(0.2581)) / Math.sqrt(31), 3);
  });

  test('a percentile is a sample, the nearest rank', () => {
    const samples = Array.from({ length: 30 }, (_, index) => 30 - index);
    expect(percentile(samples, 0.5)).toBe(15);
    expect(percentile(samples, 0.99)).toBe(30);
    expect(percentile([7], 0.01)).toBe(7);
  });
});

describe('figures of redis-benchmark', () => {
  const head =
    '"test","rps","avg_latency_ms","min_latency_ms","p50_latency_ms","p95_latency_ms","p99_latency_ms","max_latency_ms"';

  test('are read from its CSV', () => {
    const csv = `${head}\n"SET","105263.16","0.3","0.1","0.287","0.5","0.711","1.2"\n`;
    expect(parseRedisBenchmark(csv)).toEqual({ ratePerSecond: 105263.16, p50Ms: 0.287, p99Ms: 0.711 });
  });

  test('are found amid the prose of cluster mode', () => {
    const csv = `Cluster has 3 master nodes:\n\nMaster 0: abc 127.0.0.1:7001\n\n${head}\n"GET","5.00","1","2","3","4","5","6"\n`;
    expect(parseRedisBenchmark(csv)).toEqual({ ratePerSecond: 5, p50Ms: 3, p99Ms: 5 });
  });

  test('cause an error when the output lacks them', () => {
    expect(() => parseRedisBenchmark('Could not connect')).toThrow('no figures');
    expect(() => parseRedisBenchmark(`${head}\n`)).toThrow('no figures');
  });

  test('are measured with the arguments that match the workload', () => {
    const workload = { operation: 'set', clients: 256, requests: 10, keys: 100, valueBytes: 64 } as const;
    const plain = redisBenchmarkArgs(7001, { ...workload, mode: 'plain', pipeline: 1 }).join(' ');
    expect(plain).toBe('-p 7001 -t set -c 256 -n 10 -r 100 -d 64 --csv');
    const routed = redisBenchmarkArgs(7001, { ...workload, mode: 'routed', pipeline: 16 }).join(' ');
    expect(routed).toBe('-p 7001 -t set -c 256 -n 10 -r 100 -d 64 -P 16 --cluster --csv');
  });
});

describe('load of three machines on the ring', () => {
  test('is shared out whole, and more evenly with more virtual nodes', () => {
    const loads = measureRingLoad();
    expect(loads.map(({ virtualNodes }) => virtualNodes)).toEqual([1, 5, 10, 20]);
    for (const { shares } of loads) expect(shares.reduce((sum, share) => sum + share, 0)).toBeCloseTo(1);
    const deviations = loads.map(({ deviation }) => deviation);
    expect(deviations).toEqual([...deviations].sort((left, right) => right - left));
    expect(ringLoadTable(loads)[0]?.rows).toHaveLength(5);
  });
});

describe('figures of the evaluation', () => {
  const sample = (ratePerSecond: number) => ({ ratePerSecond, meanMs: 2.5, processorMicros: 80 });
  const points = ['1 group', '2 groups'].map((x, index) => ({
    x,
    lines: {
      raft: [9000, 10_000, 11_000].map((rate) => sample(rate * (index + 1))),
      mencius: [sample(5000)],
    },
  }));

  test('have a row for each point, with the mean and its 95 % interval', () => {
    expect(linesTable('writes', points, ['rate', 'latency']).rows).toEqual([
      ['', 'raft, requests a second', 'raft, ms', 'mencius, requests a second', 'mencius, ms'],
      ['1 group', '10,000 ± 2,484', '2.50 ± 0.00', '5,000', '2.50'],
      ['2 groups', '20,000 ± 4,969', '2.50 ± 0.00', '5,000', '2.50'],
    ]);
  });

  test('are drawn with their intervals', () => {
    const svg = plot(linesPlot('Writes a second', 'groups', points, 'rate'));
    expect(svg.match(/<rect /g)).toHaveLength(4);
    expect(svg).toContain('>2 groups</text>');
  });
});

describe('figures of engines', () => {
  test('have a column for each engine and a row for each workload', () => {
    const sample = { title: 'read', clients: 1, ratePerSecond: 1234.5, p50Ms: 0.8, p99Ms: 2 };
    const figures = { keys: 5000, startMs: 1500, memoryBytes: 9e7, fileBytes: 4e6, samples: [sample] };
    const engines = ['memory', 'lmdb'].map((engine) => ({ ...figures, engine }));
    expect(enginesTable(engines)[0]?.rows).toEqual([
      ['', 'memory', 'lmdb'],
      ['read, 1 client', '1235, 0.80 / 2.0', '1235, 0.80 / 2.0'],
      ['memory of the process after its start', '90 MB', '90 MB'],
      ['files', '4 MB', '4 MB'],
      ['start', '1.5 s', '1.5 s'],
    ]);
  });
});

describe('options of the comparison', () => {
  test('without any, everything is measured', () => {
    expect([...(parseCompareOptions([])?.only ?? [])]).toEqual(MEASURE_NAMES);
  });

  test('each run is warmed up by as many requests as it counts, unless told otherwise', () => {
    expect(parseCompareOptions(['--requests', '5000'])).toMatchObject({ warmUpRequests: 5000 });
    expect(parseCompareOptions(['--warm-up', '700'])).toMatchObject({
      requests: 200_000,
      warmUpRequests: 700,
    });
    expect(parseCompareOptions(['--warm-up', '0'])).toMatchObject({ warmUpRequests: 0 });
  });

  test('checkpoints come once in each load, unless told otherwise', () => {
    expect(parseCompareOptions(['--seconds', '4'])).toMatchObject({ seconds: 4, checkpointSeconds: 4 });
    expect(parseCompareOptions(['--checkpoint-interval', '60'])).toMatchObject({
      seconds: 10,
      checkpointSeconds: 60,
    });
  });

  test('runs Quoin under each storage.sync', () => {
    expect(parseCompareOptions([])?.sync).toBe('always');
    expect(parseCompareOptions(['--sync', 'interval'])?.sync).toBe('interval');
  });

  test('fills nodes of some engines to the sizes that are asked for', () => {
    expect(parseCompareOptions([])?.growth.sizes).toEqual([100_000, 1_000_000, 10_000_000]);
    const growth = { sizes: [500, 3_000_000], engines: ['lmdb'] };
    expect(parseCompareOptions(['--keys', '500,3000000', '--engines', 'lmdb'])).toMatchObject({ growth });
  });

  test('--only expands the name of a set to its measures', () => {
    expect([...(parseCompareOptions(['--only', 'evaluation'])?.only ?? [])]).toEqual([
      'disk',
      'latency',
      'shards',
    ]);
  });

  test('results are kept, except for those of a quick run', () => {
    expect(parseCompareOptions([])?.results).toContain('results');
    expect(parseCompareOptions(['--quick'])?.results).toBeUndefined();
    expect(parseCompareOptions(['--quick', '--results', 'here'])?.results).toBe('here');
  });

  test('takes only the systems that are asked for', () => {
    expect([...(parseCompareOptions(['--systems', 'etcd,quoin'])?.systems ?? [])]).toEqual(['etcd', 'quoin']);
  });

  test.each([
    [['--only', 'set,nothing']],
    [['--systems', 'redis']],
    [['--sync', 'sometimes']],
    [['--rounds', '0']],
    [['--keys', '1000,500']],
    [['--keys', '1000,many']],
    [['--nodes', '9,3']],
    [['--engines', 'leveldb']],
    [['--requests', '0']],
    [['--warm-up', '-1']],
    [['--json', '--markdown']],
    [['--on', 'nowhere']],
    [['stray']],
  ])('%j is wrong usage', (args) => {
    expect(() => parseCompareOptions(args)).toThrow(UsageError);
  });
});

describe('outages', () => {
  /** A target whose parts come back at set times after the kill, on a clock of its own. */
  function target(returnsAfterMs: readonly number[]): Parameters<typeof measureFailover>[0] {
    return {
      prepare: (onAcknowledged) => {
        const acknowledge = (part: number, sentMs: number, acknowledgedMs: number): void => {
          const acknowledgement: Acknowledgement = { part, sentMs, acknowledgedMs };
          setImmediate(() => onAcknowledged(acknowledgement));
        };
        for (const part of returnsAfterMs.keys()) acknowledge(part, 0, 1);
        return Promise.resolve({
          parts: returnsAfterMs.length,
          nowMs: () => 1000,
          kill: () => {
            for (const [part, afterMs] of returnsAfterMs.entries()) {
              // This write was sent before the kill, so its reply proves nothing.
              acknowledge(part, 999, 1001);
              acknowledge(part, 1005, 1000 + afterMs);
              acknowledge(part, 1010, 1000 + afterMs + 50);
            }
          },
          restore: () => Promise.resolve(),
        });
      },
      stop: () => Promise.resolve(),
    };
  }

  test('last until the first write that was sent after the kill is acknowledged', async () => {
    expect(await measureFailover(target([200]), 1, () => {})).toEqual([200]);
  });

  test('last until the slowest part is back', async () => {
    expect(await measureFailover(target([200, 350, 100]), 1, () => {})).toEqual([350]);
  });
});

describe('results', () => {
  const results: Results = {
    version: '1.2.3',
    machine: 'a machine',
    command: 'npm run bench',
    figures: {
      set: {
        quoin: [40_000, 60_000, 50_000].map((ratePerSecond) => ({ ratePerSecond, p50Ms: 2, p99Ms: 5 })),
        etcd: [10_000, 12_000, 11_000].map((ratePerSecond) => ({ ratePerSecond, p50Ms: 20, p99Ms: 50 })),
      },
      failover: { quoin: [100, 200, 300] },
    },
    missing: ['simulator: not there'],
  };

  test('show medians, outages, and what is missing', () => {
    const text = renderResults(results, 'markdown');
    expect(text).toContain('| quoin | 50.0 k, 2.0 / 5.0 | 3 nodes, keys spread');
    expect(text).toContain('| etcd | 11.0 k, 20.0 / 50.0 |');
    expect(text).toContain('| quoin | 3 | 200 | 100 | 300 |');
    expect(text).toContain('- simulator: not there');
    expect(text).toContain('Machine: a machine');
    expect(text).toContain('`npm run bench`');
  });

  test('leave out what was not asked for', () => {
    const text = renderResults({ ...results, figures: {}, missing: [] }, 'text');
    expect(text).not.toContain('Requests a second');
    expect(text).not.toContain('SIGKILL');
    expect(text).not.toContain('Not measured');
  });

  test('are those of the manual and the README', () => {
    for (const [path, page] of Object.entries(renderBenchmarks()))
      expect(readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')).toBe(page);
  });

  test('fill docs/benchmarks.md without a gap, in at most 1,500 words', () => {
    const page = renderBenchmarks()['docs/benchmarks.md'];
    expect(page.split(/[\s|]+/).length).toBeLessThanOrEqual(1500);
    expect(page).not.toMatch(/–|NaN|undefined/);
  });

  test('of a long run are shown by thirds, with three plots', () => {
    const sample = { operationsPerSecond: 500, p99Ms: 9, errors: 0, jobs: 1, events: 1, diskMb: [5, 6] };
    const samples = [1, 2, 3].map((minutes) => ({
      ...sample,
      seconds: 60 * minutes,
      memoryMb: [150, 100 * minutes],
    }));
    const directory = createTestDirectory();
    storeResults({ ...results, figures: { soak: { faults: 1, samples } } }, directory);
    const page = renderBenchmarks(directory)['docs/internals/measurements.md'];
    expect(page).toContain('| memory of the largest node, MB | 150 | 200 | 300 |');
    expect(page.match(/images\/bench-soak/g)).toHaveLength(3);
    expect(parseCompareOptions([])?.soakMs).toBe(3_600_000);
    expect(() => parseCompareOptions(['--duration', '30'])).toThrow('with a unit');
  });

  test('in docs/benchmarks.md are those that `--only manual` measures', () => {
    const shown = MANUAL_SECTIONS.flatMap(({ results }) => results);
    expect(parseCompareOptions(['--only', 'manual'])?.only).toEqual(new Set(shown));
  });

  test.each(['docs/benchmarks.md', 'docs/designs/experiments.md', 'docs/internals/measurements.md'] as const)(
    'have distinct titles and no glued lines in %s',
    (path) => {
      const lines = renderBenchmarks()[path].split('\n');
      for (const pattern of [/^\*\*(.+)\*\*$/, /^!\[(.+)\]\(/]) {
        const titles = lines.flatMap((line) => pattern.exec(line)?.[1] ?? []);
        expect(titles).toEqual([...new Set(titles)]);
      }
      expect(lines.filter((line) => line.length > 160 && !line.startsWith('|'))).toEqual([]);
    },
  );

  test('give the summary and the README their ratios, each with its version and processor', () => {
    const directory = createTestDirectory();
    const strings = {
      method: 'totals',
      rates: { 'quoin-default': { SET: [30_000], GET: [1] }, etcd: { SET: [10_000] } },
    };
    const types = {
      method: 'medians',
      rates: {
        quoin: { XADD: [500, 700, 600], LPOP: [100] },
        'redis-replicated': { XADD: [800], LPOP: [400] },
      },
    };
    storeResults({ ...results, peers: ['Redis 7.0.0', 'etcd 3.4.0'], figures: { strings } }, directory);
    storeResults(
      { ...results, version: '2.0.0', machine: '4 × Other (x64), 8 GB', figures: { types } },
      directory,
    );
    const { 'README.md': readme, 'docs/benchmarks.md': page } = renderBenchmarks(directory);
    for (const summary of [readme, page.split('\n## ')[0]]) {
      expect(summary).toContain('| etcd 3.4.0 | writes | 3.0 (Quoin 1.2.3, a machine) |');
      expect(summary).toContain('| etcd 3.4.0 | reads | – (');
      expect(summary).toMatch(/0\.25 to 0\.75 .*2\.0\.0, 4 × Other/);
    }
    expect(page).toContain('256 clients: totals**');
    expect(page).toContain('| XADD | 600 | 800 | 0.75 |');
    expect(page).toContain('Measured on a machine:\n\n- `strings`:\n  Quoin 1.2.3, by `npm run bench`');
  });

  test('are stored part by part, and a later run replaces its own parts alone', () => {
    const directory = createTestDirectory();
    storeResults(results, directory);
    storeResults({ ...results, command: 'later', figures: { failover: { quoin: [50] } } }, directory);
    expect(storedResult('set', directory)).toMatchObject({ command: 'npm run bench' });
    expect(storedResult('failover', directory)).toEqual({
      version: '1.2.3',
      machine: 'a machine',
      command: 'later',
      figures: { quoin: [50] },
    });
    expect(storedResult('growth', directory)).toBeUndefined();
  });
});

describe('rounds', () => {
  test('a load of counted operations is sized by its previous rate', async () => {
    const counts: number[] = [];
    const run = sizeRunsByRate(100, (count) => Promise.resolve(1000 * counts.push(count)));
    for (const seconds of [1, 2, 3]) await run(seconds);
    expect(counts).toEqual([100, 2000, 6000]);
  });

  test('start each system once, alternate between them, and go on after a failed load', async () => {
    const events: string[] = [];
    const failures: string[] = [];
    const seconds = 7;
    const contender = (name: string): Contender => ({
      name,
      seconds,
      warmUpSeconds: 0,
      start: () => {
        events.push(`start ${name}`);
        const working = (duration: number): Promise<number> =>
          Promise.resolve(duration === seconds ? events.push(name) : 0);
        const loads = [
          { name: 'broken', run: () => Promise.reject(new Error('an error reply')) },
          { name: 'SET', run: working },
        ];
        return Promise.resolve({ loads, stop: () => Promise.resolve(void events.push(`stop ${name}`)) });
      },
    });
    const rates = await measureInRounds(
      {
        options: parseCompareOptions(['--rounds', '2'])!,
        say: () => {},
        attempt: (what, work) => work().catch(() => void failures.push(what)),
      },
      [contender('a'), contender('b')],
    );
    expect(events).toEqual(['start a', 'start b', 'a', 'b', 'a', 'b', 'stop a', 'stop b']);
    expect(rates).toEqual({ a: { SET: [3, 5] }, b: { SET: [4, 6] } });
    expect(failures).toContain('broken on b');
  });

  test('of short runs change their order, count a stall in full, and give a load that failed once no rate', async () => {
    const events: string[] = [];
    const contender = (name: string, durations: number[]): TalliedContender => {
      const loads = ['SET', 'GET'].map((command) => ({
        name: command,
        run: () => {
          events.push(`${name} ${command}`);
          const weight = durations.shift();
          return weight === undefined
            ? Promise.reject(new Error('an error reply'))
            : Promise.resolve({ amount: 100, weight });
        },
      }));
      return {
        name,
        warmUpSeconds: 0,
        start: () => Promise.resolve({ loads, stop: () => Promise.resolve() }),
      };
    };
    const compared = await compareRates(
      {
        options: parseCompareOptions(['--rounds', '2'])!,
        say: () => {},
        attempt: (_what, work) => work().catch(() => void events.push('failed')),
      },
      [contender('a', [1, 9, 1, 1]), contender('b', [2, 2, 2])],
    );
    expect(events.join(', ')).toBe('a SET, b SET, b SET, a SET, a GET, b GET, b GET, failed, a GET');
    expect(compared.rates).toEqual({ a: { SET: [20], GET: [100] }, b: { SET: [50] } });
  });

  test.each([
    [[], 0],
    [[0.2, 0.2, 0.2, 0.2, 0.2, 0.2, 0.2, 0.2], 0],
    [[0.2, 0.2, 0.2, 0.3, 0.3, 0.3, 0.3, 0.3], 0.5],
  ])('with pauses that use %j of a core pay %d s, and nothing for heartbeats', (shares, seconds) => {
    const pauses = shares.map((cpuSeconds) => ({ cpuSeconds, seconds: 1 }));
    expect(estimateDeferredCpuSeconds(pauses)).toBeCloseTo(seconds);
  });

  test('of writes pay for the checkpoint of their own work, and not for that of the fill', async () => {
    let [nowMs, deferredMs] = [0, 0];
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => ++nowMs);
    onTestFinished(() => clock.mockRestore());
    const write = () => {
      deferredMs += 3_000_000;
      return Promise.resolve({ amount: 100_000, weight: 1000 });
    };
    const running = {
      loads: [{ name: 'SET', prepare: async () => void (await write()), run: write }],
      checkpoint: () => {
        [nowMs, deferredMs] = [nowMs + deferredMs, 0];
        return Promise.resolve();
      },
      stop: () => Promise.resolve(),
    };
    const { rates } = await compareRates(
      { options: parseCompareOptions(['--rounds', '2'])!, say: () => {}, attempt: (_what, work) => work() },
      [{ name: 'a', warmUpSeconds: 0, start: () => Promise.resolve(running) }],
    );
    expect(rates.a?.SET?.[0]).toBeCloseTo(25);
  });
});

describe('Valkey', () => {
  test('a write counts only when the primary and a replica have synced it', () => {
    expect(() => checkWaitAofReply([1, 2])).not.toThrow();
    for (const reply of [[1, 0], [0, 2], [1], 'OK'])
      expect(() => checkWaitAofReply(reply)).toThrow('WAITAOF');
  });

  test('is skipped without its server, which is not a failure and stores nothing', async () => {
    const directory = createTestDirectory();
    vi.stubEnv('PATH', directory);
    const output = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
    onTestFinished(() => {
      output.mockRestore();
      vi.unstubAllEnvs();
    });
    expect(await runCompareCommand(['--only', 'valkey', '--results', directory])).toBe(0);
    expect(output).toHaveBeenCalledWith(
      expect.stringContaining('skipped, because valkey-server is not on the PATH'),
    );
    expect(storedResult('valkey', directory)).toBeUndefined();
  });
});

describe('Debian packages', () => {
  const listFor = (line: string): string => [...listComparePackages(line.split(' '))].sort().join(' ');
  const TOOLS = 'redis-tools';
  const REDIS = 'redis-server redis-tools';
  const ETCD = 'etcd-server golang-etcd-server-dev golang-go';
  const ALL = `${ETCD} nats-server ${REDIS}`;
  const MEASURES_BY_PACKAGES = {
    '': 'limits scale-out scale-out-brief disk latency shards groups test-cases optimizations repair slow-replica near sqlite grpc memory simulator ring-load growth scale soak cold cold-clients restart',
    [TOOLS]:
      'set-plain get-plain set-plain-pipelined engines users tls sizes sizes-brief valkey minimal deployed tail release method',
    [REDIS]:
      'set-pipelined get-pipelined script-hot script-spread types footprint footprint-brief client moving application',
    [`gcc ${TOOLS}`]: 'stalls',
    'redis-server': 'ranges ranges-brief',
    [`${ETCD} ${TOOLS}`]: 'failover',
    [`${ETCD} ${REDIS}`]: 'strings',
    [ALL]: 'set get',
  };

  test('are those that each measure runs', () => {
    const expected = Object.entries(MEASURES_BY_PACKAGES).flatMap(([packages, names]) =>
      names.split(' ').map((name) => [name, packages]),
    );
    const found = MEASURE_NAMES.map((name) => [name, listFor(`--only ${name}`)]);
    expect(Object.fromEntries(found)).toEqual(Object.fromEntries(expected));
  });

  test.each([
    ['--quick', ALL.replace(' ', ' gcc ')],
    ['--only set,failover --systems quoin', TOOLS],
    ['--only set --systems nats', 'nats-server'],
    ['--only growth --engines lmdb', ''],
    ['--help', ''],
    ['--only nonsense', ''],
  ])('for %s are: %s', (line, packages) => expect(listFor(line)).toBe(packages));
});
