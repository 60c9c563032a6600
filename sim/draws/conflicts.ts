/**
 * What cannot be in one run, and why. Nothing else restricts what a seed draws. Faults that could together take the last copy of a
 * write are not listed: each decides when it strikes (`faults/last-copies.ts`).
 */
import type { TopologyName } from '../../src/topology/names.js';
import { DESIGNS, type Design, type DesignName } from './designs.js';
import type { FaultName } from './faults.js';
import type { FeatureName } from './features.js';
import { PRESET_RUNS } from './presets.js';
import type { PresetName } from './shipped.js';

export type SwitchName = FeatureName | FaultName;

/** What the command line fixes for all seeds. */
export interface Setup {
  readonly topology: TopologyName;
  readonly nodes: number;
  readonly updates: boolean;
  /** Set for short seeds. */
  readonly design?: DesignName | undefined;
  /** Set for short seeds that run their design's preset as shipped. */
  readonly preset?: PresetName | undefined;
}

/** Switches that have no effect without another one, and turn it on. */
const NEEDS: Partial<Record<SwitchName, SwitchName>> = {
  blackouts: 'deferred sync',
  'missed migrations': 'slot migrations',
  'mass crashes': 'crashes',
  'manual failovers': 'ordered failovers',
  'disk stays full': 'lasting fault',
  'flipped bits': 'crashes',
  'suspended machines': 'pauses',
  'most stores lost': 'damaged stores',
  'hints alone': 'quorums of two',
  'replica changes': 'quorums of two',
};

export function withNeeded(name: SwitchName): SwitchName[] {
  const needed = NEEDS[name];
  return needed === undefined ? [name] : [name, needed];
}

const EVENTUAL_CLIENTS = ['quorums of two', 'quorums of one', 'maxIdle'] as const;
const APPLICATIONS = [
  'transactions',
  'tables',
  'snapshots of tables',
  'jobs',
  'ordered jobs',
  'held locks',
  'scheduled jobs',
] as const;
/** The checkers of these clients cannot allow for a lost write. */
const EXACT_CLIENTS = [
  ...APPLICATIONS,
  'registers',
  'counters',
  'expiry',
  'new buckets',
  'stale reads',
  'locks',
  'sets',
  'queues',
  'chunked strings',
  'maxMemory',
] as const;
const LOG_CLIENTS = [
  ...EXACT_CLIENTS,
  'write-once keys',
  'transfers',
  'watches',
  'writes as scripts',
  'MULTI',
  'multi-write scripts',
  'clients that fail over',
  'Sentinel clients',
] as const;
const DISK_LOSSES = ['wiped disk', 'flipped bits', 'outdated disks', 'damaged logs'] as const;
/** These lose a write that only its primary has. */
export const PRIMARY_LOSSES = [
  ...DISK_LOSSES,
  'damaged stores',
  'deferred sync',
  'ordered failovers',
] as const;
const MAP_CHANGES = ['slot migrations', 'member changes', 'replica changes', 'replaced nodes'] as const;

type Conflict = readonly [some: readonly SwitchName[], others: readonly SwitchName[], reason: string];

const CONFLICTS: readonly Conflict[] = [
  [
    ['default as shipped'],
    ['spread keys', 'primary', 'mencius', 'memory engine', 'side engine', 'stored history'],
    'these change the bucket `default`',
  ],
  [
    ['manual failovers'],
    LOG_CLIENTS.filter((name) => name !== 'write-once keys' && name !== 'counters'),
    'without elections a read may return a write that no replica has, and that a failover then discards',
  ],
  [['memory bucket'], ['second log protocol', 'ordered failovers'], 'a run has one second bucket'],
  [['primary'], ['mencius'], 'a bucket has one replication'],
  [['memory engine'], ['side engine'], 'a bucket has one engine'],
  [['spread keys'], APPLICATIONS, 'tables, queues and ranges need keys that live together'],
  [['spread keys'], ['locks'], 'a fenced write needs its key in the slot of its lock'],
  [
    ['blackouts'],
    [...EXACT_CLIENTS, 'maxIdle'],
    'a blackout may lose acknowledged writes, which this checker cannot tell from a defect',
  ],
  [
    ['most stores lost'],
    [...EVENTUAL_CLIENTS, 'log replicas'],
    'this fault takes two stores at once, and here no record needs to be in a third',
  ],
  [
    ['hints alone'],
    [
      ...DISK_LOSSES,
      'crashes',
      'clean stops',
      'faults in transfers',
      'absences',
      'power losses',
      'blackouts',
      'full disks',
      'disk stays full',
      'failed syncs',
      'damaged stores',
      'wrong clock',
      'clock drift',
      'node stays dead',
      'updates',
      'ring changes',
      ...MAP_CHANGES,
    ],
    'this fault loses or invalidates hints, which only anti-entropy makes up for',
  ],
  [
    ['hints alone'],
    ['maxIdle'],
    'a late hint may bring one replica a tombstone of an evicted key, which only anti-entropy spreads',
  ],
  [
    ['replica changes'],
    [
      ...LOG_CLIENTS,
      'pipelines',
      'threshold sizes',
      'backup and restore',
      'slot migrations',
      'member changes',
      'replaced nodes',
      'lost slots',
      'wiped disk',
    ],
    'this fault reassigns slots without their logs; slot migrations move both',
  ],
  [
    ['log replicas'],
    ['member changes', 'replaced nodes', 'missed migrations'],
    'a cluster with log replicas has two data nodes here, and no third to take over',
  ],
  [
    ['disk stays full'],
    ['node stays dead'],
    'a group of three with two such members has no healthy majority',
  ],
  [['ring changes'], ['node stays dead'], 'the operators of a ring remove a node that is dead'],
];

