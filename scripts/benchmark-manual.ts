/** The sections of `docs/benchmarks.md`. Their text holds for any figures, so that a new run needs no editing. */
import { briefFootprint, briefRanges, briefScaleOut, briefSizes } from '../bench/compare/brief.js';
import { methodCheck } from '../bench/compare/method.js';
import { limits } from '../bench/compare/parts.js';
import { deployed } from '../bench/deployed/deployed.js';
import { failover } from '../bench/failover/comparison.js';
import { LEADER_SILENCE_MS } from '../bench/failover/failover.js';
import { SCALE_OUT_CORE_SHARE } from '../bench/scale-out/figures.js';
import { stalls } from '../bench/stalls/stalls.js';
import { strings } from '../bench/strings/strings.js';
import { types } from '../bench/types/types.js';
import { valkey } from '../bench/valkey/valkey.js';
import { describePart, type Section } from './benchmark-section.js';

export const MANUAL_SECTIONS: readonly Section[] = [
  describePart(strings, {
    heading: 'Beside etcd and Redis Cluster',
    method: [
      'Each store has three servers, and values of 64 bytes.',
      'The bucket `default` replies when a majority has synced, like etcd.',
      'The eventual bucket keeps three copies in memory and replies from one; Redis Cluster keeps one copy.',
      'Each run of Quoin and Redis includes the time to accept its connections, so lasting loads are faster.',
    ],
  }),
  describePart(valkey, {
    heading: 'Beside Valkey',
    method: [
      'Valkey has two replicas, `appendfsync always`, and `WAITAOF 1 1 0` with each write.',
      'The clients overwrite 100,000 keys, fields or members.',
    ],
  }),
  describePart(types, {
    heading: 'Beside Redis',
    method: [
      'Redis has `appendfsync always` and two replicas. It does not wait for them, so its failover can lose acknowledged writes.',
    ],
  }),
  describePart(briefRanges, {
    heading: 'Reading collections',
    method: [
      "The collections of the first table fit into the node's cache, and those of the second only into the system's file cache.",
    ],
  }),
  describePart(deployed, {
    heading: 'Latency',
    method: ['Network and disk are slowed down to resemble a data center. Reads are linearizable.'],
  }),
  describePart(failover, {
    heading: 'Failover',
    method: [
      `Quoin notices a killed leader by its closed connections, and a hung one after ${LEADER_SILENCE_MS} ms. With *equal timers*, that is etcd's election timeout.`,
      'Writes go through the surviving nodes. Applications that must reconnect [pause longer](start/failover.md#how-long-it-takes).',
    ],
  }),
  describePart(stalls, {
    heading: 'Slow disks and pauses',
    method: [
      "ioredis appends to a list through Sentinels, with [the manual's options](start/failover.md). The list then shows lost and repeated writes.",
      `Valkey has two replicas, \`appendfsync always\`, and \`down-after-milliseconds ${LEADER_SILENCE_MS}\`. Each fault runs once.`,
      'The application sends no `WAITAOF`, so only Quoin waits for a replica.',
      'ioredis [repeats the writes](start/failover.md#what-a-retry-can-repeat) that are in flight when their master falls silent, which is a matter of chance.',
    ],
  }),
  describePart(briefSizes, {
    heading: 'Size',
    method: ['A single node takes HSET and ZADD. For many keys, see [engines](reference/engines.md).'],
  }),
  describePart(briefFootprint, {
    heading: 'Memory',
    method: [
      'The figures are the growth of a server that was filled and left idle. The system can drop mapped pages, but not private memory.',
    ],
  }),
  describePart(briefScaleOut, {
    heading: 'More machines',
    method: [
      `Each node [imitates a machine](../bench/README.md#slow-nodes) with ${SCALE_OUT_CORE_SHARE} of a core. The bucket spreads its keys, and clients route by key.`,
      'Give a large cluster such clients: a node that forwards sends ever smaller batches to each leader.',
      'Both clusters are loaded at the same time, so that they meet an equally busy machine.',
    ],
  }),
  describePart(methodCheck, {
    heading: 'The method',
    method: [
      'The first ratio shows the noise: it is ideally 1. The others would be above 1 if short runs favoured Quoin.',
      'The long runs do not alternate, so their difference is the drift of the machine.',
    ],
  }),
  describePart(limits, { heading: 'The machine', method: [] }),
];
