/**
 * Positions inside a commit. A log has a position only after each commit, so every change but the last gets an *inner position*: the
 * position just before its commit, with the number of changes so far and a digest of the commit. The records of a snapshot that share
 * a key hash count as one commit.
 *
 * A watch resumes there in two steps. It reads from before the commit, and delivers only the rest of that commit, although other
 * groups may respond first. Then it reads from the commit's end. Nodes do that for HTTP and gRPC, and the client does it by itself,
 * because nodes before 0.10 do not.
 *
 * Invariants:
 * - changes are skipped only if their commit comes again exactly as it was. Otherwise the watcher is reset;
 * - a node before 0.10 takes an inner position for the one before its commit, so it repeats changes, and misses none. That is why the
 *   further numbers are stored as positions of group 0, which no watch follows.
 */
import { hash32 } from '../slots.js';
import {
  type BucketPosition,
  decodeWatchPosition,
  encodeWatchPosition,
  findGroupPosition,
  type GroupPosition,
  type WatchPosition,
} from './position-text.js';

const NOTE_GROUP = 0;
/** Stands for the snapshot in the list of groups that a commit advances. */
const SNAPSHOT = 0;

export interface CommittedChange {
  readonly key: Uint8Array;
  readonly version: number;
}

const toNote = (term: number, version = 0): GroupPosition => ({ group: NOTE_GROUP, term, version });

function digestCommit(changes: readonly CommittedChange[]): number {
  return changes.reduce(
    (digest, { key, version }) => (Math.imul(digest, 31) + hash32(key) + (version >>> 0)) >>> 0,
    changes.length,
  );
}

function shiftPosition(position: BucketPosition, advanced: readonly number[], by: 1 | -1): BucketPosition {
  return {
    ...position,
    groups: position.groups.map((known) =>
      advanced.includes(known.group) ? { ...known, version: known.version + by } : known,
    ),
    readTo: position.readTo + (advanced.includes(SNAPSHOT) ? by : 0),
  };
}

/** A change does not name its group, so this may list a further one, which has no change for the watcher at that version. */
function listAdvancedGroups(previous: WatchPosition, end: WatchPosition, commitVersion: number): number[] {
  const groups = end.groups
    .filter(({ version }) => version === commitVersion)
    .filter(({ group, version }) => (findGroupPosition(previous, group)?.version ?? 0) < version)
    .map(({ group }) => group);
  return previous.readTo < end.readTo ? [...groups, SNAPSHOT] : groups;
}

/** Returns the position after each change of a commit. The watcher was at `previous` before it, and is at `end` after it. */
export function listChangePositions(
  changes: readonly CommittedChange[],
  previous: string,
  end: string,
): string[] {
  const [from, to] = changes.length < 2 ? [] : [decodeWatchPosition(previous), decodeWatchPosition(end)];
  if (from === undefined || to === undefined)
    return changes.map((_change, at) => (at === changes.length - 1 ? end : previous));
  const advanced = listAdvancedGroups(from, to, changes[0]!.version);
  const before = shiftPosition(to, advanced, -1);
  const digest = digestCommit(changes);
  const advances = advanced.map((group) => toNote(group));
  return changes.map((_change, at) =>
    at === changes.length - 1
      ? end
      : encodeWatchPosition({ ...before, groups: [...before.groups, toNote(at + 1, digest), ...advances] }),
  );
}

/** The commit inside which a watch resumes. */
export class ResumedCommit {
  /** The position from which the commit comes again. */
  readonly before: string;
  readonly end: WatchPosition;
  readonly endText: string;
  /** How many of its changes the watcher has got. */
  readonly delivered: number;
  readonly #digest: number;

  private constructor(before: BucketPosition, { term, version }: GroupPosition, advanced: readonly number[]) {
    const end = shiftPosition(before, advanced, 1);
    this.before = encodeWatchPosition(before);
    this.end = end;
    this.endText = encodeWatchPosition(end);
    this.delivered = term;
    this.#digest = version;
  }

  /** Returns undefined unless the text is an inner position. */
  static parse(text: string | undefined): ResumedCommit | undefined {
    const position = text === undefined ? undefined : decodeWatchPosition(text);
    const [progress, ...advances] = position?.groups.filter(({ group }) => group === NOTE_GROUP) ?? [];
    if (position === undefined || progress === undefined) return undefined;
    const groups = position.groups.filter(({ group }) => group !== NOTE_GROUP);
    return new ResumedCommit(
      { ...position, groups },
      progress,
      advances.map(({ term }) => term),
    );
  }

  matches(changes: readonly CommittedChange[]): boolean {
    return changes.length > this.delivered && digestCommit(changes) === this.#digest;
  }

  /**
   * Returns whether a reader at this position can no longer get the commit. That happens if the watch has another prefix than before,
   * a new primary lacks the commit, or the records of a snapshot have changed.
   */
  isPassedAt(text: string): boolean {
    const position = decodeWatchPosition(text);
    if (position === undefined || position.readTo < this.end.readTo) return false;
    return this.end.groups.every(({ group, term, version }) => {
      const reached = findGroupPosition(position, group);
      return reached === undefined || reached.version >= version || reached.term > term;
    });
  }
}
