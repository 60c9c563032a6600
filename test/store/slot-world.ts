/**
 * Groups whose replicas share the engines of four nodes, without a network: their logs are committed as soon as they are written,
 * and each replica applies them when the seed says so. Slots move between the groups, nodes crash and start from their last
 * checkpoint, replicas get states piece by piece, and what was proposed once is proposed again. With `losesSlots` replicas lose
 * single slots too. Slots that are missing, and slots of a new state, come from any other member. With `hasHashes` half of the
 * counters are fields of hashes, and other hashes come and go.
 */
import { SeededRandom } from '../../sim/env/random.js';
import { ByteReader } from '../../src/base/encoding/bytes.js';
import { PartsWriter } from '../../src/base/encoding/parts-writer.js';
import { isElementsBucket } from '../../src/base/key-mapping.js';
import { computeKeyHash, computeSlot, SLOT_COUNT } from '../../src/base/slots.js';
import { encodeBucket } from '../../src/keyspace/bucket-codec.js';
import { ErrorReply, type Reply } from '../../src/keyspace/reply.js';
import type { BucketDescription } from '../../src/keyspace/types.js';
import { writeStagedParts } from '../../src/store/legacy/slot-arrivals.js';
import { BatchBuilder } from '../../src/store/machine/batch.js';
import type { GroupStateMachine } from '../../src/store/machine/group-state-machine.js';
import { SLOT_MOVED } from '../../src/store/machine/roles.js';
import { createStateMachine } from '../../src/store/machine/state-machine.js';
import type { Fingerprints } from '../../src/store/slots/fingerprints.js';
import { LocalSlots } from '../../src/store/slots/local-slots.js';
import {
  beginSlotEntry,
  encodeForget,
  encodeFreeze,
  SLOT_ENTRY,
} from '../../src/store/slots/slot-entries.js';
import type { SlotStream } from '../../src/store/slots/slot-stream.js';
import type { MigratingSlot } from '../../src/store/slots/slot-table.js';
import { TestEngines } from '../support/fakes/reference-engine.js';
import { bucketOf, bytes, command, START_MS } from '../support/nodes/test-machine.js';
import { encodeAdopt, encodeAdoptStaged } from './earlier-entries.js';

const GROUPS = [1, 2, 3] as const;
const NODES = [0, 1, 2, 3] as const;
/** Each group has three of the four nodes. */
const MEMBERS: Readonly<Record<number, readonly number[]>> = { 1: [0, 1, 2], 2: [1, 2, 3], 3: [2, 3, 0] };
const TAGS = ['a', 'b', 'c', 'd', 'e', 'f'] as const;
const SLOTS = TAGS.map((tag) => computeSlot(bytes(tag)));
const BUCKETS = [0, 1] as const;
const FIELD = 'count';
const GROUP_SLOTS = Math.ceil(SLOT_COUNT / GROUPS.length);

const firstOwnerOf = (slot: number): number => 1 + Math.floor(slot / GROUP_SLOTS);

/** A snapshot in transfer, as of entry `base`. */
interface Installing {
  readonly base: number;
  readonly held: Fingerprints;
  /** Slots that have not come. */
  readonly left: Set<number>;
}

/** A chunk of a slot that waits until the log has reached its index. */
interface Chunk {
  readonly index: number;
  readonly buckets: readonly BucketDescription[];
  readonly part: Buffer | undefined;
  /** Set on the last chunk. */
  readonly state: SlotState | undefined;
}

interface SlotState {
  readonly reflects: number;
  readonly history: Buffer;
}

/** One slot on its way from another member. */
interface Fetch {
  readonly slot: number;
  readonly arrival: number;
  readonly giver: Replica;
  readonly machine: GroupStateMachine;
  readonly stream: SlotStream;
  /** Once the rest of the slot is known. */
  state: SlotState | undefined;
  readonly pieces: Chunk[];
}

interface Replica {
  readonly group: number;
  machine: GroupStateMachine;
  applied: number;
  /** The state is missing until a snapshot is whole. */
  isMissing: boolean;
  installing: Installing | undefined;
  fetch: Fetch | undefined;
}

interface Checkpoint {
  readonly engines: ReadonlyMap<number, readonly (readonly [number, Buffer, Buffer, number, number])[]>;
  readonly notes: ReadonlyMap<
    number,
    {
      readonly applied: number;
      readonly head: Buffer;
      readonly isMissing: boolean;
      readonly lacksSlots: boolean;
    }
  >;
}

class SharedNode {
  engines = new TestEngines();
  localSlots = new LocalSlots();
  readonly replicas = new Map<number, Replica>();
  checkpoint: Checkpoint | undefined;
  readonly #groups: readonly number[];

