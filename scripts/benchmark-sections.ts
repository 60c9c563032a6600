/**
 * The sections of `docs/benchmarks.md`, in the order of the page. Each states its method and what follows from its figures, one
 * sentence a line. A conclusion is written for one run, and leaves the page when another run replaces those figures.
 */

import { cold } from '../bench/cold/cold.js';
import { THROUGHPUT_MEASURES } from '../bench/compare/measures.js';
import type { Part } from '../bench/compare/part.js';
import { failover, limits, near, repair, tls } from '../bench/compare/parts.js';
import type { Table } from '../bench/compare/table.js';
import { throughputTables } from '../bench/compare/throughput.js';
import { DEPLOYED, deployed } from '../bench/deployed/deployed.js';
import { disk, latency, shards } from '../bench/evaluation/evaluation.js';
import { footprint } from '../bench/footprint/footprint.js';
import { IN_FLIGHT_PER_NODE } from '../bench/load/pipelined-load.js';
import { minimal } from '../bench/minimal/minimal.js';
import {
  type ComparisonFigures,
  DIFFERENCE_RULE,
  type Subject,
  tabulateComparisons,
} from '../bench/optimizations/figures.js';
import { optimizations, ROUND_TRIP_MS } from '../bench/optimizations/optimizations.js';
import { ELEMENT_BYTES, ELEMENTS } from '../bench/ranges/collections.js';
import { FEW_COLLECTIONS, ranges } from '../bench/ranges/ranges.js';
import { restart } from '../bench/restart/restart.js';
import { scaleOut } from '../bench/scale-out/scale-out.js';
import { soak } from '../bench/soak/soak.js';
import { OPERATIONS_PER_CONNECTION, SESSION_TTL_SECONDS, STREAM_ENTRIES } from '../bench/soak/workload.js';
import { strings } from '../bench/strings/strings.js';
import type { Plot } from '../bench/support/plot.js';
import { SLOW_CORE_SHARE } from '../bench/support/slow-nodes.js';
import { COMPARED_RELEASE } from '../bench/tail/builds.js';
import { tail } from '../bench/tail/tail.js';
import { sizes } from '../bench/types/sizes.js';
import { types } from '../bench/types/types.js';
import { valkey } from '../bench/valkey/valkey.js';

interface SectionText {
  readonly heading: string;
  readonly method: readonly string[];
  readonly conclusion: readonly string[];
  /** The checksum of the figures that the conclusion describes. A conclusion that holds for any figures has none. */
  readonly writtenFor?: string;
}

export interface Section extends SectionText {
  /** The names of the stored results that it shows. */
  readonly results: readonly string[];
  /** Receives the figures of those results that exist, by name. */
  readonly present: (figures: Readonly<Record<string, unknown>>) => {
    readonly tables: readonly Table[];
    readonly plots?: Readonly<Record<string, Plot>> | undefined;
  };
}

/** Returns the section with the tables and plots of one part. */
function describePart<Figures>(part: Part<Figures>, text: SectionText): Section {
  return {
    ...text,
    results: [part.name],
    present: (stored) => {
      const figures = stored[part.name] as Figures;
      return { tables: part.tables(figures), plots: part.plots?.(figures) };
    },
  };
}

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

