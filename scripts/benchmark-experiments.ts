/** The sections of `docs/start/experiments.md`: the experiments of the papers, in the order of their designs. */
import { repair } from '../bench/compare/parts.js';
import { disk, latency, shards, unsyncedShards } from '../bench/evaluation/evaluation.js';
import {
  type ComparisonFigures,
  DIFFERENCE_RULE,
  type Subject,
  tabulateComparisons,
} from '../bench/optimizations/figures.js';
import { optimizations, ROUND_TRIP_MS } from '../bench/optimizations/optimizations.js';
import { SLOW_CORE_SHARE } from '../bench/support/slow-nodes.js';
import { describePart, type Section, type SectionText } from './benchmark-section.js';

/** Returns the section with the optimizations, or the one with the safeguards. One part measures both. */
function describeComparisons(subject: Subject, text: SectionText): Section {
  return {
    ...text,
    results: [optimizations.name],
    present: (stored) => ({
      tables: tabulateComparisons(stored[optimizations.name] as ComparisonFigures[], subject),
    }),
  };
}

const INTERVALS = 'The figures are means with their 95 % confidence intervals.';

export const EXPERIMENT_SECTIONS: readonly Section[] = [
  describeComparisons('optimization', {
    heading: 'Optimizations',
    method: [
      'Each optimization is measured off and on, on three nodes, under a load that is limited by what it changes.',
      `*Slow nodes* are held to ${SLOW_CORE_SHARE} of a core each, like machines of their own. *Distant nodes* have a round trip of ${ROUND_TRIP_MS} ms between them.`,
      'The clusters of a row run side by side. Slow nodes are loaded at the same time, and the others alternately.',
      ...DIFFERENCE_RULE,
    ],
    conclusion: [
      'Where processors are the limit, batching and reads from replicas each add about four fifths to the rate, and three groups two fifths.',
      'A log replica needs less processor time than a data node, but does not make its group faster.',
      'Between distant nodes, a lease saves a read all its waiting for the network. Pipelining triples the rate of large writes, and barely helps small ones.',
      'With gossip, a write that cannot reach its replicas is rejected at once, instead of after the timeout of two seconds.',
      'Each gain holds for a load with that limit. Where nodes share their cores and have no latency between them, it can vanish.',
      'A log replica and lease reads must be chosen; clients choose reads from replicas with `READONLY`.',
    ],
    writtenFor: '36b7236c',
  }),
  describeComparisons('safeguard', {
    heading: 'The cost of safeguards',
    method: [
      'Safeguards are measured like [optimizations](#optimizations), each under a load that shows its cost.',
    ],
    conclusion: [
      'Syncing the log adds about 0.3 ms to a write, and costs a busy node a quarter of its rate. A mirror costs about as much again.',
      'The costs of checksums and of idle repair are within noise, and these rounds vary too much to show that of scrubbing.',
      'Syncing, checksums and repair are on by default, and a mirror is not.',
      'By default a node scrubs its data once a day, so it pays for scrubbing only while that round lasts.',
    ],
    writtenFor: '36b7236c',
  }),
  describePart(repair, {
    heading: 'Repair',
    method: [
      'One of three nodes with an eventual bucket is killed, every key is written again, and the node returns with its old data.',
      'This is measured without repair, with each kind of repair alone, and with all three.',
    ],
    conclusion: [
      'Read repair corrects only the keys that are read. Hinted handoff and anti-entropy also reach the keys that are never read.',
    ],
  }),
  describePart(shards, {
    heading: 'Shards',
    method: [
      'Four nodes form a [sharded store](../operate/shards.md) without replicas. Each node is asked for any key, and forwards what it does not hold.',
      INTERVALS,
    ],
    conclusion: [
      '256 clients get over ten times the writes and about six times the reads of one, so keep many requests in flight.',
      'The difference between the engines is within noise in every row.',
    ],
    writtenFor: '83388670',
  }),
  describePart(unsyncedShards, {
    heading: 'Shards without syncs',
    method: ['The same store has `storage.sync: never`, so a write waits for no disk.', INTERVALS],
    conclusion: [
      'The difference between the engines is within noise here too. [Larger stores](../reference/engines.md#measurements) tell them apart.',
      'The machine differs from that of the table above, so the two do not show what a sync costs.',
    ],
    writtenFor: '31d11d5d',
  }),
  describePart(disk, {
    heading: 'Syncing to disk',
    method: [
      'One group of three nodes syncs nothing, its checkpoints alone, or also its log before each reply, which is the default.',
      INTERVALS,
    ],
    conclusion: [
      'With Raft, syncing the log costs about a quarter of the rate, although the intervals only just separate.',
      'All other differences in rate are within noise, including the one by which Mencius seems to gain from syncing.',
      'This disk syncs in 0.2 ms; expect a higher cost on a slower one.',
      'Only a synced log keeps every acknowledged write when all machines lose power.',
    ],
    writtenFor: 'c3589359',
  }),
  describePart(latency, {
    heading: 'Latency',
    method: ['Each client sends its next write when it has the reply to the last one.', INTERVALS],
    conclusion: [
      'A single client waits about 1.5 ms for a write with Raft. More clients queue for the same two cores, so each waits longer.',
      'Their writes share messages and syncs, which is why 256 clients wait only about 15 times as long as one.',
      'Mencius is slower with 4 and 16 clients. In the other rows the difference is within noise.',
    ],
    writtenFor: '99909461',
  }),
];