  constructor(groups: readonly number[]) {
    this.#groups = groups;
    this.open();
  }

  open(): void {
    this.replicas.clear();
    for (const group of this.#groups) {
      const first = (group - 1) * GROUP_SLOTS;
      const machine = createStateMachine({
        group,
        slots: [{ first, last: Math.min(SLOT_COUNT, first + GROUP_SLOTS) - 1 }],
        engines: this.engines,
        localSlots: this.localSlots,
      });
      this.replicas.set(group, {
        group,
        machine,
        applied: 0,
        isMissing: false,
        installing: undefined,
        fetch: undefined,
      });
    }
  }

  takeCheckpoint(): void {
    const engines = new Map<number, [number, Buffer, Buffer, number, number][]>();
    for (const [id, engine] of this.engines.engines) {
      const records: [number, Buffer, Buffer, number, number][] = [];
      engine.scan(0, Number.MAX_SAFE_INTEGER, (token, key, record) => {
        records.push([
          token,
          Buffer.from(key),
          Buffer.from(record.value),
          record.version,
          record.expiresAtMs,
        ]);
        return true;
      });
      engines.set(id, records);
    }
    const notes = new Map(
      [...this.replicas.values()].map(({ group, machine, applied, isMissing }) => [
        group,
        { applied, head: machine.encodeMetadata(), isMissing, lacksSlots: machine.missingSlots.size > 0 },
      ]),
    );
    this.checkpoint = { engines, notes };
  }

  restart(random: SeededRandom): void {
    this.engines = new TestEngines();
    this.localSlots = new LocalSlots();
    for (const [id, records] of this.checkpoint?.engines ?? []) {
      const engine = this.engines.open(bucketOf(id));
      for (const record of records) engine.put(...record);
    }
    this.open();
    for (const replica of random.shuffle([...this.replicas.values()])) {
      const note = this.checkpoint?.notes.get(replica.group);
      if (note === undefined) continue;
      replica.isMissing = note.isMissing;
      replica.machine.restoreMetadata(note.head);
      if (!note.isMissing) replica.applied = note.applied;
    }
  }
}

/** A request of a router, repeated until an answer arrives. */
interface Increment {
  readonly session: string;
  readonly sequence: number;
  readonly bucketId: number;
  readonly key: string;
  readonly slot: number;
}

interface Movement {
  readonly slots: readonly MigratingSlot[];
  readonly from: number;
  readonly to: number;
  /** `giving`, `bringing` and `frozen` are phases of earlier versions, whose logs contain the records. */
  phase: 'fetching' | 'giving' | 'bringing' | 'frozen' | 'adopted' | 'done';
  /** For a slot that migrates in parts: the progress of the source's current leader. */
  given:
    | { readonly by: GroupStateMachine; readonly stream: SlotStream; readonly id: number; parts: number }
    | undefined;
  /** Nodes that have all of the slots on disk, before their group owns them. */
  readonly kept: Set<number>;
  /** By node and slot. */
  readonly transfers: Map<string, Transfer>;
}

/** A slot that a member of the target group receives while the source group still serves it. */
interface Transfer {
  readonly giver: Replica;
  readonly from: GroupStateMachine;
  readonly to: GroupStateMachine;
  readonly stream: SlotStream;
}

class SlotWorld {
  readonly random: SeededRandom;
  readonly nodes = NODES.map(
    (node) => new SharedNode(GROUPS.filter((group) => MEMBERS[group]!.includes(node))),
  );
  readonly logs = new Map<number, Buffer[]>(GROUPS.map((group) => [group, []]));
  readonly leaders = new Map<number, number>(GROUPS.map((group) => [group, MEMBERS[group]![0]!]));
  readonly owners = new Map(SLOTS.map((slot) => [slot, firstOwnerOf(slot)]));
  readonly movements: Movement[] = [];
  /** Proposed once, and perhaps again. */
  readonly proposed: { readonly group: number; readonly payload: Buffer }[] = [];
  readonly #windows = new Map<string, Increment[]>();
  readonly #sequences = new Map<string, number>();
  /** The replies to the increments of each key. */
  readonly answers = new Map<string, number[]>();
  readonly #versions = new Map<string, number>();
  #move = 0;
  #timeMs = START_MS;
  moved = 0;
  movedInParts = 0;
  fetched = 0;
  copied = 0;
  /** Slots of a state that were not sent, because they were the same. */
  kept = 0;
  readonly #losesSlots: boolean;
  readonly #hasHashes: boolean;

  constructor(seed: string, { losesSlots = false, hasHashes = false } = {}) {
    this.#losesSlots = losesSlots;
    this.#hasHashes = hasHashes;
    this.random = new SeededRandom(seed);
    for (const group of GROUPS) this.#openBucket(group, 0);
  }

