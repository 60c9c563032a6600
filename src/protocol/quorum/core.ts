/**
 * The quorum core of one node: no I/O, no clock, no timers. `types.ts` has its inputs and effects.
 *
 * Source: DeCandia et al., "Dynamo" (SOSP 2007). The parts: `writes` and `reads` coordinate, `participant` serves other
 * coordinators; `queries` and `read-repair` gather the messages to one peer, `peers` and `latency` decide which peers to ask first,
 * `time/hybrid-clock.ts` assigns versions.
 *
 * Invariants:
 * - any message may be lost, repeated, late or out of order: responses are handled once, and unexpected ones are ignored;
 * - a response never acknowledges a request that has timed out, even when this process was blocked and handles the response before
 *   the next tick;
 * - the messages of one loop iteration are sent in this order: mutations, then queries, so that a replica has the writes of an
 *   iteration before it serves the reads of that iteration. For a single key they are sent in the order of the requests. That
 *   does not cover a read that asks a further replica later: a client whose read must not see its own later write sends the write
 *   after the read is answered, as Redis connections do (`api/operations/pipeline.ts`).
 */
import { VERSION_EPOCH_MS } from '../../base/eventual-version.js';
import { COUNTERS_PER_MS, composeVersion, MAX_ORDINALS, versionOrdinal } from '../time/hybrid-clock.js';
import { QuorumContext } from './context.js';
import { fetchAhead } from './fetch-ahead.js';
import { Participant } from './participant.js';
import { QuorumReads } from './reads.js';
import type {
  NodeId,
  QuorumCoreContract,
  QuorumCoreOptions,
  QuorumEffects,
  QuorumMessage,
  QuorumRequest,
  QuorumStatistics,
  QuorumWrite,
} from './types.js';
import { QuorumWrites } from './writes.js';

/** Ticks normally come more often than this. After a longer gap, timeouts are checked before a response is handled. */
const LATE_TICK_MS = 100;

const LAST_COUNTER = COUNTERS_PER_MS - 1;

export class QuorumCore implements QuorumCoreContract {
  readonly #context: QuorumContext;
  readonly #writes: QuorumWrites;
  readonly #reads: QuorumReads;
  readonly #participant: Participant;
  #tickedMs = 0;

  constructor(options: QuorumCoreOptions) {
    this.#context = new QuorumContext(options);
    this.#writes = new QuorumWrites(this.#context);
    this.#context.closeWrites = () => this.#writes.closeOpen();
    this.#reads = new QuorumReads(this.#context);
    this.#participant = new Participant(this.#context);
  }

