/** Derives performance advice from the status of a working cluster. */
import type { ClusterStatus, NodeStatus } from '../../api/status/summary.js';

/** An event loop that is busy for this share of the time saturates its core, and requests queue up. */
const BUSY_SHARE = 0.9;
/** A bucket whose keys are kept together counts as the cause if it gets this share of the node's requests. */
const CAUSE_SHARE = 0.5;

function getBusyShare({ load }: NodeStatus): number {
  return load?.busyShare ?? 0;
}

export function listAdvice({ nodes, groups, buckets }: ClusterStatus): string[] {
  const [busiest] = nodes.toSorted((left, right) => getBusyShare(right) - getBusyShare(left));
  const { hottestSlot } = busiest?.load ?? {};
  const isSingle = groups.filter(({ slots }) => slots > 0).length < 2;
  if (isSingle || busiest === undefined || hottestSlot === undefined) return [];
  if (getBusyShare(busiest) < BUSY_SHARE || hottestSlot.share < CAUSE_SHARE) return [];
  const bucket = buckets.find(({ slot }) => slot === hottestSlot.slot);
  if (bucket === undefined) return [];
  const name = String(bucket.name);
  return [
    `bucket ${name} keeps ${busiest.id} busy all the time, because one group has all its keys. Unless it has tables or queues, it would be faster with its keys in all groups: restore a backup of it into a bucket with \`--keys spread\``,
  ];
}
