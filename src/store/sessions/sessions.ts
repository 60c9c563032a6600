/**
 * Client sessions: they make sure that a retried command happens only once (Ongaro's thesis, 6.3). For each session the table
 * remembers the replies of commands that the client may still retry; a retry is answered from it and not executed.
 *
 * A session is a window over its sequences: below `floor` everything was answered and acknowledged; from there on a ring holds
 * the replies of executed commands. A command costs two array stores, in order or out of order. So a retry that arrives early or
 * late is recognized exactly: it is executed if and only if the command never was.
 *
 * Invariants:
 * - the table is a function of the log: bounds, idle expiry and eviction depend only on log time and content;
 * - a sequence in the ring or below the floor is never executed again;
 * - every remembered reply knows its slot, so that it can move with it.
 *
 * Deviation from the thesis: sessions are not registered but begin with their first command. A session is forgotten when it was
 * idle for `LIMITS.sessionIdleMs`, or is evicted because of `LIMITS.maxSessionsPerGroup` others. Below level 6 it then starts as a
 * new one. From that level on it starts above the sequences that it has had (`forgotten-sessions.ts`).
 */

import { type ByteReader, type ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { detachReply, packReply } from '../../keyspace/packed-replies.js';
import type { Reply } from '../../keyspace/reply.js';
import { readReply, writeReply } from '../../keyspace/reply-codec.js';
import { estimateReplyBytes } from '../../keyspace/reply-size.js';
import { ForgottenSessions, SESSION_KEY_BYTES } from './forgotten-sessions.js';
import { RecentReplies } from './recent-replies.js';

/** Stands for a reply that is not kept: the command was executed. */
export const APPLIED: unique symbol = Symbol('applied');
export type RememberedOutcome = Reply | typeof APPLIED;

/** Slot of a command without keys. */
export const NO_SLOT = 0xffff;

const INITIAL_CAPACITY = 8;
/** No client has this key. In a list of sessions, the forgotten ones follow it. @level 6 */
const FORGOTTEN_KEY = '\0'.repeat(SESSION_KEY_BYTES);
/** Memory for an entry of the ring, in addition to its reply. */
const ENTRY_BYTES = 16;
/** Commands in flight that a session can always have, even when the group's memory for replies is used up. */
const GRANTED_WINDOW = LIMITS.maxSessionWindow;
/** Number of searches for idle sessions within the idle time. */
const SWEEPS_PER_IDLE_TIME = 8;
const DETACH_INTERVAL_MS = 2000;
/** When there are too many sessions this share of them is removed at once, so that eviction runs rarely. */
const EVICTED_PART = 1 / 8;

/** Memory that all sessions of a group share. */
interface Account {
  rememberedBytes: number;
  /** The replies that are too large to be remembered. */
  readonly recent: RecentReplies;
}

export class Session {
  readonly key: string;
  lastUsedMs: number;
  readonly #account: Account;
  #floor: number;
  /** One past the highest sequence in the ring. */
  #end: number;
  #replies: (RememberedOutcome | undefined)[];
  #slots: Uint16Array;
  /** The value of `#end` at the last call of `detachOldReplies`, and at the one before. */
  #oldBelow = 0;
  #detachedBelow = 0;

  constructor(key: string, floor: number, lastUsedMs: number, account: Account) {
    this.key = key;
    this.lastUsedMs = lastUsedMs;
    this.#account = account;
    this.#floor = floor;
    this.#end = floor;
    this.#replies = new Array<RememberedOutcome | undefined>(INITIAL_CAPACITY).fill(undefined);
    this.#slots = new Uint16Array(INITIAL_CAPACITY);
  }

  /** All lower sequences have been answered and acknowledged. */
  get floor(): number {
    return this.#floor;
  }

  /** The known outcome of a sequence: its reply, that it was applied, or undefined when it was never executed. */
  recall(sequence: number): RememberedOutcome | undefined {
    if (sequence >= this.#end) return undefined;
    if (sequence < this.#floor) return APPLIED;
    return this.#replies[sequence & (this.#replies.length - 1)];
  }

  /** Returns the reply to a sequence that is only known to be applied, if this node has computed it recently. */
  findRecentReply(sequence: number): Reply | undefined {
    return this.#account.recent.find(this.key, sequence);
  }

  /** Returns false when the client has more commands in flight than can be remembered. */
  admits(sequence: number): boolean {
    const distance = sequence - this.#floor;
    if (distance < GRANTED_WINDOW) return true;
    return (
      distance < LIMITS.maxRepliesPerSession &&
      this.#account.rememberedBytes < LIMITS.maxRememberedBytesPerGroup
    );
  }

  /** Records the outcome of a new sequence. */
  remember(sequence: number, slot: number, outcome: RememberedOutcome): void {
    const distance = sequence - this.#floor;
    invariant(
      distance >= 0 && distance < LIMITS.maxRepliesPerSession,
      'a remembered sequence is outside of the window',
    );
    if (distance >= this.#replies.length) this.#grow(distance);
    const at = sequence & (this.#replies.length - 1);
    invariant(this.#replies[at] === undefined, 'a sequence is remembered twice');
    let kept = outcome;
    if (kept !== APPLIED) {
      const size = estimateReplyBytes(kept);
      const tooLarge =
        size > LIMITS.maxRememberedReplyBytes ||
        (size > 0 && this.#account.rememberedBytes + size > LIMITS.maxRememberedBytesPerGroup);
      if (tooLarge) {
        this.#account.recent.add(this.key, sequence, kept, size);
        kept = APPLIED;
      } else this.#account.rememberedBytes += size;
    }
    this.#account.rememberedBytes += ENTRY_BYTES;
    this.#replies[at] = kept;
    this.#slots[at] = slot;
    if (sequence >= this.#end) this.#end = sequence + 1;
  }

  #grow(distance: number): void {
    let capacity = this.#replies.length;
    while (capacity <= distance) capacity *= 2;
    const replies = new Array<RememberedOutcome | undefined>(capacity).fill(undefined);
    const slots = new Uint16Array(capacity);
    const oldMask = this.#replies.length - 1;
    for (let sequence = this.#floor; sequence < this.#end; sequence++) {
      replies[sequence & (capacity - 1)] = this.#replies[sequence & oldMask];
      slots[sequence & (capacity - 1)] = this.#slots[sequence & oldMask]!;
    }
    this.#replies = replies;
    this.#slots = slots;
  }

  /** Drops the outcomes of all sequences lower than `below`, whose replies the client has received. */
  acknowledge(below: number): void {
    if (below <= this.#floor) return;
    const stop = Math.min(below, this.#end);
    for (let sequence = this.#floor; sequence < stop; sequence++) {
      if (this.recall(sequence) === APPLIED) this.#account.recent.delete(this.key, sequence);
      this.#forget(sequence);
    }
    this.#floor = below;
    if (this.#end < below) this.#end = below;
  }

  /** Replaces an outcome that was not known when the sequence was recorded. */
  amend(sequence: number, slot: number, outcome: RememberedOutcome): void {
    if (sequence < this.#floor || sequence >= this.#end) return;
    const at = sequence & (this.#replies.length - 1);
    if (this.#replies[at] === undefined || this.#slots[at] !== slot) return;
    this.#forget(sequence);
    this.remember(sequence, slot, outcome);
  }

  #forget(sequence: number): void {
    const at = sequence & (this.#replies.length - 1);
    const outcome = this.#replies[at];
    if (outcome === undefined) return;
    this.#account.rememberedBytes -= ENTRY_BYTES + (outcome === APPLIED ? 0 : estimateReplyBytes(outcome));
    this.#replies[at] = undefined;
  }

  forgetSlots(slots: ReadonlySet<number>): void {
    for (let sequence = this.#floor; sequence < this.#end; sequence++)
      if (slots.has(this.#slots[sequence & (this.#slots.length - 1)]!)) this.#forget(sequence);
  }

  /**
   * Releases the session's memory before it is removed. Its recent replies go too, because a state that replaces this one may
   * have produced different ones.
   */
  release(): void {
    this.acknowledge(this.#end);
  }

  /** Copies the replies that were already here at the previous call. Most are acknowledged sooner, and never copied. */
  detachOldReplies(): void {
    for (let sequence = Math.max(this.#floor, this.#detachedBelow); sequence < this.#oldBelow; sequence++) {
      const at = sequence & (this.#replies.length - 1);
      const outcome = this.#replies[at];
      if (outcome !== undefined) this.#replies[at] = copyOutcome(outcome);
    }
    this.#detachedBelow = this.#oldBelow;
    this.#oldBelow = this.#end;
  }

  /** Visits the remembered outcomes, in the order of the sequences. */
  forEach(visitor: (sequence: number, slot: number, outcome: RememberedOutcome) => void): void {
    for (let sequence = this.#floor; sequence < this.#end; sequence++) {
      const at = sequence & (this.#replies.length - 1);
      const outcome = this.#replies[at];
      if (outcome !== undefined) visitor(sequence, this.#slots[at]!, outcome);
    }
  }
}

/** The outcome that a sequence of a session will have once its entry is applied, and the slot that it concerns. */
interface SnapshotOutcome {
  readonly slot: number;
  readonly outcome: RememberedOutcome;
}

/** The part of a session that concerns one slot. */
interface SlotPart {
  readonly session: Pick<Session, 'key' | 'lastUsedMs' | 'floor'>;
  readonly outcomes: (readonly [sequence: number, outcome: RememberedOutcome])[];
}

export class SessionTable {
  readonly #sessions = new Map<string, Session>();
  /**
   * Outcomes that came with a snapshot's slots, for entries that this replica has not applied yet, by session and sequence. They
   * are kept apart until then, because the sessions must go through the same states as on every other replica.
   */
  readonly #snapshotOutcome = new Map<string, Map<number, SnapshotOutcome>>();
  readonly #account: Account;
  readonly #maxSessions: number;
  readonly #forgotten = new ForgottenSessions();
  readonly #keepsForgotten: () => boolean;

  /** `maxSessions` is for tests; all replicas of a group must have the same value. `keepsForgotten` follows the level of the log. */
  constructor(
    maxSessions: number = LIMITS.maxSessionsPerGroup,
    recent = new RecentReplies(),
    keepsForgotten = () => false,
  ) {
    this.#keepsForgotten = keepsForgotten;
    this.#account = { rememberedBytes: 0, recent };
    this.#maxSessions = maxSessions;
  }

  get size(): number {
    return this.#sessions.size;
  }

  get rememberedBytes(): number {
    return this.#account.rememberedBytes;
  }

  /** Returns whether a command of a session will not be executed again. It does not count as a use of the session. */
  hasOutcome(key: string, sequence: number): boolean {
    const session = this.#sessions.get(key);
    return session === undefined
      ? sequence < this.#forgotten.getEnd(key)
      : session.recall(sequence) !== undefined;
  }

  /** Returns the session with this key (8 bytes as latin-1), and marks it as used. A new session starts at `floor`. */
  use(key: string, floor: number, nowMs: number): Session {
    let session = this.#sessions.get(key);
    if (session === undefined) {
      session = new Session(key, Math.max(floor, this.#forgotten.getEnd(key)), nowMs, this.#account);
      this.#forgotten.delete(key);
      if (this.#sessions.size >= this.#maxSessions) this.#evict();
      this.#sessions.set(key, session);
    }
    session.lastUsedMs = nowMs;
    return session;
  }

  /** Forgets the least recently used sessions. */
  #evict(): void {
    const oldestFirst = [...this.#sessions.values()].sort(compareLastUse);
    const count = Math.max(1, Math.floor(this.#maxSessions * EVICTED_PART));
    this.#forget(oldestFirst.slice(0, count));
  }

  #forget(oldestFirst: readonly Session[]): void {
    for (const session of oldestFirst) {
      this.#drop(session);
      // A released session has its floor above all its sequences.
      if (this.#keepsForgotten()) this.#forgotten.add(session.key, session.floor);
    }
    this.#forgotten.trim();
  }

  #drop(session: Session): void {
    session.release();
    this.#sessions.delete(session.key);
  }

  /** Removes idle sessions when log time has entered a new sweep period. */
  advance(previousMs: number, nowMs: number): void {
    if (Math.floor(previousMs / DETACH_INTERVAL_MS) !== Math.floor(nowMs / DETACH_INTERVAL_MS))
      for (const session of this.#sessions.values()) session.detachOldReplies();
    const period = LIMITS.sessionIdleMs / SWEEPS_PER_IDLE_TIME;
    if (Math.floor(previousMs / period) === Math.floor(nowMs / period)) return;
    this.#forgotten.sweep();
    const idle = this.#sessions
      .values()
      .filter(({ lastUsedMs }) => lastUsedMs + LIMITS.sessionIdleMs <= nowMs);
    this.#forget(idle.toArray().sort(compareLastUse));
  }

  clear(): void {
    for (const session of this.#sessions.values()) this.#drop(session);
    this.#forgotten.clear();
    this.#snapshotOutcome.clear();
  }

  /** The memory that is counted decides which commands are admitted, so it must be a function of the table. */
  checkInvariants(): void {
    let sizeBytes = 0;
    const count = (_sequence: number, _slot: number, outcome: RememberedOutcome): void => {
      sizeBytes += ENTRY_BYTES + (outcome === APPLIED ? 0 : estimateReplyBytes(outcome));
    };
    for (const session of this.#sessions.values()) session.forEach(count);
    invariant(sizeBytes === this.#account.rememberedBytes, 'each remembered reply is counted once');
    invariant(this.#sessions.size <= this.#maxSessions, 'the number of sessions is bounded');
  }

  #inOrder(): Session[] {
    return [...this.#sessions.values()].sort((left, right) => (left.key < right.key ? -1 : 1));
  }

  /** Appends the whole table: equal tables result in equal bytes. */
  write(writer: ByteWriter): void {
    writer.varint(this.#sessions.size + (this.#forgotten.isEmpty ? 0 : 1));
    for (const session of this.#inOrder()) writeSession(writer, session);
    this.#writeForgotten(writer);
  }

  #writeForgotten(writer: ByteWriter): void {
    if (this.#forgotten.isEmpty) return;
    writer.raw(Buffer.from(FORGOTTEN_KEY, 'latin1'));
    this.#forgotten.write(writer);
  }

  #readForgotten(reader: ByteReader): void {
    this.#forgotten.read(reader, (key, end) => {
      const session = this.#sessions.get(key);
      session?.acknowledge(end);
      return session !== undefined;
    });
  }

  /** Replaces the table by an encoded one. */
  read(reader: ByteReader): void {
    this.clear();
    for (let left = reader.varint(); left > 0; left--) this.#readSession(reader);
  }

  /**
   * Returns a function that appends all remembered outcomes of commands on one slot, to be sent with its keys. It is valid until
   * the table changes. One walk serves all slots: a walk for each would block the event loop for longer than followers wait.
   * By default it also includes outcomes of entries that are still to come in this log.
   */
  slotWriter({ foretold: withSnapshotOutcomes = true } = {}): (writer: ByteWriter, slot: number) => void {
    const slots = new Map<number, SlotPart[]>();
    const add = (
      session: SlotPart['session'],
      sequence: number,
      slot: number,
      outcome: RememberedOutcome,
    ): void => {
      let parts = slots.get(slot);
      if (parts === undefined) {
        parts = [];
        slots.set(slot, parts);
      }
      const last = parts.at(-1);
      if (last?.session === session) last.outcomes.push([sequence, outcome]);
      else parts.push({ session, outcomes: [[sequence, outcome]] });
    };
    for (const [key, outcomes] of withSnapshotOutcomes ? this.#snapshotOutcome : []) {
      const session = { key, lastUsedMs: 0, floor: 0 };
      for (const [sequence, { slot, outcome }] of outcomes) add(session, sequence, slot, outcome);
    }
    for (const session of this.#sessions.values())
      session.forEach((sequence, slot, outcome) => {
        add(session, sequence, slot, outcome);
      });
    return (writer, slot) => {
      for (const { session, outcomes } of slots.get(slot) ?? []) {
        writeSessionHeader(writer, session, outcomes.length);
        for (const [sequence, outcome] of outcomes)
          writeOutcome(writer, sequence - session.floor, slot, outcome);
      }
    };
  }

  /** Reads the output of another replica's `slotWriter` as outcomes of entries that are still to be applied here. */
  readSnapshotOutcomes(reader: ByteReader): void {
    while (reader.remainingBytes > 0)
      readSlotPart(reader, (key, sequence, slot, outcome) => {
        let outcomes = this.#snapshotOutcome.get(key);
        if (outcomes === undefined) {
          outcomes = new Map();
          this.#snapshotOutcome.set(key, outcomes);
        }
        outcomes.set(sequence, { slot, outcome });
      });
  }

  /** Returns the outcome that a snapshot has supplied for a command that its slot already reflects. */
  snapshotOutcomes(key: string, sequence: number): RememberedOutcome | undefined {
    return this.#snapshotOutcome.get(key)?.get(sequence)?.outcome;
  }

  /** Drops the outcomes from a snapshot, once the log has caught up with the snapshot's last slot. */
  clearSnapshotOutcomes(): void {
    this.#snapshotOutcome.clear();
  }

  /** Appends the outcomes that came with a snapshot, in the format that `readSnapshotOutcomes` reads. */
  writeSnapshotOutcomes(writer: ByteWriter): void {
    const keys = [...this.#snapshotOutcome.keys()].sort();
    for (const key of keys) {
      const outcomes = [...this.#snapshotOutcome.get(key)!].sort((left, right) => left[0] - right[0]);
      writeSessionHeader(writer, { key, lastUsedMs: 0, floor: 0 }, outcomes.length);
      for (const [sequence, snapshotOutcome] of outcomes)
        writeOutcome(writer, sequence, snapshotOutcome.slot, snapshotOutcome.outcome);
    }
  }

  /**
   * Imports the output of a `slotWriter` in another group, whose slot has migrated here. The client's acknowledgements there are
   * valid here too: a session that is already known here advances its floor at least as far.
   */
  importSlot(reader: ByteReader): void {
    while (reader.remainingBytes > 0) this.#readSession(reader);
  }

  /**
   * Appends how far each client has acknowledged, for a group that receives slots of this one (`importSlot`): a late attempt of a
   * command that was answered long ago must not be executed there, nor a retry in a session that is forgotten here.
   */
  writeFloors(writer: ByteWriter): void {
    for (const session of this.#inOrder()) writeSessionHeader(writer, session, 0);
    this.#writeForgotten(writer);
  }

  /** Corrects the outcome of a command that was applied while its slot was missing. */
  amend(key: string, sequence: number, slot: number, outcome: RememberedOutcome): void {
    this.#sessions.get(key)?.amend(sequence, slot, outcome);
  }

  /** Calls `amend` for each outcome in the output of another replica's `slotWriter`. */
  amendSlot(reader: ByteReader): void {
    while (reader.remainingBytes > 0)
      readSlotPart(reader, (key, sequence, slot, outcome) => this.amend(key, sequence, slot, outcome));
  }

  /** Removes remembered outcomes of commands on these slots, which belong to another group. */
  forgetSlots(slots: ReadonlySet<number>): void {
    if (slots.size > 0) for (const session of this.#sessions.values()) session.forgetSlots(slots);
  }

  #readSession(reader: ByteReader): void {
    const key = reader.raw(SESSION_KEY_BYTES).toString('latin1');
    if (key === FORGOTTEN_KEY) {
      this.#readForgotten(reader);
      return;
    }
    const lastUsedMs = reader.varint();
    const floor = reader.varint();
    const existing = this.#sessions.get(key);
    const session = this.use(key, floor, Math.max(lastUsedMs, existing?.lastUsedMs ?? 0));
    session.acknowledge(floor);
    for (let left = reader.varint(); left > 0; left--) {
      const sequence = floor + reader.varint();
      const slot = reader.u16();
      const outcome = readOutcome(reader);
      if (sequence - session.floor >= LIMITS.maxRepliesPerSession)
        throw new DecodeError('a remembered sequence is out of its window');
      if (session.recall(sequence) === undefined) session.remember(sequence, slot, copyOutcome(outcome));
    }
  }
}

/** Among sessions that were last used at the same time the order of keys decides, which is the same on every replica. */
function compareLastUse(left: Session, right: Session): number {
  return left.lastUsedMs - right.lastUsedMs || (left.key < right.key ? -1 : 1);
}

/** Reads one session from the output of a `slotWriter`. */
function readSlotPart(
  reader: ByteReader,
  take: (key: string, sequence: number, slot: number, outcome: RememberedOutcome) => void,
): void {
  const key = reader.raw(SESSION_KEY_BYTES).toString('latin1');
  reader.varint();
  const floor = reader.varint();
  for (let left = reader.varint(); left > 0; left--) {
    const sequence = floor + reader.varint();
    const slot = reader.u16();
    take(key, sequence, slot, copyOutcome(readOutcome(reader)));
  }
}

/** Copies the views in a reply: a remembered reply must not keep a whole input or pool alive. */
function copyOutcome(outcome: RememberedOutcome): RememberedOutcome {
  return outcome === APPLIED ? outcome : detachReply(packReply(outcome));
}

function writeSession(writer: ByteWriter, session: Session): void {
  let count = 0;
  session.forEach(() => {
    count++;
  });
  writeSessionHeader(writer, session, count);
  session.forEach((sequence, slot, outcome) => {
    writeOutcome(writer, sequence - session.floor, slot, outcome);
  });
}

/** `outcomes` is the number of outcomes that follow. */
function writeSessionHeader(writer: ByteWriter, session: SlotPart['session'], outcomes: number): void {
  writer.raw(Buffer.from(session.key, 'latin1'));
  writer.varint(session.lastUsedMs);
  writer.varint(session.floor);
  writer.varint(outcomes);
}

function writeOutcome(writer: ByteWriter, distance: number, slot: number, outcome: RememberedOutcome): void {
  writer.varint(distance);
  writer.u16(slot);
  if (outcome === APPLIED) writer.u8(0);
  else {
    writer.u8(1);
    writeReply(writer, outcome);
  }
}

function readOutcome(reader: ByteReader): RememberedOutcome {
  const hasReply = reader.u8();
  if (hasReply > 1) throw new DecodeError('a remembered reply is neither present nor absent');
  return hasReply === 1 ? readReply(reader) : APPLIED;
}