  #openBucket(group: number, id: number): void {
    const builder = new BatchBuilder();
    builder.addControl(id, command('quoin.open-bucket'), [encodeBucket(bucketOf(id))]);
    this.#propose(group, builder.take(this.#timeMs));
  }

  #replica(group: number, node: number): Replica {
    return this.nodes[node]!.replicas.get(group)!;
  }

  #catchUp(replica: Replica, to: number): Reply[] {
    const log = this.logs.get(replica.group)!;
    let replies: Reply[] = [];
    while (replica.applied < to) {
      replica.applied++;
      replies = replica.machine.apply(replica.applied, log[replica.applied - 1]!, true);
    }
    return replies;
  }

  /** The group's leader, which has applied all. */
  #leader(group: number): Replica {
    const members = this.random.shuffle([this.leaders.get(group)!, ...MEMBERS[group]!]);
    const able = members.filter((node) => !this.#replica(group, node).isMissing);
    const present = this.leaders.get(group)!;
    const node = able.includes(present) ? present : able[0]!;
    this.leaders.set(group, node);
    const replica = this.#replica(group, node);
    this.#catchUp(replica, this.logs.get(group)!.length);
    this.#fetchAll(replica);
    return replica;
  }

  #propose(group: number, payload: Buffer): Reply[] {
    const leader = this.#leader(group);
    const log = this.logs.get(group)!;
    log.push(payload);
    return this.#catchUp(leader, log.length);
  }

  /** Something is wrong with the content of a slot, which all other members have. */
  #loseSlot(): void {
    const group = this.random.pick(GROUPS);
    const replicas = MEMBERS[group]!.map((node) => this.#replica(group, node));
    if (replicas.some(({ isMissing, machine }) => isMissing || machine.missingSlots.size > 0)) return;
    // A crash would undo a copy, and then no replica might have the slot.
    if (this.nodes.some(({ checkpoint }) => checkpoint?.notes.get(group)?.lacksSlots)) return;
    const { machine } = this.random.pick(replicas);
    const held = SLOTS.filter((slot) => machine.slotTable.isHeld(slot));
    if (held.length === 0) return;
    const slot = this.random.pick(held);
    machine.declareMissing([slot]);
    const { engines } = this.nodes.find((node) => node.replicas.get(group)?.machine === machine)!.engines;
    for (const tag of TAGS.filter((candidate) => computeSlot(bytes(candidate)) === slot))
      for (const bucketId of machine.buckets.keys())
        engines
          .get(bucketId)!
          .put(computeKeyHash(bytes(`{${tag}}0`)), bytes(`{${tag}}0`), bytes('damaged'), 1, 0);
  }

  /** One step of getting what a replica lacks. `mayWait`: the logs need not come as far now. */
  #fetchSlots(replica: Replica, { mayWait = true } = {}): void {
    const { machine, installing } = replica;
    const wanted = installing?.left ?? machine.missingSlots;
    if (wanted.size === 0 || (installing === undefined && replica.isMissing)) return;
    const { fetch } = replica;
    if (fetch === undefined || fetch.giver.machine !== fetch.machine || !wanted.has(fetch.slot)) {
      fetch?.stream.end();
      replica.fetch = this.#beginFetch(replica, this.random.pick([...wanted]), mayWait);
      return;
    }
    if (!fetch.stream.isDone || fetch.pieces.length === 0) this.#giveChunk(replica, fetch);
    this.#placeChunks(replica, fetch, mayWait);
  }

  #beginFetch(replica: Replica, slot: number, mayWait: boolean): Fetch | undefined {
    const { machine, group, installing } = replica;
    const since = installing?.base ?? machine.awaitMissing(replica.applied);
    const others = MEMBERS[group]!.map((node) => this.#replica(group, node)).filter(
      (other) => other !== replica && !other.isMissing,
    );
    const source = this.random.pick(others);
    if (!mayWait) this.#catchUp(source, Math.max(source.applied, since));
    if (source.applied < since) return undefined;
    const arrival = machine.slotTable.getArrival(slot);
    const { machine: from } = source;
    if (!from.slotTable.isHeldSince(slot, arrival)) {
      if (installing?.left.delete(slot) === true) machine.transfers.leaveSlot(slot);
      return undefined;
    }
    if (from.missingSlots.has(slot)) {
      // No member has it now: the state is complete without it.
      const isLost = others.every((other) => other.machine.missingSlots.has(slot));
      if (isLost && installing?.left.delete(slot) === true) machine.declareMissing([slot]);
      return undefined;
    }
    const fingerprint = installing?.held.get(slot) ?? 0;
    if (fingerprint !== 0 && from.contents.getFingerprint(slot) === fingerprint) {
      this.kept++;
      this.#complete(replica, slot, this.#stateOf(source, slot));
      return undefined;
    }
    const stream = from.transfers.streamSlot(slot);
    return { slot, arrival, giver: source, machine: from, stream, state: undefined, pieces: [] };
  }

  #stateOf({ machine, applied }: Replica, slot: number): SlotState {
    return {
      reflects: machine.transfers.getReflectedIndex(slot, applied),
      history: machine.transfers.slotHistoryEncoder()(slot),
    };
  }

  #giveChunk(replica: Replica, fetch: Fetch): void {
    const { slot, giver: source, machine, stream, arrival } = fetch;
    if (machine.missingSlots.has(slot) || !machine.slotTable.isHeldSince(slot, arrival)) {
      stream.end();
      replica.fetch = undefined;
      return;
    }
    const writer = new PartsWriter();
    // One record at a time.
    stream.write(writer, 1);
    if (stream.isFixed) fetch.state ??= this.#stateOf(source, slot);
    fetch.pieces.push({
      index: machine.reflectedThrough(source.applied),
      buckets: [...machine.buckets.values()],
      part: Buffer.concat(writer.takeParts()),
      state: stream.isDone ? fetch.state : undefined,
    });
  }

  #placeChunks(replica: Replica, { slot, pieces: chunks }: Fetch, mayWait: boolean): void {
    const { machine, installing } = replica;
    for (let chunk = chunks[0]; chunk !== undefined; chunk = chunks[0]) {
      if (installing === undefined) {
        if (!mayWait) this.#catchUp(replica, Math.max(replica.applied, chunk.index));
        if (chunk.index > replica.applied || (mayWait && this.random.chance(0.3))) return;
        if (!machine.missingSlots.has(slot)) return;
      } else for (const bucket of chunk.buckets) machine.transfers.installBucket(bucket);
      chunks.shift();
      if (chunk.part !== undefined) machine.transfers.installSlotPart(slot, new ByteReader(chunk.part));
      if (chunk.state === undefined) continue;
      replica.fetch = undefined;
      this.#complete(replica, slot, chunk.state);
      return;
    }
  }

  #complete({ group, machine, installing }: Replica, slot: number, { reflects, history }: SlotState): void {
    if (installing === undefined) {
      machine.slotRepairs.complete(slot, reflects, history);
      const log = this.logs.get(group)!;
      this.copied += machine.slotRepairs.catchUp((index) => log[index - 1], Number.POSITIVE_INFINITY);
      return;
    }
    machine.transfers.installSlotHistory(slot, history);
    machine.transfers.setSlotReflects(slot, reflects);
    installing.left.delete(slot);
  }

  #fetchAll(replica: Replica): void {
    for (let i = 0; i < 1000 && replica.machine.missingSlots.size > 0; i++)
      this.#fetchSlots(replica, { mayWait: false });
  }

  step(): void {
    if (this.#losesSlots && this.random.chance(0.2)) {
      if (this.random.chance(0.3)) this.#loseSlot();
      else
        for (const node of this.nodes)
          for (const replica of node.replicas.values()) this.#fetchSlots(replica);
    }
    if (this.#hasHashes && this.random.chance(0.1)) this.#replaceHash();
    if (this.#hasHashes && this.random.chance(0.05)) this.#removeLeftOvers(this.random.pick(GROUPS));
    const draw = this.random.float();
    if (draw < 0.35) this.#request();
    else if (draw < 0.6) this.#applySome();
    else if (draw < 0.68) this.#beginMovement();
    else if (draw < 0.8) this.#goOnMoving();
    else if (draw < 0.84) this.#proposeAgain();
    else if (draw < 0.88) this.leaders.set(this.random.pick(GROUPS), -1);
    else if (draw < 0.91) this.random.pick(this.nodes).takeCheckpoint();
    else if (draw < 0.93) this.#crash();
    else if (draw < 0.95) this.#beginSnapshot();
    else this.#goOnInstalling();
    for (const [group, leader] of this.leaders) if (leader === -1) this.#elect(group);
  }

  #elect(group: number): void {
    const able = MEMBERS[group]!.filter((node) => !this.#replica(group, node).isMissing);
    this.leaders.set(group, this.random.pick(able));
  }

  #request(): void {
    const tag = this.random.pick(TAGS);
    const slot = computeSlot(bytes(tag));
    // A router numbers its requests for each group, and a request keeps its number when its slot migrates.
    const home = this.owners.get(slot)!;
    const session = `${this.random.integer(2)}`.padStart(15, '7') + String(home);
    let window = this.#windows.get(session);
    if (window === undefined) {
      window = [];
      this.#windows.set(session, window);
    }
    if (window.length < 6) {
      const sequence = (this.#sequences.get(session) ?? 0) + 1;
      this.#sequences.set(session, sequence);
      const bucketId = this.random.pick(BUCKETS);
      const key = `{${tag}}${this.random.integer(3)}`;
      window.push({ session, sequence, bucketId, key, slot });
    }
    this.#send(window, this.random.pick(window), this.random.chance(0.3));
  }

  #send(window: Increment[], increment: Increment, isLost: boolean): void {
    const { session, sequence, bucketId, key, slot } = increment;
    const group = this.owners.get(slot)!;
    if (!this.#leader(group).machine.buckets.has(bucketId)) this.#openBucket(group, bucketId);
    this.#timeMs += this.random.integer(5);
    const builder = new BatchBuilder();
    const stamp = { session, sequence, acknowledgedBelow: window[0]!.sequence };
    if (this.#isHash(key)) builder.add(stamp, bucketId, command('hincrby'), [key, FIELD, '1'].map(bytes));
    else builder.add(stamp, bucketId, command('incr'), [bytes(key)]);
    const reply = this.#propose(group, builder.take(this.#timeMs))[0]!;
    if (reply === SLOT_MOVED) return;
    if (typeof reply !== 'number')
      throw new Error(
        `${key} was answered ${reply instanceof ErrorReply ? reply.text : JSON.stringify(reply)}`,
      );
    this.#checkVersion(group, bucketId, key);
    if (isLost) return;
    window.splice(window.indexOf(increment), 1);
    const name = `${bucketId}/${key}`;
    this.answers.set(name, [...(this.answers.get(name) ?? []), reply]);
  }

  #isHash(key: string): boolean {
    return this.#hasHashes && key.endsWith('1');
  }

  /** Makes a hash that is too large to be removed at once, and replaces it by a string or removes it. */
  #replaceHash(): void {
    const tag = this.random.pick(TAGS);
    const group = this.owners.get(computeSlot(bytes(tag)))!;
    const key = bytes(`{${tag}}other`);
    const fields = Array.from({ length: 60 }, (_, field) => bytes(`field ${field >> 1}`));
    const builder = new BatchBuilder();
    builder.addControl(0, command('hset'), [key, ...fields]);
    if (this.random.chance(0.5)) builder.addControl(0, command('set'), [key, bytes('a')]);
    builder.addControl(0, command('del'), [key]);
    this.#propose(group, builder.take(this.#timeMs));
  }

  /** Removes expired and leftover records, as a leader does periodically. */
  #removeLeftOvers(group: number): number {
    const { machine } = this.#leader(group);
    const builder = new BatchBuilder();
    let found = 0;
    machine.retention.findExpired(100_000, this.#timeMs, (bucketId, key, version) => {
      found++;
      builder.addControl(bucketId, command('quoin.expire'), [key, bytes(version)]);
    });
    if (found > 0) this.#propose(group, builder.take(this.#timeMs));
    return found;
  }

  /** Checks that a version is never reused for another value. */
  #checkVersion(group: number, bucketId: number, key: string): void {
    const reply = this.#isHash(key)
      ? [this.#read(group, bucketId, 'hget', key, FIELD), this.#read(group, bucketId, 'quoin.version', key)]
      : this.#read(group, bucketId, 'quoin.get', key);
    if (!Array.isArray(reply)) throw new Error(`${key} cannot be read`);
    const [value, version] = reply as [Buffer, number];
    const name = `${bucketId}/${key}/${value.toString()}`;
    const before = this.#versions.get(`${bucketId}/${key}`) ?? 0;
    const known = this.#versions.get(name);
    if (known === undefined ? version <= before : known !== version)
      throw new Error(`${name} has version ${version} after ${before}`);
    this.#versions.set(name, version);
    this.#versions.set(`${bucketId}/${key}`, version);
  }

  #read(group: number, bucketId: number, name: string, ...words: readonly string[]): unknown {
    return this.#leader(group).machine.read(command(name), bucketId, words.map(bytes), this.#timeMs);
  }

  #applySome(): void {
    const replica = this.random.pick([...this.random.pick(this.nodes).replicas.values()]);
    if (replica.isMissing) return;
    const { length } = this.logs.get(replica.group)!;
    this.#catchUp(replica, Math.min(length, replica.applied + 1 + this.random.integer(8)));
  }

  #beginMovement(): void {
    const from = this.random.pick(GROUPS);
    const isMoving = (slot: number): boolean =>
      this.movements.some(
        ({ phase, slots }) =>
          phase !== 'adopted' && phase !== 'done' && slots.some((moved) => moved.slot === slot),
      );
    const owned = SLOTS.filter((slot) => this.owners.get(slot) === from && !isMoving(slot));
    if (owned.length === 0) return;
    this.#move++;
    const slots = this.random
      .shuffle(owned)
      .slice(0, 1 + this.random.integer(2))
      .map((slot) => ({ slot, move: this.#move }));
    const to = this.random.pick(GROUPS.filter((group) => group !== from));
    const begun = { slots, from, to, given: undefined, kept: new Set<number>(), transfers: new Map() };
    // The logs of earlier versions have no collections.
    if (this.#hasHashes || this.random.chance(0.5)) {
      this.movements.push({ ...begun, phase: 'fetching' });
      return;
    }
    // Each group imports only one slot in parts at a time.
    const isTaking = this.movements.some(
      ({ phase, ...other }) => other.to === to && (phase === 'giving' || phase === 'bringing'),
    );
    if (slots.length === 1 && !isTaking) {
      this.movements.push({ ...begun, phase: 'giving' });
      return;
    }
    this.#proposeOnce(from, encodeFreeze(slots));
    this.movements.push({ ...begun, phase: 'frozen' });
  }

  /** One member of the target group receives more of the slots, or the group imports them. */
  #goOnFetching(movement: Movement): void {
    const { from, to, slots, kept } = movement;
    const node = this.random.pick(MEMBERS[to]!);
    const replica = this.#replica(to, node);
    if (replica.isMissing) return;
    for (const moved of slots) this.#bringTo(movement, node, replica.machine, moved);
    const hasAll = (member: number): boolean =>
      slots.every(({ slot, move }) => this.#replica(to, member).machine.incomingSlots.hasFrozen(slot, move));
    if (hasAll(node)) {
      this.nodes[node]!.takeCheckpoint();
      kept.add(node);
    }
    if (this.random.chance(0.1)) this.#proposeOnce(from, encodeFreeze(slots));
    const holders = [...kept].filter(hasAll);
    if (holders.length < 2 || !holders.includes(this.leaders.get(to)!)) return;
    const { migrationApplier } = this.#leader(from).machine;
    this.#proposeOnce(to, migrationApplier.encodeImportFetched(slots, { from, index: 1, term: 1 }));
    for (const { slot } of slots) this.owners.set(slot, to);
    movement.phase = 'adopted';
    this.moved += slots.length;
    this.fetched++;
  }

  #bringTo(
    { from, transfers }: Movement,
    node: number,
    machine: GroupStateMachine,
    moved: MigratingSlot,
  ): void {
    const { slot, move } = moved;
    if (machine.incomingSlots.hasFrozen(slot, move)) return;
    const here = this.nodes[node]!.replicas.get(from);
    if (here !== undefined && !here.machine.slotTable.hasLeft(moved)) {
      if (here.isMissing) return;
      if (this.random.chance(0.3)) {
        this.#catchUp(here, this.logs.get(from)!.length);
        this.#fetchAll(here);
      }
      if (here.machine.slotTable.hasFrozen(slot, move)) machine.incomingSlots.takeOver(moved);
      return;
    }
    const name = `${node}/${slot}`;
    const present = transfers.get(name);
    const isGoingOn =
      present?.to === machine &&
      present.giver.machine === present.from &&
      !present.giver.isMissing &&
      machine.incomingSlots.has(slot);
    if (!isGoingOn) {
      present?.stream.end();
      transfers.delete(name);
      const source = this.#replica(from, this.random.pick(MEMBERS[from]!));
      if (source.isMissing) return;
      machine.incomingSlots.begin(moved);
      const stream = source.machine.transfers.streamSlot(slot);
      transfers.set(name, { giver: source, from: source.machine, to: machine, stream });
      return;
    }
    const { slotTable, missingSlots, buckets } = present.from;
    const isFrozen = slotTable.isFrozenOnNode(slot, move);
    const isServed =
      slotTable.isOwnedHere(slot) && slotTable.getLatestMigration(slot) < move && !missingSlots.has(slot);
    if (!isFrozen && !isServed) {
      present.stream.end();
      transfers.delete(name);
      this.#catchUp(present.giver, this.logs.get(from)!.length);
      return;
    }
    for (const bucket of buckets.values()) machine.transfers.installBucket(bucket, 'migration');
    const writer = new PartsWriter();
    present.stream.write(writer, 1, isFrozen);
    if (present.stream.isNearEnd && this.random.chance(0.3))
      this.#catchUp(present.giver, this.logs.get(from)!.length);
    machine.transfers.installSlotPart(slot, new ByteReader(Buffer.concat(writer.takeParts())));
    if (present.stream.isDone) machine.incomingSlots.complete(moved);
  }

  /** The next part of a slot, while requests for it go on. */
  #givePart(movement: Movement): void {
    const { from, to } = movement;
    const moved = movement.slots[0]!;
    const { machine } = this.#leader(from);
    if (machine.missingSlots.has(moved.slot)) return;
    if (movement.given?.by !== machine) {
      movement.given?.stream.end();
      movement.given = {
        by: machine,
        stream: machine.transfers.streamSlot(moved.slot),
        id: ++this.#move,
        parts: 0,
      };
    }
    const { given } = movement;
    const isFrozen = machine.slotTable.getLatestMigration(moved.slot) === moved.move;
    if (!isFrozen && given.stream.isNearEnd) {
      if (this.random.chance(0.5)) this.#proposeOnce(from, encodeFreeze([moved]));
      return;
    }
    if (!given.stream.isDone) {
      const writer = new PartsWriter();
      beginSlotEntry(writer, SLOT_ENTRY.part, [moved]);
      writeStagedParts(writer, { stream: given.id, parts: given.parts++ });
      given.stream.write(writer, 1, isFrozen);
      this.#proposeOnce(to, Buffer.concat(writer.takeParts()));
      return;
    }
    const staged = { stream: given.id, parts: given.parts };
    this.#proposeOnce(to, encodeAdoptStaged(machine, moved, staged));
    if (this.#leader(to).machine.slotArrivals.current?.installedTo === undefined)
      throw new Error('a slot of which all parts have come is not adopted');
    movement.phase = 'bringing';
  }

  #bring(movement: Movement): void {
    const { to, slots } = movement;
    const entry = this.#leader(to).machine.slotArrivals.encodeNext();
    if (entry !== undefined) {
      this.#proposeOnce(to, entry);
      return;
    }
    for (const { slot } of slots) this.owners.set(slot, to);
    movement.phase = 'adopted';
    this.moved++;
    this.movedInParts++;
  }

  #proposeOnce(group: number, payload: Buffer): void {
    this.proposed.push({ group, payload });
    this.#propose(group, payload);
  }

  #goOnMoving(): void {
    const open = this.movements.filter(({ phase }) => phase !== 'done');
    if (open.length === 0) return;
    const movement = this.random.pick(open);
    const { from, to, slots } = movement;
    if (movement.phase === 'fetching') {
      this.#goOnFetching(movement);
      return;
    }
    if (movement.phase === 'giving') {
      this.#givePart(movement);
      return;
    }
    if (movement.phase === 'bringing') {
      this.#bring(movement);
      return;
    }
    if (movement.phase === 'adopted') {
      this.#proposeOnce(from, encodeForget(slots));
      movement.phase = 'done';
      return;
    }
    this.#proposeOnce(to, encodeAdopt(this.#leader(from).machine, slots));
    for (const { slot } of slots) this.owners.set(slot, to);
    movement.phase = 'adopted';
    this.moved += slots.length;
  }

  #proposeAgain(): void {
    if (this.proposed.length === 0) return;
    const { group, payload } = this.random.pick(this.proposed.slice(-10));
    this.#propose(group, payload);
  }

  #crash(): void {
    const node = this.random.integer(this.nodes.length);
    // One node at a time lacks the state of a group, otherwise none could send it.
    if (this.#isAnyStateMissing()) return;
    this.nodes[node]!.restart(this.random);
    for (const [group, leader] of this.leaders) if (leader === node) this.leaders.set(group, -1);
  }

  #beginSnapshot(): void {
    if (this.#isAnyStateMissing()) return;
    const group = this.random.pick(GROUPS);
    const node = this.random.pick(MEMBERS[group]!.filter((member) => member !== this.leaders.get(group)));
    this.#install(this.#replica(group, node));
  }

  #install(replica: Replica): void {
    const sender = this.#leader(replica.group);
    // A group that is receiving a slot in parts sends no snapshot.
    if (sender.machine.slotArrivals.current !== undefined) return;
    if (sender.applied <= replica.applied && !replica.isMissing) return;
    replica.isMissing = true;
    replica.fetch = undefined;
    // No replica fetches from a state that is being replaced.
    for (const node of MEMBERS[replica.group]!) {
      const other = this.#replica(replica.group, node);
      if (other.fetch?.giver !== replica) continue;
      other.fetch.stream.end();
      other.fetch = undefined;
    }
    const held = replica.machine.replaceState(sender.machine.encodeMetadata());
    const left = new Set(SLOTS.filter((slot) => replica.machine.slotTable.isHeld(slot)));
    replica.installing = { base: sender.applied, held, left };
  }

  #goOnInstalling(): void {
    for (const node of this.nodes)
      for (const replica of node.replicas.values()) {
        const { installing } = replica;
        if (!replica.isMissing) continue;
        // The node may have crashed.
        if (installing === undefined) this.#install(replica);
        else if (installing.left.size > 0) this.#fetchSlots(replica);
        else {
          replica.applied = installing.base;
          replica.isMissing = false;
          replica.installing = undefined;
        }
      }
  }

  #finishInstalling(): void {
    for (let i = 0; i < 300 && this.#isAnyStateMissing(); i++) this.#goOnInstalling();
  }

  #isAnyStateMissing(): boolean {
    return this.nodes.some((node) => [...node.replicas.values()].some(({ isMissing }) => isMissing));
  }

  /** Completes all work in flight, and checks the result. */
  finish(): void {
    this.#finishInstalling();
    for (let steps = 0; this.movements.some(({ phase }) => phase !== 'done'); steps++) {
      if (steps > 100_000) throw new Error('slots do not arrive');
      this.#goOnMoving();
      // A snapshot waits for a slot that arrives in parts, and other migrations may wait for that snapshot.
      this.#finishInstalling();
    }
    if (this.#isAnyStateMissing()) throw new Error('a snapshot does not arrive');
    for (const window of this.#windows.values())
      for (const increment of [...window]) this.#send(window, increment, false);
    for (const group of GROUPS) while (this.#removeLeftOvers(group) > 0);
    for (const node of this.nodes)
      for (const replica of node.replicas.values())
        this.#catchUp(replica, this.logs.get(replica.group)!.length);
    for (const node of this.nodes) for (const replica of node.replicas.values()) this.#fetchAll(replica);
  }

  /** The digests of each slot on the members of its owner. */
  digests(): number[][] {
    return SLOTS.map((slot) => {
      const group = this.owners.get(slot)!;
      return MEMBERS[group]!.map((node) => this.#replica(group, node).machine.contents.getDigest(slot));
    });
  }

  /** Which groups say that they own each slot, of all replicas. */
  owning(): number[][] {
    return SLOTS.map((slot) => {
      const owning = new Set<number>();
      for (const node of this.nodes)
        for (const { group, machine } of node.replicas.values())
          if (machine.slots.has(slot)) owning.add(group);
      return [...owning];
    });
  }

  valueOf(name: string): number {
    const [bucketId, key] = name.split('/') as [string, string];
    const [read, ...others] = this.#isHash(key) ? ['hget', FIELD] : ['get'];
    const group = this.owners.get(computeSlot(bytes(key)))!;
    const reply = this.#read(group, Number(bucketId), read, key, ...others);
    return Buffer.isBuffer(reply) ? Number(reply.toString()) : 0;
  }

  /** Elements, and notes about removed hashes, beyond the one field of each counter. */
  hiddenElements(): number {
    let count = 0;
    for (const node of this.nodes)
      for (const { machine } of node.replicas.values())
        for (const slot of SLOTS) {
          if (!machine.slots.has(slot) || !machine.slotTable.isHeld(slot)) continue;
          for (const [id, engine] of node.engines.engines)
            if (isElementsBucket(id)) count += engine.keyCountInSlot(slot);
          for (const name of this.answers.keys())
            if (this.#isHash(name) && computeSlot(bytes(name.split('/')[1]!)) === slot) count--;
        }
    return count;
  }

  /** Nodes that hold keys of slots which none of their groups owns. */
  leftovers(): number {
    let count = 0;
    for (const node of this.nodes)
      for (const slot of SLOTS) {
        if ([...node.replicas.values()].some(({ machine }) => machine.slots.has(slot))) continue;
        for (const engine of node.engines.engines.values()) count += engine.keyCountInSlot(slot);
      }
    return count;
  }
}

/** Runs one seed, and returns the problem found, if any. */
export function problemOf(
  seed: string,
  options: { losesSlots?: boolean; hasHashes?: boolean } = {},
): string | undefined {
  const world = new SlotWorld(seed, options);
  for (let i = 0; i < 400; i++) world.step();
  world.finish();
  if (world.movedInParts + world.fetched === 0 || world.moved === world.movedInParts)
    return 'not enough has moved';
  if (options.hasHashes === true && world.hiddenElements() !== 0)
    return 'elements of removed hashes were left';
  if (options.losesSlots === true && world.copied === 0) return 'nothing was copied';
  if (world.digests().some((digests) => new Set(digests).size > 1)) return 'replicas differ';
  const owning = [...world.owners.values()].map((owner) => [owner]);
  if (JSON.stringify(world.owning()) !== JSON.stringify(owning)) return 'a slot has not exactly one owner';
  for (const [name, answers] of world.answers) {
    const isOnce = [...answers].sort((left, right) => left - right).every((answer, i) => answer === i + 1);
    if (!isOnce || world.valueOf(name) !== answers.length) return `${name} was incremented wrongly`;
  }
  return world.leftovers() === 0 ? undefined : 'keys were left behind';
}
