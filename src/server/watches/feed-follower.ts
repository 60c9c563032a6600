/**
 * Follows the changes of one bucket in all groups, from a position on or from now on. It asks one member of each group at a time, and
 * does no I/O itself.
 *
 * The order is exact for each slot, also when it moves: what the new group says of it is held back until the former group's changes
 * have been read (`Adoption`).
 *
 * When a group's history does not reach back to the position, the reader is told to begin again, and gets the present state. It is read
 * in the order of tokens. A change counts from the moment at which its token has been read; the answer with the records also has all
 * changes before them, so none is missed and none comes twice.
 *
 * A question usually waits for a change, and so does not tell whether there is one that this node has not heard of. A reader that has to know it begins a
 * search (`seek`).
 */
import { TOKEN_END } from '../../base/slots.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { Adoption, LogPosition } from '../../store/feed/change-feed.js';
import { type Change, keepLastPerKey } from '../../store/feed/change-history.js';
import type { FeedAnswer, FeedQuestion } from './feed-codec.js';
import { versionIn, type WatchPosition } from './position.js';

/** How long a question waits for a change. */
const WAIT_MS = 3000;
/** A member that has not answered by then is not asked again at once. */
const TIMEOUT_MS = 1500;
/** The timeout doubles this often when members do not answer in time, as happens with large values. */
const MAX_BACKOFFS = 2;
/** How long a member that cannot be reached is awaited when the others lack the changes. */
const ABSENT_MEMBER_MS = 5000;
/** The position before the first entry of a log. */
const ORIGIN: LogPosition = { term: 0, version: 0 };
const PAUSE_MS = 30;
/** For the changes of a group whose slots have moved, if that group answers without them. After that the reader begins again. */
const LONGEST_HOLD_MS = 10_000;

/** The cluster, as a follower sees it. */
export interface FollowedGroups {
  /** Monotonic time. */
  readonly nowMs: number;
  /** Groups with keys. */
  groups(): readonly number[];
  /** Groups from this id on are newer than this node's map. Undefined: ids may be used again. */
  readonly nextGroup: number | undefined;
  ownerOf(token: number): number;
  countMembers(group: number): number;
  /** Members that can be asked now. The first one is preferred. */
  membersOf(group: number): readonly NodeId[];
  /** `answered` is called later, or never. Returns the number of the question. */
  ask(
    node: NodeId,
    group: number,
    question: Omit<FeedQuestion, 'bucketId' | 'number'>,
    answered: (answer: FeedAnswer) => void,
  ): number;
}

export interface FeedReader {
  /** True: the reader takes nothing at present. It calls `goOn` when it does. */
  readonly isFull: boolean;
  /** The reader's state depends on nothing after this position, although it has read further. */
  readonly basis?: WatchPosition | undefined;
  /** Returns whether the reader cannot go on without the value of this change. */
  needsValue?(change: Change): boolean;
  /** The follower knows its position. Changes from now on follow. */
  begun(): void;
  /** What the reader knows does not count any more, and the present state follows. */
  reset(): void;
  /** The changes of one transaction, or records of the present state. */
  changed(changes: readonly Change[], group: number): void;
  /** The position may have changed. */
  moved(): void;
}

interface Asked {
  readonly node: NodeId;
  readonly untilMs: number;
  readonly waits: boolean;
  /** The answer has everything that was acknowledged before this search; 0: it may lack some. */
  readonly search: number;
  number: number;
}

/** What is known of one group. */
class GroupCursor {
  readonly group: number;
  /** Undefined: the group has not said yet where its log is. */
  position: LogPosition | undefined;
  asked: Asked | undefined;
  /** The number of a question whose answer is not awaited any more. */
  replaced = 0;
  /** Everything that was acknowledged before this search has been read. */
  present = 0;
  /** What is left of an answer. */
  answer: FeedAnswer | undefined;
  /** `present`, once the answer has been read. */
  answerPresent = 0;
  change = 0;
  adoption = 0;
  record = 0;
  /** Others wait for changes of this group that it should have. */
  isHurried = false;
  heldSinceMs: number | undefined;
  notBeforeMs = 0;
  attempts = 0;
  timeouts = 0;
  /** When a member last said that it has nothing more. */
  completeAtMs = 0;
  /** Members whose histories do not reach back to the position. */
  readonly gone = new Set<NodeId>();
  /** Since when all members that can be reached are among them. */
  goneSinceMs: number | undefined;

  constructor(group: number, position: LogPosition | undefined) {
    this.group = group;
    this.position = position;
  }
}

