/**
 * Drives one event loop iteration of a node: collects the work of all its replicas and does it in the one safe order.
 *
 * 1. participants (the servers for clients) submit the requests that they have read. Each replica proposes the collected commands
 *    and registers its reads;
 * 2. messages that do not depend on a sync go to the outboxes, and entries and hard states to the log;
 * 3. if there is anything to sync, one frame is sent to each peer, so that the peers write at the same time as this node;
 * 4. committed entries are applied and requests answered. The participants send the replies. Replies to peers leave with the
 *    frames of the next iteration, or of this one if there is nothing to sync;
 * 5. the log is made durable with one write and one sync for all groups;
 * 6. after the sync, and never before, the promises (votes, acknowledgements) leave with the frames of the next iteration.
 *
 * On a single node a sync may block the event loop, for longer than everything else takes. So there is only one in each iteration,
 * and everything that can be done before it is done first. A write then needs fewer iterations, and each iteration serves more
 * writes.
 *
 * Followers are the exception in step 4. An append also says that the previous entry is committed, and a follower that applied that
 * entry before its sync would make the leader's client wait for it a second time. So a replica on which no request waits applies
 * after the next sync, when the acknowledgement has left, or after `MAX_APPLY_DELAY_MS` if the disk is slow.
 *
 * Invariant: after a failure of the log or of an iteration, nothing is promised or acknowledged any more, and `onFailure` is called
 * once.
 */
import { asError } from '../base/errors.js';
import type { Clock, Timer } from '../env/env.js';
import type { PeerHub } from '../peers/peer-hub.js';
import type { WriteAheadLog } from '../wal/types.js';
import { StallWatch } from './stall-watch.js';

/** The longest time for which committed entries wait for a sync. Watches and stale reads on a follower lag by this much at most. */
const MAX_APPLY_DELAY_MS = 20;

/** The parts of a replica that the driver uses. */
export interface Driven {
  /** Proposes the collected commands and registers the reads. */
  gather(nowMs: number): void;
  /**
   * Executes the effects of the core: sends messages and appends to the log. The replica adds itself to `awaiting` if an effect
   * must wait for the sync.
   */
  collect(awaiting: Driven[]): void;
  /** Whether the replica has committed entries for which no request on this node waits. */
  readonly canApplyLater?: boolean;
  /** Applies committed entries. */
  applyCommitted(): void;
  /**
   * Called when the oldest sync for which the replica has waited is complete. Sends the votes and acknowledgements that depend on
   * it.
   */
  synced(): void;
}

/** A component other than a replica that takes part in the node's loop iterations. */
export interface IterationParticipant {
  /** Called at the beginning of an iteration, to submit the requests that were read. */
  beginIteration(): void;
  /** Called when all replies of the iteration have been produced, to send them. */
  endIteration(): void;
}

export class Driver {
  readonly #clock: Clock;
  readonly #log: WriteAheadLog;
  readonly #peers: PeerHub;
  readonly #onFailure: (error: Error) => void;
  #dirty = new Set<Driven>();
  #working = new Set<Driven>();
  readonly #participants: IterationParticipant[] = [];
  #scheduled = false;
  #stopped = false;
  /** Number of commits of the log that are not durable yet. */
  #commits = 0;
  readonly #stall = new StallWatch();
  /** Replicas that apply their committed entries after the next sync. */
  readonly #postponed = new Set<Driven>();
  /** Whether the next iteration applies postponed entries. It postpones nothing, so that constant writes cannot starve a follower. */
  #isApplyDue = false;
  /** One timer serves all syncs of its period, so it may end a delay early. */
  #applyTimer: Timer | undefined;

  constructor(clock: Clock, log: WriteAheadLog, peers: PeerHub, onFailure: (error: Error) => void) {
    this.#clock = clock;
    this.#log = log;
    this.#peers = peers;
    this.#onFailure = onFailure;
  }

