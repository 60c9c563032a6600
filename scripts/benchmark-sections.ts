/**
 * The sections of `docs/benchmarks.md`, in the order of the page. Each states its method and what follows from its figures, one
 * sentence a line. A conclusion is computed from the figures or is true whatever they are, so that a new run cannot make it false.
 */

import { THROUGHPUT_MEASURES } from '../bench/compare/measures.js';
import type { Part } from '../bench/compare/part.js';
import { failover, limits, near, repair, tls } from '../bench/compare/parts.js';
import type { Rates } from '../bench/compare/rounds.js';
import type { Table } from '../bench/compare/table.js';
import { type Throughput, throughputTables } from '../bench/compare/throughput.js';
import { disk, latency, shards } from '../bench/evaluation/evaluation.js';
import { type Point, QUANTITIES, type Quantity } from '../bench/evaluation/lines.js';
import { footprint } from '../bench/footprint/footprint.js';
import { IN_FLIGHT_PER_NODE } from '../bench/load/pipelined-load.js';
import {
  type ComparisonFigures,
  DIFFERENCE_RULE,
  describeVerdicts,
  type Subject,
  tabulateComparisons,
} from '../bench/optimizations/figures.js';
import { optimizations, ROUND_TRIP_MS } from '../bench/optimizations/optimizations.js';
import { describeWriteGrowth } from '../bench/scale-out/figures.js';
import { scaleOut } from '../bench/scale-out/scale-out.js';
import type { TlsRates } from '../bench/security/tls-rates.js';
import { soak } from '../bench/soak/soak.js';
import { OPERATIONS_PER_CONNECTION, SESSION_TTL_SECONDS, STREAM_ENTRIES } from '../bench/soak/workload.js';
import { strings } from '../bench/strings/strings.js';
import type { Plot } from '../bench/support/plot.js';
import { SLOW_CORE_SHARE } from '../bench/support/slow-nodes.js';
import { estimate, median, percentile } from '../bench/support/statistics.js';
import { sizes } from '../bench/types/sizes.js';
import { types } from '../bench/types/types.js';
import { valkey } from '../bench/valkey/valkey.js';

export interface Section {
  readonly heading: string;
  readonly method: readonly string[];
  /** The names of the stored results that it shows. */
  readonly results: readonly string[];
  /** Receives the figures of those results that exist, by name. */
  readonly present: (figures: Readonly<Record<string, unknown>>) => {
    readonly tables: readonly Table[];
    readonly plots?: Readonly<Record<string, Plot>> | undefined;
    readonly conclusion: readonly string[];
  };
}

interface SectionText<Figures> extends Pick<Section, 'heading' | 'method'> {
  readonly conclude: (figures: Figures) => readonly string[];
}

/** Returns the section with the tables and plots of one part. */
function describePart<Figures>(part: Part<Figures>, { conclude, ...text }: SectionText<Figures>): Section {
  return {
    ...text,
    results: [part.name],
    present: (stored) => {
      const figures = stored[part.name] as Figures;
      return { tables: part.tables(figures), plots: part.plots?.(figures), conclusion: conclude(figures) };
    },
  };
}

/** Returns the section with the optimizations, or the one with the safeguards. One part measures both. */
function describeComparisons(
  subject: Subject,
  { advice, ...text }: Pick<Section, 'heading' | 'method'> & { readonly advice: readonly string[] },
): Section {
  return {
    ...text,
    results: [optimizations.name],
    present: (stored) => {
      const figures = stored[optimizations.name] as ComparisonFigures[];
      return {
        tables: tabulateComparisons(figures, subject),
        conclusion: [...describeVerdicts(figures, subject), ...advice],
      };
    },
  };
}

/** Returns a sentence about the range of the ratios, or none if there are no ratios. */
function describeRatios(ratios: readonly number[], write: (range: string) => string): string[] {
  const known = ratios.filter((ratio) => Number.isFinite(ratio));
  if (known.length === 0) return [];
  const ends = new Set([Math.min(...known).toFixed(2), Math.max(...known).toFixed(2)]);
  return [write(`${[...ends].join(' to ')} times`)];
}

