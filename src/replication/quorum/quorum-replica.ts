/**
 * A node's part in all eventual buckets. In each loop iteration of the node's `Driver`, it runs the quorum core, anti-entropy, hinted
 * handoff and the buckets' limits with the journal, the store and the peers.
 *
 * Requests that are submitted in the same iteration start together, so that the store reads the records of all of them at once.
 *
 * The mutations that were merged in an iteration are written to the journal in the form in which they were sent. Batches for
 * which a client or peer waits are synced in the same iteration. All others (w = 1, repairs that need no durable acknowledgement)
 * are synced with the next sync, at the latest after `LAZY_SYNC_MS` or `LAZY_SYNC_BYTES`. Iterations without a waiting client or
 * peer are at least `LAZY_ITERATION_MS` apart, so that under load one frame contains many writes.
 *
 * Invariants:
 * - messages that promise durability (`messagesAfterPersist`, `persisted`) are sent only after the journal is synced;
 * - a mutation is sent before any read of the same iteration, so a replica has it before it answers that read;
 * - the amount of data in memory that waits for the disk is limited. A node at the limit accepts no mutations, neither from its
 *   own clients, which get an error, nor from peers, which treat it as an absent replica.
 */

import { ByteReader, DecodeError } from '../../base/encoding/bytes.js';
import { isEphemeralId } from '../../base/ephemeral-ids.js';
import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { TimeBudget } from '../../base/time-budget.js';
import type { Env, Timer } from '../../env/env.js';
import { MESSAGE } from '../../peers/frame.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import type { AntiEntropy } from '../../protocol/anti-entropy/anti-entropy.js';
import type { OutgoingRepair } from '../../protocol/anti-entropy/types.js';
import { decodeMutations, decodeQuorumMessage, encodeQuorumMessage } from '../../protocol/quorum/codec.js';
import {
  type MutationBatch,
  type NodeId,
  needsMemoryAlone,
  type OutgoingQuorumMessage,
  type QuorumCoreContract,
  type QuorumMessage,
  type QuorumRequest,
} from '../../protocol/quorum/types.js';
import type { ClusterTime } from '../../protocol/time/cluster-time.js';
import type { Checkpointer } from '../checkpointer.js';
import type { Driven, Driver } from '../driver.js';
import type { EventualRetention } from './eventual-retention.js';
import type { HintedHandoff } from './hinted-handoff.js';
import type { Journal } from './journal.js';

/** Journal entries for which no caller waits are synced after at most this time and size. */
const LAZY_SYNC_MS = 100;
const LAZY_SYNC_BYTES = 1024 * 1024;
/** The shortest time between two iterations for which no caller waits. */
const LAZY_ITERATION_MS = 5;
/** How often `tick` is called. */
const NODE_TICK_MS = 20;

export interface QuorumReplicaOptions {
  readonly env: Env;
  readonly time: Pick<ClusterTime, 'at'>;
  readonly peers: PeerHub;
  readonly driver: Driver;
  readonly journal: Journal;
  readonly core: QuorumCoreContract;
  readonly antiEntropy: AntiEntropy;
  /** The time for comparisons, purges and hints. */
  readonly repairTime: TimeBudget;
  readonly handoff: HintedHandoff;
  readonly retention: EventualRetention;
  /** Returns the journal entry about records that were removed without a tombstone, or undefined if there is none. */
  readonly takeRemovals: () => Buffer | undefined;
  readonly checkpointer: Pick<Checkpointer, 'mayApply'>;
  /** Returns whether this node's disk is full. It then accepts only deletions. */
  readonly isFull: () => boolean;
}

/** An empty response that matches no request, because ids start at 1. It is sent only so that its frame carries the map epoch. */
const EPOCH_NOTICE: QuorumMessage = { kind: 'records', id: 0, responses: [] };

/** Data that waits for one sync of the journal. */
interface Unsynced {
  readonly sizeBytes: number;
  readonly persistId: number;
  readonly messages: readonly OutgoingQuorumMessage[];
  readonly repairs: readonly OutgoingRepair[];
}