/** Other runs of shards set `acks: 1` for these faults. */
const WITHOUT_ACKS: Conflict = [
  PRIMARY_LOSSES,
  [
    ...LOG_CLIENTS.filter((name) => name !== 'write-once keys' && name !== 'transfers'),
    'pipelines',
    'threshold sizes',
    'backup and restore',
  ],
  'with `acks: 0` this fault may lose acknowledged writes, which this checker cannot tell from a defect',
];

/** Returns why two switches are never on together, or undefined if they can be. */
export function findConflict(first: SwitchName, second: SwitchName, preset?: PresetName): string | undefined {
  const has = (names: readonly SwitchName[], name: SwitchName): boolean =>
    withNeeded(name).some((one) => names.includes(one));
  return (preset === 'simple' ? [...CONFLICTS, WITHOUT_ACKS] : CONFLICTS).find(
    ([some, others]) =>
      (has(some, first) && has(others, second)) || (has(some, second) && has(others, first)),
  )?.[2];
}

type Exclusion = readonly [applies: (setup: Setup) => boolean, names: readonly SwitchName[], reason: string];

const EXCLUSIONS: readonly Exclusion[] = [
  [({ preset }) => preset === 'chord', ['ring changes'], 'this needs a ring of four'],
  [({ preset }) => preset !== 'simple', ['resharding'], 'only the preset `simple` is resharded'],
  [
    ({ preset }) => preset !== undefined,
    [
      'memory engine',
      'side engine',
      'stored history',
      'memory bucket',
      'log replicas',
      'lease reads',
      'deferred sync',
      'maxMemory',
      'maxIdle',
      'hints alone',
      'disk stays full',
    ],
    'this changes a setting of the preset',
  ],
  [
    ({ preset }) => preset === 'memory',
    [
      ...LOG_CLIENTS.filter((name) => name !== 'registers' && name !== 'counters'),
      'quorums of one',
      'lost slots',
      'long reads',
    ],
    'in this preset `default` has quorums of two, and only registers and counters use its bucket `raft`',
  ],
  [
    ({ preset }) => preset === 'memory',
    ['member changes', 'replaced nodes', 'missed migrations'],
    'this preset has no storage node outside of a group of three',
  ],
  [({ topology }) => topology !== 'chord', ['ring changes'], 'only --topology chord has a ring'],
  [({ topology }) => topology !== 'static', ['manual failovers'], 'only a shard can do without elections'],
  [
    ({ topology }) => topology === 'chord',
    [
      ...LOG_CLIENTS,
      ...MAP_CHANGES,
      'primary',
      'mencius',
      'stored history',
      'cold stores',
      'second log protocol',
      'log replicas',
      'lease reads',
      'small inline limit',
      'outdated disks',
      'damaged logs',
      'most stores lost',
      'lost slots',
      'ordered failovers',
      'faults in transfers',
      'slow entries',
      'sleeps',
      'long reads',
      'lasting fault',
    ],
    'a ring has only eventual buckets, and no groups with logs or leaders',
  ],
  [
    ({ topology }) => topology !== 'managed',
    [...APPLICATIONS, 'spread keys', 'primary', 'locks', 'memory bucket'],
    'this topology fixes the replication, and spreads all keys',
  ],
  [
    ({ topology }) => topology === 'static',
    [
      ...EVENTUAL_CLIENTS,
      ...MAP_CHANGES,
      'mencius',
      'second log protocol',
      'log replicas',
      'new buckets',
      'new addresses',
    ],
    'a file fixes the nodes and buckets of a static store, and all buckets have primaries',
  ],
  [
    ({ nodes }) => nodes < 3,
    ['log replicas', 'broken links', 'wiped disk', 'most stores lost', 'node stays dead', 'lasting fault'],
    'this needs three nodes',
  ],
  [
    ({ nodes }) => nodes < 2,
    [
      'slot migrations',
      'replica changes',
      'outdated disks',
      'damaged logs',
      'damaged stores',
      'lost slots',
      'ordered failovers',
    ],
    'this needs two nodes',
  ],
  [
    ({ nodes }) => nodes < 4,
    ['member changes', 'replaced nodes'],
    'this needs a node outside of a group of three',
  ],
  [({ nodes }) => nodes < 5, ['missed migrations'], 'this needs two groups that share only one node'],
];

/** Returns why no seed of this setup has the switch, or undefined if one can. */
export function findExclusion(name: SwitchName, setup: Setup): string | undefined {
  const exclusion = EXCLUSIONS.find(
    ([applies, names]) => applies(setup) && withNeeded(name).some((one) => names.includes(one)),
  );
  return (
    exclusion?.[2] ??
    (setup.updates ? findConflict(name, 'updates') : undefined) ??
    (setup.preset && findDesignExclusion(name, { ...PRESET_RUNS[setup.preset], never: [] })) ??
    (setup.design === undefined ? undefined : findDesignExclusion(name, DESIGNS[setup.design]))
  );
}

function findDesignExclusion(
  name: SwitchName,
  { always, never }: Pick<Design, 'always' | 'never'>,
): string | undefined {
  if (withNeeded(name).some((one) => never.includes(one))) return 'this belongs to another design';
  return always.map((other) => findConflict(name, other)).find((reason) => reason !== undefined);
}
