/**
 * Decides what an entry of `buckets` changes.
 *
 * Invariants:
 * - a recorded entry changes nothing, so a dropped bucket stays dropped;
 * - a new entry changes only the settings in which it differs from the previous one, so those of `quoin bucket update` stay;
 * - no entry makes a change that could remove keys.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  BUCKET_SETTINGS,
  DEFAULT_BUCKET_SETTINGS,
  isSameBucketEntry,
  toAppliedBucket,
} from '../../cluster/applied-entries.js';
import type { AppliedBucket, BucketChanges, BucketSpecification, ClusterMap } from '../../cluster/map.js';
import type { EntryEffect } from '../../cluster/map-change.js';
import { tryApplyChange } from '../../cluster/map-state.js';
import { formatDuration, formatSize } from '../../config/units.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { BELOW_LEVEL, type EntryPlan, FIRST_SEEN, type PlanContext, REPLACED } from './plan.js';

type BucketPlan = EntryPlan<AppliedBucket>;

/** Describes a bucket as an entry would. A count that was chosen stands in for the one that n allows. */
export function describeBucket({ slot, quorum, ...bucket }: BucketDescription): AppliedBucket {
  return toAppliedBucket({
    ...bucket,
    keys: slot === undefined ? 'spread' : 'together',
    ...(quorum && { quorum: { ...quorum, r: quorum.chosenR ?? quorum.r, w: quorum.chosenW ?? quorum.w } }),
  });
}

/** Returns the wanted settings that differ from those of each of `others`. A count that is left out stays as it is. */
function findChanges(wanted: BucketChanges, ...others: readonly BucketChanges[]): BucketChanges {
  const changes = BUCKET_SETTINGS.flatMap((key) => {
    const value = wanted[key] ?? DEFAULT_BUCKET_SETTINGS[key];
    const isChanged = value !== undefined && others.every((other) => other[key] !== wanted[key]);
    return isChanged ? [[key, value] as const] : [];
  });
  return Object.fromEntries(changes);
}

const isEmpty = (changes: BucketChanges): boolean => Object.keys(changes).length === 0;

function formatOption(key: string, value: unknown): string {
  const option = key.replace(/Ms$|Bytes$/, '').replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  if (typeof value === 'boolean') return `--${option} ${value ? 'on' : 'off'}`;
  if (key.endsWith('Ms')) return `--${option} ${formatDuration(Number(value))}`;
  return `--${option} ${key.endsWith('Bytes') ? formatSize(Number(value)) : String(value)}`;
}

function formatCommand(name: string, changes: BucketChanges): string {
  const options = Object.entries(changes).map(([key, value]) => formatOption(key, value));
  return `\`quoin bucket update ${name} ${options.join(' ')}\` makes the change`;
}

function findFixedDifference(actual: AppliedBucket, entry: AppliedBucket): string | undefined {
  const key = (['replication', 'engine', 'keys'] as const).find(
    (one) => entry[one] !== undefined && entry[one] !== actual[one],
  );
  if (key === undefined) return undefined;
  return `${key} is ${actual[key]}, not ${entry[key]}, and cannot be changed: write ${key}: ${actual[key]}, choose another name, or give up the data with \`quoin bucket drop ${entry.name}\``;
}

function couldRemoveKeys(before: BucketChanges, changes: BucketChanges): boolean {
  // 0 means no limit.
  const isTighter = (key: 'ttlMs' | 'maxIdleMs' | 'maxMemoryBytes'): boolean =>
    (changes[key] || Number.POSITIVE_INFINITY) < (before[key] ?? Number.POSITIVE_INFINITY);
  const evicts = (changes.eviction ?? before.eviction ?? 'noeviction') !== 'noeviction';
  return (
    isTighter('ttlMs') ||
    isTighter('maxIdleMs') ||
    (evicts && (changes.eviction !== undefined || isTighter('maxMemoryBytes')))
  );
}

function planEffect(map: ClusterMap, record: AppliedBucket, effect: EntryEffect): BucketPlan {
  const { answer } = tryApplyChange(map, effect);
  return answer.ok ? { record, effect } : { rejection: answer.message };
}

function planChange(
  { map, canRecord }: PlanContext,
  entry: AppliedBucket,
  actual: AppliedBucket,
  previous: BucketChanges,
): BucketPlan {
  const { name } = entry;
  const fixed = findFixedDifference(actual, entry);
  if (fixed !== undefined) return { rejection: fixed };
  const changes = findChanges(entry.settings, previous, actual.settings);
  if (isEmpty(changes)) return { record: entry };
  const command = formatCommand(name, changes);
  if (couldRemoveKeys(actual.settings, changes))
    return { rejection: `the entry has changed in a way that could remove keys: ${command}` };
  if (!canRecord) return { rejection: `the entry has changed, and ${BELOW_LEVEL}: ${command}` };
  return planEffect(map, entry, { change: 'update-bucket', name, changes });
}

function describeDifference(cause: string, entry: AppliedBucket, actual: AppliedBucket): BucketPlan {
  const changes = findChanges(entry.settings, actual.settings);
  const difference =
    findFixedDifference(actual, entry) ?? (isEmpty(changes) ? undefined : formatCommand(entry.name, changes));
  return difference === undefined ? {} : { notice: `${cause}; ${difference}` };
}

/** With `onlyRecords`, the entry is one with which the node has run since before the cluster could record it. */
export function planBucket(
  context: PlanContext,
  wanted: BucketSpecification,
  onlyRecords: boolean,
): BucketPlan {
  const { map, founding, canRecord } = context;
  const entry = toAppliedBucket(wanted);
  const find = (one: ClusterMap | undefined) => one?.buckets.find(({ name }) => name === entry.name);
  const [current, founded] = [find(map), find(founding)];
  const actual = current && describeBucket(current);
  const recorded = map.applied?.buckets.filter(({ name }) => name === entry.name) ?? [];
  const previous = recorded.at(-1);
  if (previous !== undefined && recorded.some((one) => isSameBucketEntry(one, entry)))
    return actual === undefined || isSameBucketEntry(previous, entry)
      ? {}
      : describeDifference(REPLACED, entry, actual);
  const hasRecord = !onlyRecords && (previous !== undefined || map.applied?.isComplete === true);
  if (actual === undefined) {
    if (onlyRecords || (!hasRecord && founded !== undefined)) return { record: entry };
    const { id: _, acceptsAnyKeys: __, ...bucket } = wanted;
    return planEffect(map, entry, { change: 'create-bucket', bucket });
  }
  if (hasRecord) return planChange(context, entry, actual, previous?.settings ?? {});
  // No command has changed such a bucket, so a difference comes from the entry.
  const isAsFounded =
    founded !== undefined && founded.id === current?.id && isDeepStrictEqual(describeBucket(founded), actual);
  if (isAsFounded && !onlyRecords && (!canRecord || map.applied !== undefined))
    return planChange(context, entry, actual, actual.settings);
  return { record: entry, ...describeDifference(FIRST_SEEN, entry, actual) };
}
