/**
 * A small network of cores with a primary, under one seed: messages are lost, repeated and delayed, links are cut one way, nodes crash and
 * come back with what they had synced, and logs are compacted. It checks what clients are promised who ask for one replica beside the
 * primary: what they were told is never taken back.
 */
import type { Configuration, LogEntry, NodeId } from '../../../src/protocol/log-core.js';
import { PrimaryCore } from '../../../src/protocol/primary/core.js';
import type { OutgoingRaftMessage } from '../../../src/protocol/raft/types.js';
import { seededRandom } from '../../support/seeded-random.js';
import { MemoryLog } from '../raft/memory-log.js';

export interface PrimaryFaults {
  readonly lossRate: number;
  readonly maxDelayMs: number;
  readonly crashRate: number;
  readonly cutRate: number;
  readonly compactRate: number;
  readonly pauseRate: number;
}

export const NO_FAULTS: PrimaryFaults = {
  lossRate: 0,
  maxDelayMs: 2,
  crashRate: 0,
  cutRate: 0,
  compactRate: 0,
  pauseRate: 0,
};

/** A state: the entries that made it, newest first. */
interface State {
  readonly entry: LogEntry;
  readonly before: State | undefined;
}

/** Something a client waits for: an entry that it wrote, or has read. */
interface Waiting {
  readonly index: number;
  readonly state: State | undefined;
}

interface Node {
  readonly id: NodeId;
  readonly log: MemoryLog;
  core: PrimaryCore;
  life: number;
  up: boolean;
  pausedUntilMs: number;
  state: State | undefined;
  durableState: State | undefined;
  /** The state was dropped, and must come whole. */
  stateMissing: boolean;
  committed: LogEntry[];
  waiting: Waiting[];
  reads: Map<number, { readonly seen: number; readonly index: number | undefined }>;
  nextReadId: number;
}

const ELECTION_TIMEOUT_MS = 150;
const TICK_MS = 10;

const indexOf = (state: State | undefined): number => state?.entry.index ?? 0;

export class PrimaryNetwork {
  readonly nodes: readonly Node[];
  nowMs = 0;
  faults: PrimaryFaults;
  epochs = 0;
  dropped = 0;
  voided = 0;
  snapshots = 0;
  readsServed = 0;
  /** By index: what some client was told, as written or as read. */
  readonly told: State[] = [];
  readonly #random: () => number;
  readonly #configuration: Configuration;
  readonly #events: { readonly atMs: number; readonly run: () => void }[] = [];
  readonly #cut = new Set<string>();
  readonly #primaries = new Map<number, NodeId>();
  #writes = 0;

  constructor(seed: number, members: number, faults: PrimaryFaults) {
    this.#random = seededRandom(seed);
    this.faults = faults;
    const ids = Array.from({ length: members }, (_, i) => `n${i + 1}`);
    this.#configuration = { voters: ids, outgoing: [], learners: [] };
    this.nodes = ids.map((id) => {
      const log = new MemoryLog();
      return {
        id,
        log,
        core: this.#makeCore(id, log, 0),
        life: 1,
        up: true,
        pausedUntilMs: 0,
        state: undefined,
        durableState: undefined,
        stateMissing: false,
        committed: [],
        waiting: [],
        reads: new Map(),
        nextReadId: 1,
      };
    });
    for (const node of this.nodes) this.#scheduleTick(node);
  }

  primary(): Node | undefined {
    const leading = this.nodes.filter((node) => node.up && node.core.status().role === 'leader');
    return leading.sort((a, b) => b.core.status().term - a.core.status().term)[0];
  }