export class FeedFollower {
  readonly #groups: FollowedGroups;
  readonly #reader: FeedReader;
  readonly #cursors = new Map<number, GroupCursor>();
  /** How far groups were read that the map no longer has. */
  readonly #former = new Map<number, number>();
  /** The present state has been read up to here. */
  #readTo: number;
  #isBegun: boolean;
  /** The present state follows when the follower has begun. */
  #resets = false;
  #isClosed = false;
  #isWorking = false;
  #searches = 0;

  /** `after`: undefined for now, `beginning` for the present state first. */
  constructor(groups: FollowedGroups, reader: FeedReader, after: WatchPosition | 'beginning' | undefined) {
    this.#groups = groups;
    this.#reader = reader;
    this.#readTo = TOKEN_END;
    this.#isBegun = typeof after === 'object';
    this.#resets = after === 'beginning';
    if (typeof after !== 'object') return;
    this.#readTo = after.readTo;
    for (const { group, term, version } of after.groups)
      this.#cursors.set(group, new GroupCursor(group, { term, version }));
  }

  get position(): WatchPosition | undefined {
    if (!this.#isBegun) return undefined;
    const groups = [...this.#cursors.values()].flatMap(({ group, position }) =>
      position === undefined ? [] : [{ group, ...position }],
    );
    return { groups, readTo: this.#readTo };
  }

  /** Begins a search for everything that was acknowledged before now, with the next `goOn`. Returns its number. */
  seek(): number {
    return ++this.#searches;
  }

  /** The last search whose result has been read. */
  get found(): number {
    if (!this.#isBegun || this.#readTo < TOKEN_END) return 0;
    let found = this.#searches;
    for (const { present } of this.#cursors.values()) if (present < found) found = present;
    return found;
  }

  /** Returns whether every group has a question, so that nothing depends on the next ticks. */
  get isAtRest(): boolean {
    return [...this.#cursors.values()].every(({ asked }) => asked !== undefined);
  }

  close(): void {
    this.#isClosed = true;
  }

  tick(): void {
    this.#followMap();
    for (const cursor of this.#cursors.values()) this.#checkMember(cursor);
    this.goOn();
  }

  #followMap(): void {
    const groups = new Set(this.#groups.groups());
    for (const group of groups)
      if (!this.#cursors.has(group)) this.#cursors.set(group, new GroupCursor(group, undefined));
    for (const [group, { position, answer }] of this.#cursors) {
      if (groups.has(group) || (this.#isBegun && answer !== undefined)) continue;
      this.#cursors.delete(group);
      this.#former.set(group, position?.version ?? 0);
    }
  }

  /** Asks another member when this one cannot be heard, or is no longer the preferred one. */
  #checkMember(cursor: GroupCursor): void {
    const { asked } = cursor;
    const { nowMs } = this.#groups;
    if (asked === undefined) return;
    const members = this.#groups.membersOf(cursor.group);
    const isPreferred = members[0] === asked.node || cursor.gone.has(members[0]!);
    if (nowMs < asked.untilMs && members.includes(asked.node) && (isPreferred || !asked.waits)) return;
    cursor.asked = undefined;
    if (nowMs < asked.untilMs) return;
    cursor.attempts++;
    cursor.timeouts++;
  }

  /** Reads what has been answered, and asks for more. */
  goOn(): void {
    // The reader may call back while it gets changes.
    if (this.#isWorking || this.#isClosed) return;
    this.#isWorking = true;
    if (!this.#isBegun) this.#begin();
    for (let hasMoved = this.#isBegun; hasMoved; ) {
      hasMoved = false;
      for (const cursor of this.#cursors.values())
        if (cursor.answer !== undefined && this.#read(cursor, cursor.answer)) hasMoved = true;
    }
    this.#reader.moved();
    this.#isWorking = false;
    if (!this.#isClosed) for (const cursor of this.#cursors.values()) this.#ask(cursor);
  }

  /** Begins once all groups have said where they are, and none is behind slots that it has given away. */
  #begin(): void {
    const cursors = [...this.#cursors.values()];
    if (cursors.length === 0 || cursors.some(({ answer }) => answer === undefined)) return;
    let isBehind = false;
    for (const { answer } of cursors)
      for (const { giver, givenVersion } of answer!.adoptions) {
        const cursor = this.#cursors.get(giver);
        if (cursor === undefined || cursor.answer!.position.version >= givenVersion) continue;
        isBehind = true;
        cursor.isHurried = true;
      }
    for (const cursor of cursors) if (cursor.isHurried) cursor.answer = undefined;
    if (isBehind) return;
    for (const cursor of cursors) {
      cursor.position = cursor.answer!.position;
      this.#finish(cursor);
    }
    this.#isBegun = true;
    if (this.#resets) {
      this.#readTo = 0;
      this.#reader.reset();
    } else this.#reader.begun();
    this.#resets = false;
  }

  /** The position is lost: the present state follows. */
  #restart(): void {
    this.#isBegun = false;
    this.#resets = true;
    for (const group of this.#cursors.keys()) this.#cursors.set(group, new GroupCursor(group, undefined));
    this.#former.clear();
  }

  /** Passes on what it can of an answer. Returns whether that was anything. */
  #read(cursor: GroupCursor, answer: FeedAnswer): boolean {
    if (cursor.position === undefined) {
      this.#addGroup(cursor, answer);
      return true;
    }
    let hasMoved = false;
    for (; !this.#isStopped; hasMoved = true) {
      const adoption = answer.adoptions[cursor.adoption];
      const change = answer.changes[cursor.change];
      if (adoption !== undefined && adoption.version < (change?.version ?? Number.POSITIVE_INFINITY)) {
        const { term } = answer.position;
        // Others may wait for exactly this.
        if (adoption.version - 1 > cursor.position.version) {
          cursor.position = { term, version: adoption.version - 1 };
          hasMoved = true;
        }
        if (!this.#mayPass(cursor, adoption)) return hasMoved;
        cursor.adoption++;
        cursor.position = { term, version: adoption.version };
      } else if (change !== undefined) this.#readChanges(cursor, answer, change.version);
      else return this.#readRecords(cursor, answer) || hasMoved;
    }
    return hasMoved;
  }

  /** Starts to follow a group that is newer than the position. If it has had slots, all of its changes are news. */
  #addGroup(cursor: GroupCursor, answer: FeedAnswer): void {
    if (!answer.ownsSlots && answer.adoptions.length === 0) {
      cursor.position = answer.position;
      this.#finish(cursor);
      return;
    }
    cursor.answer = undefined;
    if (this.#groups.nextGroup === undefined) this.#restart();
    else cursor.position = ORIGIN;
  }

  get #isStopped(): boolean {
    return this.#isClosed || this.#reader.isFull;
  }

  /** Reads all changes of one version. */
  #readChanges(cursor: GroupCursor, { changes, position }: FeedAnswer, version: number): void {
    const first = cursor.change;
    while (changes[cursor.change]?.version === version) cursor.change++;
    cursor.position = { term: position.term, version };
    // Other keys will be read with this change.
    const read = changes.slice(first, cursor.change).filter(({ token }) => token < this.#readTo);
    if (read.length > 0) this.#reader.changed(keepLastPerKey(read), cursor.group);
  }

  /** Returns whether the answer has been read as a whole. */
  #readRecords(cursor: GroupCursor, { present, position }: FeedAnswer): boolean {
    cursor.position = position;
    const records = present?.records ?? [];
    while (cursor.record < records.length) {
      if (this.#isStopped) return false;
      const first = cursor.record;
      const { token } = records[first]!;
      while (records[cursor.record]?.token === token) cursor.record++;
      this.#readTo = token + 1;
      this.#reader.changed(records.slice(first, cursor.record), cursor.group);
    }
    if (present !== undefined) this.#readTo = present.nextToken;
    this.#finish(cursor);
    return true;
  }

  /** The answer has been read as a whole. */
  #finish(cursor: GroupCursor): void {
    cursor.answer = undefined;
    cursor.present = Math.max(cursor.present, cursor.answerPresent);
  }

  /** Returns whether the changes of a slot before it came to this group have been read. */
  #mayPass(cursor: GroupCursor, { giver, givenVersion }: Adoption): boolean {
    const { nowMs } = this.#groups;
    const from = this.#cursors.get(giver);
    if ((from?.position?.version ?? this.#former.get(giver) ?? -1) >= givenVersion) {
      cursor.heldSinceMs = undefined;
      return true;
    }
    cursor.heldSinceMs ??= nowMs;
    if (this.#isHoldHopeless(giver, cursor.heldSinceMs)) this.#restart();
    else if (from !== undefined && from.answer === undefined) {
      from.isHurried = true;
      if (from.asked?.waits === true) from.asked = undefined;
    }
    return false;
  }

  /** A source group that is slow or out of reach is awaited. One that is gone, lacks the changes or waits itself is not. */
  #isHoldHopeless(source: number, heldSinceMs: number): boolean {
    const { nowMs, nextGroup = Number.POSITIVE_INFINITY } = this.#groups;
    const from = this.#cursors.get(source);
    if (from === undefined) return source < nextGroup && !this.#groups.groups().includes(source);
    if (from.completeAtMs - heldSinceMs > LONGEST_HOLD_MS) return true;
    return nowMs - Math.max(heldSinceMs, from.heldSinceMs ?? nowMs) > LONGEST_HOLD_MS;
  }

  #isAskedForRecords({ group }: GroupCursor): boolean {
    return this.#readTo < TOKEN_END && this.#groups.ownerOf(this.#readTo) === group;
  }

  #ask(cursor: GroupCursor): void {
    const { nowMs } = this.#groups;
    const wantsRecords = this.#isBegun && this.#isAskedForRecords(cursor);
    const seeksPresent = cursor.present < this.#searches;
    if ((wantsRecords || seeksPresent) && cursor.asked?.waits === true) {
      cursor.replaced = cursor.asked.number;
      cursor.asked = undefined;
    }
    if (cursor.asked !== undefined || cursor.answer !== undefined || nowMs < cursor.notBeforeMs) return;
    const members = this.#groups.membersOf(cursor.group);
    const left = members.filter((member) => !cursor.gone.has(member));
    if (left.length === 0) {
      if (members.length === 0) return;
      cursor.goneSinceMs ??= nowMs;
      const isAnyAbsent = members.length < this.#groups.countMembers(cursor.group);
      if (!isAnyAbsent || nowMs - cursor.goneSinceMs >= ABSENT_MEMBER_MS) this.#restart();
      return;
    }
    const { position } = cursor;
    const waits = position !== undefined && !wantsRecords && !cursor.isHurried && !seeksPresent;
    const waitMs = waits ? WAIT_MS : 0;
    const node = left[cursor.attempts % left.length]!;
    const search = seeksPresent || position === undefined ? this.#searches : 0;
    const untilMs = nowMs + waitMs + TIMEOUT_MS * 2 ** Math.min(cursor.timeouts, MAX_BACKOFFS);
    const asked: Asked = { node, waits, search, untilMs, number: 0 };
    cursor.asked = asked;
    const question = {
      after: position,
      recordsFrom: wantsRecords ? this.#readTo : undefined,
      waitMs,
      seeksPresent,
      replaces: cursor.replaced,
    };
    cursor.replaced = 0;
    asked.number = this.#groups.ask(node, cursor.group, question, (answer) => {
      if (this.#cursors.get(cursor.group) !== cursor) return;
      if (cursor.asked !== asked && !this.#isStillUseful(cursor, question, answer)) return;
      this.#answered(cursor, asked, answer);
      this.goOn();
    });
  }

  /** Returns whether a late answer continues where the cursor still is. A large value may take longer than any timeout. */
  #isStillUseful(
    cursor: GroupCursor,
    { after, recordsFrom }: Pick<FeedQuestion, 'after' | 'recordsFrom'>,
    { changes, present }: FeedAnswer,
  ): boolean {
    if (after === undefined || cursor.position !== after || cursor.answer !== undefined) return false;
    if (present === undefined) return changes.length > 0;
    return recordsFrom === this.#readTo && this.#isAskedForRecords(cursor);
  }

  #lacksValue({ changes }: FeedAnswer): boolean {
    return changes.some(
      (change) =>
        change.isValueOmitted === true &&
        change.token < this.#readTo &&
        this.#reader.needsValue?.(change) === true,
    );
  }

  /** The member cannot continue from the cursor's position. */
  #handleGone(cursor: GroupCursor, node: NodeId, { outcome, position, isComplete }: FeedAnswer): void {
    const { basis } = this.#reader;
    const hasDiverged = outcome === 'gone' && position.version > 0;
    if (outcome === 'gone' && isComplete) this.#restart();
    // A new primary lacks the end of the log, but nothing in it concerned this reader.
    else if (hasDiverged && basis !== undefined && versionIn(basis, cursor.group) <= position.version)
      cursor.position = position;
    else cursor.gone.add(node);
  }

  #answered(cursor: GroupCursor, { node, waits, search }: Asked, answer: FeedAnswer): void {
    cursor.asked = undefined;
    cursor.isHurried = false;
    cursor.timeouts = 0;
    const { outcome, isComplete, changes, present } = answer;
    if (outcome === 'gone' || this.#lacksValue(answer)) {
      this.#handleGone(cursor, node, answer);
      return;
    }
    const isFound = search > cursor.present && isComplete;
    const isNews = changes.length > 0 || present !== undefined || cursor.position === undefined || isFound;
    if (outcome === 'refused' || (outcome === 'read' && !waits && !isNews))
      cursor.notBeforeMs = this.#groups.nowMs + PAUSE_MS;
    if (outcome === 'refused') cursor.attempts++;
    if (outcome !== 'read') return;
    cursor.gone.clear();
    cursor.goneSinceMs = undefined;
    if (isComplete) cursor.completeAtMs = this.#groups.nowMs;
    cursor.attempts = 0;
    cursor.change = 0;
    cursor.adoption = 0;
    cursor.record = 0;
    cursor.answer = answer;
    cursor.answerPresent = isComplete ? search : 0;
  }
}
