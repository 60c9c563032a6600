/** The sections of `docs/designs/experiments.md`: the experiments of the papers, in the order of their designs. */
import type { Part } from '../bench/compare/part.js';
import { repair, ringLoad } from '../bench/compare/parts.js';
import { disk, latency, shards } from '../bench/evaluation/evaluation.js';
import { groupScaling } from '../bench/evaluation/groups.js';
import { testCases } from '../bench/evaluation/test-cases.js';
import { DIFFERENCE_RULE, tabulateComparisons } from '../bench/optimizations/figures.js';
import { optimizations, ROUND_TRIP_MS } from '../bench/optimizations/optimizations.js';
import { summarizeRepair } from '../bench/repair/repair-tables.js';
import { SLOW_CORE_SHARE } from '../bench/support/slow-nodes.js';
import {
  compareRings,
  compareShards,
  concludeDisk,
  concludeGroups,
  concludeLatency,
  concludeOptimizations,
  concludeTestCases,
} from './benchmark-papers.js';
import type { Presentation, Section, SectionText } from './benchmark-section.js';

interface ExperimentText<Row> extends SectionText {
  /** Returns the computed conclusion, and any tables or plots that replace those of the part. */
  readonly present: (figures: readonly Row[]) => Partial<Presentation>;
}

function describeExperiment<Row>(part: Part<readonly Row[]>, text: ExperimentText<Row>): Section {
  return {
    ...text,
    results: [part.name],
    present: (stored) => {
      const figures = stored[part.name] as Row[];
      if (figures.length === 0) return { tables: [] };
      return { tables: part.tables(figures), plots: part.plots?.(figures), ...text.present(figures) };
    },
  };
}

const SPS = '[SPS](designs.md#sps-an-efficient-persistent-key-value-store)';

export const EXPERIMENT_SECTIONS: readonly Section[] = [
  describeExperiment(optimizations, {
    heading: 'Optimizations',
    method: [
      '[Building a Practical Key-Value Store](designs.md#building-a-practical-key-value-store) is a proposal without figures.',
      'Its section 5 plans to measure each optimization off and on, under a load that suits it.',
      '',
      `Here *slow nodes* get ${SLOW_CORE_SHARE} of a CPU core each. *Distant nodes* have a round trip of ${ROUND_TRIP_MS} ms.`,
      ...DIFFERENCE_RULE,
    ],
    present: (figures) => ({
      tables: tabulateComparisons(figures, 'optimization'),
      conclusion: concludeOptimizations(figures),
    }),
    conclusion: [
      'Under other loads a gain can vanish. Distant reads without leases [take two round trips](../reference/replication.md#reads).',
    ],
  }),
  describeExperiment(optimizations, {
    heading: 'The cost of safeguards',
    method: ['By default Quoin has no mirror, and scrubs once a day.'],
    present: (figures) => ({ tables: tabulateComparisons(figures, 'safeguard') }),
  }),
  describeExperiment(repair, {
    heading: 'Repair',
    method: [
      'One of three replicas of an eventual bucket is killed, every key is overwritten, and the replica returns.',
    ],
    present: (figures) => ({ tables: [summarizeRepair(figures)] }),
    conclusion: ['Read repair corrects only the keys that are read.'],
  }),
  describeExperiment(shards, {
    heading: 'Shards',
    method: [
      '[A Simple Distributed Key-Value Store in Go](designs.md#a-simple-distributed-key-value-store-in-go) ("Benchmarks") loads four shards over HTTP.',
      'Its BoltDB stands beside `lmdb`, and its BadgerDB, which replies faster than that disk syncs, beside `rocksdb` without fsync.',
      "Quoin's clients use the Redis protocol, at any of four nodes. The rows alternate in one run.",
    ],
    present: compareShards,
  }),
  describeExperiment(ringLoad, {
    heading: 'Virtual nodes',
    method: [
      '[TaiKV](designs.md#taikv-a-distributed-kv-store) ("Evaluation") finds that virtual nodes even out the shares of three machines.',
      "Its deviations are computed from its table of shares. Quoin's are [medians of many rings](../internals/ring.md#how-even-the-shares-are).",
    ],
    present: compareRings,
  }),
  describeExperiment(groupScaling, {
    heading: 'Replica groups',
    method: [
      `${SPS} (figure 5) gets faster from one group to four. The paper only plots its results.`,
      'Each group has three [slow nodes](../../bench/README.md#slow-nodes). The baseline runs simultaneously.',
      'Writes are pipelined, without periodic checkpoints.',
    ],
    present: (figures) => ({ conclusion: concludeGroups(figures) }),
  }),
  describeExperiment(disk, {
    heading: 'Syncing to disk',
    method: [
      `${SPS} (figure 6) loses little throughput to checkpoints, and much to persisting its log.`,
      'It turns disk writes off, whereas Quoin only skips fsync.',
      'Unlike the [etcd comparison](../benchmarks.md), this excludes connection time.',
    ],
    present: (points) => ({ conclusion: concludeDisk(points) }),
    conclusion: [
      'Quoin batches writes into one fsync, which SPS could not. Expect a higher cost on a slower disk.',
    ],
  }),
  describeExperiment(latency, {
    heading: 'Latency',
    method: [`In ${SPS} (figure 8), latency rises with the clients of a group.`],
    present: (points) => ({ conclusion: concludeLatency(points) }),
    conclusion: [
      "SPS's Mencius needs about two thirds of Paxos's calls (section 6.1); [Quoin's count](../internals/mencius.md#messages) is similar.",
      "Figure 3 with a dead member is not reproduced: there Mencius's calls rise, but Quoin's do not.",
    ],
  }),
  describeExperiment(testCases, {
    heading: 'Test cases',
    method: [
      '[In-Memory Distributed Key Value Store](designs.md#in-memory-distributed-key-value-store) reports only that seven test cases pass (section 2c).',
    ],
    present: (results) => ({ conclusion: concludeTestCases(results) }),
  }),
];