  run(untilMs: number): void {
    while (this.nowMs < untilMs) {
      this.#stepOnce();
      if (this.#random() < 0.1) this.#work();
      if (this.#random() < 0.02) this.#mischief();
    }
  }

  runUntil(condition: () => boolean, limitMs: number): boolean {
    const untilMs = this.nowMs + limitMs;
    while (!condition()) {
      if (this.nowMs > untilMs) return false;
      this.#stepOnce();
    }
    return true;
  }

  heal(): void {
    this.faults = NO_FAULTS;
    this.#cut.clear();
    for (const node of this.nodes) {
      node.pausedUntilMs = 0;
      if (!node.up) this.#restart(node);
    }
  }

  propose(node: Node): number | undefined {
    const outcome = node.core.propose(Buffer.from(`w${++this.#writes}`), this.nowMs);
    this.#driver(node);
    return outcome.accepted ? outcome.index : undefined;
  }

  #makeCore(id: NodeId, log: MemoryLog, appliedIndex: number): PrimaryCore {
    return new PrimaryCore({
      id,
      configuration: { index: appliedIndex, configuration: this.#configuration },
      log,
      hardState: log.hardState,
      appliedIndex,
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      heartbeatIntervalMs: 30,
      maxAppendBytes: 64,
      maxInflightAppends: 4,
      maxInflightAppendBytes: 128,
      maxUncommittedBytes: 2000,
      leaseReads: false,
      maxClockDrift: 0.1,
      random: this.#random,
      nowMs: this.nowMs,
    });
  }

  #at(delayMs: number, run: () => void): void {
    const atMs = this.nowMs + delayMs;
    let at = this.#events.length;
    while (at > 0 && this.#events[at - 1]!.atMs < atMs) at--;
    this.#events.splice(at, 0, { atMs, run });
  }

  #stepOnce(): void {
    const event = this.#events.pop();
    this.nowMs = Math.max(this.nowMs, event?.atMs ?? this.nowMs + TICK_MS);
    event?.run();
  }

  #scheduleTick(node: Node): void {
    const { life } = node;
    this.#at(TICK_MS * (0.8 + 0.4 * this.#random()), () => {
      if (node.life !== life) return;
      if (node.pausedUntilMs <= this.nowMs) {
        node.core.tick(this.nowMs);
        this.#driver(node);
        if (node.stateMissing) this.#seekState(node);
      }
      this.#scheduleTick(node);
    });
  }

  #driver(node: Node): void {
    while (node.core.hasEffects()) {
      const effects = node.core.takeEffects();
      this.#send(node, effects.messages);
      if (effects.hardState !== undefined) node.log.saveHardState(effects.hardState);
      node.log.append(effects.entries);
      this.#sync(node, effects.entries.at(-1), effects.messagesAfterPersist);
      for (const { id, index } of effects.readsReady) {
        const read = node.reads.get(id)!;
        if (index < 0) node.reads.delete(id);
        else if (index < read.seen)
          throw new Error(`a read at ${index} misses what was told at ${read.seen}`);
        else node.reads.set(id, { ...read, index });
      }
      node.committed.push(...effects.committed);
      for (const peer of effects.snapshotsNeeded) this.#sendSnapshot(node, peer);
      if (effects.leadershipChanged) this.#checkPrimary(node);
    }
    if (node.core.isContradicted) this.#dropState(node);
    this.#apply(node);
    this.#tell(node);
  }

  #apply(node: Node): void {
    if (node.stateMissing) return;
    for (const entry of node.committed.splice(0)) {
      if (entry.index <= indexOf(node.state)) continue;
      if (entry.index !== indexOf(node.state) + 1)
        throw new Error(`${node.id} skips to entry ${entry.index}`);
      node.state = { entry, before: node.state };
      // A follower's log is a prefix of its primary's, and a state has no other entries than its log.
      if (node.log.term(entry.index) !== entry.term) throw new Error(`${node.id} applies what it lacks`);
    }
    node.core.applied(indexOf(node.state));
    if (this.#random() < 0.05) node.durableState = node.state;
  }

  /** Replies to clients that have waited for one replica. */
  #tell(node: Node): void {
    const { role } = node.core.status();
    for (const [id, { index }] of node.reads) {
      if (index === undefined || index > indexOf(node.state) || node.stateMissing) continue;
      node.reads.delete(id);
      this.readsServed++;
      if (role === 'leader') node.waiting.push({ index: indexOf(node.state), state: node.state });
      else if (indexOf(node.state) <= node.core.storedIndex(1)) this.#remember(node.state);
    }
    if (role !== 'leader') {
      node.waiting = [];
      return;
    }
    const stored = node.core.storedIndex(1);
    for (const { state } of node.waiting.filter(({ index }) => index <= stored)) this.#remember(state);
    node.waiting = node.waiting.filter(({ index }) => index > stored);
  }

  #remember(state: State | undefined): void {
    for (let at = state; at !== undefined; at = at.before) {
      const { index, term } = at.entry;
      const known = this.told[index];
      if (known === undefined) this.told[index] = at;
      else if (known.entry.term === term) return;
      else throw new Error(`a client was told of entry ${index} of epoch ${known.entry.term}, then ${term}`);
    }
  }

  /** Checks that each epoch has one primary, which holds everything that clients have seen before. */
  #checkPrimary(node: Node): void {
    const { role, term } = node.core.status();
    if (role !== 'leader') return;
    const known = this.#primaries.get(term);
    if (known !== undefined && known !== node.id)
      throw new Error(`${known} and ${node.id} lead epoch ${term}`);
    if (known !== undefined) return;
    this.#primaries.set(term, node.id);
    this.epochs++;
    if (term < Math.max(...this.#primaries.keys())) return;
    this.told.forEach((state, index) => {
      if (index >= node.log.firstIndex() && node.log.term(index) !== state.entry.term)
        throw new Error(`${node.id} leads epoch ${term} without entry ${index}, of which a client was told`);
    });
  }

  #sync(node: Node, last: LogEntry | undefined, promises: readonly OutgoingRaftMessage[]): void {
    const finish = node.log.beginSync();
    const { life } = node;
    this.#at(this.#random() * this.faults.maxDelayMs * 0.5, () => {
      if (node.life !== life) return;
      finish();
      if (last !== undefined) node.core.persisted(last.index, last.term);
      this.#send(node, promises);
      this.#driver(node);
    });
  }

  #send(node: Node, messages: readonly OutgoingRaftMessage[]): void {
    for (const { to, message } of messages) {
      if (this.#cut.has(`${node.id}>${to}`) || this.#random() < this.faults.lossRate) continue;
      const receiver = this.nodes.find(({ id }) => id === to)!;
      const arrive = (): void => {
        const waitMs = receiver.pausedUntilMs - this.nowMs;
        if (waitMs > 0) this.#at(waitMs, arrive);
        // A replica with neither state nor log promises nothing, as in a real node.
        else if (receiver.up && !(receiver.stateMissing && receiver.log.lastIndex() === 0)) {
          receiver.core.step(node.id, message, this.nowMs);
          this.#driver(receiver);
        }
      };
      this.#at(this.#random() * this.faults.maxDelayMs, arrive);
    }
  }

  #dropState(node: Node): void {
    this.dropped++;
    node.stateMissing = true;
    node.committed = [];
    if (node.core.isLogVoid) {
      this.voided++;
      node.log.resetTo(0, 0);
    }
    node.core.forgetState();
    this.#driver(node);
  }

  #seekState(node: Node): void {
    const primary = this.primary();
    // A primary without a state cannot serve requests, so it transfers leadership.
    if (primary === node) {
      node.core.transferLeadership(this.#pick().id, this.nowMs);
      this.#driver(node);
    } else if (primary !== undefined && !primary.stateMissing && this.#random() < 0.2)
      this.#sendSnapshot(primary, node.id);
  }

  #sendSnapshot(node: Node, peer: NodeId): void {
    const { state, life } = node;
    const index = indexOf(state);
    const term = state?.entry.term ?? 0;
    this.#at(this.#random() * 50, () => {
      const receiver = this.nodes.find(({ id }) => id === peer)!;
      const isLost = !receiver.up || this.#cut.has(`${node.id}>${peer}`) || node.life !== life;
      const plan = isLost ? 'ignore' : receiver.core.planRestore(index, term);
      if (plan !== 'ignore') {
        this.snapshots++;
        receiver.state = state;
        receiver.durableState = state;
        receiver.stateMissing = false;
        receiver.committed = receiver.committed.filter((entry) => entry.index > index);
        if (plan === 'reset-log') receiver.log.resetTo(index, term);
        receiver.core.restore(index, term, this.#configuration);
        this.#driver(receiver);
      }
      if (node.life !== life) return;
      node.core.snapshotFinished(peer, plan === 'ignore' ? undefined : index);
      this.#driver(node);
    });
  }

  #restart(node: Node): void {
    node.up = true;
    node.life++;
    const { log } = node;
    node.state = node.durableState;
    const { entry } = node.state ?? {};
    if (node.stateMissing) node.state = undefined;
    // A snapshot may have been saved when the log's new start was not.
    else if (entry !== undefined && (entry.index > log.lastIndex() || entry.index < log.firstIndex() - 1))
      log.resetTo(entry.index, entry.term);
    node.core = this.#makeCore(node.id, log, node.stateMissing ? log.firstIndex() - 1 : indexOf(node.state));
    this.#scheduleTick(node);
  }

  crash(node: Node): void {
    node.up = false;
    node.life++;
    node.log.crash();
    node.committed = [];
    node.waiting = [];
    node.reads = new Map();
    for (const other of this.nodes)
      if (other.up && this.#random() < 0.5)
        this.#at(this.#random() * 5, () => {
          if (!other.up) return;
          other.core.peerConnectionLost(node.id, this.nowMs);
          this.#driver(other);
        });
  }

  #pick(): Node {
    return this.nodes[Math.floor(this.#random() * this.nodes.length)]!;
  }

  #work(): void {
    const any = this.#pick();
    const node = this.#random() < 0.8 ? (this.primary() ?? any) : any;
    if (!node.up || node.pausedUntilMs > this.nowMs) return;
    if (this.#random() < 0.5) {
      const index = this.propose(node);
      // It is answered once it is applied, which it may be by now.
      if (index !== undefined) this.#read(node);
    } else this.#read(node);
  }

  #read(node: Node): void {
    const id = node.nextReadId++;
    node.reads.set(id, { seen: this.told.length - 1, index: undefined });
    node.core.requestRead(id, this.nowMs);
    this.#driver(node);
  }

  #mischief(): void {
    const { faults } = this;
    const node = this.#pick();
    const other = this.#pick();
    if (this.#random() < faults.crashRate) {
      if (node.up) this.crash(node);
      else this.#restart(node);
    } else if (!node.up && this.#random() < 0.3) this.#restart(node);
    if (node.up && this.#random() < faults.pauseRate)
      node.pausedUntilMs = this.nowMs + this.#random() * 4 * ELECTION_TIMEOUT_MS;
    if (this.#random() < faults.cutRate) this.#cut.add(`${node.id}>${other.id}`);
    if (this.#random() < 0.2) this.#cut.clear();
    if (node.up && !node.stateMissing && this.#random() < faults.compactRate) {
      node.durableState = node.state;
      node.log.compact(indexOf(node.state));
    }
  }
}