  #setTime(nowMs: number, timeMs: number): void {
    this.#context.nowMs = nowMs;
    this.#context.timeMs = timeMs;
  }

  submit(requests: readonly QuorumRequest[], nowMs: number, timeMs: number): void {
    let started = 0;
    while (started < requests.length) {
      const keyHashes = fetchAhead(this.#context.store, requests, started);
      for (let i = 0; i < keyHashes.length; i++) {
        // A callback may submit further requests, which set a time of their own.
        this.#setTime(nowMs, timeMs);
        const request = requests[started + i]!;
        if (request.kind === 'read') this.#reads.read(request, keyHashes[i]!);
        else this.#write(request, keyHashes[i]!);
      }
      started += keyHashes.length;
    }
  }

  #write(write: QuorumWrite, keyHash: number): void {
    if (this.#reads.mayHaveOpenQuery(write.key)) {
      this.#writes.closeOpen();
      this.#reads.closeOpen();
    }
    this.#writes.write(write, keyHash);
  }

  step(from: NodeId, message: QuorumMessage, nowMs: number, timeMs: number): void {
    this.#setTime(nowMs, timeMs);
    switch (message.kind) {
      case 'mutate':
        this.#participant.mutate(from, message);
        return;
      case 'read':
        this.#participant.read(from, message);
        return;
      case 'mutated': {
        const peer = this.#context.peers.known(from);
        if (peer === undefined) return;
        if (nowMs - this.#tickedMs > LATE_TICK_MS) this.tick(nowMs, timeMs);
        if (!this.#writes.acknowledged(peer, message.id, message.notes))
          this.#reads.onRepairAcknowledged(peer, message.id, message.notes);
        return;
      }
      case 'records': {
        const peer = this.#context.peers.known(from);
        if (peer !== undefined) this.#reads.onResponse(peer, message.id, message.responses);
        return;
      }
    }
  }

  tick(nowMs: number, timeMs: number): void {
    this.#tickedMs = nowMs;
    this.#setTime(nowMs, timeMs);
    // The floor counts from its first use, which must not wait for a write.
    this.#context.floor.at(nowMs, timeMs);
    this.#writes.tick();
    this.#reads.tick();
  }

  nextDeadlineMs(): number {
    return this.#reads.nextDeadlineMs();
  }

  setReachable(id: NodeId, reachable: boolean): void {
    const peer = this.#context.peers.of(id);
    this.#context.peers.setReachable(peer, reachable);
    if (!reachable) this.#reads.unreachable(peer);
  }

  /** Requests per second of all nodes, as they report them; called about once a second. */
  noteRates(rates: ReadonlyMap<NodeId, number>): void {
    this.#context.peers.noteRates(rates);
  }

  peerReset(id: NodeId): void {
    const peer = this.#context.peers.known(id);
    if (peer === undefined) return;
    this.#writes.lost(peer);
    this.#reads.lost(peer);
  }

  persisted(persistId: number): void {
    this.#writes.persisted(persistId);
  }

  /**
   * Advances the clock past a version that arrived by another route (repair between replicas, a flush). Returns false if the
   * version is too far ahead.
   */
  observe(version: number, timeMs: number): boolean {
    return this.#context.clock.observe(version, timeMs);
  }

  /** The cluster map names this node's ordinal, and says whether ordinals are wide. */
  setOrdinal(ordinal: number, isWide: boolean): void {
    this.#context.clock.setOrdinal(ordinal, isWide);
  }

  /** This node's time was ahead of the cluster's, and has been set back to `timeMs`. */
  setBack(timeMs: number): void {
    this.#context.clock.setBack(timeMs);
  }

  /**
   * Returns a version at or above `atLeast`, all versions that this node has assigned, and all that other nodes have assigned by
   * this time. Later versions of this node are above it. Returns 0 if the clock would have to run too far ahead.
   */
  fence(timeMs: number, atLeast: number): number {
    const { clock } = this.#context;
    const endOfNow = composeVersion(Math.max(VERSION_EPOCH_MS, Math.floor(timeMs)), LAST_COUNTER, 0) - 1;
    const given = clock.next(timeMs, Math.max(endOfNow, atLeast));
    if (given === 0) return 0;
    const fence = given - versionOrdinal(given) + MAX_ORDINALS - 1;
    clock.observe(fence, timeMs);
    return fence;
  }

  replicasChanged(): void {
    this.#writes.restartAll();
    this.#reads.restartAll();
  }

  hasEffects(): boolean {
    return this.#writes.hasOpen || this.#reads.hasOpen || !this.#context.outbox.isEmpty;
  }

  takeEffects(): QuorumEffects {
    this.#writes.closeOpen();
    this.#reads.closeOpen();
    return this.#context.outbox.take();
  }

  stop(): void {
    if (this.#context.stopped) return;
    this.#context.stopped = true;
    this.#writes.stop();
    this.#reads.stop();
  }

  statistics(): QuorumStatistics {
    const context = this.#context;
    const latencies: Record<NodeId, { meanMs: number; p99Ms: number }> = {};
    for (const peer of context.peers.all())
      latencies[peer.id] = { meanMs: peer.latency.meanMs, p99Ms: peer.latency.quantileMs(0.99) };
    return {
      writes: context.writes,
      reads: context.reads,
      localReads: context.localReads,
      readRepairs: context.readRepairs,
      speculativeReads: context.speculativeReads,
      restamped: context.restamped,
      hinted: context.hinted,
      timeouts: context.timeouts,
      unackedBytes: context.unackedBytes,
      latencies,
    };
  }
}
