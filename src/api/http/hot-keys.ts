/** Each node reports the busiest keys among its own clients' requests, and the node that a user queries sums the reports. */
import { findRight } from '../../access/commands.js';
import { ONE_KEY } from '../../commands/shapes.js';
import type { Account } from '../auth/access-control.js';
import type { Gateway } from '../operations/gateway.js';
import { type HotKey, TOP_KEY_COUNT } from '../status/top-keys.js';
import { bytesToJson } from './json.js';
import { parseJsonBytes } from './operation.js';

/** A report is longer than the sum, because nodes rank their keys differently. */
const REPORTED_KEY_COUNT = 5 * TOP_KEY_COUNT;

/** A name can be a secret, such as that of a session, so the user needs the right to list keys as well as to read this one. */
export function maySeeHotKey({ rights, isRemoved }: Account, { bucket, key, isTruncated }: HotKey): boolean {
  const bytes = parseJsonBytes(key, 'key');
  const target = isTruncated ? { args: [], prefix: bytes } : { args: [bytes] };
  const denial =
    rights.denial({ right: findRight('scan')!, bucket, shape: ONE_KEY, args: [] }) ??
    rights.denial({ right: findRight('get')!, bucket, shape: ONE_KEY, ...target });
  return !isRemoved && denial === undefined;
}

/** Lists only keys that the user may see. Each node checks that itself, so that other keys do not fill its report. */
export function listLocalHotKeys({ node, access }: Gateway, user: string): HotKey[] {
  const account = access.findAccount(user);
  if (account === undefined) return [];
  const keys: HotKey[] = [];
  for (const { bucketId, key, ...figures } of node.status.traffic.keys.list()) {
    const bucket = node.data.bucketById(bucketId)?.name;
    if (bucket === undefined) continue;
    const hotKey = { bucket, key: bytesToJson(key), ...figures };
    if (maySeeHotKey(account, hotKey) && keys.push(hotKey) === REPORTED_KEY_COUNT) break;
  }
  return keys;
}

export function sumHotKeys(reported: readonly HotKey[]): HotKey[] {
  const sums = new Map<string, HotKey>();
  for (const one of reported) {
    const id = JSON.stringify([one.bucket, one.key, one.isTruncated]);
    const { reads = 0, writes = 0 } = sums.get(id) ?? {};
    sums.set(id, { ...one, reads: reads + one.reads, writes: writes + one.writes });
  }
  return [...sums.values()]
    .sort((left, right) => right.reads + right.writes - left.reads - left.writes)
    .slice(0, TOP_KEY_COUNT);
}
