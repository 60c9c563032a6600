/**
 * The position of a watcher: how far each group's log has been read, and how far the snapshot has been read after a reset. Its
 * text form is opaque and URL-safe. It names the cluster and the bucket, so that a position from another cluster or bucket is
 * recognized.
 */

import { ByteReader, DecodeError } from '../../base/encoding/bytes.js';
import { type Codec, encode, listOf, record, u8, u32, varint } from '../../base/encoding/codec.js';
import { forLongText } from '../../base/encoding/long-text-pattern.js';
import { QuoinError } from '../../base/errors.js';
import { hash32, KEY_HASH_END } from '../../base/slots.js';
import type { FeedPosition } from '../../store/feed/change-feed.js';

const FORMAT = 1;
/** A watcher that starts at this position gets a snapshot first. */
const BEGINNING = '0';
const BASE64URL = forLongText(/^[\w-]+$/);

export interface GroupPosition extends FeedPosition {
  readonly group: number;
}

export interface WatchPosition {
  readonly groups: readonly GroupPosition[];
  /** The key hash up to which the snapshot has been read. `KEY_HASH_END` if it is complete or was not needed. */
  readonly readTo: number;
}

function findGroup({ groups }: WatchPosition, group: number): GroupPosition | undefined {
  return groups.find((known) => known.group === group);
}

/** Returns the version up to which a group has been read, or -1 if the position lacks the group. */
export function getGroupVersion(position: WatchPosition, group: number): number {
  return findGroup(position, group)?.version ?? -1;
}

/** Returns whether `position` is at or beyond `other`, in every group and in the snapshot. */
export function hasReached(position: WatchPosition, other: WatchPosition): boolean {
  return (
    position.readTo >= other.readTo &&
    other.groups.every(({ group, version }) => getGroupVersion(position, group) >= version)
  );
}

/** Returns whether both positions are in the same terms. Otherwise the changes before them may differ. */
export function areInSameTerms(position: WatchPosition, other: WatchPosition): boolean {
  return other.groups.every(({ group, term }) => findGroup(position, group)?.term === term);
}

/** Returns the groups of `floor` that a reader at `position` has not reached yet, or undefined if there are none. */
export function findUnreachedGroups(
  floor: WatchPosition,
  position: WatchPosition,
): WatchPosition | undefined {
  const groups = floor.groups.filter(({ group, version }) => getGroupVersion(position, group) < version);
  if (groups.length === floor.groups.length) return floor;
  return groups.length === 0 ? undefined : { ...floor, groups };
}

/** Returns whether a group is in another term than in `floor`, so that the changes before it may differ. */
export function mayHaveDiverged(floor: WatchPosition, position: WatchPosition): boolean {
  return floor.groups.some(({ group, term }) => (findGroup(position, group)?.term ?? term) !== term);
}

/** Returns `position` with the groups that are still behind `floor` advanced to it. */
export function furthest(position: WatchPosition, floor: WatchPosition): WatchPosition {
  const groups = position.groups.map((known) => findGroup(floor, known.group) ?? known);
  return { groups, readTo: position.readTo };
}

/** Returns the position just before an event, with the groups of `floor` taken from `floor`. */
export function positionBefore(
  event: { readonly position: WatchPosition; readonly group: number; readonly version: number },
  floor: WatchPosition,
): WatchPosition {
  const groups = event.position.groups.map((known) => {
    const before = known.group === event.group ? { ...known, version: event.version - 1 } : known;
    return findGroup(floor, known.group) ?? before;
  });
  return { groups, readTo: event.position.readTo };
}

interface SentPosition extends WatchPosition {
  readonly format: number;
  readonly cluster: number;
  readonly bucketId: number;
}

const sentPosition: Codec<SentPosition> = record({
  format: u8,
  cluster: u32,
  bucketId: varint,
  readTo: varint,
  groups: listOf(record<GroupPosition>({ group: varint, term: varint, version: varint })),
});

/** Encodes and decodes the positions of one bucket as text. */
export class PositionCodec {
  readonly #cluster: number;
  readonly #bucketId: number;
  /** Caches the last encoding, since many watchers need the same one. */
  #last: { readonly position: WatchPosition; readonly text: string } | undefined;

  constructor(clusterId: string, bucketId: number) {
    this.#cluster = hash32(Buffer.from(clusterId));
    this.#bucketId = bucketId;
  }

  write(position: WatchPosition): string {
    if (this.#last?.position !== position) {
      const sent = { ...position, format: FORMAT, cluster: this.#cluster, bucketId: this.#bucketId };
      this.#last = { position, text: encode(sentPosition, sent).toString('base64url') };
    }
    return this.#last.text;
  }

  /** Parses a position. Returns undefined when the watcher must start with a snapshot. Throws WRONG_ARGUMENTS. */
  read(text: string): WatchPosition | undefined {
    if (text === BEGINNING) return undefined;
    try {
      if (!BASE64URL.test(text)) throw new DecodeError('the position has other characters');
      const reader = new ByteReader(Buffer.from(text, 'base64url'));
      const sent = sentPosition.read(reader);
      reader.end();
      if (sent.format !== FORMAT || sent.readTo > KEY_HASH_END)
        throw new DecodeError('the position is unknown');
      return sent.cluster === this.#cluster && sent.bucketId === this.#bucketId ? sent : undefined;
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        'after must be the position of a change, or 0 to start with a snapshot',
      );
    }
  }
}
