/** The sections of `docs/internals/measurements.md`, in the order of the page. */

import { cold } from '../bench/cold/cold.js';
import { THROUGHPUT_MEASURES } from '../bench/compare/measures.js';
import { near, tls } from '../bench/compare/parts.js';
import { throughputTables } from '../bench/compare/throughput.js';
import { footprint } from '../bench/footprint/footprint.js';
import { IN_FLIGHT_PER_NODE } from '../bench/load/pipelined-load.js';
import { minimal } from '../bench/minimal/minimal.js';
import { ELEMENT_BYTES, ELEMENTS } from '../bench/ranges/collections.js';
import { FEW_COLLECTIONS, ranges } from '../bench/ranges/ranges.js';
import { restart } from '../bench/restart/restart.js';
import { scaleOut } from '../bench/scale-out/scale-out.js';
import { soak } from '../bench/soak/soak.js';
import { OPERATIONS_PER_CONNECTION, SESSION_TTL_SECONDS, STREAM_ENTRIES } from '../bench/soak/workload.js';
import { SLOW_CORE_SHARE } from '../bench/support/slow-nodes.js';
import { tail } from '../bench/tail/tail.js';
import { sizes } from '../bench/types/sizes.js';
import { describePart, type Section } from './benchmark-section.js';

export const MEASUREMENT_SECTIONS: readonly Section[] = [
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
      "Collections in [the node's cache](decisions/storage/cached-ranges.md) are read at about a third of Redis's rate, also between writes.",
      'Scripts reach about a quarter; in the measured version they pass through the log. XRANGE reaches more, because Redis is slower at it.',
      "Beyond the cache each value is looked up in the store, and the rate is below a tenth of Redis's.",
      'These nodes have just started, so their first search for expired keys takes up to a quarter of their time.',
      'A large union takes about three times as long as in Redis.',
    ],
    writtenFor: 'a5ee7096',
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
  describePart(minimal, {
    heading: 'The same durability in a minimal server',
    method: [
      '[The minimal server](../../bench/minimal-server.ts) is three processes of Node.js that batch, checksum and sync writes, and keep them in a `Map`.',
      'Like the bucket `default` on three nodes, it replies when the leader and a follower have synced. It has no elections, checkpoints or recovery.',
      'Both get SET of 100,000 keys with values of 64 bytes.',
    ],
    conclusion: [
      'Elections, sessions, checkpoints and all the rest cost between a third and a half of the rate.',
    ],
    writtenFor: 'ee6b4bcb',
  }),
  describePart(tail, {
    heading: 'Checkpoints and rests',
    method: [
      'Writes to three nodes start on a fixed schedule, from which their latency counts. Half of their keys exist at first.',
      'Each round lasts one interval between checkpoints, which is a minute by default.',
      'The script is a rate limiter. It runs for over a minute before the first rest, because a new process is still compiling its code.',
      'New clients connect after each rest, and the warm rate is measured ten seconds later.',
    ],
    conclusion: [
      'The three nodes share a disk, so a slow sync delays all of them, and a busy disk lengthens the tail several times.',
      'After a rest, scripts start at about four fifths of their warm rate.',
    ],
    writtenFor: '436f9fc7',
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
      'With so fast a disk the node waits on its event loop, which delays the other client by a tenth of a millisecond.',
      'From a slower disk it [reads in the background](../reference/engines.md#data-beyond-memory).',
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
      'In these measurements a start completed the interrupted checkpoint before it served, which it now does in the background.',
      'After a kill at the worst moment it also replays the writes since that checkpoint began.',
      'Both are [bounded](../reference/engines.md), so ten times the keys take less than twice as long.',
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
      'One caller reads 10,000 keys from a [near cache](../develop/near-caches.md), while another client changes 100 of them a second.',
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
  describePart(scaleOut, {
    heading: 'More machines',
    method: [
      `Each node is a slow machine of its own: it sleeps whenever it has used more than ${SLOW_CORE_SHARE} of a core.`,
      `Each has ${IN_FLIGHT_PER_NODE} requests in flight, to buckets that spread their keys and keep three copies.`,
      'Clients ask a node that serves the key, as those of Redis Cluster do, except in the row "through any node".',
      'A ratio above the ideal is noise: rounds of the same load often differ by a quarter.',
      'The nodes still share one disk and the caches, and have no network between them: see [what this cannot show](../../bench/README.md#slow-nodes).',
    ],
    conclusion: [
      'When clients ask the right node, four times the nodes serve 3.3 to 3.9 times the requests.',
      'Through any node, writes stop growing at six nodes, so give a large cluster clients that route by key.',
      'A node that forwards requests sends to every leader, so in a larger cluster each of its frames carries fewer of them.',
    ],
    writtenFor: '1a2465db',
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
];
