/** Three nodes in one of the topologies, with a configuration that every release understands. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { type Fleet, LONG_QUORUM_TIMEOUT, SLOW_ELECTIONS } from '../processes/fleet.js';
import {
  type BucketPolicy,
  containsText,
  hasFeature,
  REMOVED_ENTRY,
  type Topology,
  USER,
} from './recording.js';

export const NODES = ['n1', 'n2', 'n3'] as const;
const SHARD_NODE_IDS = { n1: 'shard0', n2: 'shard0-replica1', n3: 'shard1' };
const OPEN_USER = { name: 'default', rules: '~* +@all' };

export interface StoredCluster {
  readonly fleet: Fleet;
  /** The release that has founded the cluster. */
  readonly version: string;
  readonly topology: Topology;
  readonly buckets: readonly BucketPolicy[];
}

export interface Settings {
  /** A ring and a sharded store begin without n3, and its arrival is their migration. */
  readonly stage: 'founding' | 'growing' | 'grown';
  readonly cluster?: object;
  readonly storage?: object;
  readonly quorum?: object;
}

/** Returns a bucket for each engine and each replication that the topology has in this release. */
export function listBuckets(version: string, topology: Topology): BucketPolicy[] {
  const isComplete = hasFeature(version, 'other designs');
  const managed = isComplete ? ['raft', 'mencius', 'primary', 'quorum'] : ['raft', 'quorum'];
  const engines = isComplete ? ['lmdb', 'memory', 'rocksdb'] : ['lmdb', 'memory'];
  const keys = hasFeature(version, 'keys together') ? ({ keys: 'spread' } as const) : {};
  return { managed, ring: ['quorum'], shards: ['primary'] }[topology].flatMap((replication) =>
    engines.map((engine) => ({ name: `${replication}-${engine}`, replication, engine, ...keys })),
  );
}

export const listBucketNames = ({ buckets }: Pick<StoredCluster, 'buckets'>): string[] => [
  'default',
  ...buckets.map(({ name }) => name),
];

export function isEventual(
  { topology, buckets }: Pick<StoredCluster, 'topology' | 'buckets'>,
  bucket: string,
): boolean {
  return (
    topology === 'ring' ||
    buckets.some(({ name, replication }) => name === bucket && replication === 'quorum')
  );
}

export function listShards(fleet: Fleet): object[] {
  const [primary, replica, other] = fleet.nodes.map(({ http }) => http);
  return [
    { name: 'shard0', address: primary, replicas: [replica] },
    { name: 'shard1', address: other, replicas: [] },
  ];
}

/** In a sharded store the files alone decide. */
export function hasAppliedEntries({
  version,
  topology,
}: Pick<StoredCluster, 'version' | 'topology'>): boolean {
  return hasFeature(version, 'applied entries') && topology !== 'shards';
}

/** Writes the configurations, which apply from the next start of each node. */
export function configure(stored: StoredCluster, settings: Settings): void {
  const { fleet, topology, buckets } = stored;
  const { stage, cluster, storage = {}, quorum } = settings;
  const peers = fleet.nodes.map(({ grpc }) => grpc);
  const members = {
    managed: { join: peers },
    ring: { topology: 'chord', replicas: 2, join: stage === 'grown' ? peers : peers.slice(0, 2) },
    shards: { topology: 'static', shards: listShards(fleet).slice(0, stage === 'founding' ? 1 : 2) },
  };
  const entries = hasAppliedEntries(stored)
    ? {
        security: { users: [OPEN_USER, { ...USER, name: REMOVED_ENTRY }] },
        buckets: [...buckets, { ...buckets[0], name: REMOVED_ENTRY }],
      }
    : { buckets };
  for (const id of NODES) {
    const { configuration, configurationPath, dataDirectory: dataDir } = fleet.node(id);
    // The addresses and the users of a sharded store come from its configuration alone.
    const own =
      topology === 'shards'
        ? {
            node: { id: SHARD_NODE_IDS[id], dataDir },
            security: { users: [OPEN_USER, USER] },
          }
        : configuration;
    const sections = {
      cluster: { name: `stored-${topology}`, ...SLOW_ELECTIONS, ...members[topology], ...cluster },
      quorum: { timeout: LONG_QUORUM_TIMEOUT, ...quorum },
    };
    writeFileSync(configurationPath, stringify({ ...own, ...sections, storage, ...entries }));
  }
}

type Part = 'log' | 'store';

export function hasText(fleet: Fleet, id: string, part: Part, text: string): boolean {
  return containsText(join(fleet.node(id).dataDirectory, part), text);
}

export function findHolders(fleet: Fleet, part: Part, text: string): string[] {
  return NODES.filter((id) => hasText(fleet, id, part, text));
}

export interface StoredMap {
  readonly level?: number;
  readonly moves?: readonly { readonly first: number; readonly last: number }[];
  readonly foundingSlots?: readonly unknown[];
  readonly replicas?: { readonly begun: number };
}

export function readStoredMap(fleet: Fleet, id: string): StoredMap {
  const paths = ['newest-map.json', 'cluster.json'].map((name) => join(fleet.node(id).dataDirectory, name));
  return JSON.parse(readFileSync(paths.find(existsSync)!, 'utf8')) as StoredMap;
}

/** Whether slots wait for their new group, or keys of eventual buckets for their new replicas. */
export function isMigrating({ moves = [], replicas }: StoredMap): boolean {
  return moves.length > 0 || (replicas?.begun ?? 0) > 0;
}

/** A ring changes the replicas of all its slots in one step. Elsewhere some slots have moved, and others have not. */
export function isMigratedInPart(
  { fleet, topology }: Pick<StoredCluster, 'fleet' | 'topology'>,
  id: string,
): boolean {
  const map = readStoredMap(fleet, id);
  return isMigrating(map) && (topology === 'ring' || map.foundingSlots !== undefined);
}
