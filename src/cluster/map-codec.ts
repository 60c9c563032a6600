/** Encodes the cluster map as JSON, with slot owners as ranges, for peers, for storage on disk and for `GET /v1/cluster`. */

import { QuoinError } from '../base/errors.js';
import { describeRelease, THIS_RELEASE } from '../base/levels.js';
import { isOneRun } from '../base/slot-runs.js';
import { SLOT_COUNT } from '../base/slots.js';
import type { ClusterMap, OwnedSlots } from './map.js';

/** Cache for `ownedRanges`. It is safe because arrays of slot owners are immutable: a new map has a new array. */
const knownRanges = new WeakMap<Uint16Array, readonly OwnedSlots[]>();

export function ownedRanges(owners: Uint16Array): readonly OwnedSlots[] {
  let ranges = knownRanges.get(owners);
  if (ranges === undefined) {
    ranges = findRanges(owners);
    knownRanges.set(owners, ranges);
  }
  return ranges;
}

function findRanges(owners: Uint16Array): OwnedSlots[] {
  if (isOneRun(owners)) return [{ first: 0, last: SLOT_COUNT - 1, group: owners[0]! }];
  const ranges: OwnedSlots[] = [];
  let first = 0;
  for (let slot = 1; slot <= SLOT_COUNT; slot++) {
    if (slot < SLOT_COUNT && owners[slot] === owners[first]) continue;
    ranges.push({ first, last: slot - 1, group: owners[first]! });
    first = slot;
  }
  return ranges;
}

interface EncodedMap extends Omit<ClusterMap, 'slotOwners'> {
  readonly format: number;
  readonly slots: readonly OwnedSlots[];
}

const MAP_FORMAT = 1;

/**
 * The known fields. A map with any other field is rejected, because a node that ignored a field would behave differently from the
 * others.
 */
const FIELDS: Readonly<Record<keyof EncodedMap, true>> = {
  format: true,
  epoch: true,
  clusterName: true,
  clusterId: true,
  level: true,
  nodes: true,
  groups: true,
  slots: true,
  moves: true,
  movesPausedSince: true,
  activeSlots: true,
  emptySlots: true,
  keptMoves: true,
  foundingSlots: true,
  buckets: true,
  joined: true,
  ambiguous: true,
  logs: true,
  decidedBy: true,
  withoutRaft: true,
  nextBucketId: true,
  arrangement: true,
  users: true,
  applied: true,
  nextOrdinal: true,
  replicas: true,
  history: true,
  shardCounts: true,
};

export function encodeMap(map: ClusterMap): Buffer {
  const { slotOwners, ...rest } = map;
  const encoded: EncodedMap = { format: MAP_FORMAT, ...rest, slots: ownedRanges(slotOwners) };
  return Buffer.from(JSON.stringify(encoded), 'utf8');
}

const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null;

const isRange = (value: unknown): value is OwnedSlots =>
  isRecord(value) && ['first', 'last', 'group'].every((field) => typeof value[field] === 'number');

/**
 * Returns whether the value has the fields that every map of this format has. Their content is not checked, because the sending
 * node wrote the map as a whole.
 */
function isMap(value: Record<string, unknown>): value is Record<string, unknown> & EncodedMap {
  return (
    typeof value.epoch === 'number' &&
    typeof value.clusterName === 'string' &&
    typeof value.clusterId === 'string' &&
    typeof value.nextBucketId === 'number' &&
    ['nodes', 'groups', 'buckets'].every((field) => Array.isArray(value[field])) &&
    Array.isArray(value.slots) &&
    value.slots.every(isRange)
  );
}

function unreadable(cause?: unknown): QuoinError {
  return new QuoinError('CHECKPOINT_DAMAGED', 'the cluster map cannot be read', { cause });
}

function tooNew(what: string): QuoinError {
  return new QuoinError(
    'LOG_TOO_NEW',
    `the cluster map has ${what} of a newer version; this is ${describeRelease(THIS_RELEASE)}`,
    { remedy: 'Start this node with the version that the other nodes run.' },
  );
}

/** Returns the cluster id from the JSON of a map of any version, or undefined if the text is not a map. */
export function parseClusterId(text: string): unknown {
  try {
    const parsed: unknown = JSON.parse(text);
    return isRecord(parsed) ? parsed.clusterId : undefined;
  } catch {
    return undefined;
  }
}

/** Decodes a map. The peer link or disk layer has already verified the bytes, but anything other than a map still throws. */
export function decodeMap(bytes: Buffer): ClusterMap {
  let encoded: unknown;
  try {
    encoded = JSON.parse(bytes.toString('utf8'));
  } catch (error) {
    throw unreadable(error);
  }
  if (!isRecord(encoded) || typeof encoded.format !== 'number') throw unreadable();
  if (encoded.format !== MAP_FORMAT) throw tooNew(`format ${encoded.format}`);
  if (!isMap(encoded)) throw unreadable();
  const unknown = Object.keys(encoded).find((field) => !Object.hasOwn(FIELDS, field));
  if (unknown !== undefined) throw tooNew(`the field '${unknown}'`);
  const { format: _, slots, ...rest } = encoded;
  const slotOwners = new Uint16Array(SLOT_COUNT);
  for (const { first, last, group } of slots) slotOwners.fill(group, first, last + 1);
  knownRanges.set(slotOwners, slots);
  return { ...rest, slotOwners };
}