export class QuorumReplica implements Driven {
  readonly #env: Env;
  readonly #time: QuorumReplicaOptions['time'];
  readonly #peers: PeerHub;
  readonly #driver: Driver;
  readonly #journal: Journal;
  readonly #core: QuorumCoreContract;
  readonly #antiEntropy: AntiEntropy;
  readonly #repairTime: TimeBudget;
  readonly #handoff: HintedHandoff;
  readonly #retention: EventualRetention;
  readonly #takeRemovals: () => Buffer | undefined;
  readonly #checkpointer: Pick<Checkpointer, 'mayApply'>;
  readonly #isFull: () => boolean;
  /** Waiting data in the order in which the syncs end. */
  readonly #unsynced: Unsynced[] = [];
  /** Number of bytes that were appended since the last sync was requested, and when the first of them was. */
  #lazyBytes = 0;
  #lazySinceMs = 0;
  /** Number of bytes that are appended but not synced. */
  #unsyncedBytes = 0;
  /** Number of batches from peers that were not accepted, because too much data waited for the disk. */
  batchesShed = 0;
  #deadlineTimer: Timer | undefined;
  /** Whether the timer has fired, so that the next iteration must check which requests are due. */
  #isDeadlineDue = false;
  /** Reads and writes that have not started. */
  #submitted: QuorumRequest[] = [];
  /** Whether a client or peer waits for the next iteration. */
  #isAwaited = false;
  /** When the last iteration ran, and the timer for the next one for which no caller waits. */
  #collectedAtMs = Number.NEGATIVE_INFINITY;
  #lazyTimer: Timer | undefined;
  #stopped = false;

  constructor(options: QuorumReplicaOptions) {
    this.#env = options.env;
    this.#time = options.time;
    this.#peers = options.peers;
    this.#driver = options.driver;
    this.#journal = options.journal;
    this.#core = options.core;
    this.#antiEntropy = options.antiEntropy;
    this.#repairTime = options.repairTime;
    this.#handoff = options.handoff;
    this.#retention = options.retention;
    this.#takeRemovals = options.takeRemovals;
    this.#checkpointer = options.checkpointer;
    this.#isFull = options.isFull;
  }

  /** Whether all journal entries have been passed to a sync. */
  get isIdle(): boolean {
    return this.#lazyBytes === 0;
  }

  get isJournalHalfFull(): boolean {
    return this.#unsyncedBytes >= LIMITS.maxUnsyncedJournalBytes / 2;
  }

  /** Returns false when too much data already waits for the disk. */
  get takesMutations(): boolean {
    return this.#unsyncedBytes < LIMITS.maxUnsyncedJournalBytes && this.#checkpointer.mayApply();
  }