/** Divides the median rate of one contender by that of another, for each load. */
function divideRates(rates: Rates, first: string, second: string): number[] {
  return Object.entries(rates[first] ?? {}).map(
    ([load, samples]) => median(samples) / median(rates[second]?.[load] ?? []),
  );
}

/** Divides the mean at the last point by that at the first, for each line. */
function divideLastByFirst(points: readonly Point[], quantity: Quantity): number[] {
  const computeMean = (point: Point | undefined, line: string): number =>
    estimate((point?.lines[line] ?? []).map(QUANTITIES[quantity].of)).mean;
  return Object.keys(points[0]?.lines ?? {}).map(
    (line) => computeMean(points.at(-1), line) / computeMean(points[0], line),
  );
}

/** Divides the median rate of `quoin` by that of another system, for SET and for GET. */
function divideThroughput(figures: Throughput, other: 'etcd' | 'redis-cluster'): number[] {
  return [figures.set, figures.get].map((bySystem) => {
    const computeRate = (system: 'quoin' | typeof other): number =>
      median((bySystem?.[system] ?? []).map(({ ratePerSecond }) => ratePerSecond));
    return computeRate('quoin') / computeRate(other);
  });
}

const INTERVALS = 'The figures are means with their 95 % confidence intervals.';

export const SECTIONS: readonly Section[] = [
  describePart(strings, {
    heading: 'Plain keys',
    method: [
      'SET and GET of 100,000 keys with values of 64 bytes, on three servers each.',
      '`quoin-default` is the bucket `default` as `quoin up` creates it: like etcd, it answers a write when a majority has synced it.',
      '`eventual-r1w1` keeps three copies of each key in memory and answers from one; Redis Cluster keeps one copy.',
    ],
    conclude: (rates) => [
      ...describeRatios(
        divideRates(rates, 'quoin-default', 'etcd'),
        (range) => `With the guarantees of etcd, Quoin reaches ${range} its rate.`,
      ),
      ...describeRatios(
        divideRates(rates, 'eventual-r1w1', 'redis-cluster'),
        (range) => `An eventual bucket reaches ${range} the rate of Redis Cluster.`,
      ),
    ],
  }),
  describePart(types, {
    heading: 'Collections, scripts and queues',
    method: [
      'Quoin has three nodes and the bucket `default`, and answers when a majority has synced.',
      'Redis 7.0 has two replicas and `appendfsync always`, and answers without waiting for the replicas.',
      "SET, HSET and ZADD overwrite 100,000 keys, fields or members. Values have 64 bytes, and BullMQ's jobs do nothing.",
      'Checkpoints come once a minute by default. A shorter interval puts them into short loads, and makes overwrites cost more.',
    ],
    conclude: ({ rates }) =>
      describeRatios(
        divideRates(rates, 'quoin', 'redis-replicated'),
        (range) =>
          `An application that moves from such a Redis gets ${range} its rate, and loses no acknowledged write in a failover.`,
      ),
  }),
  describePart(sizes, {
    heading: 'Large collections',
    method: [
      'A single node changes one collection of each type and keeps its size: by HSET, LMOVE, SADD with SREM, ZADD, and XADD with MAXLEN.',
    ],
    conclude: ({ rates, elements }) => {
      const large = `${elements.toLocaleString('en')} elements`;
      return describeRatios(
        divideRates(rates, large, '100 elements'),
        (range) => `A collection of ${large} takes changes at ${range} the rate of one of 100.`,
      );
    },
  }),
  describePart(valkey, {
    heading: 'The same durability in Valkey',
    method: [
      'Valkey has two replicas and `appendfsync always`, and each write is sent together with `WAITAOF 1 1 0`.',
      "Quoin has three nodes and the bucket `default`, and its reply to the write says as much. Both keep their other settings' defaults.",
      'One generator in Node.js loads both, and overwrites 100,000 keys, fields or members.',
    ],
    conclude: (figures) =>
      describeRatios(
        divideRates(figures.rates, 'quoin', figures.valkey),
        (range) =>
          `Where a write must be on two disks before the client continues, Quoin reaches ${range} the rate of Valkey.`,
      ),
  }),
  describePart(footprint, {
    heading: 'Memory',
    method: [
      'A new server is filled with one type, and left idle until its files and its memory no longer change.',
      'The figures are the growth of its process since it was empty, as Linux reports it: `RssAnon` for private memory, otherwise `VmRSS`.',
      'Quoin keeps the bucket `default` on disk. Its private memory includes bounded caches.',
    ],
    conclude: () => [
      'A machine must have room for the private memory. The system can drop the mapped pages, and reads of them then go to the disk.',
    ],
  }),
  {
    heading: 'Beside other stores',
    method: [
      'Each store runs alone, with 256 clients that know which node to ask, 100,000 keys, and values of 64 bytes.',
      'The stores promise different things, which the last column names.',
    ],
    results: THROUGHPUT_MEASURES.map(({ name }) => name),
    present: (figures) => ({
      tables: throughputTables(figures),
      conclusion: [
        ...describeRatios(
          divideThroughput(figures, 'etcd'),
          (range) =>
            `With its keys spread over all nodes, Quoin reaches ${range} the rate of etcd, which promises the same.`,
        ),
        ...describeRatios(
          divideThroughput(figures, 'redis-cluster'),
          (range) => `It reaches ${range} the rate of a Redis Cluster that neither replicates nor syncs.`,
        ),
      ],
    }),
  },
  describePart(near, {
    heading: 'Near caches',
    method: [
      'One caller reads 10,000 keys from a [near cache](develop/near-caches.md), while another client changes 100 of them a second.',
    ],
    conclude: () => ['A cached read does not leave the process, so it costs the cluster nothing.'],
  }),
  describePart(tls, {
    heading: 'The cost of TLS',
    method: [
      '64 clients of redis-benchmark send values of 64 bytes to one node, over connections that stay open.',
    ],
    conclude: (rates) => {
      const listRates = (wanted: TlsRates['way']): number[] =>
        rates.filter(({ way }) => way === wanted).map(({ ratesPerSecond }) => median(ratesPerSecond));
      const plain = listRates('without TLS');
      return describeRatios(
        listRates('with TLS').map((rate, index) => rate / plain[index]!),
        (range) => `With TLS a node and its clients reach ${range} the rate without it.`,
      );
    },
  }),
  describePart(failover, {
    heading: 'Failover',
    method: [
      'Writes go out every 5 ms through the surviving nodes of three, and the leader is killed.',
      'The outage lasts until a write that was sent after the kill is acknowledged.',
    ],
    conclude: ({ quoin }) => [
      ...(quoin === undefined
        ? []
        : [
            `A crash of Quoin's leader delays writes by ${Math.round(percentile(quoin, 0.5))} ms in the median.`,
          ]),
      'A leader that hangs or is cut off closes no connection, so [replacing it takes longer](operate/membership.md#a-leader-that-falls-silent).',
    ],
  }),
  describePart(scaleOut, {
    heading: 'More machines',
    method: [
      `Each node is a slow machine of its own: it sleeps whenever it has used more than ${SLOW_CORE_SHARE} of a core.`,
      `Each has ${IN_FLIGHT_PER_NODE} requests in flight, to buckets that spread their keys and keep three copies.`,
      'Clients ask a node that serves the key, as those of Redis Cluster do, except in the row "through any node".',
      'A ratio above the ideal is noise: rounds of the same load often differ by a quarter.',
      'The nodes still share one disk and the caches, and have no network between them: see [what this cannot show](../bench/README.md#slow-nodes).',
    ],
    conclude: (figures) => [
      ...describeWriteGrowth(figures),
      'A node that forwards requests sends to every leader, so in a larger cluster each of its frames carries fewer of them.',
    ],
  }),
  describePart(disk, {
    heading: 'Syncing to disk',
    method: [
      'One group of three nodes syncs nothing, its checkpoints alone, or also its log before each reply, which is the default.',
      INTERVALS,
    ],
    conclude: (points) => [
      ...describeRatios(
        divideLastByFirst(points, 'rate'),
        (range) =>
          `A group that syncs its log and checkpoints reaches ${range} the rate of one that syncs nothing.`,
      ),
      'Only a synced log keeps every acknowledged write when all machines lose power.',
    ],
  }),
  describePart(latency, {
    heading: 'Latency',
    method: ['Each client sends its next write when it has the reply to the last one.', INTERVALS],
    conclude: (points) =>
      describeRatios(
        divideLastByFirst(points, 'latency'),
        (range) =>
          `With ${points.at(-1)?.x} a write takes ${range} as long as with one, because concurrent writes share their messages and syncs.`,
      ),
  }),
  describePart(shards, {
    heading: 'Shards',
    method: [
      'Four nodes form a [sharded store](operate/shards.md) without replicas. Each node is asked for any key, and forwards what it does not hold.',
      INTERVALS,
    ],
    conclude: (points) =>
      describeRatios(
        divideLastByFirst(points, 'rate'),
        (range) =>
          `${points.at(-1)?.x} get ${range} the rate of one, so an application should keep many requests in flight.`,
      ),
  }),
  describeComparisons('optimization', {
    heading: 'Optimizations',
    method: [
      'Each optimization is measured off and on, on three nodes, under a load that is limited by what it changes.',
      `*Slow nodes* are held to ${SLOW_CORE_SHARE} of a core each, like machines of their own. *Distant nodes* have a round trip of ${ROUND_TRIP_MS} ms between them.`,
      'The clusters of a row run side by side. Slow nodes are loaded at the same time, and the others alternately.',
      ...DIFFERENCE_RULE,
    ],
    advice: [
      'Each gain holds for a load with that limit. Where nodes share their cores and have no latency between them, it can vanish.',
      'A log replica and lease reads must be chosen; clients choose reads from replicas with `READONLY`.',
    ],
  }),
  describeComparisons('safeguard', {
    heading: 'The cost of safeguards',
    method: [
      'Safeguards are measured like [optimizations](#optimizations), each under a load that shows its cost.',
    ],
    advice: [
      'Syncing, checksums and repair are on by default, and a mirror is not.',
      'By default a node scrubs its data once a day, so it pays for scrubbing only while that round lasts.',
    ],
  }),
  describePart(repair, {
    heading: 'Repair',
    method: [
      'One of three nodes with an eventual bucket is killed, every key is written again, and the node returns with its old data.',
      'This is measured without repair, with each kind of repair alone, and with all three.',
    ],
    conclude: () => [
      'Read repair corrects only the keys that are read. Hinted handoff and anti-entropy also reach the keys that are never read.',
    ],
  }),
  describePart(soak, {
    heading: 'A long run',
    method: [
      `Three nodes with the defaults of \`quoin up\` serve job queues, sessions that expire after ${SESSION_TTL_SECONDS} s, a stream of ${STREAM_ENTRIES.toLocaleString('en-US')} entries, and three watchers.`,
      `An operation is a job (four commands), a session (two) or a stream entry, and one in ${OPERATIONS_PER_CONNECTION} opens a connection of its own.`,
      'Operations start on a fixed schedule, from which their latency counts. A sample has the peaks of memory and disk in its interval.',
    ],
    conclude: () => [
      'The live data keeps its size. Caches and the log fill up first, so compare the last two thirds.',
    ],
  }),
  describePart(limits, {
    heading: 'The machine',
    method: [
      'One process syncs a few bytes to the disk, or has them echoed over loopback, without any store.',
    ],
    conclude: () => [
      'A write that is synced before its reply cannot take less than the sum of both, in any store.',
    ],
  }),
];
