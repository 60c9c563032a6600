/** The position of a watcher: how far each group's log has been read, and how far the snapshot has been read after a reset. */

import { QuoinError } from '../../base/errors.js';
import { hash32 } from '../../base/slots.js';
import {
  decodeWatchPosition,
  encodeWatchPosition,
  findGroupPosition,
  SNAPSHOT_POSITION,
  type WatchPosition,
} from '../../base/watch/position-text.js';

export type { GroupPosition, WatchPosition } from '../../base/watch/position-text.js';

/** Returns the version up to which a group has been read, or -1 if the position lacks the group. */
export function getGroupVersion(position: WatchPosition, group: number): number {
  return findGroupPosition(position, group)?.version ?? -1;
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
  return other.groups.every(({ group, term }) => findGroupPosition(position, group)?.term === term);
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
  return floor.groups.some(({ group, term }) => (findGroupPosition(position, group)?.term ?? term) !== term);
}

/** Returns `position` with the groups that are still behind `floor` advanced to it. */
export function furthest(position: WatchPosition, floor: WatchPosition): WatchPosition {
  const groups = position.groups.map((known) => findGroupPosition(floor, known.group) ?? known);
  return { groups, readTo: position.readTo };
}

/** Returns the position just before an event, with the groups of `floor` taken from `floor`. */
export function positionBefore(
  event: { readonly position: WatchPosition; readonly group: number; readonly version: number },
  floor: WatchPosition,
): WatchPosition {
  const groups = event.position.groups.map((known) => {
    const before = known.group === event.group ? { ...known, version: event.version - 1 } : known;
    return findGroupPosition(floor, known.group) ?? before;
  });
  return { groups, readTo: event.position.readTo };
}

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
      const text = encodeWatchPosition({ ...position, cluster: this.#cluster, bucketId: this.#bucketId });
      this.#last = { position, text };
    }
    return this.#last.text;
  }

  /** Parses a position. Returns undefined when the watcher must start with a snapshot. Throws WRONG_ARGUMENTS. */
  read(text: string): WatchPosition | undefined {
    if (text === SNAPSHOT_POSITION) return undefined;
    const sent = decodeWatchPosition(text);
    if (sent === undefined)
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        'after must be the position of a change, or 0 to start with a snapshot',
      );
    return sent.cluster === this.#cluster && sent.bucketId === this.#bucketId ? sent : undefined;
  }
}
