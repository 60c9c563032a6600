/**
 * The record of the entries of `security.users` and `buckets` that the cluster has applied. `node/configured/` decides what an
 * entry changes; this module records it together with that change.
 *
 * Invariants:
 * - an entry is recorded once, and a change is refused if its entry is recorded already;
 * - a password is recorded as a digest of its scrypt hash, so a guess costs as much as one against a stored user;
 * - each list has at most `LIMITS.maxAppliedEntries` entries.
 */
import { hash } from 'node:crypto';
import type { UserDescription } from '../access/user.js';
import { getLevel } from '../base/levels.js';
import { LIMITS } from '../base/limits.js';
import type {
  AppliedBucket,
  AppliedEntries,
  AppliedUser,
  BucketChanges,
  BucketSpecification,
  ClusterMap,
} from './map.js';
import { type ChangeResult, refused } from './map-change.js';

/** The level from which the map has the record. */
export const APPLIED_ENTRIES_LEVEL = 6;

export const NO_APPLIED_ENTRIES: AppliedEntries = { users: [], buckets: [] };

/** The counts n, r and w have no default, because they follow the cluster's size. */
export const DEFAULT_BUCKET_SETTINGS = {
  ttlMs: 0,
  maxIdleMs: 0,
  maxMemoryBytes: 0,
  eviction: 'noeviction',
  historyBytes: 0,
  acks: 1,
  n: undefined,
  r: undefined,
  w: undefined,
  readRepair: true,
  hintedHandoff: true,
  antiEntropy: true,
  firstFound: false,
  durable: false,
} as const satisfies Record<keyof BucketChanges, unknown>;

export const BUCKET_SETTINGS = Object.keys(DEFAULT_BUCKET_SETTINGS) as readonly (keyof BucketChanges)[];

const DIGEST_CHARACTERS = 16;

export function digestEntry(value: unknown): string {
  return hash('sha256', JSON.stringify(value), 'base64url').slice(0, DIGEST_CHARACTERS);
}

/** Returns the part of a password hash that holds its cost and salt. */
export function getSalt(passwordHash: string): string {
  return passwordHash.slice(0, passwordHash.lastIndexOf('$'));
}

export function toAppliedUser(user: UserDescription): AppliedUser {
  const { name, enabled, passwords, withoutPassword, commands, keys, channels, buckets, selectors } = user;
  const last = passwords.at(-1);
  return {
    name,
    enabled,
    ...(last === undefined ? {} : { salt: getSalt(last) }),
    password: digestEntry([passwords, withoutPassword]),
    rules: digestEntry([commands, keys, channels, buckets, selectors]),
  };
}

export function toAppliedBucket(bucket: BucketSpecification): AppliedBucket {
  const { name, replication, engine, keys = 'spread', ttlMs, historyBytes } = bucket;
  const given = { ttlMs, historyBytes, ...bucket.retention, ...bucket.primary, ...bucket.quorum };
  const settings = BUCKET_SETTINGS.filter(
    (key) => given[key] !== undefined && given[key] !== DEFAULT_BUCKET_SETTINGS[key],
  ).map((key) => [key, given[key]] as const);
  return {
    name,
    replication,
    engine,
    ...(bucket.acceptsAnyKeys === true ? {} : { keys }),
    settings: Object.fromEntries(settings),
  };
}

export function isSameUserEntry(recorded: AppliedUser, entry: AppliedUser): boolean {
  return (['name', 'enabled', 'password', 'rules'] as const).every((key) => recorded[key] === entry[key]);
}

/** An entry without `keys` matches a record of either kind. */
export function isSameBucketEntry(recorded: AppliedBucket, entry: AppliedBucket): boolean {
  return (
    (['name', 'replication', 'engine'] as const).every((key) => recorded[key] === entry[key]) &&
    (entry.keys === undefined || entry.keys === recorded.keys) &&
    BUCKET_SETTINGS.every((key) => recorded.settings[key] === entry.settings[key])
  );
}

/** Returns the record of a first map. It names `keys` in any case, because the founders need not agree on whether their files do. */
export function firstAppliedEntries(
  level: number,
  users: readonly UserDescription[],
  buckets: readonly BucketSpecification[],
): Pick<ClusterMap, 'applied'> {
  if (level < APPLIED_ENTRIES_LEVEL) return {};
  const named = buckets.map(({ acceptsAnyKeys: _, ...bucket }) => toAppliedBucket(bucket));
  return { applied: { isComplete: true, users: users.map(toAppliedUser), buckets: named } };
}

export const hasEntries = ({ users, buckets }: AppliedEntries): boolean => users.length + buckets.length > 0;

export function omitRecorded(record: AppliedEntries, { users, buckets }: AppliedEntries): AppliedEntries {
  return {
    users: users.filter((entry) => !record.users.some((one) => isSameUserEntry(one, entry))),
    buckets: buckets.filter((entry) => !record.buckets.some((one) => isSameBucketEntry(one, entry))),
  };
}

/** Returns the record with these entries, or undefined if it has them all. */
export function withEntries(map: ClusterMap, entries: AppliedEntries): AppliedEntries | undefined {
  const { applied = NO_APPLIED_ENTRIES } = map;
  const [earlier, later] = [
    omitRecorded(applied, entries.earlier ?? NO_APPLIED_ENTRIES),
    omitRecorded(applied, entries),
  ];
  if (!hasEntries(earlier) && !hasEntries(later)) return undefined;
  return {
    ...applied,
    users: dropOldest(
      [...earlier.users, ...applied.users, ...later.users],
      [...(map.users ?? []), ...entries.users],
    ),
    buckets: dropOldest(
      [...earlier.buckets, ...applied.buckets, ...later.buckets],
      [...map.buckets, ...entries.buckets],
    ),
  };
}

/** Drops the oldest entries beyond the limit. The latest entry of whatever exists stays, because a current file has it. */
function dropOldest<Entry extends { readonly name: string }>(
  entries: readonly Entry[],
  existing: readonly { readonly name: string }[],
): readonly Entry[] {
  const excess = entries.length - LIMITS.maxAppliedEntries;
  if (excess <= 0) return entries;
  const latest = new Map(entries.map((entry) => [entry.name, entry]));
  const kept = new Set(existing.map(({ name }) => latest.get(name)));
  const dropped = new Set(entries.filter((entry) => !kept.has(entry)).slice(0, excess));
  return entries.filter((entry) => !dropped.has(entry));
}

/** Records entries, unless their effect is refused. `applyEffect` returns undefined if they have none. */
export function applyEntries(
  map: ClusterMap,
  entries: AppliedEntries,
  applyEffect: () => ChangeResult | undefined,
): ChangeResult {
  const level = getLevel(map);
  if (level < APPLIED_ENTRIES_LEVEL)
    return refused('LEVEL_TOO_LOW', `entries are recorded from level ${APPLIED_ENTRIES_LEVEL} on`);
  const applied = withEntries(map, entries);
  if (applied === undefined) return refused('CONDITION_FAILED', 'the entries have been applied meanwhile');
  const { answer, changed }: ChangeResult = applyEffect() ?? { answer: { ok: true, level } };
  return answer.ok ? { answer, changed: { ...changed, applied } } : { answer };
}
