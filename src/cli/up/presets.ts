/** The kinds of local clusters: the number of nodes with each role, and the replication and engine of their buckets. */
import { REDIS_DATABASES } from '../../base/databases.js';
import { QuoinError } from '../../base/errors.js';
import { findNearestWord } from '../../base/suggestion.js';
import { DEFAULT_ENGINE } from '../../engine/engines.js';
import type { TopologyName } from '../../topology/names.js';

export interface Preset {
  readonly summary: string;
  readonly nodes: number;
  /** The topology is `static`. */
  readonly isSharded?: boolean;
  /** Without `databases`, the cluster also has one bucket of each replication that is not listed here. */
  readonly buckets: readonly object[];
  readonly coordinators: number;
  readonly proxy: boolean;
  /** Defaults to `managed`. */
  readonly topology?: TopologyName;
  /** The value of `cluster.databases`. */
  readonly databases?: number;
}

export const PRESETS: Readonly<Record<string, Preset>> = {
  practical: {
    summary: 'Raft, B+tree on disk',
    nodes: 3,
    buckets: [
      { name: 'default', replication: 'raft', engine: DEFAULT_ENGINE },
      { name: 'raft', replication: 'raft', engine: DEFAULT_ENGINE },
      { name: 'quorum', replication: 'quorum', engine: DEFAULT_ENGINE },
    ],
    coordinators: 0,
    proxy: false,
  },
  memory: {
    summary: 'quorums N=3 R=2 W=2 in memory, two coordinators, a proxy',
    nodes: 3,
    // N, R and W are left to their defaults, which also fit fewer than three nodes.
    buckets: [
      { name: 'default', replication: 'quorum', engine: 'memory' },
      { name: 'raft', replication: 'raft', engine: 'memory' },
      { name: 'quorum', replication: 'quorum', engine: 'memory' },
    ],
    coordinators: 2,
    proxy: true,
  },
  simple: {
    summary: 'two shards with a replica each, from one file',
    nodes: 4,
    isSharded: true,
    buckets: [],
    coordinators: 0,
    proxy: false,
  },
  mencius: {
    summary: 'Mencius: every node takes linearizable writes',
    nodes: 3,
    buckets: [{ name: 'default', replication: 'mencius', engine: DEFAULT_ENGINE, keys: 'spread' }],
    coordinators: 0,
    proxy: false,
  },
  chord: {
    summary: 'a ring without a master, replicas in the background',
    nodes: 3,
    // The topology decides the properties of `default`.
    buckets: [],
    coordinators: 0,
    proxy: false,
    topology: 'chord',
  },
  redis: {
    summary: 'Raft, with databases 0 to 15 as in Redis',
    nodes: 3,
    buckets: [],
    coordinators: 0,
    proxy: false,
    databases: REDIS_DATABASES,
  },
};

/** The presets of this version, for `--help`. */
export const PRESET_HELP = Object.entries(PRESETS)
  .map(([name, { summary }]) => `${name} (${summary})`)
  .join('; ');

export function getPreset(name: string): Preset {
  if (Object.hasOwn(PRESETS, name)) return PRESETS[name]!;
  const names = Object.keys(PRESETS);
  const guess = findNearestWord(name, names);
  const hint = guess === undefined ? `this version has ${names.join(', ')}` : `did you mean ${guess}?`;
  throw new QuoinError('USAGE', `--preset ${name}: unknown preset; ${hint}`);
}