  readonly #runIteration = (): void => {
    this.#guard(() => {
      // Requests that the participants submit belong to this iteration, and do not need another one.
      this.#beginIteration();
      this.#scheduled = false;
      this.#run();
    });
  };

  /** Includes the participant in all iterations from now on. */
  addParticipant(participant: IterationParticipant): void {
    this.#participants.push(participant);
  }

  /** Includes this replica, which has work to do, in the next iteration. */
  markDirty(replica: Driven): void {
    this.#dirty.add(replica);
    this.schedule();
  }

  /** Schedules an iteration, because outboxes may have messages to send. */
  schedule(): void {
    if (this.#scheduled || this.#stopped) return;
    this.#scheduled = true;
    this.#clock.defer(this.#runIteration);
  }

  /** Runs a scheduled iteration now. It still runs at the scheduled time too, and handles work that arrives later. */
  runScheduled(): void {
    if (!this.#scheduled) return;
    this.#guard(() => {
      this.#beginIteration();
      this.#run();
    });
  }

  /** How long the log has been trying to make data durable without any success. */
  get stalledMs(): number {
    return this.#stall.stalledMs;
  }

  /** Whether a commit is in progress. */
  get isSyncing(): boolean {
    return this.#commits > 0;
  }

  /** Call this regularly. */
  tick(nowMs: number): void {
    this.#stall.tick(nowMs, this.#commits > 0);
    // A log with later syncs may fail while no write waits for it.
    const { failure } = this.#log;
    if (failure !== undefined)
      this.#guard(() => {
        throw failure;
      });
  }

  /** From now on nothing is sent, written or applied. */
  stop(): void {
    this.#stopped = true;
    this.#applyTimer?.cancel();
  }

  /**
   * Runs `work`. An exception that no replica handles (a damaged record of an eventual bucket) leaves the iteration incomplete,
   * so no further one follows.
   */
  #guard(work: () => void): void {
    if (this.#stopped) return;
    try {
      work();
    } catch (error) {
      this.stop();
      this.#onFailure(asError(error));
    }
  }

  #beginIteration(): void {
    for (const participant of this.#participants) participant.beginIteration();
  }

  #run(): void {
    const replicas = this.#dirty;
    this.#dirty = this.#working;
    this.#working = replicas;
    const nowMs = this.#clock.monotonicMs();
    for (const replica of replicas) replica.gather(nowMs);
    const awaiting: Driven[] = [];
    for (const replica of replicas) replica.collect(awaiting);
    const syncs = awaiting.length > 0;
    const mayPostpone = !this.#isApplyDue && (syncs || this.#commits > 0);
    if (syncs || this.#isApplyDue) this.#peers.flush();
    this.#isApplyDue = false;
    for (const replica of replicas) {
      if (mayPostpone && replica.canApplyLater === true) this.#postpone(replica);
      else replica.applyCommitted();
    }
    if (!syncs) this.#peers.flush();
    for (const participant of this.#participants) participant.endIteration();
    replicas.clear();
    if (!syncs) return;
    this.#commits++;
    this.#log.commit((error) => this.#guard(() => this.#synced(awaiting, error)));
    // Messages must not wait for the sync, which may take long, and nothing else may trigger an iteration before it ends.
    if (this.#peers.hasBufferedData) this.schedule();
  }

  #postpone(replica: Driven): void {
    this.#postponed.add(replica);
    this.#applyTimer ??= this.#clock.setTimer(MAX_APPLY_DELAY_MS, () => {
      this.#applyTimer = undefined;
      this.#resumePostponed();
    });
  }

  #resumePostponed(): void {
    if (this.#postponed.size === 0) return;
    this.#isApplyDue = true;
    for (const replica of this.#postponed) this.markDirty(replica);
    this.#postponed.clear();
  }

  #synced(awaiting: readonly Driven[], error: Error | undefined): void {
    if (error !== undefined) throw error;
    this.#commits--;
    this.#stall.progressed();
    for (const replica of awaiting) {
      replica.synced();
      // The next iteration sends the votes and acknowledgements, in one frame with its own messages.
      this.markDirty(replica);
    }
    this.#resumePostponed();
  }
}