  /**
   * Accepts a read or write. It starts together with the others of the iteration, in their order, or with the next call of
   * `beginSubmitted`.
   */
  submit(request: QuorumRequest): void {
    const isFirst = this.#submitted.push(request) === 1;
    // After a stop there is no further iteration, so the request starts at once.
    if (this.#stopped) this.beginSubmitted();
    else if (isFirst) this.#driver.markDirty(this);
  }

  /** Starts the requests that were submitted so far, for callers that read this node's records without the core. */
  beginSubmitted(): void {
    if (this.#submitted.length === 0) return;
    const requests = this.#submitted;
    this.#submitted = [];
    const nowMs = this.#env.clock.monotonicMs();
    const timeMs = this.#time.at(nowMs);
    this.#retention.noteTime(nowMs, timeMs);
    this.#core.submit(requests, this.#env.clock.running.at(nowMs), timeMs);
    if (this.#retention.hasNotifications || !requests.every(needsMemoryAlone)) this.#isAwaited = true;
  }

  /** Requests an iteration without delay, because a client or peer waits for it. */
  #demandIteration(): void {
    this.#isAwaited = true;
    this.#driver.markDirty(this);
  }

  /** Handles a quorum message. `isBehind` means that the peer does not know the latest change of replicas. */
  receive(from: NodeId, body: Buffer, isBehind = false): void {
    if (this.#stopped) return;
    const reader = new ByteReader(body);
    const message = decodeQuorumMessage(reader);
    if (reader.remainingBytes > 0) throw new DecodeError('bytes behind a quorum message');
    if (isBehind && this.refuses(message)) {
      // Any frame tells the peer that there is a newer map, with which it then retries.
      this.#send(from, EPOCH_NOTICE);
      this.#driver.schedule();
      return;
    }
    if (message.kind === 'mutate' && !(this.takesMutations && this.#hasFreeSpaceFor(message.batch))) {
      this.batchesShed++;
      return;
    }
    const nowMs = this.#env.clock.monotonicMs();
    const timeMs = this.#time.at(nowMs);
    this.#retention.noteTime(nowMs, timeMs);
    if (!this.#handoff.acknowledged(from, message))
      this.#core.step(from, message, this.#env.clock.running.at(nowMs), timeMs);
    // Requests that waited for an acknowledgement were already answered.
    if (message.kind === 'mutated' || (message.kind === 'mutate' && !message.durable))
      this.#driver.markDirty(this);
    else this.#demandIteration();
  }

  #hasFreeSpaceFor(batch: MutationBatch): boolean {
    return !this.#isFull() || decodeMutations(batch).every(({ value }) => value.length === 0);
  }

  /**
   * Returns whether this message must be rejected if its sender may be using the wrong replicas. Hints are older writes, which
   * any replica accepts.
   */
  refuses(message: QuorumMessage): boolean {
    return message.kind === 'read' || (message.kind === 'mutate' && message.purpose !== 'hint');
  }

  /** Called when the replicas of some keys have changed. */
  replicasChanged(): void {
    // Requests that have not started have their former replicas too. They are repeated behind those that have started.
    const waiting = this.#submitted;
    this.#submitted = [];
    this.#core.replicasChanged();
    for (const request of waiting)
      if (request.kind === 'read') request.failed('moved');
      else request.written({ ok: false, reason: 'moved' });
    this.#demandIteration();
  }

  receiveRepair(from: NodeId, body: Buffer, isBehind = false): void {
    if (this.#stopped) return;
    const nowMs = this.#env.clock.monotonicMs();
    const timeMs = this.#time.at(nowMs);
    this.#retention.noteTime(nowMs, timeMs);
    this.#repairTime.run(() => this.#antiEntropy.step(from, body, nowMs, timeMs, isBehind));
    this.#demandIteration();
  }

  /** Handles a peer's report about keys that were removed or used there. */
  receiveRetention(body: Buffer): void {
    const nowMs = this.#env.clock.monotonicMs();
    this.#retention.noteTime(nowMs, this.#time.at(nowMs));
    this.#retention.receive(body);
  }

  /** Records whether this peer can be reached, according to links and gossip. */
  setReachable(peer: NodeId, reachable: boolean): void {
    // An ephemeral node is never a replica, and its id would stay in the statistics after it is gone.
    if (isEphemeralId(peer)) return;
    this.#core.setReachable(peer, reachable);
    this.#antiEntropy.setReachable(peer, reachable);
    this.#handoff.setReachable(peer, reachable);
    this.#demandIteration();
  }

  /** Called when unanswered messages to this peer may be lost. */
  peerReset(peer: NodeId): void {
    this.#core.peerReset(peer);
    this.#handoff.peerReset(peer);
    this.#antiEntropy.peerReset(peer);
    this.#demandIteration();
  }

  tick(nowMs: number): void {
    if (this.#stopped) return;
    const timeMs = this.#time.at(nowMs);
    this.#retention.noteTime(nowMs, timeMs);
    this.#retention.tick();
    this.#core.tick(this.#env.clock.running.at(nowMs), timeMs);
    const mayHandOver = this.#repairTime.hasTime();
    this.#repairTime.run(() => {
      this.#antiEntropy.tick(nowMs, timeMs);
      if (mayHandOver) this.#handoff.tick(nowMs, timeMs);
    });
    this.#demandIteration();
  }

  /** Fails all requests in flight and accepts no new ones. */
  stop(): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#deadlineTimer?.cancel();
    this.#isDeadlineDue = false;
    this.#lazyTimer?.cancel();
    this.#lazyTimer = undefined;
    this.#core.stop();
    // The stopped core fails these requests with an error that says that nothing was done.
    this.beginSubmitted();
  }

  /**
   * Called after `stop`. Sends writes that were acknowledged from memory to the other replicas, and appends them to the log, with
   * hints for all writes that peers have not acknowledged. Returns false when nothing waits for a sync.
   */
  finish(): boolean {
    this.#isAwaited = true;
    this.collect([]);
    return this.#unsyncedBytes > 0;
  }

  gather(): void {
    if (this.#isDeadlineDue) this.#meetDeadline();
    this.beginSubmitted();
  }

  #meetDeadline(): void {
    this.#isDeadlineDue = false;
    const nowMs = this.#env.clock.monotonicMs();
    this.#core.tick(this.#env.clock.running.at(nowMs), this.#time.at(nowMs));
    if (this.#core.hasEffects()) this.#isAwaited = true;
    else this.#wakeInTime(nowMs);
  }

  /** An iteration costs the same for one write as for fifty, so writes for which no caller waits are batched. */
  #isDue(nowMs: number): boolean {
    if (this.#isAwaited) return true;
    const hasWork = this.#core.hasEffects() || this.#handoff.hasEffects() || this.#antiEntropy.hasEffects();
    if (!hasWork || this.#lazyTimer !== undefined) return false;
    const waitMs = this.#collectedAtMs + LAZY_ITERATION_MS - nowMs;
    if (waitMs <= 0) return true;
    this.#lazyTimer = this.#env.clock.setTimer(waitMs, () => {
      this.#lazyTimer = undefined;
      this.#demandIteration();
    });
    return false;
  }

  collect(awaiting: Driven[]): void {
    const nowMs = this.#env.clock.monotonicMs();
    if (!this.#isDue(nowMs)) return;
    const timeMs = this.#time.at(nowMs);
    this.#collectedAtMs = nowMs;
    this.#isAwaited = false;
    let persistId = 0;
    let promises: readonly OutgoingQuorumMessage[] = [];
    if (this.#core.hasEffects()) {
      const effects = this.#core.takeEffects();
      for (const batch of effects.journal) this.#append(batch, nowMs);
      for (const { target, batch } of effects.hints) this.#handoff.keep(target, batch, timeMs);
      for (const { to, message } of effects.messages) this.#send(to, message);
      promises = effects.messagesAfterPersist;
      persistId = effects.persistId;
    }
    const repair = this.#antiEntropy.takeEffects();
    for (const batch of repair.journal) this.#append(batch, nowMs);
    for (const message of repair.messages) this.#sendRepair(message);
    const handoff = this.#handoff.takeEffects();
    for (const change of handoff.changes) {
      this.#journal.appendHints(change);
      this.#noteLazy(change.length, nowMs);
    }
    for (const { to, message } of handoff.messages) this.#send(to, message);
    for (const target of handoff.lacking) this.#antiEntropy.requestRound(target);
    if (this.#retention.collect()) this.#demandIteration();
    const removals = this.#takeRemovals();
    if (removals !== undefined) {
      this.#journal.appendRemovals(removals);
      this.#noteLazy(removals.length, nowMs);
    }
    const repairs = repair.messagesAfterPersist;
    const isAwaited = persistId !== 0 || promises.length > 0 || repairs.length > 0;
    const isDue =
      this.#lazyBytes > 0 &&
      (this.#lazyBytes >= LAZY_SYNC_BYTES || nowMs - this.#lazySinceMs >= LAZY_SYNC_MS);
    if (isAwaited || isDue) {
      this.#unsynced.push({ sizeBytes: this.#lazyBytes, persistId, messages: promises, repairs });
      this.#lazyBytes = 0;
      awaiting.push(this);
    }
    this.#wakeInTime(nowMs);
  }

  applyCommitted(): void {
    // There is nothing to apply, because mutations are merged before they are written to the journal.
  }

  synced(): void {
    const unsynced = this.#unsynced.shift();
    invariant(unsynced !== undefined, 'a sync of the journal was waited for');
    this.#unsyncedBytes -= unsynced.sizeBytes;
    if (unsynced.persistId !== 0) this.#core.persisted(unsynced.persistId);
    for (const { to, message } of unsynced.messages) this.#send(to, message);
    for (const message of unsynced.repairs) this.#sendRepair(message);
  }

  #append(batch: MutationBatch, nowMs: number): void {
    this.#journal.appendMutations(batch.bytes);
    this.#noteLazy(batch.bytes.length, nowMs);
  }

  #noteLazy(sizeBytes: number, nowMs: number): void {
    if (this.#lazyBytes === 0) this.#lazySinceMs = nowMs;
    this.#lazyBytes += sizeBytes;
    this.#unsyncedBytes += sizeBytes;
  }

  #send(to: NodeId, message: QuorumMessage): void {
    const writer = this.#peers.beginMessage(to, MESSAGE.quorum, 0);
    if (writer !== undefined) {
      encodeQuorumMessage(writer, message);
      // A response identifies its request, so it need not wait for large values before it.
      const isResponse = message.kind === 'mutated' || message.kind === 'records';
      if (this.#peers.endMessage(to, !isResponse)) return;
    }
    // The message will not arrive. Hints and anti-entropy supply its content later.
    if (message.kind === 'mutate' || message.kind === 'read') this.peerReset(to);
  }

  #sendRepair({ to, body }: OutgoingRepair): void {
    // A session whose message is lost ends by itself.
    this.#peers.sendMessage(to, MESSAGE.antiEntropy, 0, body);
  }

  /** Sets a timer for the core's next deadline, because the node's tick is too infrequent for speculative reads. */
  #wakeInTime(nowMs: number): void {
    if (this.#deadlineTimer !== undefined || this.#stopped) return;
    const waitMs = this.#core.nextDeadlineMs() - this.#env.clock.running.at(nowMs);
    if (waitMs >= NODE_TICK_MS) return;
    this.#deadlineTimer = this.#env.clock.setTimer(Math.max(1, waitMs), () => {
      this.#deadlineTimer = undefined;
      this.#isDeadlineDue = true;
      this.#driver.markDirty(this);
    });
  }
}
