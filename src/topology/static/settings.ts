/** The settings that nodes exchange about their files, and the differences between two of them. */
import { formatBucketSettings, formatUsers } from '../settings-text.js';
import type { StaticStoreFile } from './shard-map.js';
import { differenceBetween, type ShardDescription } from './shards.js';

interface Settings {
  readonly shards: readonly ShardDescription[];
  /** Buckets by name, as text. */
  readonly buckets: Readonly<Record<string, string>>;
  readonly users: string;
}

function toSettings({ shards, buckets, users }: StaticStoreFile): Settings {
  return {
    shards,
    buckets: Object.fromEntries(buckets.map((bucket) => [bucket.name, formatBucketSettings(bucket)])),
    users: users.length === 0 ? 'none' : formatUsers(users),
  };
}

export function encodeSettings(file: StaticStoreFile): string {
  return JSON.stringify(toSettings(file));
}

const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

function isShard(value: unknown): value is ShardDescription {
  return (
    isRecord(value) &&
    typeof value.name === 'string' &&
    typeof value.address === 'string' &&
    Array.isArray(value.replicas) &&
    value.replicas.every((replica) => typeof replica === 'string')
  );
}

/** Returns undefined for the settings of another topology. */
function decodeSettings(text: string): Settings | undefined {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return undefined;
  }
  if (!isRecord(value) || !isRecord(value.buckets)) return undefined;
  const { shards, buckets, users } = value;
  if (!Array.isArray(shards) || !shards.every(isShard)) return undefined;
  return {
    shards,
    buckets: Object.fromEntries(Object.entries(buckets).map(([name, text]) => [name, String(text)])),
    users: String(users),
  };
}

/**
 * Describes a difference with its name, the key and both values. Returns undefined if the files are compatible. `leastShards`
 * is the smallest number of shards that the store has had; later shards may have other nodes than an older file lists.
 */
export function describeSettingsDifference(
  file: StaticStoreFile,
  text: string,
  leastShards: number,
): string | undefined {
  const here = toSettings(file);
  const there = decodeSettings(text);
  if (there === undefined) return 'cluster.topology is static here and another one there';
  const difference = differenceBetween(here.shards.slice(0, leastShards), there.shards.slice(0, leastShards));
  if (difference !== undefined) return difference;
  for (const name of new Set([...Object.keys(here.buckets), ...Object.keys(there.buckets)])) {
    const [own = 'missing', other = 'missing'] = [here.buckets[name], there.buckets[name]];
    if (own !== other) return `bucket '${name}' is ${own} here and ${other} there`;
  }
  return here.users === there.users ? undefined : `users are ${here.users} here and ${there.users} there`;
}

/** Describes a difference in the numbers of shards, which only the founders of a store must agree on. */
export function describeCountDifference({ shards }: StaticStoreFile, text: string): string | undefined {
  const count = decodeSettings(text)?.shards.length;
  return count === shards.length ? undefined : `there are ${shards.length} shards here and ${count} there`;
}
