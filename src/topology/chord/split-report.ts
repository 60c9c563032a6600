/** Reports for the log how concurrent changes of separated nodes were resolved, so that none is lost silently. */

import type { ClusterMap } from '../../cluster/map.js';
import { hasAdministrator } from '../../cluster/user-changes.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { listOverruled, listUnfoldedUserVersions } from './ring-history.js';
import { latestVersions } from './user-versions.js';

const NO_ADMINISTRATOR =
  'both parts of the cluster have removed a user who may change users, and none is left: quoin user add NAME --admin --data-dir DIR';

/** One sentence for each resolved conflict that is new in `map`. */
export function splitReport(before: ClusterMap, map: ClusterMap): string[] {
  return [
    ...renumberedBuckets(before, map),
    ...joinedBuckets(before, map),
    ...mergedUsers(before, map),
    ...(hasAdministrator(before) && !hasAdministrator(map) ? [NO_ADMINISTRATOR] : []),
    ...overruledChanges(before, map),
  ];
}

function renumberedBuckets(before: ClusterMap, { ambiguous = [], buckets }: ClusterMap): string[] {
  return before.buckets.flatMap(({ id, name }) => {
    const now = buckets.find((bucket) => bucket.name === name);
    return ambiguous.includes(id) && now !== undefined
      ? [
          `bucket '${name}' has the number ${now.id} now: two parts of the cluster had given ${id} to different buckets`,
        ]
      : [];
  });
}

function joinedBuckets(before: ClusterMap, { joined = [], buckets }: ClusterMap): string[] {
  const known = new Set(before.joined?.map(({ bucket }) => bucket.id));
  return joined.flatMap(({ bucket, into }) => {
    const kept = buckets.find(({ id }) => id === into);
    if (known.has(bucket.id) || kept === undefined) return [];
    const differing = differingSettings(kept, bucket);
    const settings = differing.length === 0 ? '' : `, and these settings: ${differing.join(', ')}`;
    return [
      `bucket '${kept.name}' was created in two parts of the cluster, as ${into} and ${bucket.id}: it has the records of both${settings}`,
    ];
  });
}

/** Lists the settings that differ, formatted like `ttlMs 0 (not 60000)`. */
function differingSettings(kept: BucketDescription, other: BucketDescription): string[] {
  const [settings, others] = [kept, other].map(({ quorum, retention, engine, ttlMs }) => {
    const {
      n,
      r,
      w,
      readRepair,
      hintedHandoff,
      antiEntropy,
      firstFound = false,
      durable = false,
    } = quorum ?? {};
    const { maxIdleMs = 0, maxMemoryBytes = 0, eviction = 'noeviction' } = retention ?? {};
    const switches = { readRepair, hintedHandoff, antiEntropy, firstFound, durable };
    return { engine, ttlMs, maxIdleMs, maxMemoryBytes, eviction, n, r, w, ...switches };
  });
  return Object.entries(settings!).flatMap(([name, value]) => {
    const otherValue = others![name as keyof typeof others];
    return value === otherValue ? [] : [`${name} ${value} (not ${String(otherValue)})`];
  });
}

function mergedUsers(before: ClusterMap, map: ClusterMap): string[] {
  const versions = listUnfoldedUserVersions(map);
  const known = listUnfoldedUserVersions(before);
  const latest = (all: typeof versions, name: string): string =>
    latestVersions(all, name)
      .map(({ id }) => id)
      .join();
  return [...new Set(versions.map(({ name }) => name))].flatMap((name) => {
    const isMerged =
      latestVersions(versions, name).length > 1 && latest(versions, name) !== latest(known, name);
    if (!isMerged) return [];
    return map.users?.some((user) => user.name === name) === true
      ? [
          `user '${name}' was changed in two parts of the cluster: rights that either part has removed are gone; see ACL GETUSER`,
        ]
      : [`user '${name}' was changed in one part of the cluster and removed in another: it is removed`];
  });
}

function overruledChanges(before: ClusterMap, map: ClusterMap): string[] {
  const known = new Set(listOverruled(before).map(({ id }) => id));
  return listOverruled(map)
    .filter(({ id }) => !known.has(id))
    .map(
      ({ change, reason }) =>
        `a change that was made in another part of the cluster is not valid (${change}): ${reason}`,
    );
}