export const SECTIONS: readonly Section[] = [
  describePart(strings, {
    heading: 'Plain keys',
    method: [
      'SET and GET of 100,000 keys with values of 64 bytes, on three servers each.',
      '`quoin-default` is the bucket `default` as `quoin up` creates it: like etcd, it answers a write when a majority has synced it.',
      '`eventual-r1w1` keeps three copies of each key in memory and answers from one; Redis Cluster keeps one copy.',
    ],
    conclusion: [
      'With the guarantees of etcd, Quoin is about three times as fast. Its slowest round beats the fastest one of etcd.',
      'An eventual bucket, with its three copies, takes half the writes and two thirds of the reads of Redis Cluster.',
    ],
    writtenFor: 'c9779a63',
  }),
  describePart(types, {
    heading: 'Collections, scripts and queues',
    method: [
      'Quoin has three nodes and the bucket `default`, and answers when a majority has synced.',
      'Redis 7.0 has two replicas and `appendfsync always`, and answers without waiting for the replicas.',
      "SET, HSET and ZADD overwrite 100,000 keys, fields or members. Values have 64 bytes, and BullMQ's jobs do nothing.",
      'Checkpoints come once a minute by default. A shorter interval puts them into short loads, and makes overwrites cost more.',
    ],
    conclusion: [
      'An application that moves from such a Redis keeps a quarter to two fifths of its rate of plain writes.',
      'Scripts cost the most: the rate limiter and a single BullMQ worker run at a fifth.',
      'In return, a failover loses no acknowledged write.',
    ],
    writtenFor: 'dc6cca58',
  }),
  describePart(ranges, {
    heading: 'Reading collections',
    method: [
      `Each request reads a whole collection of ${ELEMENTS} elements of ${ELEMENT_BYTES} bytes, which a checkpoint has stored in the bucket \`default\`.`,
      `In the first table each load reads ${FEW_COLLECTIONS} collections, at the leader of three nodes or at a Redis 7.0 with two replicas.`,
      'A script reads one collection and replies with its length. The writes change the collections that are being read.',
      "In the second table the node has the smallest memory budget. Its data exceeds its own cache, and fits into the system's file cache.",
      'The clients count the bytes of each reply instead of parsing it, which leaves the processors to the servers.',
      "Quoin and Redis alternate after each load. A checkpoint of Quoin's writes can thus overlap a load of Redis, which raises that round's ratio.",
    ],
    conclusion: [
      "Collections in [the node's cache](internals/decisions/storage/cached-ranges.md) are read at about a third of Redis's rate, also between writes.",
      'A script passes through the log even if it only reads, and reaches about a quarter. XRANGE reaches more, because Redis is slower at it.',
      "Beyond the cache each value is looked up in the store, and the rate is below a tenth of Redis's.",
      'These nodes have just started, so their first search for expired keys takes up to a quarter of their time.',
      'A large union takes about three times as long as in Redis.',
    ],
    writtenFor: 'a05b9b39',
  }),
  describePart(sizes, {
    heading: 'Large collections',
    method: [
      'A single node changes one collection of each type and keeps its size: by HSET, LMOVE, SADD with SREM, ZADD, and XADD with MAXLEN.',
    ],
    conclusion: [
      'A set or a stream of a million elements takes changes at less than half the rate of a small one, and a sorted set at less than a third.',
      'A list probably slows down too, but its rounds overlap. For a hash, the difference is within noise.',
    ],
    writtenFor: '3b01a4f4',
  }),
  describePart(valkey, {
    heading: 'The same durability in Valkey',
    method: [
      'Valkey has two replicas and `appendfsync always`, and each write is sent together with `WAITAOF 1 1 0`.',
      "Quoin has three nodes and the bucket `default`, and its reply to the write says as much. Both keep their other settings' defaults.",
      'One generator in Node.js loads both, and overwrites 100,000 keys, fields or members.',
    ],
    conclusion: [
      'For SET and HSET the difference is within noise.',
      "ZADD reaches about three fifths of Valkey's rate: each of three nodes changes three records and an ordered index for one member.",
      'That work also makes [checkpoints](internals/decisions/storage/checkpoint-every-minute.md) due several times a minute.',
    ],
    writtenFor: '6f04116b',
  }),
  describePart(minimal, {
    heading: 'The same durability in a minimal server',
    method: [
      '[The minimal server](../bench/minimal-server.ts) is three processes of Node.js that batch, checksum and sync writes, and keep them in a `Map`.',
      'Like the bucket `default` on three nodes, it replies when the leader and a follower have synced. It has no elections, checkpoints or recovery.',
      'Both get SET of 100,000 keys with values of 64 bytes.',
    ],
    conclusion: [
      'Elections, sessions, checkpoints and all the rest cost between a third and a half of the rate.',
    ],
    writtenFor: 'ee6b4bcb',
  }),
  describePart(deployed, {
    heading: 'Latency as deployed',
    method: [
      `Proxies add a round trip of about ${DEPLOYED.roundTripMs} ms between three nodes, and each sync of the log is stretched to at least ${DEPLOYED.syncMs} ms.`,
      "The table's title has both delays as they were measured. The client reaches its node without a delay, and its reads are linearizable.",
      'For the last column the nodes are much farther apart, and the latency is divided by their round trip.',
    ],
    conclusion: [
      'A read takes one round trip at the leader and at a follower alike, so reads need no routing.',
      'A write takes a round trip and a sync at the leader. Through a follower it takes a second round trip, which clients that route by key save.',
    ],
    writtenFor: '73be30e3',
  }),
  describePart(tail, {
    heading: 'Checkpoints and rests',
    method: [
      `Three nodes of this build are compared with three of release ${COMPARED_RELEASE}.`,
      'Writes start on a fixed schedule, from which their latency counts. Half of their keys exist at first.',
      'Each round lasts one interval between checkpoints, which is a minute by default.',
      'The script is a rate limiter. It runs for over a minute before the first rest, because a new process is still compiling its code.',
      'New clients connect after each rest, and the warm rate is measured ten seconds later.',
    ],
    conclusion: [
      'The difference between the tails of the two builds is within noise.',
      'The three nodes share a disk, so a slow sync delays all of them, and a busy disk lengthens the tail several times. The builds run one after the other.',
      'After a rest, scripts start at about four fifths of their warm rate, where release 0.4.0 starts at a quarter.',
    ],
    writtenFor: '96ee6d6c',
  }),
  describePart(cold, {
    heading: 'Reads from the disk',
    method: [
      "A single node starts with its files out of the system's file cache, as most of them are when the data is larger than memory.",
      'Its scrubbing and its first search for expired keys are switched off, because they read all records in the background.',
      'One client reads random keys, and then the same keys again. Another client keeps reading one cached key meanwhile.',
      "The bytes are those that Linux reports for the node's process. A virtual disk may answer from its host's cache.",
    ],
    conclusion: [
      'A read that misses the file cache takes two pages from the disk.',
      'The node waits for them on its event loop, so the other client is delayed as much as the reader: here by a tenth of a millisecond.',
      'On a disk that needs a millisecond, each such read costs all clients of the node about that much.',
    ],
    writtenFor: '9f608f30',
  }),
  describePart(restart, {
    heading: 'Disk writes and restarts',
    method: [
      'A single node with the default settings has keys of 16 bytes and values of 64, which one client overwrites at random.',
      'The disk bytes include the log and the checkpoints, from the end of one checkpoint to the end of the next.',
      'The node is killed shortly before a checkpoint would end, when it has the most log to replay. The clean stop follows a short burst of writes.',
      "A start lasts until the node answers a read. Its files are in the system's file cache.",
    ],
    conclusion: [
      'With ten times the keys a write costs the disk four times as much, since nearly every record of a checkpoint then changes a page of its own.',
      'In these measurements a start completed the interrupted checkpoint before it served, as only a node with `rocksdb` now does.',
      'After a kill at the worst moment it also replays the writes since that checkpoint began.',
      'Both are [bounded](reference/engines.md), so ten times the keys take less than twice as long.',
      'In the larger store, a stop after writes at full speed uses up its five seconds, and the next start completes the checkpoint.',
      'The disk bytes come from one cycle for each size, and the times from two rounds and from one.',
    ],
    writtenFor: '03ba84cb',
  }),
  describePart(footprint, {
    heading: 'Memory',
    method: [
      'A new server is filled with one type, and left idle until its files and its memory no longer change.',
      'The figures are the growth of its process since it was empty, as Linux reports it: `RssAnon` for private memory, otherwise `VmRSS`.',
      'Quoin keeps the bucket `default` on disk. Its private memory includes bounded caches.',
    ],
    conclusion: [
      'Plain keys take less than half as much private memory as in Redis, and stream entries a little more.',
      'Elements of the other collections take two to four times as much.',
      'A machine must have room for the private memory. The system can drop the mapped pages, and reads of them then go to the disk.',
    ],
    writtenFor: 'bb9059d7',
  }),
  {
    heading: 'Beside other stores',
    method: [
      'Each store runs alone, with 256 clients that know which node to ask, 100,000 keys, and values of 64 bytes.',
      'The stores promise different things, which the last column names.',
    ],
    results: THROUGHPUT_MEASURES.map(({ name }) => name),
    present: (figures) => ({ tables: throughputTables(figures) }),
    conclusion: [
      'Only etcd promises the same as Quoin, which takes two and a half times its writes and four times its reads.',
      'Redis, which waits for no replica, writes two to three times as fast as Quoin.',
      'On one machine, the difference between keys that are spread and keys that live together is within noise.',
    ],
    writtenFor: '548e200c',
  },
  describePart(near, {
    heading: 'Near caches',
    method: [
      'One caller reads 10,000 keys from a [near cache](develop/near-caches.md), while another client changes 100 of them a second.',
    ],
    conclusion: ['A cached read does not leave the process, so it costs the cluster nothing.'],
  }),
  describePart(tls, {
    heading: 'The cost of TLS',
    method: [
      '64 clients of redis-benchmark send values of 64 bytes to one node, over connections that stay open.',
    ],
    conclusion: [
      "TLS costs a little over a quarter of the writes, and up to two fifths of the reads. That includes the clients' share, on the same cores.",
    ],
    writtenFor: '0fe35f04',
  }),
  describePart(failover, {
    heading: 'Failover',
    method: [
      'Writes go out every 5 ms through the surviving nodes of three, and the leader is killed.',
      'The outage lasts until a write that was sent after the kill is acknowledged.',
    ],
    conclusion: [
      "A killed process closes its connections, so Quoin's followers wait for no timeout: writes resume in about a tenth of a second or less.",
      'With etcd they resume after one to two seconds.',
      'An application also has to reconnect, and a leader that hangs closes no connection: see [the pauses of Redis clients](start/failover.md#how-long-it-takes).',
    ],
    writtenFor: '57771b80',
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
    conclusion: [
      'When clients ask the right node, four times the nodes serve 3.3 to 3.9 times the requests.',
      'Through any node, writes stop growing at six nodes, so give a large cluster clients that route by key.',
      'A node that forwards requests sends to every leader, so in a larger cluster each of its frames carries fewer of them.',
    ],
    writtenFor: '1a2465db',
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
      'This disk [syncs in 0.2 ms](#the-machine); expect a higher cost on a slower one.',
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
  describePart(shards, {
    heading: 'Shards',
    method: [
      'Four nodes form a [sharded store](operate/shards.md) without replicas. Each node is asked for any key, and forwards what it does not hold.',
      INTERVALS,
    ],
    conclusion: [
      '256 clients get over ten times the writes and about six times the reads of one, so keep many requests in flight.',
      'The difference between the engines is within noise in every row.',
    ],
    writtenFor: '83388670',
  }),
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
  describePart(soak, {
    heading: 'A long run',
    method: [
      `Three nodes with the defaults of \`quoin up\` serve job queues, sessions that expire after ${SESSION_TTL_SECONDS} s, a stream of ${STREAM_ENTRIES.toLocaleString('en-US')} entries, and three watchers.`,
      `An operation is a job (four commands), a session (two) or a stream entry, and one in ${OPERATIONS_PER_CONNECTION} opens a connection of its own.`,
      'Operations start on a fixed schedule, from which their latency counts. A sample has the peaks of memory and disk in its interval.',
    ],
    conclusion: [
      'The live data keeps its size. Caches and the log fill up first, so compare the last two thirds: memory, disk and p99 are flat.',
      'The disk rises and falls with the segments of the log. The nodes had a budget of 8 GB each, so their caches had the full size.',
    ],
    writtenFor: '6eedcc1a',
  }),
  describePart(limits, {
    heading: 'The machine',
    method: [
      'One process syncs a few bytes to the disk, or has them echoed over loopback, without any store.',
    ],
    conclusion: [
      'A write that is synced before its reply cannot take less than the sum of both, in any store.',
    ],
  }),
];
